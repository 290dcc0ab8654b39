//! Samples a running cluster for its progress reports, and checks for an interruption.

use std::{
    iter,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rumormill_net::{SentTotals, TrafficCounters};
use rumormill_protocol::{Error, IpVersion, NodeId, NodeSet, Time};
use rumormill_recorder::{RecentWriteStats, Recorder, uplink_limits, wire_bytes_by_category};
use rumormill_results::{Histogram, Peak, Phase, SeriesInterval, TimeSeries};
use rumormill_scenario::{Case, Phases};

use super::{
    Progress,
    status::{LiveStatus, LiveWrites, MachineLoad},
};
use crate::{
    Cluster, LiveRun, MemoryWatch, NodeProgress, ProgressSample, RecordBurst, machine::UsageSampler,
    stop::Abort,
};

/// The interval between progress reports.
const TICK: Duration = Duration::from_secs(1);

/// Sampling thousands of real nodes delays them, so wait at least this many times as long as the last sample
/// took before taking another.
const SAMPLE_PAUSE_FACTOR: u32 = 50;

/// Target wall-clock interval between interruption checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The initial and minimum amount of cluster time between interruption checks.
const MIN_STEP: Duration = Duration::from_micros(100);

/// Tracks the current phase and emits a status update about once per second.
pub(crate) struct Ticker<'a> {
    progress: &'a mut dyn Progress,
    phase: Phase,
    began_at: Time,
    /// The phases so far with their start times.
    timeline: Vec<(Phase, Time)>,
    duration: Option<Duration>,
    /// The durations of the phases after `settle`.
    phases: Phases,
    /// The time of the last tick.
    pub(crate) last: Time,
    last_sent: TrafficCounters,
    last_sent_by_node: Vec<SentTotals>,
    /// See [`uplink_limits`].
    uplink_limits: Vec<u64>,
    last_drops: u64,
    last_lag: Histogram,
    /// How much cluster time the last sample took.
    sample_took: Duration,
    /// Nodes that have not joined yet or have left. They count as down.
    absent_nodes: NodeSet,
    /// This cluster's own series, since that of `run` may begin with earlier clusters.
    series: TimeSeries,
    run: Arc<Mutex<LiveRun>>,
    /// Whether another thread reads `run`.
    is_watched: bool,
    ip: IpVersion,
    wall: Instant,
    /// How much cluster time to advance between interruption checks.
    step: Duration,
    /// An interruption takes effect no earlier than this.
    interruptible_at: Instant,
    /// `None` in virtual time.
    gauge: Option<UsageSampler>,
    pub(crate) memory: MemoryWatch,
    /// Remote clusters are sampled on a fixed schedule that includes every whole second.
    pub(crate) is_remote: bool,
    /// The number of suspected nodes, for the next tick.
    pub(crate) suspected_nodes: u64,
}

impl<'a> Ticker<'a> {
    pub(crate) fn new(progress: &'a mut dyn Progress, now: Time, case: &Case, real_time: bool) -> Self {
        let ip = case.network.ip;
        Self {
            run: progress.live_run().upgrade().unwrap_or_default(),
            is_watched: progress.live_run().strong_count() > 0,
            progress,
            phases: case.phases.clone(),
            phase: Phase::Boot,
            began_at: now,
            timeline: Vec::new(),
            duration: None,
            last: Time::ZERO,
            last_sent: TrafficCounters::default(),
            last_sent_by_node: Vec::new(),
            uplink_limits: uplink_limits(case),
            series: TimeSeries::default(),
            last_drops: 0,
            last_lag: Histogram::default(),
            sample_took: Duration::ZERO,
            absent_nodes: NodeSet::default(),
            ip,
            wall: Instant::now(),
            step: MIN_STEP,
            interruptible_at: Instant::now(),
            gauge: real_time.then(UsageSampler::start),
            memory: MemoryWatch::start(),
            is_remote: false,
            suspected_nodes: 0,
        }
    }

    pub(crate) fn begin(&mut self, phase: Phase, now: Time, duration: Option<Duration>) {
        self.phase = phase;
        self.began_at = now;
        self.duration = duration;
        self.timeline.push((phase, now));
        self.run.lock().has_measured |= phase == Phase::Measure;
        self.progress.phase(phase, duration);
    }

    /// Sets a new maximum duration for the current phase.
    pub(crate) const fn extend_phase(&mut self, duration: Duration) {
        self.duration = Some(duration);
    }

    /// Lets an interrupted run continue until a wall-clock deadline.
    pub(crate) const fn defer_interruption(&mut self, until: Instant) {
        self.interruptible_at = until;
    }

