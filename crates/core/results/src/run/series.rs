//! A bounded time series of cluster-wide measurements.

use std::collections::BTreeMap;

use crate::Peak;

/// A series is downsampled when it exceeds this many intervals.
pub const MAX_SAMPLES: usize = 1_024;

/// Consecutive intervals of about one second, or longer if polling many real nodes takes a while.
///
/// A long series merges neighboring intervals, which keeps it under 1 MB. Merging preserves totals and peaks,
/// and never crosses a phase boundary.
#[derive(Clone, Debug, Default)]
pub struct TimeSeries {
    intervals: Vec<SeriesInterval>,
    /// The duration that merged intervals aim for.
    resolution_seconds: f64,
    /// The start of the measured phase, in seconds since the run began.
    pub origin_seconds: f64,
}

impl TimeSeries {
    /// Appends the interval that follows the last one. Its times are ignored, apart from its duration.
    pub fn push(&mut self, interval: SeriesInterval) {
        let run_seconds = self.seconds() + interval.seconds;
        let peak = interval.peak.map(|peak| Peak { at_seconds: run_seconds, ..peak });
        append(
            &mut self.intervals,
            SeriesInterval { run_seconds, peak, ..interval },
            self.resolution_seconds,
        );

        if self.intervals.len() > MAX_SAMPLES {
            self.resolution_seconds = run_seconds / (MAX_SAMPLES / 2) as f64;
            self.intervals = downsample(&self.intervals, self.resolution_seconds);
        }
    }

    /// The total duration so far.
    pub fn seconds(&self) -> f64 {
        self.intervals.last().map_or(0.0, |last| last.run_seconds)
    }

    /// The intervals in chronological order.
    pub fn intervals(&self) -> Vec<SeriesInterval> {
        let mut intervals = self.intervals.clone();
        for interval in &mut intervals {
            interval.time_seconds = interval.run_seconds - self.origin_seconds;
            if let Some(peak) = &mut interval.peak {
                peak.at_seconds -= self.origin_seconds;
            }
        }
        intervals
    }
}

/// Merges neighboring intervals of the same phase until each lasts about `resolution_seconds`.
pub fn downsample(intervals: &[SeriesInterval], resolution_seconds: f64) -> Vec<SeriesInterval> {
    let mut merged = Vec::new();
    for interval in intervals {
        append(&mut merged, interval.clone(), resolution_seconds);
    }
    merged
}

fn append(intervals: &mut Vec<SeriesInterval>, mut next: SeriesInterval, resolution_seconds: f64) {
    let has_room = |last: &mut SeriesInterval| {
        last.phase == next.phase && last.seconds + next.seconds / 2.0 < resolution_seconds
    };
    if let Some(last) = intervals.pop_if(has_room) {
        next.absorb(last);
    }
    intervals.push(next);
}

/// One line of `series.csv`. In a merged interval, peaks, latencies, counts and resource usage have their worst
/// value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SeriesInterval {
    /// The duration in cluster time.
    pub seconds: f64,
    /// The end in cluster time, relative to the start of the measured phase.
    pub time_seconds: f64,
    /// The end in cluster time, relative to the start of the run.
    pub run_seconds: f64,
    /// The end in wall-clock time, relative to the start of the run.
    pub wall_seconds: f64,
    /// The phase at the end.
    pub phase: String,
    /// The whole cluster's bandwidth.
    pub wire_bytes_per_second: f64,
    /// The whole cluster's bandwidth by message type, omitting unused types.
    pub bytes_per_second_by_category: BTreeMap<String, f64>,
    /// The mean bandwidth of a live node.
    pub wire_bytes_per_node_per_second: SampledRate,
    /// The node that sent the most in one sample.
    pub peak: Option<Peak>,
    /// The deliveries of measured writes that are still due at the end. Only a finished run has them.
    pub outstanding: Option<u64>,
    /// Nodes that are up.
    pub nodes_up: u64,
    /// Nodes that some live node suspects, or wrongly considers dead.
    pub suspected_nodes: Option<u64>,
    /// Established connections at the end.
    pub open_connections: u64,
    /// The sum of all live nodes' live member counts at the end.
    pub live_member_entries: u64,
    /// The p99 scheduler lag.
    pub lag_p99_us: u64,
    /// Writes scheduled per second.
    pub offered_per_second: Option<SampledRate>,
    /// Writes delivered per second. A write that reached half of its receivers counts as 0.5.
    pub delivered_per_second: SampledRate,
    /// The median latency of the writes that converged during the interval.
    pub convergence_p50_us: Option<u64>,
    /// The p99 latency of the same writes.
    pub convergence_p99_us: Option<u64>,
    /// The busiest host's CPU utilization, from 0 to 1. Only real-time runs have it.
    pub cpu_fraction: Option<f64>,
    /// The peak memory of rumormill's process on that host, which is reset when the measured phase begins.
    pub peak_rss_bytes: Option<u64>,
}

