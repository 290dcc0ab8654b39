//! Events that had not reached all nodes when the run ended.

use rumormill_results::{MissingEvents, Problem, Run, Verdict, metric};

use super::Evidence;

pub(super) fn validate(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    let missing = |metric| run.samples(metric).missing;
    // Without any leader, no node could follow one.
    let has_led = evidence.leaderless.is_none();
    let events = MissingEvents {
        writes: run.metrics.count(metric::UNDELIVERED),
        unissued_writes: run.metrics.count(metric::UNISSUED_WRITES),
        failures: run.metrics.count(metric::UNDETECTED),
        joins_and_leaves: missing(metric::JOIN_PROPAGATION).max(missing(metric::JOIN_DISCOVERY))
            + missing(metric::LEAVE_PROPAGATION),
        restarts: missing(metric::RESTART_MISSING),
        nodes_without_data: run.details.nodes_still_behind,
        slots: missing(metric::DECISION),
        slots_without_majority: run.details.slots_without_majority,
        nodes_without_leader: if has_led { run.details.nodes_without_leader } else { 0 },
        false_positive_entries: run.details.membership.false_positive_entries,
        may_lose_writes: evidence.may_lose_writes,
    };

    if !events.is_empty() {
        verdict.add(Problem::NotConverged(events));
    }
}
