//! Reads the traffic counters during the measured phase.

use std::{ops::Range, time::Duration};

use rumormill_net::TrafficCounters;
use rumormill_protocol::Time;
use rumormill_results::{Histogram, Peak};
use rumormill_scenario::Case;

use super::{IntervalCounts, SNAPSHOT_INTERVALS, Traffic, links::uplink_limits};
use crate::{CounterSnapshot, TimedSnapshot, truth::GroundTruth};

const SECOND: Duration = Duration::from_secs(1);

/// In a longer phase, consecutive seconds share a peak.
const MAX_PEAKS: u64 = 32_768;

/// Takes a full snapshot after each part of the phase, and the byte counts after each second.
#[derive(Debug)]
pub(crate) struct Meter {
    /// Snapshots at the start, in the middle and at the end of the phase.
    before: TimedSnapshot,
    midpoint: Option<CounterSnapshot>,
    after: Option<TimedSnapshot>,
    parts: Vec<IntervalCounts>,
    samples: BandwidthSamples,
    /// The totals at the start of the current part.
    totals: Totals,
    /// The number of applied writes at the first and the latest snapshot.
    applied_writes: Range<u64>,
}

/// Counts since the run began.
#[derive(Debug)]
struct Totals {
    traffic_counters: TrafficCounters,
    applied_writes: u64,
}

impl Meter {
    /// Begins the phase. `applied` is the number of writes that nodes have applied until now.
    pub(crate) fn new(case: &Case, truth: &GroundTruth, before: TimedSnapshot, applied: u64) -> Self {
        Self {
            midpoint: None,
            after: None,
            parts: Vec::new(),
            samples: BandwidthSamples::new(
                truth.measured.clone(),
                before.snapshot.sent_wire_bytes(case.network.ip),
                uplink_limits(case),
            ),
            totals: Totals { traffic_counters: before.snapshot.total(), applied_writes: applied },
            applied_writes: applied..applied,
            before,
        }
    }

    /// The snapshot at the start of the phase.
    pub(crate) const fn before(&self) -> &CounterSnapshot {
        &self.before.snapshot
    }

    /// Whether the phase is still in progress.
    pub(crate) const fn is_running(&self) -> bool {
        self.after.is_none()
    }

    pub(crate) fn next_bandwidth_sample_at(&self) -> Time {
        self.samples.current_second().end
    }

    /// Ends the current second with the bytes that each node has sent since the run began.
    pub(crate) fn sample_bandwidth(&mut self, truth: &GroundTruth, sent_wire_bytes: &[u64]) {
        self.samples
            .sample_bandwidth(sent_wire_bytes, &truth.generations.seconds(&self.samples.current_second()));
    }

    /// Ends a part that lasted for `time`. `applied` counts since the run began.
    pub(crate) fn end_snapshot_interval(
        &mut self,
        truth: &GroundTruth,
        time: &Range<Time>,
        reading: TimedSnapshot,
        applied: u64,
    ) {
        let now = Totals { traffic_counters: reading.snapshot.total(), applied_writes: applied };
        let before = &self.totals;
        self.parts.push(IntervalCounts {
            traffic_counters: now.traffic_counters.since(&before.traffic_counters),
            node_seconds: truth.generations.seconds(time).iter().sum(),
            applied_writes: applied - before.applied_writes,
        });
        self.totals = now;
        self.applied_writes.end = applied;

        if self.parts.len() == SNAPSHOT_INTERVALS / 2 {
            self.midpoint = Some(reading.snapshot);
        } else if self.parts.len() == SNAPSHOT_INTERVALS {
            self.after = Some(reading);
        }
    }

    /// Ends the phase in the middle of a part.
    pub(crate) fn end_early(&mut self, reading: TimedSnapshot, applied: u64) {
        self.applied_writes.end = applied;
        self.after = Some(reading);
    }

