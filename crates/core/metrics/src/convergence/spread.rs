//! Aggregates delivery latencies into histograms.

use rumormill_protocol::Time;

use super::{
    Convergence, DELIVERY, TIME_TO_50_PERCENT, TIME_TO_90_PERCENT, TIME_TO_95_PERCENT, TIME_TO_99_PERCENT,
    TIME_TO_ALL,
    hops::{MeanHops, count_hops},
    over_time::OverTime,
    tally::Tally,
};
use crate::{
    CensoredHistogram, Histograms,
    truth::{GroundTruth, WriteCoverage},
    zone_times::ZoneTimes,
};

/// How long writes took to reach various percentages of the live nodes.
#[derive(Clone, Debug, Default)]
struct CoverageTimes {
    reach_50: CensoredHistogram,
    reach_90: CensoredHistogram,
    reach_95: CensoredHistogram,
    reach_99: CensoredHistogram,
    reach_all: CensoredHistogram,
}

impl CoverageTimes {
    /// Pairs each histogram with its percentage.
    const fn by_percent_mut(&mut self) -> [(usize, &mut CensoredHistogram); 5] {
        [
            (50, &mut self.reach_50),
            (90, &mut self.reach_90),
            (95, &mut self.reach_95),
            (99, &mut self.reach_99),
            (100, &mut self.reach_all),
        ]
    }
}

/// How fast writes reached the nodes.
#[derive(Clone, Debug)]
pub(super) struct WriteSpread {
    expected_deliveries: u64,
    /// Only has the missing deliveries until the report adds `latencies_us`.
    pairs: CensoredHistogram,
    latencies_us: Tally,
    coverage: CoverageTimes,
    hops: MeanHops,
    over_time: OverTime,
    by_zone: ZoneTimes,
}

impl WriteSpread {
    pub(super) fn new(truth: &GroundTruth) -> Self {
        Self {
            expected_deliveries: 0,
            pairs: CensoredHistogram::default(),
            latencies_us: Tally::default(),
            coverage: CoverageTimes::default(),
            hops: MeanHops::default(),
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

        let hops = deliveries.last.and_then(|(at, node)| count_hops(reach, node, at));
        if let Some(hops) = hops
            && missing == 0
        {
            self.hops.add(hops);
        }

        for &at in &deliveries.times {
            self.latencies_us.record(at.nanos().saturating_sub(reach.scheduled_at.nanos()) / 1_000);
        }
        for _ in 0..missing {
            self.pairs.record_censored(waited);
        }

        // Selecting a few ranks is several times as fast as sorting.
        let mut times = deliveries.times.clone();
        let mut start = 0;
        for (percent, histogram) in self.coverage.by_percent_mut() {
            let Some(index) = (awaited * percent).div_ceil(100).checked_sub(1) else { continue };
            if index < times.len() {
                if index >= start {
                    times[start..].select_nth_unstable(index - start);
                }
                start = index + 1;
                histogram.record_observed(times[index] - reach.scheduled_at);
            } else {
                histogram.record_censored(waited);
            }
        }
        self.over_time.add(reach.number(), reach.scheduled_at, &times, awaited, hops);
    }

    /// Builds the result and saves the full distributions in `histograms`.
    pub(super) fn into_report(mut self, histograms: &mut Histograms) -> Convergence {
        self.latencies_us.add_to(&mut self.pairs.observed);
        let CoverageTimes { reach_50, reach_90, reach_95, reach_99, reach_all } = self.coverage;
        let reliability = self.over_time.reliability();
        let over_time = self.over_time.report();

        Convergence {
            expected_deliveries: self.expected_deliveries,
            delivery_latency_us: histograms.insert_and_summarize(DELIVERY, self.pairs),
            reach_50_us: histograms.insert_and_summarize(TIME_TO_50_PERCENT, reach_50),
            reach_90_us: histograms.insert_and_summarize(TIME_TO_90_PERCENT, reach_90),
            reach_95_us: histograms.insert_and_summarize(TIME_TO_95_PERCENT, reach_95),
            reach_99_us: histograms.insert_and_summarize(TIME_TO_99_PERCENT, reach_99),
            reach_all_us: histograms.insert_and_summarize(TIME_TO_ALL, reach_all),
            hops_to_last_node: self.hops.get(),
            reliability,
            min_reliability: over_time.iter().map(|part| part.reliability).reduce(f64::min),
            over_time,
            by_zone: self.by_zone.convergence(),
            ..Convergence::default()
        }
    }
}