    /// Marks nodes as having joined or left.
    pub(crate) fn set_presence(&mut self, nodes: impl IntoIterator<Item = NodeId>, is_present: bool) {
        for node in nodes {
            if is_present {
                self.absent_nodes.remove(node);
            } else {
                self.absent_nodes.insert(node);
            }
        }
    }

    /// Returns [`Abort::Interrupted`] if the user wants the run to end, or memory is about to run out.
    pub(crate) fn check_interruption(&mut self) -> Result<(), Abort> {
        if self.progress.interrupted() && Instant::now() >= self.interruptible_at || self.memory.poll(0) {
            return Err(Abort::Interrupted);
        }
        Ok(())
    }

    /// Advances the cluster to `until` in steps, checking for interruption after each.
    ///
    /// One simulated second can take minutes, so the step size adapts to the wall clock. It has no effect on
    /// the result.
    pub(crate) fn advance_cluster(&mut self, cluster: &mut dyn Cluster, until: Time) -> Result<(), Abort> {
        self.advance_with(cluster, until, |cluster, end| cluster.advance_to(end))
    }

    /// Like [`advance_cluster`](Self::advance_cluster), but passes the events of a burst to `record`.
    pub(crate) fn advance_recording(
        &mut self,
        cluster: &mut dyn Cluster,
        until: Time,
        record: &mut RecordBurst<'_>,
    ) -> Result<(), Abort> {
        self.advance_with(cluster, until, |cluster, end| cluster.advance_recording(end, record))
    }

    fn advance_with(
        &mut self,
        cluster: &mut dyn Cluster,
        until: Time,
        mut advance: impl FnMut(&mut dyn Cluster, Time) -> Result<(), Error>,
    ) -> Result<(), Abort> {
        loop {
            let began = Instant::now();
            let now = cluster.now();
            let end = until.min(now + self.step);
            advance(cluster, end)?;
            self.progress.clock(end - self.began_at);
            if cluster.is_out_of_memory() {
                self.memory.exhaust();
            }

            self.check_interruption()?;
            if cluster.remote().is_some_and(|remote| remote.has_lost_agent()) {
                return Err(Abort::Interrupted);
            }

            let took = began.elapsed();
            if took > CHECK_INTERVAL {
                let fraction = CHECK_INTERVAL.as_secs_f64() / took.as_secs_f64();
                self.step = (end - now).mul_f64(fraction).max(MIN_STEP);
            } else if took < CHECK_INTERVAL / 4 {
                self.step = (self.step * 2).min(TICK);
            }

            if end == until {
                return Ok(());
            }
        }
    }

    /// Whether a status update is due.
    pub(crate) fn is_due(&self, now: Time) -> bool {
        if self.is_remote {
            return (now - Time::ZERO).as_secs() > (self.last - Time::ZERO).as_secs();
        }
        // The load generator works in whole seconds, so a shifted window would make a constant rate look noisy.
        if matches!(self.phase, Phase::WarmUp | Phase::Measure) {
            return (now - self.began_at).as_secs() > (self.last - self.began_at).as_secs()
                && now - self.last >= self.pause(TICK / 2);
        }
        now - self.last >= self.pause(TICK)
    }

    /// The delay before the next sample: at least `pause`, and longer if sampling is slow.
    pub(crate) fn pause(&self, pause: Duration) -> Duration {
        pause.max(self.sample_took * SAMPLE_PAUSE_FACTOR)
    }

    /// Samples the cluster and remembers how long that took.
    pub(crate) fn take_timed_sample(&mut self, cluster: &mut dyn Cluster) -> Result<ProgressSample, Error> {
        let began = cluster.now();
        let sample = cluster.sample_progress()?;
        self.sample_took = cluster.now() - began;
        Ok(sample)
    }