    /// The traffic of the phase. An unfinished phase ends with `last`, the last snapshot of the run.
    pub(crate) fn finish<'a>(
        mut self,
        case: &'a Case,
        truth: &GroundTruth,
        last: &TimedSnapshot,
        applied: u64,
    ) -> Traffic<'a> {
        let applied = if self.is_running() { applied } else { self.applied_writes.end };
        let after = self.after.unwrap_or_else(|| last.clone());
        // The last snapshot ends the last second, so that the samples add up to the bytes of the phase.
        self.samples.phase.end = self.samples.phase.end.min(after.at);
        let second = self.samples.current_second();
        let live_seconds = truth.generations.seconds(&(second.start..after.at.min(second.end)));
        self.samples.sample_bandwidth(&after.snapshot.sent_wire_bytes(case.network.ip), &live_seconds);

        Traffic {
            midpoint: self.midpoint,
            parts: self.parts,
            applied_writes: applied - self.applied_writes.start,
            sent_per_second: self.samples.histogram(),
            peaks: self.samples.peaks,
            ..Traffic::between(case, truth, self.before, after)
        }
    }
}

/// Turns readings of the nodes' byte counters into samples.
///
/// The samples add up to the bytes between the first and the last reading. If a late reading has more than a link can
/// carry in a second, the rest belongs to the next one.
///
/// A sample stands for one second of uptime. A node is up for only part of a second if it starts or stops or the phase
/// ends, and one that has left keeps answering for a few more. As samples of their own, those parts would drag the
/// distribution below the mean bandwidth, so they are collected until they make up a second.
#[derive(Debug)]
pub(super) struct BandwidthSamples {
    phase: Range<Time>,
    /// The start of the current second.
    since: Time,
    /// The bytes that each node had sent until then.
    sent_wire_bytes: Vec<u64>,
    /// See [`uplink_limits`].
    limits: Vec<u64>,
    /// The parts of seconds that aren't in the histogram yet.
    rest: Rest,
    /// The most that any node has sent in one second so far.
    highest_bytes: u64,
    histogram: Histogram,
    peaks: Vec<Peak>,
}

#[derive(Debug, Default)]
struct Rest {
    bytes: u64,
    /// Negative while a peak has been counted for longer than it lasted.
    live_seconds: f64,
}

impl BandwidthSamples {
    /// Begins the first second.
    pub(super) fn new(phase: Range<Time>, sent_wire_bytes: Vec<u64>, limits: Vec<u64>) -> Self {
        Self {
            since: phase.start,
            phase,
            rest: Rest::default(),
            highest_bytes: 0,
            sent_wire_bytes,
            limits,
            histogram: Histogram::default(),
            peaks: Vec::new(),
        }
    }

    pub(super) fn current_second(&self) -> Range<Time> {
        self.since..self.since + SECOND
    }

    /// Records a sample for each node that was up during the current second, according to `live_seconds`.
    pub(super) fn sample_bandwidth(&mut self, sent_wire_bytes: &[u64], live_seconds: &[f64]) {
        let mut busiest: Option<(usize, u64)> = None;
        for (node, (&now, &live)) in
            sent_wire_bytes.iter().zip(live_seconds).take(self.sent_wire_bytes.len()).enumerate()
        {
            let bytes = now.saturating_sub(self.sent_wire_bytes[node]).min(self.limit(node));
            self.sent_wire_bytes[node] += bytes;
            // A leaving node already counts as down while it sends its last messages.
            if live > 0.0 || bytes > 0 {
                self.add(bytes, live);
                if busiest.is_none_or(|(_, most)| bytes > most) {
                    busiest = Some((node, bytes));
                }
            }
        }

        if let Some((node, bytes)) = busiest {
            let at_seconds = (self.current_second().end.min(self.phase.end) - self.phase.start).as_secs_f64();
            // A peak matches the histogram's maximum, unless that would round it above the link's rate.
            let bytes_per_second = self.histogram.rounded(bytes).min(self.limit(node)) as f64;
            self.add_peak(Peak { node: node as u32, bytes_per_second, at_seconds });
        }
        self.since += SECOND;
    }

    fn limit(&self, node: usize) -> u64 {
        self.limits.get(node).copied().unwrap_or(u64::MAX)
    }

