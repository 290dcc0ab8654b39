//! A bounded time series of cluster-wide measurements.

use std::time::Duration;

use rumormill_net::TrafficCounters;
use rumormill_protocol::IpVersion;

use crate::wire_bytes_by_category;

/// The maximum number of samples in a series.
pub const SAMPLES_MAX: usize = 1_024;

/// Samples taken about once per second, or less often if polling many real nodes takes longer.
///
/// On reaching [`SAMPLES_MAX`], the series drops every other sample and doubles its interval, which keeps it
/// under 1 MB.
#[derive(Clone, Debug, Default)]
pub struct TimeSeries {
    samples: Vec<Sample>,
    /// Number of snapshots per sample, a power of 2. 0 means 1.
    polls_per_sample: u64,
    /// Snapshots since the last sample.
    progress_samples: u64,
    /// The snapshots since the last sample, merged.
    pending: Option<Sample>,
    measured_from: Option<Duration>,
    ip: IpVersion,
}

/// The cluster at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// Time since the run began, on the clock of the cluster. The simulator uses virtual time.
    pub at: Duration,
    /// Time on the wall clock since the run began.
    pub wall: Duration,
    /// Phase of the run.
    pub phase: &'static str,
    /// Traffic of the whole cluster since the run began.
    pub sent: TrafficCounters,
    /// Nodes that are up.
    pub nodes_up: u64,
    /// Established connections, each counted once.
    pub open_connections: u64,
    /// The sum of all live nodes' live member counts, including themselves.
    pub live_member_entries: u64,
    /// The scheduler lag since the last sample, in µs. This is the largest 99th percentile of the snapshots
    /// in between.
    pub lag_p99_us: u64,
    /// Writes delivered since the last sample. A write that reached half of its receivers adds 0.5.
    pub delivered_writes: f64,
    /// Convergence latency of the writes that converged since the last sample, in µs. This is the largest p99
    /// of the snapshots in between.
    pub convergence_p99_us: Option<u64>,
}

impl Sample {
    /// Absorbs the preceding sample. Cumulative counters need no merging.
    fn merge(&mut self, before: &Self) {
        self.lag_p99_us = self.lag_p99_us.max(before.lag_p99_us);
        self.delivered_writes += before.delivered_writes;
        self.convergence_p99_us = self.convergence_p99_us.max(before.convergence_p99_us);
    }
}

impl TimeSeries {
    /// An empty series of a cluster that uses this IP version.
    pub fn new(ip: IpVersion) -> Self {
        Self { ip, ..Self::default() }
    }

    /// Adds a snapshot of the cluster.
    pub fn sample_progress(&mut self, mut sample: Sample) {
        self.progress_samples += 1;
        if let Some(before) = self.pending.take() {
            sample.merge(&before);
        }
        if self.progress_samples < self.polls_per_sample {
            self.pending = Some(sample);
            return;
        }

        self.progress_samples = 0;
        self.samples.push(sample);
        if self.samples.len() == SAMPLES_MAX {
            self.thin();
        }
    }

    /// Marks the beginning of the measured phase, as time since the run began.
    pub fn measure_from(&mut self, at: Duration) {
        self.measured_from = Some(at);
    }

    /// Removes every other sample.
    fn thin(&mut self) {
        self.polls_per_sample = self.polls_per_sample.max(1) * 2;
        for [before, sample] in self.samples.as_chunks_mut().0 {
            sample.merge(before);
        }

        let mut index = 0;
        self.samples.retain(|_| {
            index += 1;
            index % 2 == 0
        });
    }

    /// The rates between consecutive samples.
    pub fn intervals(&self) -> Vec<SeriesInterval> {
        let end = self.samples.last().map_or(Duration::ZERO, |sample| sample.at);
        let measured_from = self.measured_from.unwrap_or(end);
        let from_start = std::iter::once(None).chain(self.samples.iter().map(Some));
        from_start
            .zip(&self.samples)
            .map(|(before, sample)| SeriesInterval::between(before, sample, measured_from, self.ip))
            .collect()
    }
}

