use std::collections::BTreeMap;

use rumormill_protocol::Time;

use super::{
    Convergence, DELIVERY, T50, T90, T95, T99, T100,
    last_deliveries::{LastDeliveries, Route},
    over_time::OverTime,
};
use crate::{
    CensoredHistogram, Histograms, time_errors,
    truth::{Reach, Receivers, Writes, ZoneMap},
    zone_times::ZoneTimes,
};

/// The shares of the live nodes for which the result has the time until a write reached them, in percent.
const SHARES: [usize; 5] = [50, 90, 95, 99, 100];

/// How fast writes reached the nodes.
pub(super) struct WriteSpread<'a> {
    /// The end of the run.
    end: Time,
    writes: u64,
    unconverged_writes: u64,
    awaited_pairs: u64,
    pairs: CensoredHistogram,
    /// In the order of [`SHARES`].
    shares: [CensoredHistogram; 5],
    last: LastDeliveries,
    over_time: OverTime,
    by_zone: ZoneTimes<'a>,
}

impl<'a> WriteSpread<'a> {
    /// Adds up all counted writes of a run that ended at `end`.
    pub(super) fn from_writes(writes: &Writes, end: Time, receivers: &Receivers, zones: &'a ZoneMap) -> Self {
        let mut spread = Self {
            end,
            writes: 0,
            unconverged_writes: 0,
            awaited_pairs: 0,
            pairs: CensoredHistogram::default(),
            shares: SHARES.map(|_| CensoredHistogram::default()),
            last: LastDeliveries::default(),
            over_time: OverTime::new(writes.counted()),
            by_zone: ZoneTimes::new(zones),
        };
        writes.all(receivers, |reach| {
            spread.writes += 1;
            // A write that was lost with its writer can reach no node.
            if !reach.was_lost_with_writer() {
                spread.add(reach);
            }
            true
        });
        spread
    }

    fn add(&mut self, reach: &Reach<'_>) {
        self.unconverged_writes += u64::from(reach.was_lacked());
        let waited = self.end - reach.intended;
        let mut times = Vec::new();
        let mut missing = 0;
        let mut last = None;
        let mut of_nodes = Vec::new();
        for (node, had) in reach.awaited_nodes() {
            let came = had.map(|at| at - reach.intended);
            of_nodes.push((node, came));
            match came {
                Some(time) => times.push(time),
                None => missing += 1,
            }
            last = last.max(had.map(|at| (at, node)));
        }
        self.by_zone.add_all(reach.dot.writer, &of_nodes, waited);
        times.sort_unstable();
        let awaited = times.len() + missing;
        self.awaited_pairs += awaited as u64;
        let route = last.and_then(|(at, node)| Route::trace_back(reach, node, at));
        if let (Some(route), Some(time), 0) = (&route, times.last(), missing) {
            self.last.add(*time, route);
        }
        self.over_time.add(reach.intended, &times, awaited, route.map(|route| route.hops));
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

    /// Adds the standard errors of the times.
    pub(super) fn add_errors(&self, errors: &mut BTreeMap<String, f64>) {
        errors.extend(time_errors(DELIVERY, &self.pairs.at_least(), self.writes));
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
            writes: self.writes,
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
            unconverged_writes: self.unconverged_writes,
            by_zone: self.by_zone.convergence(),
            ..Convergence::default()
        }
    }
}
