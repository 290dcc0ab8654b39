use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_metrics::{
    BUSY_WARNING_SHARE, DROPS_SATURATED_SHARE, Histogram, LAG_SATURATED_US, LAG_WARNING_US, MachineUsage,
    Phase, Recent, STALLED_SATURATED_SHARE, STALLED_WARNING_SHARE, Sample, TimeSeries,
};
use rumormill_protocol::{IpVersion, NodeId, NodeSet, Time};

use crate::{Cluster, ClusterError, Interrupted, Look, NodeLook, machine::Gauge, stop::Abort};
use rumormill_scenario::{Phases, Scenario};

/// Interval between two reports of the progress.
const TICK: Duration = Duration::from_secs(1);

/// Reading the state of thousands of real nodes delays them. The pause after a reading is at least this many times its duration.
const LOOK_PAUSE_FACTOR: u32 = 50;

/// Approximate wall-clock interval between two checks for interruption.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// The first and shortest step of cluster time between two checks for interruption.
const STEP_MIN: Duration = Duration::from_micros(100);

/// The directory for logs that are written during a run, below [`Progress::directory`]. Each variant has a directory in it.
pub const NEW_LOGS: &str = "logs.new";

/// Receives the progress of a run. Each method has a default that does nothing.
pub trait Progress {
    /// A phase begins. `lasts` is its duration or maximum duration, if known.
    fn phase(&mut self, _phase: Phase, _lasts: Option<Duration>) {}

    /// Called about once per second.
    fn tick(&mut self, _status: &LiveStatus) {}

    /// The time since the phase began. Called several times per second, even if ticks are rare because the cluster is large.
    fn clock(&mut self, _elapsed: Duration) {}

    /// Whether the run must end now. The run keeps its measurements, but its result is invalid.
    fn interrupted(&self) -> bool {
        false
    }

    /// A sentence about the run, such as an estimate of its duration.
    fn say(&mut self, _sentence: &str) {}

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
    pub lasts: Option<Duration>,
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
    pub strain: Option<Strain>,
    /// The host whose CPU and memory `strain` shows. `None` for this machine.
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
pub struct Strain {
    /// The share of the time in which the cores were busy, from 0 to 1. `None` if it cannot be read.
    pub busy_share: Option<f64>,
    /// How late nodes woke up.
    pub lag: Light,
    /// CPU use.
    pub cpu: Light,
    /// Packets that the kernel dropped.
    pub drops: Light,
    /// Swapping, and waiting for memory.
    pub memory: Light,
}

/// A rating by the limits of the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Light {
    /// Within all limits.
    Good,
    /// Would cause a warning.
    Warning,
    /// Would mark the machine as saturated.
    Saturated,
}

impl Light {
    fn from_thresholds(value: f64, warning: f64, saturated: f64) -> Self {
        match value {
            value if value > saturated => Self::Saturated,
            value if value > warning => Self::Warning,
            _ => Self::Good,
        }
    }
}