/// The time between two samples, one line of `series.csv`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SeriesInterval {
    /// The end of the interval in cluster time, in seconds relative to the start of the measured phase (or to
    /// the last sample if there was none).
    pub time_seconds: f64,
    /// The end of the interval in cluster time, in seconds since the run began.
    pub run_seconds: f64,
    /// Time on the wall clock at the end of the interval.
    pub wall_seconds: f64,
    /// Phase at the end of the interval.
    pub phase: String,
    /// Bytes per second on the wire, for the whole cluster.
    pub wire_bytes_per_second: f64,
    /// Bytes per second on the wire by category, for the whole cluster. Categories without bytes are omitted.
    pub bytes_per_second_by_category: Vec<(String, f64)>,
    /// Nodes that are up at the end of the interval.
    pub nodes_up: u64,
    /// Established connections at the end of the interval.
    pub open_connections: u64,
    /// The sum of all live nodes' live member counts at the end of the interval.
    pub live_member_entries: u64,
    /// 99th percentile of the scheduler lag, in µs.
    pub lag_p99_us: u64,
    /// Writes per second that arrived at their receivers.
    pub delivered_per_second: f64,
    /// The p99 convergence latency of the writes that converged during the interval, in µs.
    pub convergence_p99_us: Option<u64>,
}

impl SeriesInterval {
    fn between(before: Option<&Sample>, sample: &Sample, measured_from: Duration, ip: IpVersion) -> Self {
        let began = before.map_or(Duration::ZERO, |before| before.at);
        let sent = before.map_or_else(|| sample.sent.clone(), |before| sample.sent.since(&before.sent));
        let seconds = sample.at.saturating_sub(began).as_secs_f64();
        let rate = |amount: f64| if seconds > 0.0 { amount / seconds } else { 0.0 };

        Self {
            time_seconds: sample.at.as_secs_f64() - measured_from.as_secs_f64(),
            run_seconds: sample.at.as_secs_f64(),
            wall_seconds: sample.wall.as_secs_f64(),
            phase: sample.phase.to_owned(),
            wire_bytes_per_second: rate(sent.wire_bytes(ip) as f64),
            bytes_per_second_by_category: wire_bytes_by_category(&sent, ip)
                .filter(|&(_, bytes)| bytes != 0)
                .map(|(category, bytes)| (category.to_owned(), rate(bytes as f64)))
                .collect(),
            nodes_up: sample.nodes_up,
            open_connections: sample.open_connections,
            live_member_entries: sample.live_member_entries,
            lag_p99_us: sample.lag_p99_us,
            delivered_per_second: rate(sample.delivered_writes),
            convergence_p99_us: sample.convergence_p99_us,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(second: u64) -> Sample {
        let at = Duration::from_secs(second);
        Sample {
            at,
            wall: at / 10,
            phase: "measure",
            sent: TrafficCounters { packets: second * 2, ..TrafficCounters::default() },
            nodes_up: 3,
            open_connections: 3,
            live_member_entries: 9,
            lag_p99_us: second,
            delivered_writes: 0.0,
            convergence_p99_us: None,
        }
    }

    #[test]
    fn rates_count_the_bytes_between_two_samples() {
        let mut series = TimeSeries::default();
        [1, 2, 4].into_iter().for_each(|second| series.sample_progress(sample(second)));
        series.measure_from(Duration::from_secs(1));
        let intervals = series.intervals();

        // An empty packet has 28 bytes of headers.
        assert!(intervals.iter().all(|interval| interval.wire_bytes_per_second == 56.0));
        for interval in &intervals {
            let sum: f64 = interval.bytes_per_second_by_category.iter().map(|(_, rate)| rate).sum();
            assert_eq!(sum, interval.wire_bytes_per_second);
        }
        assert_eq!(
            (intervals[2].time_seconds, intervals[2].wall_seconds, intervals[2].lag_p99_us),
            (3.0, 0.4, 4)
        );
    }

    #[test]
    fn a_long_series_is_downsampled_evenly() {
        let mut series = TimeSeries::default();
        (1..=10_000).for_each(|second| series.sample_progress(sample(second)));
        let intervals = series.intervals();
        assert!((SAMPLES_MAX / 2..SAMPLES_MAX).contains(&intervals.len()), "{}", intervals.len());
        assert!(intervals.windows(2).all(|pair| pair[1].run_seconds - pair[0].run_seconds == 16.0));
        assert!(
            intervals
                .iter()
                .all(|interval| interval.lag_p99_us == interval.run_seconds as u64 && interval.nodes_up == 3)
        );
    }
}
