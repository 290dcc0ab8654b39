//! Detailed run data that is saved alongside `result.json`.

use std::time::Duration;

use crate::{Histogram, Histograms, OutageOutcome, Peak, Phase, SeriesInterval, WriteOutcome};

/// The bulk data of a run. Only the histograms and the time series are read back from its files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recording {
    /// The samples behind the distributions.
    pub histograms: Histograms,
    /// The measured writes in chronological order, thinned evenly to at most [`MAX_LISTED_SAMPLES`].
    pub writes: Vec<WriteRecord>,
    /// The same for the crashes and restarts that were timed.
    pub crashes: Vec<CrashRecord>,
    /// The convergence latency in each stage.
    pub stage_histograms: Vec<Histogram>,
    /// The time series.
    pub series: Vec<SeriesInterval>,
    /// The peak of each second of the measured phase, or of each few seconds of a very long one.
    pub peaks: Vec<Peak>,
    /// `None` if the nodes don't report writes.
    pub outstanding: Option<OutstandingDeliveries>,
    /// Convergence in each of 50 equal windows of the measured phase, omitting those without writes.
    pub windows: Vec<ConvergenceWindow>,
    /// Membership status changes from the measured phase onward.
    pub status_changes: StatusChanges,
    /// Traffic, indexed by node ID.
    pub nodes: Vec<NodeTraffic>,
}

impl Recording {
    /// Sets the time series, and adds what only the recorder knows. Its samples are the ones behind the metrics,
    /// whereas progress is sampled on a schedule of its own.
    pub fn set_series(&mut self, mut series: Vec<SeriesInterval>) {
        self.add_peaks(&mut series);
        if let Some(outstanding) = &self.outstanding {
            for interval in &mut series {
                let seconds_back = 0..interval.seconds.round().max(1.0) as u32;
                interval.outstanding =
                    seconds_back.map(|back| outstanding.at(interval.time_seconds - f64::from(back))).max();
            }
            // A run can end just after its last sample.
            if let Some(last) = series.last_mut() {
                last.outstanding = Some(outstanding.at(f64::INFINITY));
            }
        }
        self.series = series;
    }

    /// Gives each second of the measured phase to the interval that contains its middle, which thereby belongs to
    /// that phase. With several hosts, the intervals aren't aligned with it, so the first can be mostly warm-up.
    fn add_peaks(&self, series: &mut [SeriesInterval]) {
        let highest = Peak::highest(self.peaks.iter().copied()).map_or(0.0, |peak| peak.bytes_per_second);
        let mut peaks = self.peaks.as_slice();
        let mut intervals = series.iter_mut().peekable();
        while let Some(interval) = intervals.next() {
            let end_seconds = if intervals.peek().is_some() { interval.time_seconds } else { f64::INFINITY };
            let is_over =
                |peak: &Peak| f64::midpoint(peak.at_seconds.ceil() - 1.0, peak.at_seconds) <= end_seconds;
            let (own, later) = peaks.split_at(peaks.partition_point(is_over));
            peaks = later;

            if !own.is_empty() {
                Phase::Measure.name().clone_into(&mut interval.phase);
                interval.peak = Peak::highest(own.iter().copied());
            } else if interval.phase == Phase::Measure.name() {
                if interval.time_seconds < interval.seconds / 2.0 {
                    Phase::WarmUp.name().clone_into(&mut interval.phase);
                } else {
                    // In a long phase, several seconds share a peak. The sample in between mustn't outdo the metric.
                    interval.peak = interval.peak.filter(|peak| peak.bytes_per_second <= highest);
                }
            }
        }
    }
}

/// The most writes that a run lists one by one, and likewise the most crashes.
pub const MAX_LISTED_SAMPLES: usize = 100_000;

/// One measured write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteRecord {
    /// When its latency starts, in microseconds since the start of the measured phase.
    pub at_us: i64,
    /// The writer's ID.
    pub node: u32,
    /// Keys are numbered in the order of their first listed write, because the names in a trace are private.
    pub key: u32,
    /// The size of its value, which is 0 for a delete.
    pub value_bytes: usize,
    /// Its sample of `convergence`, which may be censored. `None` if it was lost, or no node had to receive it.
    pub latency: Option<Duration>,
    /// What became of it.
    pub outcome: WriteOutcome,
}