impl SeriesInterval {
    /// Extends this interval backward to include the preceding one.
    fn absorb(&mut self, earlier: Self) {
        self.seconds += earlier.seconds;
        let weight = if self.seconds > 0.0 { earlier.seconds / self.seconds } else { 0.0 };

        self.wire_bytes_per_second += weight * (earlier.wire_bytes_per_second - self.wire_bytes_per_second);
        self.bytes_per_second_by_category.values_mut().for_each(|rate| *rate *= 1.0 - weight);
        for (category, rate) in earlier.bytes_per_second_by_category {
            *self.bytes_per_second_by_category.entry(category).or_default() += weight * rate;
        }

        self.wire_bytes_per_node_per_second.absorb(earlier.wire_bytes_per_node_per_second, weight);
        if let Some((rate, other)) = self.offered_per_second.as_mut().zip(earlier.offered_per_second) {
            rate.absorb(other, weight);
        }
        self.delivered_per_second.absorb(earlier.delivered_per_second, weight);

        self.peak = Peak::highest(earlier.peak.into_iter().chain(self.peak));
        self.outstanding = self.outstanding.max(earlier.outstanding);
        self.nodes_up = self.nodes_up.min(earlier.nodes_up);
        self.suspected_nodes = self.suspected_nodes.max(earlier.suspected_nodes);
        self.lag_p99_us = self.lag_p99_us.max(earlier.lag_p99_us);
        self.convergence_p50_us = self.convergence_p50_us.max(earlier.convergence_p50_us);
        self.convergence_p99_us = self.convergence_p99_us.max(earlier.convergence_p99_us);
        self.cpu_fraction = self.cpu_fraction.into_iter().chain(earlier.cpu_fraction).reduce(f64::max);
        self.peak_rss_bytes = self.peak_rss_bytes.max(earlier.peak_rss_bytes);
    }
}

/// A rate over an interval, with the extremes of the samples that were merged into it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SampledRate {
    /// The time-weighted mean.
    pub mean: f64,
    /// The lowest sample.
    pub min: f64,
    /// The highest sample.
    pub max: f64,
}

impl SampledRate {
    /// Merges in a rate that covers the fraction `weight` of the combined interval.
    fn absorb(&mut self, other: Self, weight: f64) {
        self.mean += weight * (other.mean - self.mean);
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
    }
}

impl From<f64> for SampledRate {
    fn from(sample: f64) -> Self {
        Self { mean: sample, min: sample, max: sample }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downsampling_preserves_totals_peaks_and_phases() {
        let mut series = TimeSeries { origin_seconds: 5.0, ..TimeSeries::default() };
        for second in 1..=28_800 {
            let is_spike = (12_345..12_347).contains(&second);
            let rate = if is_spike { 1_010.0 } else { 10.0 };
            series.push(SeriesInterval {
                seconds: 1.0,
                phase: if second <= 5 { "warm-up" } else { "measure" }.to_owned(),
                wire_bytes_per_second: rate,
                bytes_per_second_by_category: [(format!("type {}", second % 3), rate)].into(),
                delivered_per_second: rate.into(),
                nodes_up: if is_spike { 1 } else { 3 },
                convergence_p99_us: is_spike.then_some(7),
                ..SeriesInterval::default()
            });
        }

        let intervals = series.intervals();
        assert!((MAX_SAMPLES / 3..=MAX_SAMPLES).contains(&intervals.len()), "{}", intervals.len());
        assert_eq!((intervals[0].phase.as_str(), intervals[0].time_seconds), ("warm-up", 0.0));
        assert_eq!(series.seconds(), 28_800.0);

        let total = |rate: fn(&SeriesInterval) -> f64| {
            intervals.iter().map(|interval| interval.seconds * rate(interval)).sum::<f64>().round()
        };
        assert_eq!(total(|interval| interval.wire_bytes_per_second), 290_000.0);
        assert_eq!(total(|interval| interval.bytes_per_second_by_category.values().sum()), 290_000.0);
        assert_eq!(total(|interval| interval.delivered_per_second.mean), 290_000.0);

        let spike = intervals.iter().find(|interval| interval.run_seconds >= 12_345.0).expect("an interval");
        assert_eq!((spike.delivered_per_second.min, spike.delivered_per_second.max), (10.0, 1_010.0));
        assert_eq!((spike.nodes_up, spike.convergence_p99_us), (1, Some(7)));
    }
}
