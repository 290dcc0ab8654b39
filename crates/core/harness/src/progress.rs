use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_metrics::{
    BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, Histogram, LAG_SATURATED_US, LAG_WARNING_US,
    MachineUsage, Phase, Recent, STALLED_SATURATED_FRACTION, STALLED_WARNING_FRACTION, Sample, TimeSeries,
};
use rumormill_protocol::{IpVersion, NodeId, NodeSet, Time};

use crate::{Cluster, ClusterError, Interrupted, NodeProgress, ProgressSample, machine::Gauge, stop::Abort};
use rumormill_scenario::{Phases, Scenario};

/// Interval between two reports of the progress.
const TICK: Duration = Duration::from_secs(1);

/// Reading the state of thousands of real nodes delays them. The pause after a reading is at least this many times its duration.
const SAMPLE_PAUSE_FACTOR: u32 = 50;

/// Approximate wall-clock interval between two checks for interruption.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The first and shortest step of cluster time between two checks for interruption.
const STEP_MIN: Duration = Duration::from_micros(100);

/// The directory for logs that are written during a run, below [`Progress::directory`]. Each variant has a directory in it.
pub const NEW_LOGS: &str = "logs.new";

/// Receives the progress of a run. Each method has a default that does nothing.
pub trait Progress {
    /// A phase begins. `duration` is its duration or maximum duration, if known.
    fn phase(&mut self, _phase: Phase, _duration: Option<Duration>) {}

    /// Called about once per second.
    fn tick(&mut self, _status: &LiveStatus) {}

    /// The time since the phase began. Called several times per second, even if ticks are rare because the cluster is large.
    fn clock(&mut self, _elapsed: Duration) {}

    /// Whether the run must end now. The run keeps its measurements, but its result is invalid.
    fn interrupted(&self) -> bool {
        false
    }

    /// A sentence about the run, such as an estimate of its duration.
    fn notify(&mut self, _sentence: &str) {}

    /// A variant begins. `place` is its number among `variants`, from 1.
    fn begin(&mut self, _variant: &str, _place: usize, _variants: usize) {}

    /// The number of finished repetitions of an epidemic.
    fn repetitions(&mut self, _done: u64, _total: u64, _elapsed: Duration) {}

    /// The directory for files that a backend writes during the run, such as the logs of programs.
    fn directory(&self) -> &Path {
        Path::new(".")
    }

    /// Tells threads of a backend whether the run has to end early.
    fn interruption(&self) -> Interrupted {
        Arc::new(|| false)
    }
}

/// Ignores all progress.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silent;

impl Progress for Silent {}

/// The state of a run at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct LiveStatus {
    /// The time since the run began.
    pub at: Time,
    /// The current phase.
    pub phase: Phase,
    /// The time since the current phase began.
    pub elapsed: Duration,
    /// The duration of the phase, if known.
    pub duration: Option<Duration>,
    /// Nodes that are up. Excludes nodes that crashed, left or have not joined yet.
    pub nodes_up: usize,
    /// Established connections, each counted once.
    pub links_up: usize,
    /// Bytes per second that a live node sent, averaged since the last status.
    pub wire_bytes_per_node_per_second: f64,
    /// How late nodes woke up since the last status, 99th percentile, in microseconds.
    pub lag_p99_us: u64,
    /// Live nodes that consider exactly as many members alive as there are.
    pub nodes_agreed: usize,
    /// The maximum remaining time of this and the later phases. `None` before the warm-up.
    /// The cool-down counts only in real time.
    pub left: Option<Duration>,
    /// The writes since the last status. `None` before the warm-up.
    pub writes: Option<LiveWrites>,
    /// The usage of the machine. `None` in virtual time.
    pub machine_load: Option<MachineLoad>,
    /// The host whose CPU and memory `machine_load` shows. `None` for this machine.
    pub busiest_host: Option<String>,
}

/// The writes between two status reports.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LiveWrites {
    /// Writes per second that nodes were asked to make.
    pub offered_per_second: f64,
    /// Writes per second that arrived at their receivers.
    pub delivered_per_second: f64,
    /// Median time until all nodes had a write, in microseconds. `None` if no write finished.
    pub convergence_p50_us: Option<u64>,
    /// The 99th percentile of that time, in microseconds.
    pub convergence_p99_us: Option<u64>,
}

impl LiveWrites {
    fn new(recent: &Recent, elapsed: Duration) -> Self {
        Self {
            offered_per_second: recent.offered as f64 / elapsed.as_secs_f64(),
            delivered_per_second: recent.delivered_writes / elapsed.as_secs_f64(),
            convergence_p50_us: recent.convergence_p50_us,
            convergence_p99_us: recent.convergence_p99_us,
        }
    }
}

