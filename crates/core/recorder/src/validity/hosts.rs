//! Validity checks for fleets (clusters that span several processes or hosts): slow hosts, late actions and
//! real packet loss.

use std::mem;

use rumormill_results::{AgentResult, Direction, FleetResult, LostPackets, Problem, Run, Severity, Verdict};
use statrs::distribution::{Binomial, DiscreteCDF};

use super::{
    LAG_SATURATED_US, LAG_WARNING_US, RealTimeEvidence,
    machine::{Machine, MachineRule},
};

/// Significance level of the packet loss test, across all hosts.
const SIGNIFICANCE: f64 = 0.001;

/// A host is singled out if its loss exceeds that of the others by this factor.
const OUTLIER_FACTOR: f64 = 1.5;

/// Reports only the lost hosts, since any other problem may be a consequence.
pub(super) fn lost_hosts(run: &Run) -> Verdict {
    let lost = run.details.fleet.iter().flat_map(|fleet| &fleet.agents).filter(|agent| agent.lost);
    lost.map(|agent| Problem::LostHost {
        host: agent.name.clone(),
        at_us: agent.lost_at_us.unwrap_or(0),
        why: agent.lost_reason.clone().unwrap_or_default(),
    })
    .collect()
}

/// Applies `rule` to every host and returns the worst host's problems, listing other hosts with the same
/// status.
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

/// Reports the agent with the fewest cores among those that have only part of their host.
pub(super) fn check_shares(verdict: &mut Verdict, fleet: &FleetResult) {
    let shared = fleet.agents.iter().filter_map(|agent| {
        let environment = agent.environment.as_ref()?;
        let host_cores = environment.host_cores.filter(|all| environment.cores < *all)?;
        Some((environment.cores, host_cores, &agent.name))
    });
    if let Some((cores, host_cores, host)) = shared.min() {
        verdict.add(Problem::SharedHost { host: host.clone(), cores, host_cores });
    }
}

/// Checks for late writes and faults. Latency is measured from the scheduled time, so these have the same
/// effect and thresholds as scheduler lag.
pub(super) fn check_actions(verdict: &mut Verdict, fleet: &FleetResult, evidence: &RealTimeEvidence) {
    if fleet.has_slow_coordinator() {
        verdict.add(Problem::SlowCoordinator { busy_fraction: fleet.coordinator_busy_fraction });
    }

    let Some(agent) = fleet.agents.iter().max_by_key(|agent| late_us(agent)) else { return };
    let late_us = late_us(agent);

    // Skip delays caused by a stall or lag that has already been reported.
    let is_reported =
        evidence.stall.is_some() || evidence.has_hosts && agent.scheduler_lag_us.p99 > LAG_SATURATED_US;
    if late_us > LAG_WARNING_US && !is_reported {
        let severity = if late_us > LAG_SATURATED_US { Severity::Delayed } else { Severity::Warning };
        verdict.add(Problem::LateActions { severity, host: agent.name.clone(), late_us });
    }
}

/// The larger of an agent's p99 write delay and its maximum fault delay.
fn late_us(agent: &AgentResult) -> u64 {
    agent.action_delay_us.p99.max(agent.faults_late_us_max)
}

/// Tests the loss of the whole network and of each host against the allowed fraction. Names a host only if it
/// loses more than the others.
pub(super) fn check_loss(verdict: &mut Verdict, fleet: &FleetResult, allowed_fraction: f64) {
    let Some(total) = FleetResult::total_loss(&fleet.agents).filter(|total| total.lost > 0) else { return };
    let mut paths = Vec::new();
    for agent in &fleet.agents {
        if let Some(loss) = agent.loss {
            paths.push((agent, Direction::Outgoing, loss.outgoing));
            paths.push((agent, Direction::Incoming, loss.incoming));
        }
    }

    // Bonferroni correction: one test per path, plus one for the total.
    let level = SIGNIFICANCE / (paths.len() + 1) as f64;
    let exceeds = |packets: LostPackets, fraction: f64| {
        packets.lost > 0
            && Binomial::new(fraction, packets.sent).is_ok_and(|losses| losses.sf(packets.lost - 1) < level)
    };
    let is_too_lossy = exceeds(total, allowed_fraction)
        || paths.iter().any(|(.., packets)| exceeds(*packets, allowed_fraction));
    let severity = if is_too_lossy { Severity::Invalid } else { Severity::Warning };

    paths.retain(|(.., packets)| {
        let loss_elsewhere = total.lost.saturating_sub(packets.lost) as f64
            / total.sent.saturating_sub(packets.sent).max(1) as f64;
        exceeds(*packets, allowed_fraction.max(OUTLIER_FACTOR * loss_elsewhere))
    });
    // With two hosts, one's outgoing loss ties with the other's incoming loss. Blame the receiver.
    let worst = paths.iter().max_by(|(_, left_direction, left), (_, right_direction, right)| {
        left.fraction.total_cmp(&right.fraction).then(left_direction.cmp(right_direction))
    });
    let host = worst.map(|(agent, direction, _)| (*direction, agent.name.clone()));

    verdict.add(Problem::NetworkLoss {
        severity,
        host,
        packets: worst.map_or(total, |(.., packets)| *packets),
    });
}
