//! Counts the writes that are on their way, over the measured phase.
//! Unlike the trend of the latency, this sees writes that never arrive.

use std::ops::Range;

use rumormill_protocol::Time;

/// The number of times at which the writes are counted.
const POINTS: usize = 48;
/// The number of these times in a quarter of the phase.
const QUARTER: usize = POINTS / 4;

/// A cluster falls behind if it keeps at least this share of the offered writes.
const BEHIND_FRACTION: f64 = 0.05;
/// The smallest backlog, in writes, with which a cluster falls behind.
const BEHIND_WRITES_MIN: f64 = 10.0;

/// The distance from the first quarter to the last one, as a share of the phase.
const RISE_SPAN_FRACTION: f64 = 0.75;

/// The smallest share of the rise between two neighbouring quarters.
const STEP_FRACTION_MIN: f64 = 0.1;

/// A rise at the end counts if it exceeds the limits above, and the peak of the first half, by this factor.
const STEEP_FACTOR: f64 = 4.0;

/// A backlog is absorbed if it has fallen to this share of its peak at the end.
const ABSORBED_FRACTION: f64 = 0.5;

/// The pairs of a write and a receiver that were offered in each part of the phase, minus those that arrived or were superseded.
#[derive(Clone, Debug)]
pub(super) struct Outstanding([i64; POINTS]);

impl Default for Outstanding {
    fn default() -> Self {
        Self([0; POINTS])
    }
}

impl Outstanding {
    /// Changes the number of pairs at a time. Times of the warm-up count for the first part.
    #[inline]
    pub(super) fn change(&mut self, pairs: i64, at: Time, measured: &Range<Time>) {
        if at < measured.end {
            let part = at.0.saturating_sub(measured.start.0)
                / ((measured.end.0 - measured.start.0) / POINTS as u64 + 1);
            self.0[part as usize] += pairs;
        }
    }

    /// The pairs on their way at the end of each part.
    fn counts(&self) -> [f64; POINTS] {
        let mut sum = 0;
        self.0.map(|change| {
            sum += change;
            sum as f64
        })
    }

    /// Whether the lowest count rises from each quarter to the next. Bursts and periodic rounds only raise the highest one.
    pub(super) fn falls_behind(&self, offered_pairs: f64, receivers: f64) -> bool {
        let floors: Vec<_> = self.counts().chunks(QUARTER).map(lowest).collect();
        let rise = floors[3] - floors[0];
        rise > (BEHIND_FRACTION * RISE_SPAN_FRACTION * offered_pairs).max(BEHIND_WRITES_MIN * receivers)
            && floors.windows(2).all(|pair| pair[1] - pair[0] >= STEP_FRACTION_MIN * rise)
    }

    /// Whether the count rises steeply in the last parts, as after a late stage with too many writes.
    pub(super) fn ends_behind(&self, offered_pairs: f64, receivers: f64) -> bool {
        let counts = self.counts();
        let usual = counts[..POINTS / 2].iter().copied().fold(BEHIND_WRITES_MIN * receivers, f64::max);
        let rises = counts[POINTS - QUARTER / 3..].is_sorted_by(|earlier, later| earlier < later);
        rises
            && counts[POINTS - 1] > (STEEP_FACTOR * usual).max(STEEP_FACTOR * BEHIND_FRACTION * offered_pairs)
    }

    /// Whether the cluster has worked off most of its largest backlog by the end.
    pub(super) fn is_absorbed(&self) -> bool {
        let counts = self.counts();
        lowest(&counts[POINTS - QUARTER / 2..]) <= ABSORBED_FRACTION * counts.into_iter().fold(0.0, f64::max)
    }
}

fn lowest(counts: &[f64]) -> f64 {
    counts.iter().copied().fold(f64::INFINITY, f64::min)
}
