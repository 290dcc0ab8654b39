//! Events that had not reached all nodes when the run ended.

use itertools::Itertools;
use rumormill_results::{Problem, Run, Severity::Warning, code, metric, units::count};
use rumormill_scenario::Phases;

use super::Facts;

/// The events of one kind that are missing.
struct Missing {
    number: u64,
    /// Describes one of them, and several.
    phrases: [&'static str; 2],
    /// Whether they turn some latencies into lower bounds.
    is_timed: bool,
    /// Whether a longer run could complete some of them.
    may_arrive: bool,
    hint: Option<&'static str>,
}

impl Missing {
    const fn new(number: u64, singular: &'static str, plural: &'static str) -> Self {
        Self { number, phrases: [singular, plural], is_timed: true, may_arrive: true, hint: None }
    }

    fn failures(run: &Run) -> Self {
        Self::new(
            run.metrics.count(metric::UNDETECTED),
            "failure had not been detected by all nodes",
            "failures had not been detected by all nodes",
        )
    }

    const fn untimed(self) -> Self {
        Self { is_timed: false, ..self }
    }

    /// Explains why `number` of the events will never complete.
    fn hopeless(self, number: u64, hint: &'static str) -> Self {
        Self { may_arrive: number != self.number, hint: (number > 0).then_some(hint), ..self }
    }
}

/// Checks for a partition that outlasts the run, or from which the nodes didn't find back together.
pub(super) fn split_cluster(facts @ Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let mut partitions = facts.faults().filter(|fault| fault.kind.is_partition()).peekable();
    partitions.peek()?;
    let is_estranged = run.details.membership.false_positive_entries > 0;
    let is_unfinished = is_estranged || run.metrics.count(metric::UNDELIVERED) > 0;

    let text = if is_unfinished && partitions.any(|fault| fault.ends_after().is_none()) {
        "The partition never ends, so writes and membership don't converge. End it with fault.for."
    } else if is_estranged && end.case.phases.cool_down >= Phases::MIN_FULL_COOL_DOWN {
        "The cluster stayed split after the partition had ended, because its nodes had given each other up for \
         dead. Figures marked > are lower bounds."
    } else {
        return None;
    };
    (!end.is_interrupted).then(|| Problem::new(Warning, code::SPLIT_CLUSTER, text))
}

pub(super) fn events(facts @ Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let missing = |metric| run.samples(metric).missing;
    let writes = run.metrics.count(metric::UNDELIVERED);
    // A full cool-down is extended for as long as writes are still spreading.
    let drain = end.case.drain_duration_max();
    let has_drained = !drain.is_zero() && end.at < end.truth.measured.end + end.case.phases.cool_down + drain;
    let lost_writes = if has_drained { writes } else { 0 };
    let unissued = run.metrics.count(metric::UNISSUED_WRITES);
    let joins = missing(metric::JOIN_PROPAGATION).max(missing(metric::JOIN_DISCOVERY));
    // Without any leader, no node could follow one.
    let strays = if facts.is_leaderless() { 0 } else { run.details.nodes_without_leader };

    let kinds = vec![
        Missing::new(writes, "write had not reached all nodes", "writes had not reached all nodes")
            .hopeless(lost_writes, "The protocol had stopped spreading those writes."),
        Missing::new(unissued, "scheduled write had not been issued", "scheduled writes had not been issued")
            .untimed()
            .hopeless(unissued, "The writers were down or stalled."),
        Missing::failures(run),
        Missing::new(
            joins + missing(metric::LEAVE_PROPAGATION),
            "join or leave had not reached all nodes",
            "joins and leaves had not reached all nodes",
        ),
        Missing::new(
            missing(metric::RESTART_MISSING),
            "restarted node was still missing",
            "restarted nodes were still missing",
        ),
        Missing::new(
            run.details.nodes_still_behind,
            "new or returning node had not caught up",
            "new or returning nodes had not caught up",
        ),
        Missing::new(
            missing(metric::DECISION),
            "slot had not been decided by all nodes",
            "slots had not been decided by all nodes",
        )
        .hopeless(
            run.details.slots_without_majority,
            "Nodes cannot agree on a value while most of them are down.",
        ),
        Missing::new(strays, "live node followed no leader", "live nodes followed no leader").untimed(),
        Missing::new(
            run.details.membership.false_positive_entries,
            "live node was considered dead by another",
            "membership entries still listed a live node as dead",
        )
        .untimed(),
    ];
    not_converged(facts, kinds)
}

pub(super) fn failures(facts: &Facts<'_>) -> Option<Problem> {
    not_converged(facts, vec![Missing::failures(facts.run)])
}

fn not_converged(facts: &Facts<'_>, mut kinds: Vec<Missing>) -> Option<Problem> {
    kinds.retain(|kind| kind.number > 0);
    // A user who interrupts a run knows that it was unfinished.
    if kinds.is_empty() || facts.end.is_interrupted {
        return None;
    }

    let mut phrases = kinds.iter().map(|&Missing { number, phrases: [singular, plural], .. }| match number {
        1 => format!("one {singular}"),
        _ => format!("{} {plural}", count(number)),
    });
    let mut text = format!("When the run ended, {}.", phrases.join(", "));
    if kinds.iter().any(|kind| kind.is_timed) {
        text += " The affected latencies are lower bounds (marked >).";
    }

    text.extend(kinds.iter().filter_map(|kind| kind.hint).map(|hint| format!(" {hint}")));
    if kinds.iter().any(|kind| kind.may_arrive) {
        let has_hints = kinds.iter().any(|kind| kind.hint.is_some());
        text += if has_hints { " For the rest, increase" } else { " Increase" };
        text += " phases.cool_down.";
    }
    Some(Problem::new(Warning, code::NOT_CONVERGED, text))
}
