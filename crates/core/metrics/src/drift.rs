//! Detects state size or bandwidth that trends up or down, which makes the metrics depend on the run's
//! duration.

use rumormill_protocol::{MessageCategory, NodeId};
use rumormill_scenario::{Scenario, ValueFile};

use crate::{
    mean,
    traffic::{IntervalCounts, Traffic, changes_traffic},
    truth::GroundTruth,
};

/// The smallest relative change that counts as drift.
const CHANGE_MIN: f64 = 0.05;

/// A change must exceed this number of standard errors.
const ERRORS_MIN: f64 = 3.0;

/// Like [`ERRORS_MIN`], for bandwidth noise caused by varying value sizes. It is lower because that estimate
/// assumes that values make up all of the traffic.
const SIZE_ERRORS_MIN: f64 = 2.0;

/// A quantity that grew or shrank during the measured phase.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Drift {
    /// The mean bytes of a node's own values changed.
    State {
        /// At the start of the phase.
        from_bytes: f64,
        /// At its end.
        to_bytes: f64,
    },
    /// The bytes on the wire changed.
    Bandwidth {
        /// The relative change from the first half of the phase to the second.
        change: f64,
    },
}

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

/// Detects drift in the state size of always-up nodes, given the number of writes in the phase.
pub(crate) fn of_state(traffic: &Traffic<'_>, truth: &GroundTruth, writes: u64) -> Option<Drift> {
    let scenario = traffic.scenario;
    if scenario.owner_count() == 0 {
        return None;
    }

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

    // Each replaced value adds the difference of two random sizes.
    let replaced = (writes as f64).min(scenario.initial_data().keys as f64);
    let error = (2.0 * replaced * file_sizes(scenario).variance()).sqrt();
    let change = (after.sum - before.sum).abs();
    (change > (CHANGE_MIN * before.sum).max(ERRORS_MIN * error))
        .then_some(Drift::State { from_bytes, to_bytes })
}

/// Detects drift in wire bytes, unless faults, stages or churn would explain it.
pub(crate) fn of_bandwidth(traffic: &Traffic<'_>, writes: u64) -> Option<Drift> {
    let scenario = traffic.scenario;
    if !scenario.faults.is_empty() || !scenario.stages.is_empty() || changes_traffic(scenario) {
        return None;
    }

    let parts = traffic.parts.iter().map(|part| part.traffic_counters.wire_bytes(scenario.network.ip) as f64);
    let bytes: Vec<f64> = parts.collect();
    let first_half_bytes: f64 = bytes[..bytes.len() / 2].iter().sum();
    let has_events = scenario.node.capabilities.writes_are_events && scenario.has_writes();
    let growth = if has_events { exchange_growth_bytes(&traffic.parts) / first_half_bytes } else { 0.0 };
    let change = change_between_halves(&bytes).or((growth > CHANGE_MIN).then_some(growth))?;

    // The two halves write different values from the file. A large value affects several consecutive parts,
    // so the variance between parts underestimates this noise.
    let sizes = file_sizes(scenario);
    let error =
        sizes.mean().map_or(0.0, |mean| (4.0 * sizes.variance() / writes.max(1) as f64).sqrt() / mean);
    (change.abs() > SIZE_ERRORS_MIN * error).then_some(Drift::Bandwidth { change })
}

/// Value sizes in the user's file. Empty without a file, since generated values have a fixed size.
fn file_sizes(scenario: &Scenario) -> Moments {
    let mut sizes = Moments::default();
    for value in scenario.values.file().and_then(ValueFile::content).unwrap_or_default() {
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
/// `None` if it is small, or if the variation within the halves explains it.
fn change_between_halves(parts: &[f64]) -> Option<f64> {
    if parts.len() < 4 {
        // Each half needs at least two parts for a standard error.
        return None;
    }

    let (first, second) = parts.split_at(parts.len() / 2);
    let (before, before_error) = mean(first);
    let (after, after_error) = mean(second);
    let change = after - before;
    let threshold = (CHANGE_MIN * before).max(ERRORS_MIN * before_error.hypot(after_error));
    (change.abs() > threshold && before > 0.0).then(|| change / before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drift_is_a_change_that_exceeds_the_noise() {
        let change = |bytes: [u32; 8]| change_between_halves(&bytes.map(f64::from));
        assert_eq!(change([100, 102, 98, 100, 150, 152, 148, 150]), Some(0.5));
        assert_eq!(change([100, 400, 0, 100, 150, 0, 600, 150]), None);
        assert_eq!(change([100, 100, 100, 100, 104, 104, 104, 104]), None);
        assert_eq!((change([0; 8]), change_between_halves(&[])), (None, None));
    }
}
