//! Counts the deliveries that are due over time, which is the staleness plot of the anti-entropy papers.

use std::ops::Range;

use rumormill_protocol::Time;
use rumormill_results::{OutstandingDeliveries, WriteOutcome};

use crate::truth::WriteCoverage;

/// The finest resolution. Dividing by a constant is much faster, which matters once per delivery.
const STEP_NS: u64 = 100_000_000;

/// Steps double in length until the measured phase has at most this many.
const MAX_MEASURED_STEPS: u64 = 32_768;

/// Anything later counts toward the last step.
const MAX_STEPS: u64 = 8 * MAX_MEASURED_STEPS;

/// The net change in the due deliveries of measured writes during each step.
#[derive(Clone, Debug)]
pub(super) struct DueDeliveries {
    start: Time,
    doublings: u32,
    changes: Vec<i64>,
    /// The writes that reached their receivers, but are missing at the end: at a new node, for example. Each counts once.
    found_missing: u64,
}

impl DueDeliveries {
    pub(super) fn new(measured: &Range<Time>) -> Self {
        let steps = (measured.end.0 - measured.start.0) / STEP_NS;
        let doublings = steps.div_ceil(MAX_MEASURED_STEPS).next_power_of_two().ilog2();
        Self { start: measured.start, doublings, changes: Vec::new(), found_missing: 0 }
    }

    pub(super) fn add(&mut self, reach: &WriteCoverage<'_>, outcome: WriteOutcome) {
        let deliveries = reach.deliveries();
        let first = self.step(reach.scheduled_at);
        let steps = first.max(self.step(deliveries.last)) + 1;
        if self.changes.len() < steps {
            self.changes.resize(steps, 0);
        }

        // Once a write has died out, the arrival of a later one doesn't deliver it.
        let until = if outcome == WriteOutcome::Lost { reach.held_until() } else { Time(u64::MAX) };
        let mut completed = 0;
        for &at in deliveries.times.iter().filter(|&&at| at < until) {
            // Clock error can put an arrival before its write.
            let step = self.step(at).max(first);
            self.changes[step] -= 1;
            completed += 1;
        }

        let mut due = completed;
        if outcome != WriteOutcome::Delivered {
            due = deliveries.times.len() + deliveries.missing_nodes.len();
            self.found_missing += u64::from(due == completed);
        }
        self.changes[first] += due as i64;
    }

    /// `found_missing` counts the evicted writes that turned out to be missing at the `end`.
    pub(super) fn finish(mut self, end: Time, found_missing: u64) -> OutstandingDeliveries {
        self.changes.resize(self.changes.len().max(self.step(end)), 0);
        self.changes.push((self.found_missing + found_missing) as i64);

        let mut counts = vec![0];
        let mut due = 0;
        for change in self.changes {
            due += change;
            counts.push(due as u64);
        }
        OutstandingDeliveries { step_seconds: (STEP_NS << self.doublings) as f64 / 1e9, counts }
    }

    #[inline]
    fn step(&self, at: Time) -> usize {
        ((at.0.saturating_sub(self.start.0) / STEP_NS) >> self.doublings).min(MAX_STEPS) as usize
    }
}