    /// The nodes that are up.
    fn live<'b>(&self, sample: &'b ProgressSample) -> impl Iterator<Item = &'b NodeProgress> {
        let nodes = (0..).map(NodeId).zip(&sample.nodes);
        nodes.filter(|&(id, node)| self.is_live(id, node)).map(|(_, node)| node)
    }

    fn is_live(&self, id: NodeId, node: &NodeProgress) -> bool {
        !node.crashed && !self.absent_nodes.contains(id)
    }

    /// Whether every live node's count of live members is correct.
    pub(crate) fn all_agree(&self, sample: &ProgressSample) -> bool {
        let nodes_up = self.live(sample).count();
        self.live(sample).all(|node| node.alive == nodes_up)
    }

    /// Emits a status update and appends it to the time series.
    pub(crate) fn tick(&mut self, now: Time, sample: &ProgressSample, recent: Option<RecentWriteStats>) {
        let live: Vec<&NodeProgress> = self.live(sample).collect();
        let nodes_up = live.len();

        let sent = sample.sent.since(&self.last_sent);
        let new_bytes = self.new_bytes(sample);
        // A node that has just crashed or left may still have sent something.
        let senders = (0..).map(NodeId).zip(&sample.nodes).zip(&new_bytes);
        let senders = senders.filter(|&((id, node), &bytes)| bytes > 0 || self.is_live(id, node));
        let node_seconds = senders.count() as f64 * (now - self.last).as_secs_f64();
        let fastest_link = self.uplink_limits.iter().copied().max().unwrap_or(u64::MAX) as f64;
        let per_node = if node_seconds > 0.0 { sent.wire_bytes(self.ip) as f64 / node_seconds } else { 0.0 };

        let lag_p99_us = sample.lag.since(&self.last_lag).summary().p99;
        let new_drops = sample.kernel_drops.saturating_sub(self.last_drops);
        let dropped_fraction = new_drops as f64 / sent.packets.max(1) as f64;

        let (busiest_host, usage) = sample.busiest_host.clone().unzip();
        let usage = usage.or_else(|| self.gauge.as_mut().map(UsageSampler::take_report));
        let status = LiveStatus {
            at: now,
            phase: self.phase,
            elapsed: now - self.began_at,
            duration: self.duration,
            nodes_up,
            // Halve the sum, because both ends count each connection.
            open_connections: sample.nodes.iter().map(|node| node.open_connections).sum::<usize>() / 2,
            wire_bytes_per_node_per_second: per_node.min(fastest_link),
            lag_p99_us,
            nodes_with_full_membership: live.iter().filter(|node| node.alive == nodes_up).count(),
            left: self.time_left(now),
            writes: recent.as_ref().map(|recent| LiveWrites::new(recent, now - self.last)),
            machine_load: usage.map(|usage| MachineLoad::from_usage(lag_p99_us, &usage, dropped_fraction)),
            busiest_host,
        };
        self.progress.tick(&status);

        let interval = SeriesInterval {
            peak: self.peak(now, &new_bytes),
            live_member_entries: live.iter().map(|node| node.alive as u64).sum(),
            cpu_fraction: usage.and_then(|usage| usage.machine_busy_fraction),
            peak_rss_bytes: usage.and_then(|usage| usage.peak_rss_bytes),
            ..self.interval(&status, &sent)
        };
        if self.is_watched {
            let mut run = self.run.lock();
            run.series.push(interval.clone());
            run.status = Some(status);
            if let Some(recent) = recent.filter(|_| run.has_measured) {
                run.convergence.add(&recent.convergence);
            }
        }
        self.series.push(interval);

        self.last = now;
        self.last_sent = sample.sent.clone();
        self.last_sent_by_node.clone_from(&sample.sent_by_node);
        self.last_lag = sample.lag.clone();
        self.last_drops = sample.kernel_drops;
    }

    /// The bytes that each node has sent since the last tick.
    fn new_bytes(&self, sample: &ProgressSample) -> Vec<u64> {
        let before = self.last_sent_by_node.iter().copied().chain(iter::repeat(SentTotals::default()));
        let readings = sample.sent_by_node.iter().zip(before);
        readings
            .map(|(now, before)| now.wire_bytes(self.ip).saturating_sub(before.wire_bytes(self.ip)))
            .collect()
    }

    /// The node with the most `new_bytes`. As in the metric, a sample of under a second counts as a whole one.
    fn peak(&self, now: Time, new_bytes: &[u64]) -> Option<Peak> {
        let seconds = (now - self.last).as_secs_f64().max(1.0);
        let nodes = (0..).zip(new_bytes).zip(&self.uplink_limits);
        Peak::highest(nodes.map(|((node, &bytes), &limit)| Peak {
            node,
            bytes_per_second: (bytes as f64 / seconds).min(limit as f64),
            at_seconds: 0.0,
        }))
    }

    /// Publishes the detection latencies that `recorder` has seen, if anyone is watching.
    pub(crate) fn publish_detection(&self, recorder: &Recorder<'_>) {
        if self.is_watched {
            self.run.lock().detection = recorder.detection_latencies();
        }
    }

    /// Describes the time between the last tick and `status`, during which the cluster `sent` this traffic.
    fn interval(&self, status: &LiveStatus, sent: &TrafficCounters) -> SeriesInterval {
        let seconds = (status.at - self.last).as_secs_f64();
        let rate = |bytes: f64| if seconds > 0.0 { bytes / seconds } else { 0.0 };
        let writes = status.writes.unwrap_or_default();

        SeriesInterval {
            seconds,
            wall_seconds: self.wall.elapsed().as_secs_f64(),
            phase: status.phase.name().to_owned(),
            wire_bytes_per_second: rate(sent.wire_bytes(self.ip) as f64),
            bytes_per_second_by_category: wire_bytes_by_category(sent, self.ip)
                .filter(|&(_, bytes)| bytes != 0)
                .map(|(category, bytes)| (category.to_owned(), rate(bytes as f64)))
                .collect(),
            wire_bytes_per_node_per_second: status.wire_bytes_per_node_per_second.into(),
            nodes_up: status.nodes_up as u64,
            suspected_nodes: Some(self.suspected_nodes),
            open_connections: status.open_connections as u64,
            lag_p99_us: status.lag_p99_us,
            offered_per_second: Some(writes.offered_per_second.into()),
            delivered_per_second: writes.delivered_per_second.into(),
            convergence_p50_us: writes.convergence_p50_us,
            convergence_p99_us: writes.convergence_p99_us,
            ..SeriesInterval::default()
        }
    }

    /// Announces the next measurement, whose warm-up begins at `start`.
    pub(crate) fn plan(&mut self, case: &Case, start: Time) {
        self.phases = case.phases.clone();
        self.series.origin_seconds =
            self.series.seconds() + (start - self.last + case.phases.warm_up).as_secs_f64();
        self.run.lock().plan(case, start - self.last);
    }

    pub(crate) fn progress(&mut self) -> &mut dyn Progress {
        self.progress
    }

    /// The phases since the last call, with their start times.
    pub(crate) fn take_timeline(&mut self) -> Vec<(Phase, Time)> {
        std::mem::take(&mut self.timeline)
    }

    /// The time series so far.
    pub(crate) fn series(&self) -> Vec<SeriesInterval> {
        self.series.intervals()
    }

    /// The cluster time left in the run, if known.
    fn time_left(&self, now: Time) -> Option<Duration> {
        let elapsed = now - self.began_at;
        // A wait that outlasts its typical duration is likely to go on for a while.
        let overrun = elapsed + elapsed / 8;

        let [warm_up, measure, cool_down, crashes] = self.phases.expected_durations();
        let (current, later) = match self.phase {
            Phase::Boot | Phase::Settle => (self.duration?, warm_up + measure + cool_down + crashes),
            Phase::WarmUp => (warm_up, measure + cool_down + crashes),
            Phase::Measure => (measure, cool_down + crashes),
            Phase::CoolDown => (cool_down.max(overrun), crashes),
            Phase::Crashes => (crashes.max(overrun), Duration::ZERO),
        };
        Some(current.saturating_sub(elapsed) + later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CounterSnapshot, NodeSnapshot};

    fn scenario() -> Case {
        crate::testing::builder().finish().expect("the defaults are valid")
    }

    #[derive(Default)]
    struct Seen(Vec<LiveStatus>);

    impl Progress for Seen {
        fn tick(&mut self, snapshot: &LiveStatus) {
            self.0.push(snapshot.clone());
        }
    }

    fn sample_progress(packets: u64) -> ProgressSample {
        let traffic_counters = TrafficCounters { packets, ..TrafficCounters::default() };
        let live =
            NodeSnapshot { traffic_counters, open_connections: 1, alive: 2, ..NodeSnapshot::default() };
        let crashed = NodeSnapshot { crashed: true, ..NodeSnapshot::default() };
        ProgressSample::from(CounterSnapshot {
            nodes: vec![live.clone(), live, crashed],
            ..CounterSnapshot::default()
        })
    }

    #[test]
    fn status_reports_recent_traffic_and_counts_each_link_once() {
        let mut seen = Seen::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut ticker = Ticker::new(&mut seen, at(0), &scenario(), false);
        assert!(!ticker.is_due(at(0)));
        assert!(ticker.is_due(at(1)));

        ticker.tick(at(2), &sample_progress(10), None);
        ticker.tick(at(4), &sample_progress(30), None);

        // An empty packet has 28 bytes of headers.
        let rates: Vec<_> = seen.0.iter().map(|snapshot| snapshot.wire_bytes_per_node_per_second).collect();
        assert_eq!(rates, [28.0 * 10.0 / 2.0, 28.0 * 20.0 / 2.0]);
        assert_eq!(
            (seen.0[1].nodes_up, seen.0[1].open_connections, seen.0[1].nodes_with_full_membership),
            (2, 1, 2)
        );
        assert_eq!((seen.0[1].left, seen.0[1].machine_load), (None, None));
    }

    #[test]
    fn the_remaining_time_covers_this_and_all_later_phases() {
        let mut seen = Seen::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let scenario = scenario();
        let phases = &scenario.phases;
        let mut ticker = Ticker::new(&mut seen, at(0), &scenario, true);
        ticker.begin(Phase::Measure, at(10), Some(phases.measure));
        ticker.tick(at(12), &sample_progress(10), None);
        let [.., cool_down, crashes] = phases.expected_durations();
        assert_eq!(seen.0[0].left, Some(phases.measure - Duration::from_secs(2) + cool_down + crashes));
        assert!(seen.0[0].machine_load.is_some());
    }
}
