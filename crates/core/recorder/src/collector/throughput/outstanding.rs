//! Tracks the number of in-flight deliveries over the measured phase.
//!
//! Unlike the latency trend, this also sees writes that never arrive.

use std::ops::Range;

use rumormill_protocol::Time;
use smart_default::SmartDefault;

/// How many times the count is sampled.
const POINTS: usize = 48;
const QUARTER: usize = POINTS / 4;

/// A cluster is falling behind if its backlog grows by this fraction of the offered writes.
const BEHIND_FRACTION: f64 = 0.05;
/// The smallest backlog, in writes, that counts as falling behind.
const MIN_BEHIND_WRITES: f64 = 10.0;

/// The distance from the first quarter to the last one, as a fraction of the phase.
const RISE_SPAN_FRACTION: f64 = 0.75;

/// The minimum fraction of the total rise between consecutive quarters.
const MIN_STEP_FRACTION: f64 = 0.1;

/// A rise at the end counts if it exceeds the limits above, and the peak of the first half, by this factor.
const STEEP_FACTOR: f64 = 4.0;

/// A backlog is absorbed if it has fallen to this fraction of its peak at the end.
const ABSORBED_FRACTION: f64 = 0.5;

/// The net change in outstanding deliveries during each interval.
#[derive(Clone, Debug, SmartDefault)]
pub(super) struct Outstanding(#[default([0; POINTS])] [i64; POINTS]);

impl Outstanding {
    /// Adjusts the count at time `at`. Changes during the warm-up go to the first interval.
    #[inline]
    pub(super) fn change(&mut self, pairs: i64, at: Time, measured: &Range<Time>) {
        if at < measured.end {
            self.0[interval(at, measured)] += pairs;
        }
    }

    /// Subtracts one delivery at each of these times.
    pub(super) fn complete(&mut self, times: &[Time], measured: &Range<Time>) {
        // Most writes spread within one interval, which saves a division per delivery.
        let (first, last) =
            times.iter().fold((measured.end, Time::ZERO), |(first, last), &at| (first.min(at), last.max(at)));
        if last < measured.end && interval(first, measured) == interval(last, measured) {
            return self.change(-(times.len() as i64), last, measured);
        }
        for &at in times {
            self.change(-1, at, measured);
        }
    }

    /// The outstanding deliveries at the end of each interval.
    fn counts(&self) -> [f64; POINTS] {
        let mut sum = 0;
        self.0.map(|change| {
            sum += change;
            sum as f64
        })
    }

    /// Whether the minimum count rises from each quarter to the next. Bursts and periodic rounds only raise
    /// the maximum. A rise of up to `tolerated_pairs` is chance.
    pub(super) fn falls_behind(&self, offered_pairs: f64, receivers: f64, tolerated_pairs: f64) -> bool {
        let minima: Vec<_> = self.counts().chunks(QUARTER).map(lowest).collect();
        let rise = minima[3] - minima[0];
        rise > (BEHIND_FRACTION * RISE_SPAN_FRACTION * offered_pairs).max(MIN_BEHIND_WRITES * receivers)
            && rise > tolerated_pairs
            && minima.windows(2).all(|pair| pair[1] - pair[0] >= MIN_STEP_FRACTION * rise)
    }

    /// Whether the count rises steeply in the last parts, as after a late stage with too many writes.
    pub(super) fn ends_behind(&self, offered_pairs: f64, receivers: f64, tolerated_pairs: f64) -> bool {
        let counts = self.counts();
        let early_peak = counts[..POINTS / 2].iter().copied().fold(MIN_BEHIND_WRITES * receivers, f64::max);
        let rises = counts[POINTS - QUARTER / 3..].is_sorted_by(|earlier, later| earlier < later);
        rises
            && counts[POINTS - 1] > tolerated_pairs
            && counts[POINTS - 1]
                > (STEEP_FACTOR * early_peak).max(STEEP_FACTOR * BEHIND_FRACTION * offered_pairs)
    }

    /// Whether the backlog has mostly drained by the end.
    pub(super) fn is_absorbed(&self) -> bool {
        let counts = self.counts();
        lowest(&counts[POINTS - QUARTER / 2..]) <= ABSORBED_FRACTION * counts.into_iter().fold(0.0, f64::max)
    }
}

const fn interval(at: Time, measured: &Range<Time>) -> usize {
    let interval_ns = (measured.end.0 - measured.start.0) / POINTS as u64 + 1;
    (at.0.saturating_sub(measured.start.0) / interval_ns) as usize
}

fn lowest(counts: &[f64]) -> f64 {
    counts.iter().copied().fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phase_of_any_length_fits_into_the_intervals() {
        for length_ns in [1_000_000_000, 35_000_000_000, 48_000_000_000, 3_600_000_000_047] {
            let measured = Time(7)..Time(7 + length_ns);
            let intervals =
                [Time::ZERO, measured.start, Time(measured.end.0 - 1)].map(|at| interval(at, &measured));
            assert_eq!(intervals, [0, 0, POINTS - 1], "{length_ns}");
        }
    }
}
