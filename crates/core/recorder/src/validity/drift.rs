//! Detects state size or bandwidth that trends up or down, which makes the metrics depend on the run's
//! duration.

use rumormill_protocol::{MessageCategory, NodeId};
use rumormill_results::{
    Problem,
    Severity::Warning,
    mean, metric, problem_if,
    units::{bytes, percent},
};
use rumormill_scenario::{Case, Trace, ValueFile};

use super::Facts;
use crate::{
    traffic::{IntervalCounts, SNAPSHOT_INTERVALS, Traffic, changes_traffic},
    truth::GroundTruth,
};

/// The smallest relative change that counts as drift.
const MIN_CHANGE: f64 = 0.05;

/// A change must exceed this number of standard errors.
const MIN_ERRORS: f64 = 3.0;

/// Like [`MIN_ERRORS`], for bandwidth noise caused by varying value sizes. It is lower because that estimate
/// assumes that values make up all of the traffic.
const MIN_SIZE_ERRORS: f64 = 2.0;

/// Like [`MIN_ERRORS`], for noise estimated from the second half alone. It is higher because that estimate
/// has only four degrees of freedom, with which noise exceeds it in 0.2% of runs.
const MIN_PLATEAU_ERRORS: f64 = 6.0;

/// Running sums for computing a mean and variance.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moments {
    count: u64,
    sum: f64,
    squares: f64,
}

impl Moments {
    pub(crate) fn add(&mut self, value: f64) {
        self.count += 1;
        self.sum += value;
        self.squares += value * value;
    }

    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn mean(&self) -> Option<f64> {
        (self.count > 0).then(|| self.sum / self.count as f64)
    }

    /// 0 without values.
    fn variance(&self) -> f64 {
        self.mean().map_or(0.0, |mean| (self.squares / self.count as f64 - mean * mean).max(0.0))
    }
}

/// State drift causes bandwidth drift, so this prefers to report the former.
pub(super) fn drift(facts @ Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let writes = run.metrics.count(metric::WRITES);
    // A stall would look like drift because stalled nodes send nothing.
    of_state(end.traffic, end.truth, writes)
        .or_else(|| of_bandwidth(end.traffic, writes).filter(|_| facts.stall().is_none()))
}

/// Detects drift in the state size of always-up nodes, given the number of writes in the phase.
fn of_state(traffic: &Traffic<'_>, truth: &GroundTruth, writes: u64) -> Option<Problem> {
    let case = traffic.case;
    let mut before = Moments::default();
    let mut after = Moments::default();
    let pairs = traffic.before.snapshot.nodes.iter().zip(&traffic.after.snapshot.nodes);
    for (id, (first, last)) in (0..).map(NodeId).zip(pairs) {
        if let Some((first, last)) = first.own_bytes.zip(last.own_bytes)
            && truth.generations.is_always_up(id)
        {
            before.add(first as f64);
            after.add(last as f64);
        }
    }
    let from_bytes = before.mean()?;
    let to_bytes = after.mean()?;

    // Nodes that start empty always grow, which only matters if they keep resending their values.
    let resent_bytes = (to_bytes - from_bytes) * traffic.messages(MessageCategory::Delta) as f64;
    let wire_bytes: u64 = traffic.counters_by_node.iter().map(|node| node.wire_bytes(case.network.ip)).sum();
    if case.owner_count() == 0 && resent_bytes <= MIN_CHANGE * wire_bytes as f64 {
        return None;
    }

    // Each replaced value adds the difference of two random sizes.
    let replaced = (writes as f64).min(case.stored_data().keys as f64);
    let error = (2.0 * replaced * file_sizes(case).variance()).sqrt();
    let change = (after.sum - before.sum).abs();
    problem_if!(
        change > (MIN_CHANGE * before.sum).max(MIN_ERRORS * error),
        Warning,
        "drift",
        "Per-node state {} from {} to {} during the measured phase, so the metrics depend on its duration. \
         {}",
        if to_bytes < from_bytes { "shrank" } else { "grew" },
        bytes(from_bytes),
        bytes(to_bytes),
        state_hint(case.traced_workload().map(Trace::lacks_snapshot))
    )
}

const fn state_hint(trace_lacks_snapshot: Option<bool>) -> &'static str {
    match trace_lacks_snapshot {
        Some(true) => {
            "Keys exist only once the trace has written them, which makes full-state gossip look cheap. Begin \
             the trace with a snapshot (rows without a time)."
        }
        Some(false) => "Measure a later or shorter part of the trace with --from and --duration.",
        None => {
            "Use --value-size to make initial and written values the same size. With deletes, hot keys \
             or an empty initial state, increase phases.warm_up."
        }
    }
}

/// Detects drift in wire bytes, unless faults, stages or a trace would explain it.
fn of_bandwidth(traffic: &Traffic<'_>, writes: u64) -> Option<Problem> {
    let case = traffic.case;
    if !case.faults.is_empty() || !case.stages.is_empty() || case.workload.trace.is_some() {
        return None;
    }

    let parts = traffic.parts.iter().map(|part| part.traffic_counters.wire_bytes(case.network.ip) as f64);
    let bytes: Vec<f64> = parts.collect();
    let first_half_bytes: f64 = bytes[..bytes.len() / 2].iter().sum();
    let has_events = case.subject().writes_are_events && case.has_writes();
    let growth = if has_events { exchange_growth_bytes(&traffic.parts) / first_half_bytes } else { 0.0 };

    let has_churn = changes_traffic(case);
    let trend = if has_churn {
        change_under_churn(traffic, &bytes)
    } else {
        change_between_halves(&bytes, MIN_CHANGE)
    };
    let change = trend.or((growth > MIN_CHANGE).then_some(growth))?;

    // The two halves write different values from the file. A large value affects several consecutive parts,
    // so the variance between parts underestimates this noise.
    let sizes = file_sizes(case);
    let error =
        sizes.mean().map_or(0.0, |mean| (4.0 * sizes.variance() / writes.max(1) as f64).sqrt() / mean);
    let (quantity, hint) = if has_churn {
        (
            "Per-node bandwidth",
            "Joins add state, and any nodes that leave are remembered until they expire. Use a longer \
             --duration, with equal join and leave rates.",
        )
    } else {
        ("Bandwidth", "Increase phases.warm_up, unless the cause is overload or writes at fixed times.")
    };
    problem_if!(
        change.abs() > MIN_SIZE_ERRORS * error,
        Warning,
        "drift",
        "{quantity} {} by {} between the two halves of the measured phase, so it depends on the duration. \
         {hint}",
        if change < 0.0 { "shrank" } else { "grew" },
        percent(change.abs())
    )
}

