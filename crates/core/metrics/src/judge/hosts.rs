//! Disturbances of a fleet: slow hosts, late actions, and the loss of the real network.

use rumormill_protocol::{
    text::list,
    units::{count, duration_us, percent},
};

use super::{
    DROPS_SATURATED_SHARE, LAG_SATURATED_US, LAG_WARNING_US, RealTime,
    machine::{Machine, MachineRule},
};
use crate::{AgentResult, FleetResult, LostPackets, Problem, Verdict};

/// Fewer lost test packets than this say too little about the share, so they only cause a warning.
const LOST_PACKETS_MIN: u64 = 5;

/// A sentence names at most this many other hosts with the same problem.
const NAMED_MAX: usize = 4;

/// The problems that a rule finds on the worst host. They name it, and the other hosts with the same status.
pub(super) fn worst_problems(fleet: &FleetResult, rule: MachineRule) -> Vec<Problem> {
    let mut affected = Vec::new();
    for agent in fleet.agents.iter().filter(|agent| !agent.lost) {
        let problems =
            rule(Machine { nodes: agent.nodes, lag_p99_us: agent.scheduler_lag_us.p99, load: &agent.load });
        if let Some(status) = problems.iter().map(|problem| problem.status).max() {
            affected.push((status, agent, problems));
        }
    }
    affected.sort_by_key(|(status, agent, _)| (*status, agent.scheduler_lag_us.p99));
    let Some((worst_status, worst, mut problems)) = affected.pop() else { return Vec::new() };
    for problem in &mut problems {
        problem.text = format!("On {}: {}", worst.name, problem.text);
    }
    let others = affected.iter().filter(|(status, ..)| *status == worst_status).map(|(_, agent, _)| *agent);
    if let Some(problem) = problems.iter_mut().find(|problem| problem.status == worst_status) {
        problem.text += &also(others);
    }
    problems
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
    let text = format!(
        "Writes or faults reached the nodes of {} {} late, and the measured times include this delay. Check its connection with the \
         coordinator and the load of both, or write less.",
        agent.name,
        duration_us(late_us)
    );
    if late_us > LAG_SATURATED_US && !is_named {
        verdict.add(Problem::delayed(text));
    } else if late_us > LAG_WARNING_US && !is_named {
        verdict.add(Problem::warning(text));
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
            paths.push((agent, "from", loss.outgoing));
            paths.push((agent, "to", loss.incoming));
        }
    }
    // Between two hosts, the packets from one are those to the other. The receiver is named then.
    let worst = paths.iter().max_by(|(_, left_way, left), (_, right_way, right)| {
        let status = is_too_lossy(*left).cmp(&is_too_lossy(*right));
        status.then(left.share.total_cmp(&right.share)).then(left_way.cmp(right_way))
    });
    let Some(&(agent, direction, packets)) = worst.filter(|(.., packets)| packets.lost > 0) else { return };
    let text = format!(
        "The network lost {} of the UDP packets {direction} {} ({} of {} test packets), and the scenario did not ask for this loss. \
         Check the firewall and the links of this host.",
        percent(packets.share),
        agent.name,
        count(packets.lost),
        count(packets.sent)
    );
    verdict.add(if is_too_lossy(packets) { Problem::invalid(text) } else { Problem::warning(text) });
}

fn is_too_lossy(packets: LostPackets) -> bool {
    packets.lost >= LOST_PACKETS_MIN && packets.share > DROPS_SATURATED_SHARE
}

/// A sentence about further hosts, with a space before it. Empty without hosts.
fn also<'a>(agents: impl Iterator<Item = &'a AgentResult>) -> String {
    let mut names: Vec<_> = agents.map(|agent| agent.name.clone()).collect();
    names.sort();
    match names.len() {
        0 => String::new(),
        1..=NAMED_MAX => format!(" This also affects {}.", list(&names)),
        more => format!(" This also affects {more} other hosts."),
    }
}