/// The usage of the machine since the last status, rated by the limits of the verdict.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MachineLoad {
    /// The share of the time in which the cores were busy, from 0 to 1. `None` if it cannot be read.
    pub busy_fraction: Option<f64>,
    /// How late nodes woke up.
    pub lag: LoadLevel,
    /// CPU use.
    pub cpu: LoadLevel,
    /// Packets that the kernel dropped.
    pub drops: LoadLevel,
    /// Swapping, and waiting for memory.
    pub memory: LoadLevel,
}

/// A rating by the limits of the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoadLevel {
    /// Within all limits.
    Good,
    /// Would cause a warning.
    Warning,
    /// Would mark the machine as saturated.
    Saturated,
}

impl LoadLevel {
    fn from_thresholds(value: f64, warning: f64, saturated: f64) -> Self {
        match value {
            value if value > saturated => Self::Saturated,
            value if value > warning => Self::Warning,
            _ => Self::Good,
        }
    }
}

impl MachineLoad {
    fn from_usage(lag_p99_us: u64, usage: &MachineUsage, dropped_fraction: f64) -> Self {
        let swapped_in = usage.swapped_in_pages.is_some_and(|pages| pages > 0);
        let stalled = usage.memory_stalled_fraction.unwrap_or(0.0);
        Self {
            busy_fraction: usage.machine_busy_fraction,
            lag: LoadLevel::from_thresholds(
                lag_p99_us as f64,
                LAG_WARNING_US as f64,
                LAG_SATURATED_US as f64,
            ),
            // Busy cores alone spoil no metric.
            cpu: LoadLevel::from_thresholds(
                usage.machine_busy_fraction.unwrap_or(0.0),
                BUSY_WARNING_FRACTION,
                f64::INFINITY,
            ),
            drops: LoadLevel::from_thresholds(dropped_fraction, 0.0, DROPS_SATURATED_FRACTION),
            memory: match swapped_in {
                true => LoadLevel::Saturated,
                false => {
                    LoadLevel::from_thresholds(stalled, STALLED_WARNING_FRACTION, STALLED_SATURATED_FRACTION)
                }
            },
        }
    }
}

/// Reports the status of the run about once per second.
pub(crate) struct Ticker<'a> {
    progress: &'a mut dyn Progress,
    phase: Phase,
    began_at: Time,
    /// The phases so far with their start times.
    timeline: Vec<(Phase, Time)>,
    duration: Option<Duration>,
    /// The durations of the phases after `settle`.
    phases: Phases,
    last: Time,
    last_wire_bytes: u64,
    last_packets: u64,
    last_drops: u64,
    last_lag: Histogram,
    /// The cluster time that the last reading of all nodes took.
    sample_took: Duration,
    /// Nodes that have not joined yet or have left. They count as down.
    absent_nodes: NodeSet,
    series: TimeSeries,
    ip: IpVersion,
    wall: Instant,
    /// The step of cluster time between two checks for interruption.
    step: Duration,
    /// Measures the usage of the machine. `None` in virtual time.
    gauge: Option<Gauge>,
    /// Whether the cluster is remote. Its looks have fixed times, and one of them is at each whole second.
    pub(crate) is_remote: bool,
}

impl<'a> Ticker<'a> {
    pub(crate) fn new(
        progress: &'a mut dyn Progress,
        now: Time,
        scenario: &Scenario,
        real_time: bool,
    ) -> Self {
        let ip = scenario.network.ip;
        Self {
            progress,
            phases: scenario.phases.clone(),
            phase: Phase::Boot,
            began_at: now,
            timeline: Vec::new(),
            duration: None,
            last: now,
            last_wire_bytes: 0,
            last_packets: 0,
            last_drops: 0,
            last_lag: Histogram::default(),
            sample_took: Duration::ZERO,
            absent_nodes: NodeSet::default(),
            series: TimeSeries::new(ip),
            ip,
            wall: Instant::now(),
            step: STEP_MIN,
            gauge: real_time.then(Gauge::start),
            is_remote: false,
        }
    }

    pub(crate) fn begin(&mut self, phase: Phase, now: Time, duration: Option<Duration>) {
        self.phase = phase;
        self.began_at = now;
        self.duration = duration;
        self.timeline.push((phase, now));
        if phase == Phase::Measure {
            self.series.measure_from(now - Time::ZERO);
        }
        self.progress.phase(phase, duration);
    }

    /// Notes that nodes joined or left.
    pub(crate) fn set_presence(&mut self, nodes: impl IntoIterator<Item = NodeId>, is_present: bool) {
        for node in nodes {
            if is_present {
                self.absent_nodes.remove(node);
            } else {
                self.absent_nodes.insert(node);
            }
        }
    }

    /// Returns [`Abort::Interrupted`] if the user wants the run to end.
    pub(crate) fn check_interruption(&self) -> Result<(), Abort> {
        if self.progress.interrupted() { Err(Abort::Interrupted) } else { Ok(()) }
    }

