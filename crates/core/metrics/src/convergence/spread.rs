use std::collections::BTreeMap;

use rumormill_protocol::Time;

use super::{
    Convergence, DELIVERY, T50, T90, T95, T99, T100,
    last_deliveries::{LastDeliveries, Route},
    over_time::OverTime,
};
use crate::{
    CensoredHistogram, Histograms, time_errors,
    truth::{GroundTruth, Reach},
    zone_times::ZoneTimes,
};

/// The shares of the live nodes for which the result has the time until a write reached them, in percent.
const SHARES: [usize; 5] = [50, 90, 95, 99, 100];

/// How fast writes reached the nodes.
#[derive(Clone, Debug)]
pub(super) struct WriteSpread {
    awaited_pairs: u64,
    pairs: CensoredHistogram,
    /// In the order of [`SHARES`].
    shares: [CensoredHistogram; 5],
    last: LastDeliveries,
    over_time: OverTime,
    by_zone: ZoneTimes,
}

impl WriteSpread {
    pub(super) fn new(truth: &GroundTruth) -> Self {
        Self {
            awaited_pairs: 0,
            pairs: CensoredHistogram::default(),
            shares: SHARES.map(|_| CensoredHistogram::default()),
            last: LastDeliveries::default(),
            over_time: OverTime::new(truth.writes.counted()),
            by_zone: ZoneTimes::new(&truth.zones),
        }
    }

    /// Adds a counted write. Nodes that lack it have waited until `now`.
    pub(super) fn add(&mut self, reach: &Reach<'_>, now: Time) {
        let waited = now - reach.intended;
        let mut times = Vec::new();
        let mut missing = 0;
        let mut last = None;
        for pair in reach.awaited() {
            match pair.had {
                Some(at) => times.push(at - reach.intended),
                None => missing += 1,
            }
            last = last.max(pair.had.map(|at| (at, pair.node)));
        }
        let by_node = reach.awaited().map(|pair| (pair.node, pair.had.map(|at| at - reach.intended)));
        self.by_zone.add_all(reach.dot.writer, by_node, waited);
        times.sort_unstable();
        let awaited = times.len() + missing;
        self.awaited_pairs += awaited as u64;
        let route = last.and_then(|(at, node)| Route::trace_back(reach, node, at));
        if let (Some(route), Some(time), 0) = (&route, times.last(), missing) {
            self.last.add(*time, route);
        }
        self.over_time.add(reach.number(), reach.intended, &times, awaited, route.map(|route| route.hops));
        times.iter().for_each(|&time| self.pairs.came(time));
        (0..missing).for_each(|_| self.pairs.missing(waited));
        for (percent, share) in SHARES.into_iter().zip(&mut self.shares) {
            let rank = (awaited * percent).div_ceil(100);
            match times.get(rank.wrapping_sub(1)) {
                Some(&time) => share.came(time),
                None if rank > 0 => share.missing(waited),
                None => {}
            }
        }
    }

    /// Adds the standard errors of the times of this number of writes.
    pub(super) fn add_errors(&self, writes: u64, errors: &mut BTreeMap<String, f64>) {
        errors.extend(time_errors(DELIVERY, &self.pairs.at_least(), writes));
        for (row, share) in [(T99, &self.shares[3]), (T100, &self.shares[4])] {
            let times = share.at_least();
            errors.extend(time_errors(row, &times, times.count()));
        }
    }

    /// Stores histograms in `kept`.
    pub(super) fn into_report(self, kept: &mut Histograms) -> Convergence {
        let [t50, t90, t95, t99, t100] = self.shares;
        let reliability = self.over_time.reliability();
        let over_time = self.over_time.report();
        Convergence {
            awaited_pairs: self.awaited_pairs,
            pairs_us: kept.keep(DELIVERY, self.pairs),
            t50_us: kept.keep(T50, t50),
            t90_us: kept.keep(T90, t90),
            t95_us: kept.keep(T95, t95),
            t99_us: kept.keep(T99, t99),
            t100_us: kept.keep(T100, t100),
            last_hops: self.last.hops(),
            last_times: self.last.times(),
            reliability,
            lowest_reliability: over_time.iter().map(|part| part.reliability).reduce(f64::min),
            over_time,
            by_zone: self.by_zone.convergence(),
            ..Convergence::default()
        }
    }
}