/// The relative change in per-node bandwidth, given the cluster's bytes in each part of the phase.
///
/// Churn begins with the phase, so departed nodes accumulate until the first ones expire. A short run sees
/// only the start of that ramp, and a longer one sees the ramp followed by a plateau.
fn change_under_churn(traffic: &Traffic<'_>, bytes: &[f64]) -> Option<f64> {
    let rates: Vec<f64> =
        bytes.iter().zip(&traffic.parts).map(|(bytes, part)| bytes / part.node_seconds).collect();

    // Growth continues for at least the retention time, so a smaller change matters in a shorter run.
    let case = traffic.case;
    let mut change_min = MIN_CHANGE;
    if let Some(retention) = case.subject().key_expiry.after_leave
        && !case.plan().leaves.is_empty()
    {
        change_min *= (traffic.seconds() / 2.0 / retention.as_secs_f64()).min(1.0);
    }

    change_between_halves(&rates, change_min).or_else(|| rise_to_plateau(&rates))
}

/// The relative growth between the halves, if it leaves the overall mean well below a steady second half.
/// [`change_between_halves`] mistakes such a ramp for noise within the first half.
fn rise_to_plateau(parts: &[f64]) -> Option<f64> {
    if parts.len() < SNAPSHOT_INTERVALS {
        return None;
    }

    let (first, second) = parts.split_at(parts.len() / 2);
    let (before, _) = mean(first);
    let (plateau, error) = mean(second);
    let rise = plateau - before;
    let is_material = rise / 2.0 > MIN_CHANGE * plateau;
    let exceeds_noise = rise > MIN_PLATEAU_ERRORS * error.hypot(error);
    (is_material && exceeds_noise && before > 0.0).then(|| rise / before)
}

/// Value sizes in the user's file. Empty without a file, since generated values have a fixed size.
fn file_sizes(case: &Case) -> Moments {
    let mut sizes = Moments::default();
    for value in case.workload.values.file().and_then(ValueFile::content).unwrap_or_default() {
        sizes.add(value.len() as f64);
    }
    sizes
}

/// Extra bytes in the second half of the phase due to growing push-pull messages.
///
/// memberlist includes earlier writes in each exchange, but exchanges are so rare that timing noise hides
/// this growth in the total bandwidth.
fn exchange_growth_bytes(parts: &[IntervalCounts]) -> f64 {
    let category = MessageCategory::Members.index();
    let totals = |parts: &[IntervalCounts]| {
        let messages: u64 = parts.iter().map(|part| part.traffic_counters.messages[category]).sum();
        let bytes: u64 = parts.iter().map(|part| part.traffic_counters.compressed[category]).sum();
        (messages as f64, bytes as f64)
    };

    let (first, second) = parts.split_at(parts.len() / 2);
    let (first_messages, first_bytes) = totals(first);
    let (second_messages, second_bytes) = totals(second);
    if first_messages > 0.0 { second_bytes - second_messages * first_bytes / first_messages } else { 0.0 }
}

/// The relative change from the first half of the parts to the second.
/// `None` if it is below `change_min`, or if the variation within the halves explains it.
fn change_between_halves(parts: &[f64], change_min: f64) -> Option<f64> {
    if parts.len() < 4 {
        // Each half needs at least two parts for a standard error.
        return None;
    }

    let (first, second) = parts.split_at(parts.len() / 2);
    let (before, before_error) = mean(first);
    let (after, after_error) = mean(second);
    let change = after - before;
    let threshold = (change_min * before).max(MIN_ERRORS * before_error.hypot(after_error));
    (change.abs() > threshold && before > 0.0).then(|| change / before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drift_is_a_change_that_exceeds_the_noise() {
        let change = |bytes: [u32; 8]| change_between_halves(&bytes.map(f64::from), MIN_CHANGE);
        assert_eq!(change([100, 102, 98, 100, 150, 152, 148, 150]), Some(0.5));
        assert_eq!(change([100, 400, 0, 100, 150, 0, 600, 150]), None);
        assert_eq!(change([100, 100, 100, 100, 104, 104, 104, 104]), None);
        assert_eq!((change([0; 8]), change_between_halves(&[], MIN_CHANGE)), (None, None));
    }

    #[test]
    fn a_ramp_is_drift_until_the_plateau_dominates_the_mean() {
        let rise = |rates: [u32; 10]| rise_to_plateau(&rates.map(f64::from));
        assert_eq!(rise([40, 65, 95, 100, 100, 101, 99, 100, 102, 98]), Some(0.25));
        assert_eq!(rise([70, 96, 100, 100, 100, 101, 99, 100, 102, 98]), None);
        assert_eq!(rise([80, 60, 100, 70, 90, 120, 80, 100, 130, 70]), None);
        assert_eq!(rise([100, 900, 100, 100, 100, 100, 100, 100, 100, 100]), None);
    }
}
