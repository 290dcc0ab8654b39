//! Events that had not reached all nodes when the run ended.

use super::Conditions;
use crate::{ConsensusResult, MissingEvents, OpenReason, Problem, Summary, VariantResult, Verdict};

pub(super) fn validate(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let VariantResult { churn, election, consensus, .. } = variant;
    // Without any leader, no node could follow one.
    let has_led = conditions.leaderless.is_none();
    let events = MissingEvents {
        writes: variant.convergence.undelivered_writes,
        unissued_writes: variant.convergence.unissued_writes,
        failures: variant.detection.undetected,
        joins_and_leaves: missing(&churn.join_propagation_us).max(missing(&churn.join_discovery_us))
            + missing(&churn.leave_propagation_us),
        restarts: missing(&churn.perceived_downtime_us),
        nodes_without_data: variant.catch_up.map_or(0, |catch_up| catch_up.nodes_still_behind),
        slots: consensus.as_ref().map_or(0, |consensus| missing(&consensus.agreement_us)),
        slots_without_majority: consensus.as_ref().map_or(0, without_majority),
        nodes_without_leader: if has_led { election.map_or(0, |election| election.not_following) } else { 0 },
        false_positive_entries: variant.membership.false_positive_entries,
        may_lose_writes: conditions.may_lose_writes,
    };

    if !events.is_empty() {
        verdict.add(Problem::NotConverged(events));
    }
}

/// Counts the slots left undecided because at least half of the nodes lost their votes.
fn without_majority(consensus: &ConsensusResult) -> u64 {
    let lost = consensus.undecided.iter().filter(|open| open.reason == OpenReason::VotesLost);
    lost.map(|open| open.slots.len() as u64).sum()
}

fn missing(times: &Summary) -> u64 {
    times.lower_bounds.map_or(0, |all| all.missing)
}