impl Strain {
    fn from_usage(lag_p99_us: u64, usage: &MachineUsage, dropped_share: f64) -> Self {
        let swapped_in = usage.swapped_in_pages.is_some_and(|pages| pages > 0);
        let stalled = usage.memory_stalled_share.unwrap_or(0.0);
        Self {
            busy_share: usage.machine_busy_share,
            lag: Light::from_thresholds(lag_p99_us as f64, LAG_WARNING_US as f64, LAG_SATURATED_US as f64),
            // Busy cores alone spoil no metric.
            cpu: Light::from_thresholds(
                usage.machine_busy_share.unwrap_or(0.0),
                BUSY_WARNING_SHARE,
                f64::INFINITY,
            ),
            drops: Light::from_thresholds(dropped_share, 0.0, DROPS_SATURATED_SHARE),
            memory: match swapped_in {
                true => Light::Saturated,
                false => Light::from_thresholds(stalled, STALLED_WARNING_SHARE, STALLED_SATURATED_SHARE),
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
    lasts: Option<Duration>,
    /// The durations of the phases after `settle`.
    phases: Phases,
    last: Time,
    last_wire_bytes: u64,
    last_packets: u64,
    last_drops: u64,
    last_lag: Histogram,
    /// The cluster time that the last reading of all nodes took.
    look_took: Duration,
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
            lasts: None,
            last: now,
            last_wire_bytes: 0,
            last_packets: 0,
            last_drops: 0,
            last_lag: Histogram::default(),
            look_took: Duration::ZERO,
            absent_nodes: NodeSet::default(),
            series: TimeSeries::new(ip),
            ip,
            wall: Instant::now(),
            step: STEP_MIN,
            gauge: real_time.then(Gauge::start),
            is_remote: false,
        }
    }

    pub(crate) fn begin(&mut self, phase: Phase, now: Time, lasts: Option<Duration>) {
        self.phase = phase;
        self.began_at = now;
        self.lasts = lasts;
        self.timeline.push((phase, now));
        if phase == Phase::Measure {
            self.series.measure_from(now - Time::ZERO);
        }
        self.progress.phase(phase, lasts);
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
            if took > CHECK_EVERY {
                let share = CHECK_EVERY.as_secs_f64() / took.as_secs_f64();
                self.step = (end - now).mul_f64(share).max(STEP_MIN);
            } else if took < CHECK_EVERY / 4 {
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
        pause.max(self.look_took * LOOK_PAUSE_FACTOR)
    }

    /// Reads the state of the cluster and measures how long that takes.
    pub(crate) fn take_timed_look(&mut self, cluster: &mut dyn Cluster) -> Result<Look, ClusterError> {
        let began = cluster.now();
        let look = cluster.look()?;
        self.look_took = cluster.now() - began;
        Ok(look)
    }

    /// The nodes that are up.
    fn live<'b>(&self, look: &'b Look) -> impl Iterator<Item = &'b NodeLook> {
        let nodes = (0..).map(NodeId).zip(&look.nodes);
        nodes.filter(|(id, node)| !node.crashed && !self.absent_nodes.contains(*id)).map(|(_, node)| node)
    }

    /// Whether all live nodes consider exactly as many members alive as there are.
    pub(crate) fn all_agree(&self, look: &Look) -> bool {
        let nodes_up = self.live(look).count();
        self.live(look).all(|node| node.alive == nodes_up)
    }