    fn add(&mut self, bytes: u64, live_seconds: f64) {
        let rest = &mut self.rest;
        // The maximum is what some node really sent in one second, however long it was up.
        if live_seconds >= 1.0 || bytes > self.highest_bytes {
            self.highest_bytes = self.highest_bytes.max(bytes);
            self.histogram.record_value(bytes);
            rest.live_seconds -= 1.0 - live_seconds;
            return;
        }

        rest.bytes += bytes;
        rest.live_seconds += live_seconds;
        if rest.live_seconds >= 1.0 {
            let sample = ((rest.bytes as f64 / rest.live_seconds) as u64).min(self.highest_bytes);
            self.histogram.record_value(sample);
            rest.bytes -= sample;
            rest.live_seconds -= 1.0;
        }
    }

    /// All samples so far, including the rest.
    fn histogram(&self) -> Histogram {
        let mut histogram = self.histogram.clone();
        let count = self.rest.bytes.div_ceil(self.highest_bytes.max(1));
        (0..count).for_each(|_| histogram.record_value(self.rest.bytes / count));
        histogram
    }

    fn add_peak(&mut self, peak: Peak) {
        let seconds_per_peak = (self.phase.end - self.phase.start).as_secs() / MAX_PEAKS + 1;
        let is_shared = !(self.since - self.phase.start).as_secs().is_multiple_of(seconds_per_peak);
        let earlier = self.peaks.pop_if(|_| is_shared);
        self.peaks.extend(Peak::highest(earlier.into_iter().chain([peak])));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_has_a_sample_and_a_dead_one_has_none() {
        let mut samples =
            BandwidthSamples::new(Time::ZERO..Time::ZERO + 2 * SECOND, vec![100; 3], Vec::new());
        samples.sample_bandwidth(&[400, 100, 150], &[1.0, 1.0, 0.5]);
        samples.sample_bandwidth(&[500, 100, 150], &[1.0, 1.0, 0.0]);
        assert_eq!(samples.histogram().entries(), [(0, 2), (50, 1), (100, 1), (300, 1)]);
    }

    #[test]
    fn parts_of_seconds_add_up_to_whole_samples() {
        let mut samples = BandwidthSamples::new(Time::ZERO..Time::ZERO + 2 * SECOND, vec![0; 8], Vec::new());
        samples.sample_bandwidth(&[100; 8], &[1.0; 8]);
        samples.sample_bandwidth(&[125; 8], &[0.25; 8]);
        assert_eq!(samples.histogram().entries(), [(100, 10)]);
    }

    #[test]
    fn parts_of_seconds_neither_raise_the_maximum_nor_hide_it() {
        let mut samples = BandwidthSamples::new(Time::ZERO..Time::ZERO + SECOND, vec![0; 4], Vec::new());
        samples.sample_bandwidth(&[900, 800, 800, 200], &[0.5; 4]);
        assert_eq!(samples.histogram().entries(), [(900, 3)]);
    }

    #[test]
    fn a_late_reading_of_a_full_link_spills_into_the_next_second() {
        let mut samples = BandwidthSamples::new(Time::ZERO..Time::ZERO + 2 * SECOND, vec![0], vec![1_000]);
        samples.sample_bandwidth(&[1_030], &[1.0]);
        samples.sample_bandwidth(&[2_000], &[1.0]);
        assert_eq!(samples.histogram().entries(), [(1_000, 2)]);
    }

    #[test]
    fn a_long_phase_keeps_the_time_of_its_peak() {
        let seconds = 3 * MAX_PEAKS as u32;
        let mut samples =
            BandwidthSamples::new(Time::ZERO..Time::ZERO + seconds * SECOND, vec![0; 2], Vec::new());
        for second in 1..=u64::from(seconds) {
            samples.sample_bandwidth(&[10 * second, if second < 54_321 { 0 } else { 500 }], &[1.0; 2]);
        }
        assert!(samples.peaks.len() <= MAX_PEAKS as usize);
        assert_eq!(
            Peak::highest(samples.peaks),
            Some(Peak { node: 1, bytes_per_second: 500.0, at_seconds: 54_321.0 })
        );
    }
}
