//! Aggregates delivery latencies into histograms.

use rumormill_protocol::Time;

use super::{Convergence, DELIVERY, TIME_TO_99_PERCENT, TIME_TO_ALL, over_time::OverTime, tally::Tally};
use crate::{
    CensoredHistogram, Histograms,
    truth::{GroundTruth, WriteCoverage},
    zone_times::ZoneTimes,
};

/// How fast writes reached the nodes.
#[derive(Clone, Debug)]
pub(super) struct WriteSpread {
    expected_deliveries: u64,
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
            expected_deliveries: 0,
            pairs: CensoredHistogram::default(),
            latencies_us: Tally::default(),
            reach_99: CensoredHistogram::default(),
            reach_all: CensoredHistogram::default(),
            over_time: OverTime::new(truth.writes.counted_period()),
            by_zone: ZoneTimes::new(&truth.zones),
        }
    }

    /// Adds a measured write. Outstanding deliveries are censored at `now`.
    pub(super) fn add(&mut self, reach: &WriteCoverage<'_>, now: Time) {
        let waited = now - reach.scheduled_at;
        let deliveries = reach.deliveries();
        let missing = deliveries.missing_nodes.len();
        let awaited = deliveries.times.len() + missing;
        self.expected_deliveries += awaited as u64;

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
            return;
        }

        // Selecting one rank is several times as fast as sorting.
        let rank = (awaited * 99).div_ceil(100) - 1;
        if rank < deliveries.times.len() {
            let at = *deliveries.times.clone().select_nth_unstable(rank).1;
            self.reach_99.record_observed(at - reach.scheduled_at);
        } else {
            self.reach_99.record_censored(waited);
        }
        match reach.completed() {
            Some(at) => self.reach_all.record_observed(at - reach.scheduled_at),
            None => self.reach_all.record_censored(waited),
        }
        self.over_time.add(reach.scheduled_at, deliveries.times.len() as f64 / awaited as f64);
    }

    /// Builds the result and saves the full distributions in `histograms`.
    pub(super) fn into_report(mut self, histograms: &mut Histograms) -> Convergence {
        self.latencies_us.add_to(&mut self.pairs.observed);
        let reliability = self.over_time.reliability();
        let over_time = self.over_time.report();

        Convergence {
            expected_deliveries: self.expected_deliveries,
            delivery_latency_us: histograms.insert_and_summarize(DELIVERY, self.pairs),
            reach_99_us: histograms.insert_and_summarize(TIME_TO_99_PERCENT, self.reach_99),
            reach_all_us: histograms.insert_and_summarize(TIME_TO_ALL, self.reach_all),
            reliability,
            over_time,
            by_zone: self.by_zone.convergence(),
            ..Convergence::default()
        }
    }
}
