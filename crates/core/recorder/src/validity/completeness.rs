//! Rules about missing nodes, writes and events.

use rumormill_protocol::{NodeId, Observations, RejectReason};
use rumormill_results::{
    Problem,
    Severity::{Invalid, Warning},
    code, metric, problem_if,
    units::{count, pluralize},
};

use super::Facts;

/// Warn if more than this fraction of writes is rejected.
const REJECTED_WARNING_FRACTION: f64 = 0.01;

pub(super) fn interrupted(facts: &Facts<'_>) -> Option<Problem> {
    facts.end.is_interrupted.then(Problem::interrupted)
}

pub(super) fn collapsed(facts: &Facts<'_>) -> Option<Problem> {
    problem_if!(
        facts.outcome.has_collapsed,
        Warning,
        code::COLLAPSED,
        "The cluster was falling apart after the writes had ended, so the run stopped waiting for them. Some may \
         only be very late. To wait longer, raise phases.cool_down."
    )
}

pub(super) fn incomplete_boot(Facts { run, end, outcome, .. }: &Facts<'_>) -> Option<Problem> {
    let nodes = end.case.cluster.nodes;
    let booted = outcome.boot.nodes_up_at(end.case, &end.traffic.before.snapshot);
    let advice = if end.case.mode().is_real_time() {
        "If they are only slow, increase phases.warm_up."
    } else {
        "The network or the settings keep them from connecting."
    };

    let measuring_began = !end.is_interrupted || run.conditions.measured_seconds > 0.0;
    problem_if!(
        measuring_began && booted < nodes as u64,
        Invalid,
        code::FAILED_BOOT,
        "The boot failed: {} of {} nodes still lacked members or connections when measurement began. {advice}",
        count(nodes as u64 - booted),
        count(nodes as u64)
    )
}

pub(super) fn lost_nodes(Facts { run, end, outcome, .. }: &Facts<'_>) -> Option<Problem> {
    let ended = (0..).map(NodeId).zip(&outcome.snapshot.snapshot.nodes).filter(|(_, node)| node.crashed);
    let lost = ended.filter(|&(id, _)| end.truth.generations.is_up_now(id)).count() as u64;
    problem_if!(
        lost > 0,
        Invalid,
        code::NODE_EXITED,
        "{} of {} nodes exited unexpectedly, so the metrics describe a smaller cluster. Check the node \
         logs for the cause, then rerun.",
        count(lost),
        count(run.conditions.nodes)
    )
}

pub(super) fn nothing_measured(Facts { run, end, scheduled_writes, .. }: &Facts<'_>) -> Option<Problem> {
    let has_writes = end.case.has_writes();
    let must_send = has_writes || end.reports.contains(Observations::VIEWS);

    // An interrupted run needs no second reason for its missing data.
    if end.is_interrupted {
        None
    } else if run.conditions.measured_seconds <= 0.0 || run.details.transport.packets_sent == 0 && must_send {
        let text = "No packets were sent during the measured phase. Increase --duration.";
        Some(Problem::new(Invalid, code::NOTHING_MEASURED, text))
    } else if !has_writes || run.metrics.count(metric::WRITES) > 0 {
        None
    } else if !run.reports_writes() {
        unsupported(&["writes"])
    } else if *scheduled_writes == 0 {
        let text = "No writes were scheduled during the measured phase. Increase --duration.";
        Some(Problem::new(Invalid, code::NOTHING_MEASURED, text))
    } else {
        let cause =
            end.truth.writes.rejection().map(|reason| format!(", because {}", cause_of_rejection(reason)));
        let text = format!(
            "None of the {} writes scheduled during the measured phase was issued{}. Adjust the workload \
             to what the nodes accept.",
            count(*scheduled_writes),
            cause.unwrap_or_default()
        );
        Some(Problem::new(Invalid, code::REJECTED_WRITES, text))
    }
}

/// The warning for any features that a library or program lacks.
pub fn unsupported(features: &[&str]) -> Option<Problem> {
    problem_if!(
        !features.is_empty(),
        Warning,
        "unsupported",
        "This program does not support {}, so that part of the scenario was skipped and has no metrics.",
        features.join(" or ")
    )
}

/// If every write was rejected, [`nothing_measured`] reports it instead.
pub(super) fn rejected_writes(Facts { run, end, scheduled_writes, .. }: &Facts<'_>) -> Option<Problem> {
    let cause = cause_of_rejection(end.truth.writes.rejection()?);
    let rejected = run.metrics.count(metric::REJECTED_WRITES);
    let are_many = rejected as f64 > *scheduled_writes as f64 * REJECTED_WARNING_FRACTION;
    problem_if!(
        are_many && run.metrics.count(metric::WRITES) > 0,
        Warning,
        code::REJECTED_WRITES,
        "Nodes rejected {} of {} writes because {cause}. Adjust the workload to what the nodes accept.",
        count(rejected),
        count(*scheduled_writes)
    )
}

const fn cause_of_rejection(rejection: RejectReason) -> &'static str {
    match rejection {
        RejectReason::KeyLength => "the key is too long for this protocol",
        RejectReason::ValueLength => "the value is too long for this protocol (lower workload.write_bytes)",
        RejectReason::Unsupported => {
            "this protocol doesn't support deletes (set workload.delete_fraction to 0)"
        }
        RejectReason::Absent => "the key to delete did not exist",
        RejectReason::TooManyKeys => "this protocol's key limit was reached",
        RejectReason::TooManyWaiting => {
            "too many writes queued up while a restarted node recovered its earlier ones"
        }
        RejectReason::CommandFailed => "the recipe's write command failed (see the node's log)",
        _ => "the protocol refused them",
    }
}

pub(super) fn diverged(facts: &Facts<'_>) -> Option<Problem> {
    let nodes = facts.run.metrics.count(metric::DIVERGED);
    problem_if!(
        nodes > 0,
        Warning,
        code::DIVERGED,
        "{} ended up with wrong or missing data. To fail such a run, add --threshold 'diverged <= 0'.",
        pluralize(nodes, "node", "nodes")
    )
}