    /// Runs a cluster until `until`, unless the run is interrupted. The machine can need minutes for one
    /// second of a simulated cluster, so the step size follows the wall clock. The step size does not change
    /// the result.
    pub(crate) fn advance_cluster(&mut self, cluster: &mut dyn Cluster, until: Time) -> Result<(), Abort> {
        loop {
            let began = Instant::now();
            let now = cluster.now();
            let end = until.min(now + self.step);
            cluster.advance_to(end)?;
            self.progress.clock(end - self.began_at);
            self.check_interruption()?;
            if cluster.remote().is_some_and(|remote| remote.has_lost_agent()) {
                return Err(Abort::Interrupted);
            }
            let took = began.elapsed();
            if took > CHECK_INTERVAL {
                let fraction = CHECK_INTERVAL.as_secs_f64() / took.as_secs_f64();
                self.step = (end - now).mul_f64(fraction).max(STEP_MIN);
            } else if took < CHECK_INTERVAL / 4 {
                self.step = (self.step * 2).min(TICK);
            }
            if end == until {
                return Ok(());
            }
        }
    }

    /// Whether a status is due.
    pub(crate) fn is_due(&self, now: Time) -> bool {
        if self.is_remote {
            return (now - Time::ZERO).as_secs() > (self.last - Time::ZERO).as_secs();
        }
        now - self.last >= self.pause(TICK)
    }

    /// The time until the next look. It is at least `pause`, and longer if looks are slow.
    pub(crate) fn pause(&self, pause: Duration) -> Duration {
        pause.max(self.sample_took * SAMPLE_PAUSE_FACTOR)
    }

    /// Reads the state of the cluster and measures how long that takes.
    pub(crate) fn take_timed_sample(
        &mut self,
        cluster: &mut dyn Cluster,
    ) -> Result<ProgressSample, ClusterError> {
        let began = cluster.now();
        let sample = cluster.sample_progress()?;
        self.sample_took = cluster.now() - began;
        Ok(sample)
    }

    /// The nodes that are up.
    fn live<'b>(&self, sample: &'b ProgressSample) -> impl Iterator<Item = &'b NodeProgress> {
        let nodes = (0..).map(NodeId).zip(&sample.nodes);
        nodes.filter(|(id, node)| !node.crashed && !self.absent_nodes.contains(*id)).map(|(_, node)| node)
    }

    /// Whether all live nodes consider exactly as many members alive as there are.
    pub(crate) fn all_agree(&self, sample: &ProgressSample) -> bool {
        let nodes_up = self.live(sample).count();
        self.live(sample).all(|node| node.alive == nodes_up)
    }

    /// Reports a status to the user and adds it to the time series.
    pub(crate) fn tick(&mut self, now: Time, sample: &ProgressSample, recent: Option<Recent>) {
        let live: Vec<&NodeProgress> = self.live(sample).collect();
        let nodes_up = live.len();
        let wire_bytes = sample.sent.wire_bytes(self.ip);
        let node_seconds = nodes_up as f64 * (now - self.last).as_secs_f64();
        let new_bytes = wire_bytes.saturating_sub(self.last_wire_bytes) as f64;
        let packets = sample.sent.packets;
        let lag_p99_us = sample.lag.since(&self.last_lag).summary().p99;
        let new_packets = packets.saturating_sub(self.last_packets);
        let new_drops = sample.kernel_drops.saturating_sub(self.last_drops);
        let dropped_fraction = new_drops as f64 / new_packets.max(1) as f64;
        // Halve the sum, because both ends count each connection.
        let links_up = sample.nodes.iter().map(|node| node.links_up).sum::<usize>() / 2;
        let known_pairs = live.iter().map(|node| node.alive as u64).sum();
        let nodes_agreed = live.iter().filter(|node| node.alive == nodes_up).count();
        self.series.sample_progress(Sample {
            at: now - Time::ZERO,
            wall: self.wall.elapsed(),
            phase: self.phase.name(),
            sent: sample.sent.clone(),
            nodes_up: nodes_up as u64,
            links_up: links_up as u64,
            known_pairs,
            lag_p99_us,
            delivered_writes: recent.map_or(0.0, |recent| recent.delivered_writes),
            convergence_p99_us: recent.and_then(|recent| recent.convergence_p99_us),
        });
        let (busiest_host, usage) = sample.busiest_host.clone().unzip();
        let usage = usage.or_else(|| self.gauge.as_mut().map(Gauge::take_report));
        self.progress.tick(&LiveStatus {
            at: now,
            phase: self.phase,
            elapsed: now - self.began_at,
            duration: self.duration,
            nodes_up,
            links_up,
            wire_bytes_per_node_per_second: if node_seconds > 0.0 { new_bytes / node_seconds } else { 0.0 },
            lag_p99_us,
            nodes_agreed,
            left: self.time_left(now),
            writes: recent.map(|recent| LiveWrites::new(&recent, now - self.last)),
            machine_load: usage.map(|usage| MachineLoad::from_usage(lag_p99_us, &usage, dropped_fraction)),
            busiest_host,
        });
        self.last = now;
        self.last_wire_bytes = wire_bytes;
        self.last_lag = sample.lag.clone();
        self.last_packets = packets;
        self.last_drops = sample.kernel_drops;
    }

    /// Sets the durations of the phases of the next measurement.
    pub(crate) fn plan(&mut self, phases: &Phases) {
        self.phases = phases.clone();
    }

    pub(crate) fn progress(&mut self) -> &mut dyn Progress {
        self.progress
    }

    /// The phases since the last call, with their start times.
    pub(crate) fn take_timeline(&mut self) -> Vec<(Phase, Time)> {
        std::mem::take(&mut self.timeline)
    }

    /// The time series since the last call.
    pub(crate) fn take_series(&mut self) -> TimeSeries {
        std::mem::replace(&mut self.series, TimeSeries::new(self.ip))
    }

    /// The time of the cluster until the end of the run. `None` before the warm-up.
    fn time_left(&self, now: Time) -> Option<Duration> {
        // A cool-down has no writes, and usually ends early. So it takes little of the wall clock, except in real time.
        let is_real_time = self.gauge.is_some();
        let cool_down = if is_real_time { self.phases.cool_down } else { Duration::ZERO };
        let later = match self.phase {
            Phase::Boot | Phase::Settle => self.phases.warm_up + self.phases.measure + cool_down,
            Phase::WarmUp => self.phases.measure + cool_down,
            Phase::Measure => cool_down,
            Phase::CoolDown if is_real_time => Duration::ZERO,
            Phase::CoolDown | Phase::Crashes => return None,
        };
        Some(self.duration?.saturating_sub(now - self.began_at) + later)
    }
}

