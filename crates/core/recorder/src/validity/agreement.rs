//! Rules about elections and consensus.

use std::time::Duration;

use rumormill_protocol::{NodeId, subject::Timing};
use rumormill_results::{
    Details, Problem,
    Severity::Warning,
    metric, problem_if,
    units::{count, duration_us, pluralize},
};
use rumormill_scenario::{Case, FaultKind, PlannedFault};

use super::Facts;
use crate::time::micros;

/// The shortest lease that allows an election to finish, in multiples of the network latency. Half the lease
/// must cover two broadcasts and their replies.
const LEASE_LATENCIES: u32 = 40;

pub(super) fn no_leader(facts @ Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let last = &end.traffic.after;
    let running = (0..).map(NodeId).zip(&last.snapshot.nodes).filter(|(_, node)| !node.crashed);
    let up = running.filter(|&(id, _)| end.truth.generations.is_up(id, last.at));
    problem_if!(
        facts.is_leaderless(),
        Warning,
        "no-leader",
        "There was no leader during the measured phase{}.",
        leaderless_reason(end.case, up.count() as u64, &run.details)
    )
}

/// Why no node leads at the end of the measured phase, if we can tell. Nodes that joined late vote too.
pub(super) fn leaderless_reason(case: &Case, up: u64, details: &Details) -> String {
    let needed = LEASE_LATENCIES * case.latency_max();
    let members = (case.cluster.nodes as u64 + details.joined_nodes).saturating_sub(details.departed_nodes);
    if let Some(Timing { key, duration }) = case.subject().membership.election_lease
        && duration < needed
    {
        let [lease, needed] = [duration, needed].map(micros).map(duration_us);
        format!(
            ", because the lease is {lease} and an election takes about {needed} at this network latency. \
             Increase {key}"
        )
    } else if 2 * up <= members {
        let [up, members] = [up, members].map(count);
        format!(", because an election needs a majority and only {up} of {members} members were up")
    } else {
        String::new()
    }
}

pub(super) fn two_leaders(facts @ Facts { run, end, collectors, .. }: &Facts<'_>) -> Option<Problem> {
    let time_us = run.metrics.micros(metric::TWO_LEADERS);
    let first_at = collectors
        .election
        .first_several()
        .map_or(Duration::MAX, |at| at - end.traffic.before.at + end.case.phases.fault_lead_time);
    problem_if!(
        time_us > 0,
        Warning,
        "two-leaders",
        "There was more than one leader for a total of {}. {}",
        duration_us(time_us),
        causes_of_split(facts, |fault| fault.at <= first_at)
    )
}

pub(super) fn conflicting_decisions(facts: &Facts<'_>) -> Option<Problem> {
    let slots = facts.run.metrics.count(metric::CONFLICTING_DECISIONS);
    // Agreement on values does not depend on clocks, so clock skew cannot explain it.
    problem_if!(
        slots > 0,
        Warning,
        "conflicting-decisions",
        "Nodes decided conflicting values for {}. {}",
        pluralize(slots, "slot", "slots"),
        causes_of_split(facts, |fault| !fault.kind.affects_clocks())
    )
}

/// Explains a split brain by the faults that may have caused it.
fn causes_of_split(facts: &Facts<'_>, is_suspect: impl Fn(&PlannedFault) -> bool) -> String {
    let has =
        |is_kind: fn(FaultKind) -> bool| facts.faults().any(|fault| is_suspect(fault) && is_kind(fault.kind));
    let mut causes = Vec::new();
    if has(FaultKind::affects_clocks) {
        causes.push("Clock skew let a leader hold its lease longer than its voters expected.");
    }
    if facts.run.details.joined_nodes > 0 && has(FaultKind::may_split_cluster) {
        causes.push(
            "Nodes joined during a partition, so each side may have had a majority of the members it knew.",
        );
    }

    if causes.is_empty() {
        causes.push("No fault in the scenario explains this. Please report it with the scenario and seed.");
    }
    causes.join(" ")
}