    /// Reports a status to the user and adds it to the time series.
    pub(crate) fn tick(&mut self, now: Time, look: &Look, recent: Option<Recent>) {
        let live: Vec<&NodeLook> = self.live(look).collect();
        let nodes_up = live.len();
        let wire_bytes = look.sent.wire_bytes(self.ip);
        let node_seconds = nodes_up as f64 * (now - self.last).as_secs_f64();
        let new_bytes = wire_bytes.saturating_sub(self.last_wire_bytes) as f64;
        let packets = look.sent.packets;
        let lag_p99_us = look.lag.since(&self.last_lag).summary().p99;
        let new_packets = packets.saturating_sub(self.last_packets);
        let new_drops = look.kernel_drops.saturating_sub(self.last_drops);
        let dropped_share = new_drops as f64 / new_packets.max(1) as f64;
        // Halve the sum, because both ends count each connection.
        let links_up = look.nodes.iter().map(|node| node.links_up).sum::<usize>() / 2;
        let known_pairs = live.iter().map(|node| node.alive as u64).sum();
        let nodes_agreed = live.iter().filter(|node| node.alive == nodes_up).count();
        self.series.look(Sample {
            at: now - Time::ZERO,
            wall: self.wall.elapsed(),
            phase: self.phase.name(),
            sent: look.sent.clone(),
            nodes_up: nodes_up as u64,
            links_up: links_up as u64,
            known_pairs,
            lag_p99_us,
            delivered_writes: recent.map_or(0.0, |recent| recent.delivered_writes),
            convergence_p99_us: recent.and_then(|recent| recent.convergence_p99_us),
        });
        let (busiest_host, usage) = look.busiest_host.clone().unzip();
        let usage = usage.or_else(|| self.gauge.as_mut().map(Gauge::take_report));
        self.progress.tick(&LiveStatus {
            at: now,
            phase: self.phase,
            elapsed: now - self.began_at,
            lasts: self.lasts,
            nodes_up,
            links_up,
            wire_bytes_per_node_per_second: if node_seconds > 0.0 { new_bytes / node_seconds } else { 0.0 },
            lag_p99_us,
            nodes_agreed,
            left: self.time_left(now),
            writes: recent.map(|recent| LiveWrites::new(&recent, now - self.last)),
            strain: usage.map(|usage| Strain::from_usage(lag_p99_us, &usage, dropped_share)),
            busiest_host,
        });
        self.last = now;
        self.last_wire_bytes = wire_bytes;
        self.last_lag = look.lag.clone();
        self.last_packets = packets;
        self.last_drops = look.kernel_drops;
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
        Some(self.lasts?.saturating_sub(now - self.began_at) + later)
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

    fn look(packets: u64) -> Look {
        let traffic_counters = TrafficCounters { packets, ..TrafficCounters::default() };
        let live = NodeSnapshot { traffic_counters, links_up: 1, alive: 2, ..NodeSnapshot::default() };
        let crashed = NodeSnapshot { crashed: true, ..NodeSnapshot::default() };
        Look::from(CounterSnapshot { nodes: vec![live.clone(), live, crashed], ..CounterSnapshot::default() })
    }

    #[test]
    fn a_snapshot_counts_what_was_sent_since_the_last_and_a_link_once() {
        let mut seen = Seen::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut ticker = Ticker::new(&mut seen, at(0), &scenario(), false);
        assert!(!ticker.is_due(at(0)) && ticker.is_due(at(1)));
        ticker.tick(at(2), &look(10), None);
        ticker.tick(at(4), &look(30), None);
        // An empty packet has 28 bytes of headers.
        let rates: Vec<_> = seen.0.iter().map(|snapshot| snapshot.wire_bytes_per_node_per_second).collect();
        assert_eq!(rates, [28.0 * 10.0 / 2.0, 28.0 * 20.0 / 2.0]);
        assert_eq!((seen.0[1].nodes_up, seen.0[1].links_up, seen.0[1].nodes_agreed), (2, 1, 2));
        assert_eq!((seen.0[1].left, seen.0[1].strain), (None, None));
    }

    #[test]
    fn the_remaining_time_covers_this_and_all_later_phases() {
        let mut seen = Seen::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let scenario = scenario();
        let phases = &scenario.phases;
        let mut ticker = Ticker::new(&mut seen, at(0), &scenario, true);
        ticker.begin(Phase::Measure, at(10), Some(phases.measure));
        ticker.tick(at(12), &look(10), None);
        assert_eq!(seen.0[0].left, Some(phases.measure - Duration::from_secs(2) + phases.cool_down));
        assert!(seen.0[0].strain.is_some());
    }

    #[test]
    fn ratings_follow_the_limits_of_the_verdict() {
        let usage = |busy| MachineUsage { machine_busy_share: Some(busy), ..MachineUsage::default() };
        let good = Strain {
            busy_share: Some(0.65),
            lag: Light::Good,
            cpu: Light::Good,
            drops: Light::Good,
            memory: Light::Good,
        };
        assert_eq!(Strain::from_usage(25_000, &usage(0.65), 0.0), good);
        let warned = Strain {
            busy_share: Some(0.9),
            lag: Light::Warning,
            cpu: Light::Warning,
            drops: Light::Warning,
            ..good
        };
        assert_eq!(Strain::from_usage(100_000, &usage(0.9), 0.001), warned);
        let swapping = MachineUsage { swapped_in_pages: Some(1), ..usage(0.91) };
        let all = Light::Saturated;
        assert_eq!(
            Strain::from_usage(100_001, &swapping, 0.002),
            Strain { busy_share: Some(0.91), lag: all, cpu: Light::Warning, drops: all, memory: all }
        );
    }
}
