//! Disturbances of a fleet: slow hosts, late actions, and the loss of the real network.

use std::mem;

use statrs::distribution::{Binomial, DiscreteCDF};

use super::{
    LAG_SATURATED_US, LAG_WARNING_US, RealTime,
    machine::{Machine, MachineRule},
};
use crate::{AgentResult, Direction, FleetResult, LostPackets, Problem, Severity, VariantResult, Verdict};

/// The probability that chance makes a network at its limit of loss look worse, for all hosts together.
const FALSE_ALARM_PROBABILITY: f64 = 0.001;

/// A host is named if it loses this many times the share of the others.
const OUTLIER_FACTOR: f64 = 1.5;

/// The verdict of a run that has lost hosts. All other problems can follow from that.
pub(super) fn lost_hosts(variant: &VariantResult) -> Verdict {
    let lost = variant.fleet.iter().flat_map(|fleet| &fleet.agents).filter(|agent| agent.lost);
    lost.map(|agent| Problem::LostHost {
        host: agent.name.clone(),
        at_us: agent.lost_at_us.unwrap_or(0),
        why: agent.lost_reason.clone().unwrap_or_default(),
    })
    .collect()
}

/// The problems that a rule finds on the worst host. They name it, and the other hosts with the same status.
pub(super) fn worst_problems(fleet: &FleetResult, rule: MachineRule) -> Vec<Problem> {
    let mut affected = Vec::new();
    for agent in &fleet.agents {
        let problems =
            rule(Machine { nodes: agent.nodes, lag_p99_us: agent.scheduler_lag_us.p99, usage: &agent.load });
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
pub(super) fn check_actions(verdict: &mut Verdict, fleet: &FleetResult, conditions: &RealTime) {
    if fleet.has_slow_coordinator() {
        verdict.add(Problem::SlowCoordinator { busy_fraction: fleet.coordinator_busy_fraction });
    }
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

/// Tests the loss of the whole network and of each host against the allowed share.
/// Names a host only if it loses more than the others.
pub(super) fn check_loss(verdict: &mut Verdict, fleet: &FleetResult, allowed_fraction: f64) {
    let Some(total) = FleetResult::total_loss(&fleet.agents).filter(|total| total.lost > 0) else { return };
    let mut paths = Vec::new();
    for agent in &fleet.agents {
        if let Some(loss) = agent.loss {
            paths.push((agent, Direction::Outgoing, loss.outgoing));
            paths.push((agent, Direction::Incoming, loss.incoming));
        }
    }
    // Each test gets an equal part of the false alarms (Bonferroni).
    let level = FALSE_ALARM_PROBABILITY / (paths.len() + 1) as f64;
    let exceeds = |packets: LostPackets, fraction: f64| {
        packets.lost > 0
            && Binomial::new(fraction, packets.sent).is_ok_and(|losses| losses.sf(packets.lost - 1) < level)
    };
    let is_too_lossy = exceeds(total, allowed_fraction)
        || paths.iter().any(|(.., packets)| exceeds(*packets, allowed_fraction));
    let severity = if is_too_lossy { Severity::Invalid } else { Severity::Warning };
    paths.retain(|(.., packets)| {
        let of_others = total.lost.saturating_sub(packets.lost) as f64
            / total.sent.saturating_sub(packets.sent).max(1) as f64;
        exceeds(*packets, allowed_fraction.max(OUTLIER_FACTOR * of_others))
    });
    // Between two hosts, the packets from one are those to the other. The receiver is named then.
    let worst = paths.iter().max_by(|(_, left_way, left), (_, right_way, right)| {
        left.fraction.total_cmp(&right.fraction).then(left_way.cmp(right_way))
    });
    let host = worst.map(|(agent, direction, _)| (*direction, agent.name.clone()));
    verdict.add(Problem::NetworkLoss {
        severity,
        host,
        packets: worst.map_or(total, |(.., packets)| *packets),
    });
}
