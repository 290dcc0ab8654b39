//! The bandwidth histogram, with one sample per node per second.

use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;
use rumormill_results::Histogram;

const SECOND: Duration = Duration::from_secs(1);

/// Turns readings of the nodes' byte counters into samples.
/// The samples add up to the bytes between the first and the last reading.
#[derive(Debug)]
pub(super) struct BandwidthSamples {
    /// The start of the current second.
    since: Time,
    /// The bytes that each node had sent until then.
    sent_wire_bytes: Vec<u64>,
    histogram: Histogram,
}

impl BandwidthSamples {
    /// Begins the first second.
    pub(super) fn new(start: Time, sent_wire_bytes: Vec<u64>) -> Self {
        Self { since: start, sent_wire_bytes, histogram: Histogram::default() }
    }

    pub(super) fn current_second(&self) -> Range<Time> {
        self.since..self.since + SECOND
    }

    /// Records a sample for each node that was up during the current second, according to `live_seconds`.
    pub(super) fn sample_bandwidth(&mut self, sent_wire_bytes: &[u64], live_seconds: &[f64]) {
        for ((before, &now), &live) in self.sent_wire_bytes.iter_mut().zip(sent_wire_bytes).zip(live_seconds)
        {
            let bytes = now.saturating_sub(*before);
            *before += bytes;
            // A leaving node already counts as down while it sends its last messages.
            if live > 0.0 || bytes > 0 {
                self.histogram.record_value(bytes);
            }
        }
        self.since += SECOND;
    }

    pub(super) fn into_histogram(self) -> Histogram {
        self.histogram
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_has_a_sample_and_a_dead_one_has_none() {
        let mut samples = BandwidthSamples::new(Time::ZERO, vec![100, 100, 100]);
        samples.sample_bandwidth(&[400, 100, 150], &[1.0, 1.0, 0.5]);
        samples.sample_bandwidth(&[500, 100, 150], &[1.0, 1.0, 0.0]);
        assert_eq!(samples.into_histogram().entries(), [(0, 2), (50, 1), (100, 1), (300, 1)]);
    }
}
