//! Disturbances of a fleet: slow hosts, late actions, and the loss of the real network.

use std::mem;

use super::{
    DROPS_SATURATED_SHARE, LAG_SATURATED_US, LAG_WARNING_US, RealTime,
    machine::{Machine, MachineRule},
};
use crate::{AgentResult, Direction, FleetResult, LostPackets, Problem, Severity, Verdict};

/// Fewer lost test packets than this say too little about the share, so they only cause a warning.
const LOST_PACKETS_MIN: u64 = 5;

/// The problems that a rule finds on the worst host. They name it, and the other hosts with the same status.
pub(super) fn worst_problems(fleet: &FleetResult, rule: MachineRule) -> Vec<Problem> {
    let mut affected = Vec::new();
    for agent in fleet.agents.iter().filter(|agent| !agent.lost) {
        let problems =
            rule(Machine { nodes: agent.nodes, lag_p99_us: agent.scheduler_lag_us.p99, load: &agent.load });
        if let Some(status) = problems.iter().map(|problem| problem.severity().status()).max() {
            affected.push((status, agent, problems));
        }
    }
    affected.sort_by_key(|(status, agent, _)| (*status, agent.scheduler_lag_us.p99));
    let Some((worst_status, worst, problems)) = affected.pop() else { return Vec::new() };
    affected.retain(|(status, ..)| *status == worst_status);
    let mut other_hosts: Vec<_> = affected.iter().map(|(_, agent, _)| agent.name.clone()).collect();
    other_hosts.sort();
    let mut on_host = Vec::new();
    for problem in problems {
        // Only the first of the worst problems names the other hosts.
        let is_worst = problem.severity().status() == worst_status;
        let others = if is_worst { mem::take(&mut other_hosts) } else { Vec::new() };
        on_host.push(Problem::OnHost { host: worst.name.clone(), others, problem: Box::new(problem) });
    }
    on_host
}

/// The host with the longest stall.
pub(super) fn stalled(fleet: &FleetResult) -> Option<&str> {
    let agent = fleet.agents.iter().max_by_key(|agent| agent.stall_us_max)?;
    (agent.stall_us_max > 0).then_some(&agent.name)
}

/// Times count from the schedule. So a late action changes them like lag, and has the same limits.
pub(super) fn judge_actions(verdict: &mut Verdict, fleet: &FleetResult, conditions: &RealTime) {
    let Some(agent) = fleet.agents.iter().max_by_key(|agent| late_us(agent)) else { return };
    let late_us = late_us(agent);
    // The lag of the nodes or a stall explains the delay, and is already named.
    let is_named =
        conditions.stall.is_some() || conditions.has_hosts && agent.scheduler_lag_us.p99 > LAG_SATURATED_US;
    if late_us > LAG_WARNING_US && !is_named {
        let severity = if late_us > LAG_SATURATED_US { Severity::Delayed } else { Severity::Warning };
        verdict.add(Problem::LateActions { severity, host: agent.name.clone(), late_us });
    }
}

/// The delay of an agent's actions: the 99th percentile of its writes, or its latest fault.
fn late_us(agent: &AgentResult) -> u64 {
    agent.actions_late_us.p99.max(agent.faults_late_us_max)
}

/// Names the host and the direction with the highest loss. The limit is that of packets which the kernel drops.
pub(super) fn judge_loss(verdict: &mut Verdict, fleet: &FleetResult) {
    let mut paths = Vec::new();
    for agent in &fleet.agents {
        if let Some(loss) = agent.loss {
            paths.push((agent, Direction::Outgoing, loss.outgoing));
            paths.push((agent, Direction::Incoming, loss.incoming));
        }
    }
    // Between two hosts, the packets from one are those to the other. The receiver is named then.
    let worst = paths.iter().max_by(|(_, left_way, left), (_, right_way, right)| {
        let status = is_too_lossy(*left).cmp(&is_too_lossy(*right));
        status.then(left.share.total_cmp(&right.share)).then(left_way.cmp(right_way))
    });
    let Some(&(agent, direction, packets)) = worst.filter(|(.., packets)| packets.lost > 0) else { return };
    let severity = if is_too_lossy(packets) { Severity::Invalid } else { Severity::Warning };
    verdict.add(Problem::NetworkLoss { severity, host: agent.name.clone(), direction, packets });
}

fn is_too_lossy(packets: LostPackets) -> bool {
    packets.lost >= LOST_PACKETS_MIN && packets.share > DROPS_SATURATED_SHARE
}
