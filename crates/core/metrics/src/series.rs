use std::time::Duration;

use rumormill_net::TrafficCounters;
use rumormill_protocol::IpVersion;

use crate::wire_bytes_by_cause;

/// The maximum number of samples in a series.
pub const SAMPLES_MAX: usize = 1_024;

/// The course of a run, with samples about one second apart. For many real nodes the distance is larger,
/// because reading their state takes time.
///
/// When there are [`SAMPLES_MAX`] samples, every other one is removed, and the distance doubles. So a series
/// takes at most 1 MB.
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
    pub links_up: u64,
    /// Pairs of a live node and a member that it considers alive. Each node counts itself.
    pub known_pairs: u64,
    /// The scheduler lag since the last sample, in µs. This is the largest 99th percentile of the snapshots
    /// in between.
    pub lag_p99_us: u64,
    /// The deliveries since the last sample, each divided by the receivers of its write.
    pub delivered_writes: f64,
    /// The time until all nodes had a write, over the writes that reached their last node since the last
    /// sample, in µs. This is the largest 99th percentile of the snapshots in between.
    pub convergence_p99_us: Option<u64>,
}

impl Sample {
    /// Takes the place of the sample before. Its counters only grow, so they need nothing.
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

    /// The rates between neighbouring samples.
    pub fn spans(&self) -> Vec<Span> {
        let end = self.samples.last().map_or(Duration::ZERO, |sample| sample.at);
        let measured_from = self.measured_from.unwrap_or(end);
        let from_start = std::iter::once(None).chain(self.samples.iter().map(Some));
        from_start
            .zip(&self.samples)
            .map(|(before, sample)| Span::between(before, sample, measured_from, self.ip))
            .collect()
    }
}

/// The time between two samples, one line of `series.csv`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Span {
    /// The end of the span on the clock of the cluster, in seconds after the beginning of the measured phase. Negative
    /// before that phase. If there was no measured phase, the last sample has the time 0.
    pub time_seconds: f64,
    /// The end of the span on the clock of the cluster, in seconds since the run began.
    pub run_seconds: f64,
    /// Time on the wall clock at the end of the span.
    pub wall_seconds: f64,
    /// Phase at the end of the span.
    pub phase: String,
    /// Bytes per second on the wire, for the whole cluster.
    pub wire_bytes_per_second: f64,
    /// Bytes per second on the wire by cause, for the whole cluster. Causes without bytes are left out.
    pub by_cause_bytes_per_second: Vec<(String, f64)>,
    /// Nodes that are up at the end of the span.
    pub nodes_up: u64,
    /// Established connections at the end of the span.
    pub links_up: u64,
    /// Pairs of a live node and a member that it considers alive, at the end of the span.
    pub known_pairs: u64,
    /// 99th percentile of the scheduler lag, in µs.
    pub lag_p99_us: u64,
    /// Writes per second that arrived at their receivers.
    pub delivered_per_second: f64,
    /// 99th percentile of the time until all nodes had a write, over the writes that reached their last node in the span, in µs.
    pub convergence_p99_us: Option<u64>,
}

impl Span {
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
            by_cause_bytes_per_second: wire_bytes_by_cause(&sent, ip)
                .filter(|&(_, bytes)| bytes != 0)
                .map(|(cause, bytes)| (cause.to_owned(), rate(bytes as f64)))
                .collect(),
            nodes_up: sample.nodes_up,
            links_up: sample.links_up,
            known_pairs: sample.known_pairs,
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
            links_up: 3,
            known_pairs: 9,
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
        let spans = series.spans();
        // An empty packet has 28 bytes of headers.
        assert!(spans.iter().all(|span| span.wire_bytes_per_second == 56.0));
        for span in &spans {
            let sum: f64 = span.by_cause_bytes_per_second.iter().map(|(_, rate)| rate).sum();
            assert_eq!(sum, span.wire_bytes_per_second);
        }
        assert_eq!((spans[2].time_seconds, spans[2].wall_seconds, spans[2].lag_p99_us), (3.0, 0.4, 4));
    }

    #[test]
    fn a_long_series_has_few_samples_at_equal_distances() {
        let mut series = TimeSeries::default();
        (1..=10_000).for_each(|second| series.sample_progress(sample(second)));
        let spans = series.spans();
        assert!((SAMPLES_MAX / 2..SAMPLES_MAX).contains(&spans.len()), "{}", spans.len());
        assert!(spans.windows(2).all(|pair| pair[1].run_seconds - pair[0].run_seconds == 16.0));
        assert!(spans.iter().all(|span| span.lag_p99_us == span.run_seconds as u64 && span.nodes_up == 3));
    }
}
