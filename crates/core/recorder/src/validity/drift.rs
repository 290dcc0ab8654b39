//! Rules about data that nodes keep resending while it grows or shrinks.
//!
//! The summary looks for drift in the bandwidth itself. These rules know the cause, and also work with faults.

use rumormill_protocol::{MessageCategory, NodeId, subject::History};
use rumormill_results::{
    Problem, Run, Severity::Warning, code, mean, metric, problem_if, try_warm_up, units::bytes,
};
use rumormill_scenario::{Boot, ValueFile};

use super::{Facts, MAX_ERROR};
use crate::moments::Moments;

/// Drift is judged by how much it would change the mean of a run that is this many times as long.
const LONGER_RUN: u32 = 4;

/// A change must exceed this number of standard errors.
const MIN_ERRORS: f64 = 3.0;

/// After this many writes per key, 2% of the keys still have their initial value.
const WRITES_PER_KEY: f64 = 4.0;

/// Checks the state of the nodes that were always up, if full-state transfers make the bandwidth depend on it.
pub(super) fn resent_state(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let case = end.case;
    let traffic = end.traffic;
    let mut before = Moments::default();
    let mut after = Moments::default();
    let pairs = traffic.before.snapshot.nodes.iter().zip(&traffic.after.snapshot.nodes);
    for (id, (first, last)) in (0..).map(NodeId).zip(pairs) {
        if let Some((first, last)) = first.own_bytes.zip(last.own_bytes)
            && end.truth.generations.is_always_up(id)
        {
            before.add(first as f64);
            after.add(last as f64);
        }
    }

    // Each replaced value adds the difference of two random sizes.
    let mut sizes = Moments::default();
    for value in case.workload.values.file().and_then(ValueFile::content).unwrap_or_default() {
        sizes.add(value.len() as f64);
    }
    let keys = case.stored_data().keys as f64;
    let replaced = keys.min(run.metrics.or_zero(metric::WRITES));
    let noise_bytes = (2.0 * replaced * sizes.variance()).sqrt() / before.count() as f64;

    let (from_bytes, to_bytes) = before.mean().zip(after.mean())?;
    let change_bytes = (to_bytes - from_bytes).abs();
    // The state approaches its limit exponentially, at the pace at which writes replace the keys.
    let turnovers = run.metrics.or_zero(metric::WRITES) / keys;
    let phases_ahead = turnovers.recip().min(f64::from(LONGER_RUN - 1) / 2.0);
    let error = phases_ahead * change_bytes / from_bytes.midpoint(to_bytes) * share(run, "full-state");

    // A trace with a snapshot is replayed as it was recorded.
    let remedy = match case.traced_workload() {
        Some(trace) if !trace.lacks_snapshot() => return None,
        Some(_) => "Begin the trace with a snapshot (rows without a time).".to_owned(),
        None if case.workload.writes_per_second > 0.0 => {
            let keys = keys + (case.writers().len() * case.workload.hot_keys) as f64;
            // Large initial values matter for longer.
            let size_ratio = case.cluster.value_bytes as f64 / case.workload.write_bytes.max(1) as f64;
            let seconds =
                (WRITES_PER_KEY + size_ratio.max(1.0).ln()) * keys / case.workload.writes_per_second;
            try_warm_up(seconds.max(2.0 * run.details.warm_up_seconds))
        }
        None => "Use --value-size to make initial and written values the same size.".to_owned(),
    };
    problem_if!(
        error > MAX_ERROR && change_bytes > MIN_ERRORS * noise_bytes,
        Warning,
        code::DRIFT,
        "Per-node state {} from {} to {} during the measured phase, so the cost of full syncs depends on its \
         duration. {remedy}",
        if to_bytes < from_bytes { "shrank" } else { "grew" },
        bytes(from_bytes),
        bytes(to_bytes)
    )
}

/// Checks the past writes that a model resends. They accumulate so slowly that no trend shows it.
pub(super) fn filling_history(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let case = end.case;
    let phases = &case.phases;
    let starts_idle = case.steady_rate() == 0.0;
    let rate = if starts_idle { case.stages.last()?.writes_per_second } else { case.steady_rate() };
    if rate == 0.0 {
        return None;
    }

    // We compare the number of past writes in the middle of this run with that in the middle of a longer one.
    // An age is a condition of the result, but a cluster without one is compared with its steady state.
    let writes_now = match starts_idle {
        true => case.random_write_count() / 2.0,
        false => case.writes_until(phases.warm_up + phases.measure / 2),
    };
    let writes_later = match case.past_write_count() > 0.0 {
        true => case.writes_until(phases.warm_up + phases.measure * LONGER_RUN / 2),
        false => f64::INFINITY,
    };

    // The resent data will grow by the factor `growth`, and now makes up the fraction `share` of the bandwidth.
    let (growth, share, needed_writes) = match case.subject().state.history.as_ref()? {
        History::Versions => return None,
        History::Log(_) => {
            let capacity = case.log_capacity(rate)? as f64;
            (capacity.min(writes_later) / capacity.min(writes_now).max(1.0), share(run, "members"), capacity)
        }
        History::LastValues => {
            let keys = (case.writers().len() * (case.cluster.keys_per_node + case.workload.hot_keys)) as f64;
            // The expected fraction of the keys that uniformly random writes hit at least once.
            let written = |writes: f64| 1.0 - (-writes / keys).exp();
            let own_bytes =
                end.traffic.after.snapshot.nodes.iter().filter_map(|node| Some(node.own_bytes? as f64));
            let resent_bytes =
                mean(&Vec::from_iter(own_bytes)).0 * end.traffic.messages(MessageCategory::Delta) as f64;
            (
                written(writes_later) / written(writes_now),
                // Nodes send their own values as deltas, or all of them along with the member list.
                resent_bytes / run.metrics.or_zero(metric::BANDWIDTH_TOTAL) + share(run, "members"),
                WRITES_PER_KEY * keys,
            )
        }
    };

    let seconds = (needed_writes / rate).ceil();
    let remedy = match case.traced_workload() {
        Some(_) => format!("Start {seconds}s into the trace with --from."),
        None if starts_idle => format!("Try --set workload.writes_per_second={rate}."),
        None if case.cluster.boot == Boot::Warm => format!("Try --set cluster.age={seconds}s."),
        None => try_warm_up(seconds),
    };

    // Bandwidth will rise to `1 + added` times what we measured, and the error is relative to that value.
    let added = (growth - 1.0) * share;
    problem_if!(
        added / (1.0 + added) > MAX_ERROR,
        Warning,
        code::DRIFT,
        "The nodes resend earlier writes, but the cluster is too young to have many, so bandwidth will still \
         grow. {remedy}"
    )
}

/// The fraction of the bandwidth that goes to this type of message.
pub(super) fn share(run: &Run, message_type: &'static str) -> f64 {
    run.metrics.or_zero(metric::BANDWIDTH_FOR.of_type(message_type)) / run.metrics.or_zero(metric::BANDWIDTH)
}
