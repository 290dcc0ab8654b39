//! Per-`[[stage]]` metrics, including recovery from load spikes.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use rumormill_protocol::{IpVersion, Time};
use rumormill_results::{CensoredHistogram, Metrics, Run, StageResult, metric};
use rumormill_scenario::Case;

use crate::{
    collector::{Collector, End, Observation},
    truth::{GroundTruth, WriteCoverage},
};

/// After a spike, a write counts as slow if its latency exceeds the baseline by this factor.
const SLOW_FACTOR: u32 = 3;

/// Attributes writes and deliveries to stages.
#[derive(Clone, Debug)]
pub(crate) struct StagesCollector {
    stages: Vec<StageTotals>,
    /// The writes by their stage, and by the second of the stage in which they were due.
    seconds: BTreeMap<(usize, u64), Second>,
    /// The time, cumulative wire bytes and live node count of each progress sample.
    progress_samples: Vec<(Time, u64, usize)>,
    ip: IpVersion,
}

#[derive(Clone, Debug, Default)]
struct StageTotals {
    time: Range<Time>,
    writes: u64,
    delivered_writes: f64,
    convergence: CensoredHistogram,
}

#[derive(Clone, Copy, Debug, Default)]
struct Second {
    writes: u32,
    latency_max: Duration,
    last_arrival: Time,
    has_missing: bool,
}

impl StagesCollector {
    pub(crate) fn new(case: &Case, mut start: Time) -> Self {
        let mut stages = Vec::new();
        for stage in &case.stages {
            stages.push(StageTotals { time: start..start + stage.duration, ..StageTotals::default() });
            start += stage.duration;
        }
        Self { stages, seconds: BTreeMap::new(), progress_samples: Vec::new(), ip: case.network.ip }
    }

    fn position(&self, at: Time) -> Option<usize> {
        let position = self.stages.partition_point(|stage| stage.time.end <= at);
        self.stages.get(position)?.time.contains(&at).then_some(position)
    }

    fn add(&mut self, reach: &WriteCoverage<'_>, now: Time) {
        let pairs: Vec<_> = reach.awaited().collect();
        for at in pairs.iter().filter(|pair| !pair.is_superseded).filter_map(|pair| pair.received_at) {
            if let Some(position) = self.position(at) {
                self.stages[position].delivered_writes += 1.0 / pairs.len() as f64;
            }
        }

        let Some(position) = self.position(reach.scheduled_at) else { return };
        let stage = &mut self.stages[position];
        stage.writes += 1;
        if reach.has_died_out() || pairs.is_empty() {
            return;
        }

        let arrival =
            pairs.iter().try_fold(reach.scheduled_at, |last, pair| Some(last.max(pair.received_at?)));
        let latency = arrival.unwrap_or(now) - reach.scheduled_at;
        match arrival {
            Some(_) => stage.convergence.record_observed(latency),
            None => stage.convergence.record_censored(latency),
        }

        let second =
            self.seconds.entry((position, (reach.scheduled_at - stage.time.start).as_secs())).or_default();
        second.writes += 1;
        second.latency_max = second.latency_max.max(latency);
        second.last_arrival = second.last_arrival.max(reach.scheduled_at + latency);
        second.has_missing |= arrival.is_none();
    }

    /// The baseline latency: that of the slowest write in an uncongested second with a similar or higher
    /// write rate.
    ///
    /// Lower rates do not count because their writes are faster even without a backlog.
    fn baseline_latency(&self, writes_per_second: f64) -> Option<Duration> {
        let busy = self.seconds.values().filter(|second| f64::from(second.writes) >= writes_per_second / 2.0);
        let mut latencies: Vec<_> = busy.map(|second| second.latency_max).collect();
        latencies.sort_unstable();
        // Take the 10th percentile as uncongested.
        latencies.get(latencies.len() / 10).copied()
    }

    /// How long after a stage it takes to deliver its writes and any later ones delayed by its backlog.
    fn recovery(&self, position: usize, next_writes_per_second: f64) -> Option<Duration> {
        let baseline_latency =
            self.baseline_latency(next_writes_per_second).or_else(|| self.baseline_latency(0.0))?;
        let slow_latency = SLOW_FACTOR * baseline_latency;

        let end = self.stages[position].time.end;
        let mut recovered = end;
        for (&(stage, offset), second) in self.seconds.range((position, 0)..) {
            if self.stages[stage].time.start + Duration::from_secs(offset) > recovered {
                break;
            }
            if second.has_missing {
                return None;
            }
            if stage == position || second.latency_max > slow_latency {
                recovered = recovered.max(second.last_arrival);
            }
        }
        Some(recovered - end)
    }

    /// The bytes that a live node sent in this time.
    fn sent_per_node(&self, time: &Range<Time>) -> f64 {
        let mut bytes = 0.0;
        for (&(from, before, _), &(to, after, nodes)) in
            self.progress_samples.iter().zip(&self.progress_samples[1..])
        {
            let overlap = to.min(time.end).since(from.max(time.start));
            if !overlap.is_zero() {
                bytes += after.saturating_sub(before) as f64 * overlap.div_duration_f64(to - from)
                    / nodes.max(1) as f64;
            }
        }
        bytes
    }
}

impl Collector for StagesCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            _ if self.stages.is_empty() => {}
            Observation::WriteFinished(reach) => self.add(reach, at),
            Observation::ProgressSampled(sample) => {
                self.progress_samples.push((
                    at,
                    sample.sent.wire_bytes(self.ip),
                    truth.generations.count_up(),
                ));
            }
            _ => {}
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let Some(first) = self.stages.first() else { return };
        let GroundTruth { writes, generations, .. } = end.truth;
        let mut all = self.clone();
        writes.for_each_since(Time::ZERO, &generations.receivers(), |reach| all.add(reach, end.at));

        for timed in [&end.traffic.before, &end.traffic.after] {
            all.progress_samples.push((
                timed.at,
                timed.snapshot.total().wire_bytes(self.ip),
                generations.count_up(),
            ));
        }
        all.progress_samples.sort_unstable();

        let rate = |position: usize| end.case.stages.get(position).map(|stage| stage.writes_per_second);
        let until = end.at.min(end.truth.measured.end);

        for (position, stage) in all.stages.iter().enumerate().filter(|(_, stage)| stage.time.start < until) {
            let seconds = (stage.time.end.min(until) - stage.time.start).as_secs_f64();
            let is_spike = rate(position + 1).is_some_and(|next| Some(next) < rate(position))
                && position.checked_sub(1).and_then(rate) <= rate(position);
            let recovery =
                rate(position + 1).filter(|_| is_spike).and_then(|next| all.recovery(position, next));

            let mut metrics = Metrics::default();
            metrics.set(metric::WRITES, stage.writes);
            metrics.set(metric::OFFERED, stage.writes as f64 / seconds);
            metrics.set(metric::DELIVERED, stage.delivered_writes / seconds);
            metrics.set(metric::BANDWIDTH, all.sent_per_node(&stage.time) / seconds);
            metrics.set_optional(metric::BACKLOG_RECOVERY, recovery);
            metrics.set_distribution(metric::CONVERGENCE, &stage.convergence);

            let start_seconds = (stage.time.start - first.time.start).as_secs_f64();
            run.details.stages.push(StageResult { start_seconds, seconds, is_spike, metrics });
            run.recording.stage_histograms.push(stage.convergence.observed.clone());
        }
    }
}