#[cfg(test)]
mod tests {

    use rumormill_net::TrafficCounters;

    use super::*;
    use crate::{CounterSnapshot, NodeSnapshot};

    fn scenario() -> Scenario {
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
        let live = NodeSnapshot { traffic_counters, links_up: 1, alive: 2, ..NodeSnapshot::default() };
        let crashed = NodeSnapshot { crashed: true, ..NodeSnapshot::default() };
        ProgressSample::from(CounterSnapshot {
            nodes: vec![live.clone(), live, crashed],
            ..CounterSnapshot::default()
        })
    }

    #[test]
    fn a_snapshot_counts_what_was_sent_since_the_last_and_a_link_once() {
        let mut seen = Seen::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut ticker = Ticker::new(&mut seen, at(0), &scenario(), false);
        assert!(!ticker.is_due(at(0)) && ticker.is_due(at(1)));
        ticker.tick(at(2), &sample_progress(10), None);
        ticker.tick(at(4), &sample_progress(30), None);
        // An empty packet has 28 bytes of headers.
        let rates: Vec<_> = seen.0.iter().map(|snapshot| snapshot.wire_bytes_per_node_per_second).collect();
        assert_eq!(rates, [28.0 * 10.0 / 2.0, 28.0 * 20.0 / 2.0]);
        assert_eq!((seen.0[1].nodes_up, seen.0[1].links_up, seen.0[1].nodes_agreed), (2, 1, 2));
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
        assert_eq!(seen.0[0].left, Some(phases.measure - Duration::from_secs(2) + phases.cool_down));
        assert!(seen.0[0].machine_load.is_some());
    }

    #[test]
    fn ratings_follow_the_limits_of_the_verdict() {
        let usage = |busy| MachineUsage { machine_busy_fraction: Some(busy), ..MachineUsage::default() };
        let good = MachineLoad {
            busy_fraction: Some(0.65),
            lag: LoadLevel::Good,
            cpu: LoadLevel::Good,
            drops: LoadLevel::Good,
            memory: LoadLevel::Good,
        };
        assert_eq!(MachineLoad::from_usage(25_000, &usage(0.65), 0.0), good);
        let warned = MachineLoad {
            busy_fraction: Some(0.9),
            lag: LoadLevel::Warning,
            cpu: LoadLevel::Warning,
            drops: LoadLevel::Warning,
            ..good
        };
        assert_eq!(MachineLoad::from_usage(100_000, &usage(0.9), 0.001), warned);
        let swapping = MachineUsage { swapped_in_pages: Some(1), ..usage(0.91) };
        let all = LoadLevel::Saturated;
        assert_eq!(
            MachineLoad::from_usage(100_001, &swapping, 0.002),
            MachineLoad {
                busy_fraction: Some(0.91),
                lag: all,
                cpu: LoadLevel::Warning,
                drops: all,
                memory: all
            }
        );
    }
}
