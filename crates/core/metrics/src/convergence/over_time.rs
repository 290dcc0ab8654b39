use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;

use super::WritesAt;
use crate::time::micros;

/// The number of parts of the measured phase for which the spread of writes is reported.
const PARTS: usize = 50;

/// How far writes spread in each part of the measured phase.
#[derive(Debug)]
pub(super) struct OverTime {
    start: Time,
    length: Duration,
    parts: Vec<TimeSlice>,
}

/// The writes of one part.
#[derive(Clone, Debug, Default)]
struct TimeSlice {
    writes: u64,
    /// Sum of the shares of live nodes that the writes reached.
    shares: f64,
    /// For each write that reached 95 % of the live nodes, the time until it did. Others count as later ones.
    t95: Vec<Duration>,
    /// The number of writes with hops, and their sum.
    hops: (u32, u64),
}

impl OverTime {
    pub(super) fn new(measured: &Range<Time>) -> Self {
        let length = (measured.end - measured.start) / PARTS as u32;
        Self { start: measured.start, length, parts: vec![TimeSlice::default(); PARTS] }
    }

    /// Adds a write that was due at `at`. `times` has its sorted delivery times, and `awaited` is the number of live nodes.
    pub(super) fn add(&mut self, at: Time, times: &[Duration], awaited: usize, hops: Option<u32>) {
        if awaited == 0 {
            return;
        }
        let index = (at - self.start).as_nanos() / self.length.as_nanos().max(1);
        let part = &mut self.parts[(index as usize).min(PARTS - 1)];
        part.writes += 1;
        part.shares += times.len() as f64 / awaited as f64;
        part.t95.extend(times.get((awaited * 95).div_ceil(100) - 1));
        if let Some(hops) = hops {
            part.hops = (part.hops.0 + 1, part.hops.1 + u64::from(hops));
        }
    }

    /// The mean share of live nodes that a write reached. `None` without writes.
    pub(super) fn reliability(&self) -> Option<f64> {
        let writes: u64 = self.parts.iter().map(|part| part.writes).sum();
        let shares: f64 = self.parts.iter().map(|part| part.shares).sum();
        (writes > 0).then(|| shares / writes as f64)
    }

    /// All parts with writes.
    pub(super) fn report(self) -> Vec<WritesAt> {
        let mut report = Vec::new();
        for (index, mut part) in self.parts.into_iter().enumerate().filter(|(_, part)| part.writes > 0) {
            part.t95.sort_unstable();
            report.push(WritesAt {
                from_us: micros(self.length * index as u32),
                writes: part.writes,
                reliability: part.shares / part.writes as f64,
                t95_us: part.t95.get(part.writes as usize / 2).copied().map(micros),
                last_hops: (part.hops.0 > 0).then(|| part.hops.1 as f64 / f64::from(part.hops.0)),
                ..WritesAt::default()
            });
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_shows_in_its_own_part() {
        let second = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut over_time = OverTime::new(&(second(10)..second(60)));
        let time = Duration::from_millis(7);
        // All 4 nodes get the first write, and half of them the write of the 31st second.
        over_time.add(second(10), &[time; 4], 4, Some(3));
        over_time.add(second(40), &[time; 2], 4, None);
        assert_eq!(over_time.reliability(), Some(0.75));
        let [before, outage] = &over_time.report()[..] else { panic!("two parts have writes") };
        assert_eq!(
            (before.from_us, before.reliability, before.t95_us, before.last_hops),
            (0, 1.0, Some(7_000), Some(3.0))
        );
        assert_eq!((outage.from_us, outage.reliability, outage.t95_us), (30_000_000, 0.5, None));
    }
}
