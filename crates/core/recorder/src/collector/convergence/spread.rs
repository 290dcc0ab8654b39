//! Aggregates delivery latencies into histograms.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_results::{CensoredHistogram, Histogram, Run, metric};

use super::over_time::OverTime;
use crate::{
    collector::zone_times::ZoneTimes,
    truth::{GroundTruth, WriteCoverage},
};

/// A histogram with three significant digits divides each power of two into 2^10 buckets.
const BUCKET_BITS: u32 = 10;

/// How fast writes reached the nodes.
#[derive(Clone, Debug)]
pub(super) struct WriteSpread {
    /// Only has the missing deliveries until the report adds `latencies_us`.
    pairs: CensoredHistogram,
    latencies_us: Tally,
    /// How long writes took to reach 99% of the live nodes.
    reach_99: CensoredHistogram,
    reach_all: CensoredHistogram,
    over_time: OverTime,
    by_zone: ZoneTimes,
}

impl WriteSpread {
    pub(super) fn new(truth: &GroundTruth) -> Self {
        Self {
            pairs: CensoredHistogram::default(),
            latencies_us: Tally::default(),
            reach_99: CensoredHistogram::default(),
            reach_all: CensoredHistogram::default(),
            over_time: OverTime::new(truth.writes.counted_period()),
            by_zone: ZoneTimes::new(&truth.zones),
        }
    }

    /// Adds a measured write, and returns its sample of `convergence` if it has receivers. Outstanding deliveries are
    /// censored at `now`.
    pub(super) fn add(&mut self, reach: &WriteCoverage<'_>, now: Time) -> Option<Duration> {
        let waited = now - reach.scheduled_at;
        let deliveries = reach.deliveries();
        let missing = deliveries.missing_nodes.len();
        let awaited = deliveries.times.len() + missing;

        let by_node =
            reach.awaited().map(|pair| (pair.node, pair.received_at.map(|at| at - reach.scheduled_at)));
        self.by_zone.add_all(reach.dot.writer, by_node, waited);

        for &at in &deliveries.times {
            self.latencies_us.record(at.nanos().saturating_sub(reach.scheduled_at.nanos()) / 1_000);
        }
        for _ in 0..missing {
            self.pairs.record_censored(waited);
        }

        if awaited == 0 {
            return None;
        }

        // Selecting one rank is several times as fast as sorting.
        let rank = (awaited * 99).div_ceil(100) - 1;
        if rank < deliveries.times.len() {
            let at = *deliveries.times.clone().select_nth_unstable(rank).1;
            self.reach_99.record_observed(at - reach.scheduled_at);
        } else {
            self.reach_99.record_censored(waited);
        }
        self.over_time.add(reach.scheduled_at, deliveries.times.len() as f64 / awaited as f64);

        let latency = reach.completed().map(|at| at - reach.scheduled_at);
        match latency {
            Some(latency) => self.reach_all.record_observed(latency),
            None => self.reach_all.record_censored(waited),
        }
        Some(latency.unwrap_or(waited))
    }

    /// Adds a measured write that no live node can get anymore.
    pub(super) fn add_lost(&mut self, scheduled_at: Time) {
        self.over_time.add_lost(scheduled_at);
    }

    /// Sets the metrics. `lost_later` writes had reached every node when they were added, but didn't survive.
    pub(super) fn report(mut self, lost_later: u64, run: &mut Run) {
        self.latencies_us.add_to(&mut self.pairs.observed);
        run.set_distribution(metric::DELIVERY, self.pairs);
        run.set_distribution(metric::TIME_TO_99PCT, self.reach_99);
        run.set_distribution(metric::CONVERGENCE, self.reach_all);

        run.metrics.set_optional(metric::RELIABILITY, self.over_time.reliability(lost_later));
        run.recording.windows = self.over_time.report();
        self.by_zone.report_writes(run);
    }
}

/// Plain counters for the buckets of a [`Histogram`], which is several times slower to update.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Vec<u64>);

impl Tally {
    #[inline]
    pub(super) fn record(&mut self, value: u64) {
        let shift = (value >> BUCKET_BITS | 1).ilog2();
        let index = (shift << BUCKET_BITS) as usize + (value >> shift) as usize;
        if index >= self.0.len() {
            self.0.resize(index + 1, 0);
        }
        self.0[index] += 1;
    }

    pub(super) fn add_to(&self, histogram: &mut Histogram) {
        let used = (0_u64..).zip(&self.0).filter(|(_, count)| **count > 0);
        histogram.add_entries(used.map(|(index, &count)| {
            let shift = (index >> BUCKET_BITS).saturating_sub(1);
            ((index - (shift << BUCKET_BITS)) << shift, count)
        }));
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::mix;

    use super::*;

    #[test]
    fn a_tally_gives_the_same_histogram_as_recording_each_value() {
        let mut tally = Tally::default();
        let mut expected = Histogram::default();
        for value in (0..10_000).flat_map(|number| [number, mix(number) >> (number % 64)]) {
            tally.record(value);
            expected.record_value(value);
        }

        let mut histogram = Histogram::default();
        tally.add_to(&mut histogram);
        assert_eq!(histogram.entries(), expected.entries());
        assert_eq!(histogram.summary(), expected.summary());
    }
}
