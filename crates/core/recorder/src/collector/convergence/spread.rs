//! Aggregates delivery latencies into histograms.

use rumormill_protocol::Time;
use rumormill_results::{CensoredHistogram, Run, metric};

use super::{over_time::OverTime, tally::Tally};
use crate::{
    collector::zone_times::ZoneTimes,
    truth::{GroundTruth, WriteCoverage},
};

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

    /// Adds a measured write. Outstanding deliveries are censored at `now`.
    pub(super) fn add(&mut self, reach: &WriteCoverage<'_>, now: Time) {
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
    pub(super) fn report(mut self, run: &mut Run) {
        self.latencies_us.add_to(&mut self.pairs.observed);
        run.set_distribution(metric::DELIVERY, self.pairs);
        run.set_distribution(metric::TIME_TO_99PCT, self.reach_99);
        run.set_distribution(metric::CONVERGENCE, self.reach_all);

        run.metrics.set_optional(metric::RELIABILITY, self.over_time.reliability());
        run.recording.windows = self.over_time.report();
        self.by_zone.report_writes(run);
    }
}