/// One crash, or a restart that was long enough to time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashRecord {
    /// Microseconds since the start of the measured phase.
    pub at_us: i64,
    /// The ID of the node that went down.
    pub node: u32,
    /// Its sample of `detection`, which is censored unless it was detected. `None` if nodes have partial views.
    pub latency: Option<Duration>,
    /// What came of it.
    pub outcome: OutageOutcome,
}

/// How many deliveries of measured writes were due over time. Those of undelivered and lost writes stay due.
#[derive(Clone, Debug, PartialEq)]
pub struct OutstandingDeliveries {
    /// The time between two counts.
    pub step_seconds: f64,
    /// The first is from the start of the measured phase, and the last from the end of the run.
    pub counts: Vec<u64>,
}

impl OutstandingDeliveries {
    fn at(&self, seconds: f64) -> u64 {
        let index = (seconds / self.step_seconds).round() as usize;
        self.counts.get(index).or(self.counts.last()).copied().unwrap_or(0)
    }
}

/// The writes in one window of the measured phase.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConvergenceWindow {
    /// The start, relative to that of the measured phase.
    pub from_us: u64,
    /// Writes that were due in the window.
    pub writes: u64,
    /// The mean fraction of live nodes that these writes reached.
    pub reliability: f64,
    /// How many of them missed a receiver, apart from those that were lost with the nodes that held them.
    pub undelivered_writes: u64,
    /// `duplicates` in the enclosing tenth of the phase.
    pub duplicates_per_write: Option<f64>,
    /// `control-messages` in the enclosing tenth of the phase.
    pub control_messages_per_write: Option<f64>,
}

/// The traffic of one node in the measured phase. Bytes include UDP and IP headers.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeTraffic {
    /// The name of its zone. `None` without zones.
    pub zone: Option<String>,
    /// How long the node was up.
    pub up_seconds: f64,
    /// Bytes that it sent, including those that the network lost.
    pub sent_wire_bytes: u64,
    /// Bytes that it received.
    pub received_wire_bytes: u64,
    /// Messages that it sent in the `delta` category.
    pub delta_messages: u64,
}

/// Changes to the nodes' membership views, in chronological order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatusChanges {
    /// The first changes, at most [`MAX_STATUS_CHANGES`].
    pub changes: Vec<StatusChange>,
    /// How many further changes were dropped.
    pub omitted: u64,
}

/// The most status changes that a run records, which take about 4 MB on disk.
pub const MAX_STATUS_CHANGES: usize = 100_000;

/// A change in one node's view of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusChange {
    /// Microseconds since the start of the measured phase.
    pub at_us: u64,
    /// The observer's ID.
    pub node: u32,
    /// The new status: `alive`, `suspect`, `dead` or `left`.
    pub status: &'static str,
    /// The member's ID.
    pub member: u32,
}

impl StatusChanges {
    /// Adds a change.
    pub fn add(&mut self, change: StatusChange) {
        if self.changes.len() < MAX_STATUS_CHANGES {
            self.changes.push(change);
        } else {
            self.omitted += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Agents take samples at whole seconds of the run, wherever the phase begins.
    #[test]
    fn each_measured_second_has_one_interval_at_any_offset() {
        for tenths in 0..10 {
            let peak = |second| Peak { node: 0, bytes_per_second: 1.0, at_seconds: f64::from(second) };
            let mut recording = Recording { peaks: (1..=6).map(peak).collect(), ..Recording::default() };
            let series = (-2..9).map(|second| {
                let time_seconds = f64::from(second) + f64::from(tenths) / 10.0;
                let phase = match time_seconds {
                    ..=0.0 => Phase::WarmUp,
                    ..=6.0 => Phase::Measure,
                    _ => Phase::CoolDown,
                };
                let phase = phase.name().to_owned();
                SeriesInterval { seconds: 1.0, time_seconds, phase, ..SeriesInterval::default() }
            });
            recording.set_series(series.collect());

            let measured = recording.series.iter().filter(|interval| interval.phase == Phase::Measure.name());
            let peaks: Vec<_> = measured.map(|interval| interval.peak).collect();
            assert_eq!(peaks, Vec::from_iter((1..=6).map(|second| Some(peak(second)))), "{tenths}");
        }
    }
}
