mod crashes;
mod send_ahead;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use rumormill_metrics::{
    InitialState, LAG_WARNING_US, MachineUsage, PARTS, Recorder, Recording, RunOutcome, TimedSnapshot,
    VariantResult,
};
use rumormill_protocol::{Dot, NodeId, NodeSet, Time};
use rumormill_scenario::Scenario;

use crate::{
    Action, Cluster, ClusterError, ContentReport, MeasurementSchedule, Observer, Phase, Progress, UsageMeter,
    dispatch::{Dispatch, Dispatcher, RecorderNote, Request, Transition},
    observer::ObservedCluster,
    progress::Ticker,
    stable_cluster::StableCluster,
    stop::Abort,
    workload::{WrittenValues, initial_keys, initial_version},
};

/// Interval at which events are collected.
const COLLECT_INTERVAL: Duration = Duration::from_millis(200);

/// Interval at which the cool-down compares the content of the nodes, if it waits for nothing else.
const CONTENT_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of members or writers in one inspection request. It limits the size of the answers.
const INSPECTED_AT_ONCE: usize = 256;

/// Up to this cluster size, the final inspection covers all members. In larger clusters it covers only
/// members that failed or were ever suspected.
const ALL_PAIRS_NODES: usize = 2_000;

/// Interval at which a cluster in real time is asked whether it has caught up with its first writes.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(1);

/// The cluster may need this many times the warm-up to catch up.
const CATCH_UP_FACTOR: u32 = 6;

/// A cluster that has booted. It can be measured several times.
pub struct BootedCluster<'a> {
    cluster: ObservedCluster<'a>,
    ticker: Ticker<'a>,
    formed: StableCluster,
    /// The state from which the next measurement begins.
    state: InitialState,
    values: WrittenValues<'a>,
    is_interrupted: bool,
    /// Whether a warm-up has begun before.
    is_warm: bool,
    /// The beginning of the last warm-up.
    warm_up_at: Time,
}

impl<'a> BootedCluster<'a> {
    /// Boots a cluster, and waits for steady traffic. The observers see everything that happens from now on.
    ///
    /// # Errors
    /// If the cluster cannot continue. An interruption is no error: the next result is then invalid.
    pub fn boot(
        scenario: &'a Scenario,
        cluster: &'a mut dyn Cluster,
        observers: &'a [Arc<dyn Observer>],
        progress: &'a mut dyn Progress,
    ) -> Result<Self, ClusterError> {
        let mut cluster = ObservedCluster::new(scenario, cluster, observers);
        let mut ticker =
            Ticker::new(progress, cluster.now(), scenario, cluster.capabilities().is_real_time());
        ticker.is_remote = cluster.remote().is_some();
        let mut formed = StableCluster::default();
        let is_interrupted = was_interrupted(formed.form_cluster(scenario, &mut cluster, &mut ticker))?;
        let nodes = (0..scenario.total_nodes() as u32).map(NodeId);
        let state = InitialState {
            at: cluster.now(),
            nodes: cluster.nodes(),
            capabilities: cluster.capabilities(),
            initial_versions: nodes.map(|writer| initial_version(scenario, writer)).collect(),
            initial_keys: initial_keys(scenario).collect(),
            ..InitialState::default()
        };
        Ok(Self {
            cluster,
            ticker,
            formed,
            state,
            values: WrittenValues::new(scenario),
            is_interrupted,
            is_warm: false,
            warm_up_at: Time::ZERO,
        })
    }

    /// Runs the warm-up, the measured phase and the cool-down of a scenario. Returns the result with
    /// the recorded data behind it. An interrupted run keeps what it has measured until then.
    ///
    /// The scenario can differ from that of the boot in its workload, faults and phases.
    /// A scenario with faults must be the last one.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    pub fn measure(
        &mut self,
        scenario: &Scenario,
        name: &str,
        protocol: &str,
    ) -> Result<(VariantResult, Recording), ClusterError> {
        // A remote cluster needs time to answer, so this comes before the timetable.
        let surviving_writes = self.surviving_initial_writes(scenario)?;
        self.cluster.await_connections();
        self.state.at = self.cluster.earliest_action();
        self.ticker.plan(&scenario.phases);
        let mut recorder = Recorder::new(scenario, &self.state);
        // The recorder must start with the leader, the shard and the last initial write of each node.
        for event in std::mem::take(&mut self.formed.events) {
            recorder.event(event);
        }
        for (node, dot) in surviving_writes {
            recorder.held_at_start(node, dot);
        }
        self.warm_up_at = self.state.at;
        let is_first = !std::mem::replace(&mut self.is_warm, true);
        let mut is_interrupted = self.is_interrupted;
        let mut run = self.run(scenario, recorder);
        if !is_interrupted {
            let warm_up = run.warm_up(is_first);
            if matches!(warm_up, Ok(WarmUp::Overloaded)) {
                self.state = run.recorder.continued_state(run.cluster.now());
                return self.measure(scenario, name, protocol);
            }
            is_interrupted = was_interrupted(warm_up.and_then(|_| run.run_phases()))?;
        }
        let ending =
            RunOutcome { name: name.to_owned(), protocol: protocol.to_owned(), ..run.end(is_interrupted)? };
        let state = run.recorder.continued_state(run.cluster.now());
        let (mut variant, recording) = run.recorder.finish(&ending, run.ticker.take_series());
        self.state = state;
        self.is_interrupted = is_interrupted || variant.has_lost_host();
        if let Some(problem) = self.values.problem() {
            variant.verdict.add(problem);
        }
        Ok((variant, recording))
    }

    /// Begins a measurement whose warm-up starts at the time of `self.state`.
    fn run<'run>(&'run mut self, scenario: &'run Scenario, recorder: Recorder<'run>) -> Run<'run, 'a> {
        Run {
            scenario,
            dispatcher: Dispatcher::new(scenario, self.cluster.contacts(), self.state.at, &recorder),
            measurement_schedule: measurement_schedule(scenario, self.state.at),
            cluster: &mut self.cluster,
            ticker: &mut self.ticker,
            values: &mut self.values,
            formed: &self.formed,
            recorder,
            usage_meter: None,
            machine_usage: MachineUsage::default(),
            sent_requests: VecDeque::new(),
            sent_transitions: VecDeque::new(),
        }
    }

    /// For each writer that will restart, its latest write at a node that never goes down, with this node.
    /// The events of the boot are not recorded, so only the nodes can tell which initial keys must survive a restart.
    fn surviving_initial_writes(&mut self, scenario: &Scenario) -> Result<Vec<(NodeId, Dot)>, ClusterError> {
        let stopped: NodeSet = scenario.plan.stops().collect();
        let restarts =
            scenario.plan.faults.iter().filter(|fault| fault.kind.stops_nodes() && fault.duration.is_some());
        let mut writers: Vec<_> = restarts.flat_map(|fault| fault.nodes.iter().copied()).collect();
        writers.retain(|&writer| scenario.owner_index(writer).is_some());
        writers.sort_unstable();
        writers.dedup();
        let mut writes = Vec::new();
        for writers in writers.chunks(INSPECTED_AT_ONCE) {
            let mut survivors = self.cluster.inspect(&[], writers)?;
            survivors.retain(|inspection| !stopped.contains(inspection.node));
            for (index, &writer) in writers.iter().enumerate() {
                let latest = survivors.iter().max_by_key(|survivor| survivor.versions[index]);
                writes.extend(
                    latest.map(|latest| (latest.node, Dot { writer, counter: latest.versions[index] })),
                );
            }
        }
        Ok(writes)
    }

    /// The receiver of the progress.
    pub(crate) fn progress(&mut self) -> &mut dyn Progress {
        self.ticker.progress()
    }
}

/// The times of a measurement whose warm-up begins at `start`.
fn measurement_schedule(scenario: &Scenario, start: Time) -> MeasurementSchedule {
    let phases = &scenario.phases;
    let begin = start + phases.warm_up;
    let part_ends = (1..=PARTS as u32).map(|part| begin + phases.measure * part / PARTS as u32).collect();
    MeasurementSchedule { start, measured: begin..begin + phases.measure, part_ends, ip: scenario.network.ip }
}

/// Tells an interruption from a failure.
fn was_interrupted(ended: Result<(), Abort>) -> Result<bool, ClusterError> {
    match ended {
        Ok(()) => Ok(false),
        Err(Abort::Interrupted) => Ok(true),
        Err(Abort::Failed(error)) => Err(error),
    }
}

/// One measurement, from the warm-up on. The cluster and the ticker live for `'a`.
struct Run<'run, 'a> {
    scenario: &'run Scenario,
    cluster: &'run mut ObservedCluster<'a>,
    ticker: &'run mut Ticker<'a>,
    values: &'run mut WrittenValues<'a>,
    formed: &'run StableCluster,
    dispatcher: Dispatcher<'run>,
    measurement_schedule: MeasurementSchedule,
    recorder: Recorder<'run>,
    /// Measures the usage of the machine during the measured phase.
    usage_meter: Option<UsageMeter>,
    machine_usage: MachineUsage,
    /// Steps that were sent ahead to a remote cluster but are not recorded yet, with their times.
    sent_requests: VecDeque<(Time, Request)>,
    sent_transitions: VecDeque<(Time, Transition)>,
}

/// The end of a warm-up.
enum WarmUp {
    /// The measured phase can begin.
    Done,
    /// The first writes were too much for the machine, and the cluster has had time to catch up. The warm-up must begin again.
    Overloaded,
}

impl Run<'_, '_> {
    /// Runs the warm-up.
    ///
    /// The first write of a cluster can cost 15 times as much as later ones, because it builds the tree.
    /// In real time, this can last longer than the warm-up. A remote cluster cannot wait for it,
    /// because its agents already have their timetable.
    fn warm_up(&mut self, is_first: bool) -> Result<WarmUp, Abort> {
        let phases = &self.scenario.phases;
        if let Some(remote) = self.cluster.remote() {
            remote.schedule_queries(&self.measurement_schedule);
            self.send_ahead_until_reported(self.measurement_schedule.start)?;
        }
        let start = self.measurement_schedule.start;
        self.ticker.begin(Phase::WarmUp, start, Some(phases.warm_up));
        let can_repeat = is_first
            && self.cluster.capabilities().is_real_time()
            && self.cluster.remote().is_none()
            && self.scenario.workload.writes_per_second > 0.0
            && phases.fault_lead_time.is_zero();
        if !can_repeat {
            return self.advance(start + phases.warm_up).map(|()| WarmUp::Done);
        }
        self.advance(start + phases.warm_up / 2)?;
        if !self.is_late_during(|run| run.advance(start + phases.warm_up))? {
            return Ok(WarmUp::Done);
        }
        self.ticker.progress().notify(
            "This machine is behind the first writes. The warm-up begins again when it has caught up.",
        );
        let deadline = self.cluster.now() + phases.warm_up * CATCH_UP_FACTOR;
        while self.cluster.now() < deadline && self.is_late_during(Self::pause_writes)? {}
        Ok(WarmUp::Overloaded)
    }

    /// Whether nodes wake up late while `work` runs.
    fn is_late_during(&mut self, work: impl FnOnce(&mut Self) -> Result<(), Abort>) -> Result<bool, Abort> {
        let before = self.cluster.lag()?;
        work(self)?;
        Ok(self.cluster.lag()?.since(&before).summary().p99 > LAG_WARNING_US)
    }

    /// Runs the cluster for [`CATCH_UP_INTERVAL`] without any action.
    fn pause_writes(&mut self) -> Result<(), Abort> {
        let until = self.cluster.now() + CATCH_UP_INTERVAL;
        self.ticker.advance_cluster(&mut **self.cluster, until)?;
        Ok(self.collect()?)
    }

    /// Runs the measured phase, the cool-down and the final inspection.
    fn run_phases(&mut self) -> Result<(), Abort> {
        let phases = &self.scenario.phases;
        let time = self.measurement_schedule.measured.clone();
        self.ticker.begin(Phase::Measure, time.start, Some(phases.measure));
        self.measure()?;

        self.ticker.begin(Phase::CoolDown, time.end, Some(phases.cool_down));
        self.cool_down(time.end + phases.cool_down)?;
        self.inspect()
    }

    /// Runs the measured phase, with a snapshot after each part.
    fn measure(&mut self) -> Result<(), Abort> {
        let snapshot = self.take_snapshot()?;
        self.recorder.begin_measured(snapshot);
        self.begin_usage();
        for part_end in self.measurement_schedule.part_ends.clone() {
            let began = self.cluster.now();
            while let Some(second_end) = self.recorder.end_of_second().filter(|&end| end <= part_end) {
                self.advance(second_end)?;
                self.recorder.end_second(&self.cluster.sent_wire_bytes(self.scenario.network.ip)?);
            }
            self.advance(part_end)?;
            let snapshot = self.take_snapshot()?;
            self.recorder.end_part(&(began..self.cluster.now()), snapshot);
        }
        self.end_usage();
        Ok(())
    }

    /// Runs the cluster until `end` and carries out the scheduled actions before it.
    fn advance(&mut self, end: Time) -> Result<(), Abort> {
        loop {
            let stop = (self.cluster.now() + COLLECT_INTERVAL).min(end);
            if self.cluster.remote().is_some() {
                self.send_ahead_until_reported(stop)?;
            } else {
                self.act_until(stop)?;
            }
            self.ticker.advance_cluster(&mut **self.cluster, stop)?;
            self.collect()?;
            if stop == end {
                return Ok(());
            }
            self.ticker.check_interruption()?;
        }
    }

    /// Carries out each step before `stop` at its time.
    fn act_until(&mut self, stop: Time) -> Result<(), Abort> {
        while let Some(due) = self.dispatcher.next_at().filter(|&at| at < stop) {
            self.ticker.advance_cluster(&mut **self.cluster, due)?;
            while let Some(Dispatch { at, actions, note }) =
                self.dispatcher.pop(due, self.cluster.now(), self.values)
            {
                match note {
                    RecorderNote::Request(request) => {
                        request.record(at, &mut self.recorder);
                        for (node, action) in actions {
                            self.cluster.act_at(at, node, action)?;
                        }
                    }
                    RecorderNote::Transition(transition) => {
                        self.drain();
                        let now = self.cluster.now();
                        transition.record(now, self.scenario, &mut self.recorder, self.ticker);
                        self.act_on_all(now, actions)?;
                    }
                    RecorderNote::Nothing => self.act_on_all(at, actions)?,
                }
            }
        }
        Ok(())
    }

    fn act_on_all(&mut self, at: Time, actions: Vec<(NodeId, Action)>) -> Result<(), Abort> {
        for (node, action) in actions {
            self.ticker.check_interruption()?;
            self.cluster.act_at(at, node, action)?;
        }
        Ok(())
    }

    /// Waits until everything that was started has finished and all nodes have the same content, or until `end`.
    fn cool_down(&mut self, end: Time) -> Result<(), Abort> {
        let mut next_comparison = self.cluster.now();
        while self.cluster.now() < end {
            let done = self.dispatcher.is_done()
                && self.sent_requests.is_empty()
                && self.sent_transitions.is_empty()
                && !self.recorder.can_report_false_positive(self.cluster.now())
                && self.recorder.settled()
                && !self.cluster.has_open_suspicions();
            if done && self.cluster.now() >= next_comparison && self.check_agreement()? {
                let content = self.read_content()?;
                if !self.recorder.content_differs(&content) {
                    return Ok(());
                }
                next_comparison = self.cluster.now() + CONTENT_INTERVAL;
            }
            self.ticker.check_interruption()?;
            self.advance((self.cluster.now() + COLLECT_INTERVAL).min(end))?;
        }
        Ok(())
    }

    /// Whether all live nodes have the same number of members, and know the latest generation of restarted
    /// nodes. Events do not tell this about nodes that joined or restarted.
    fn check_agreement(&mut self) -> Result<bool, ClusterError> {
        if self.cluster.capabilities().has_partial_views(self.scenario) {
            return Ok(true);
        }
        let sample = self.ticker.take_timed_sample(&mut **self.cluster)?;
        if !self.ticker.all_agree(&sample) {
            return Ok(false);
        }
        for members in self.recorder.restarted().chunks(INSPECTED_AT_ONCE) {
            let inspections = self.cluster.inspect(members, &[])?;
            if !self.recorder.all_know_generations(members, &inspections) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Collects events, and reports progress if it is due.
    fn collect(&mut self) -> Result<(), ClusterError> {
        self.drain();
        let now = self.cluster.sample_time();
        if self.ticker.is_due(now) {
            let sample = self.ticker.take_timed_sample(&mut **self.cluster)?;
            self.ticker.tick(now, &sample, Some(self.recorder.take_recent()));
            self.recorder.sample_progress(now, &sample);
        }
        Ok(())
    }

    /// Records the new events, and between them the steps that were sent ahead.
    fn drain(&mut self) {
        let now = self.cluster.now();
        // The error of a clock can make a write seem older than its request. So requests come a little early.
        let early = self.cluster.remote().map_or(Duration::ZERO, |remote| remote.latency());
        let count = self.sent_requests.partition_point(|(at, _)| *at < now + early);
        for (at, request) in self.sent_requests.drain(..count) {
            request.record(at, &mut self.recorder);
        }
        let mut events = Vec::new();
        self.cluster.drain_events(&mut |event| events.push(event));
        // Events are ordered only per node, and a stable sort keeps that order. Events of one instant are
        // sorted by node, so that the order does not depend on the number of shards.
        events.sort_by_key(|event| (event.at, event.node));
        for event in events {
            self.record_transitions(event.at);
            self.recorder.event(event);
        }
        // A step at the end of a phase belongs to the next one.
        self.record_transitions(Time(now.nanos().saturating_sub(1)));
    }

    /// Records the transitions that were sent ahead for `until` or earlier.
    fn record_transitions(&mut self, until: Time) {
        let count = self.sent_transitions.partition_point(|(at, _)| *at <= until);
        for (at, transition) in self.sent_transitions.drain(..count) {
            transition.record(at, self.scenario, &mut self.recorder, self.ticker);
        }
    }

    fn take_snapshot(&mut self) -> Result<TimedSnapshot, ClusterError> {
        Ok(TimedSnapshot { at: self.cluster.now(), snapshot: self.cluster.snapshot()? })
    }

    /// Takes the last readings. The names in the result are empty.
    fn end(&mut self, is_interrupted: bool) -> Result<RunOutcome, ClusterError> {
        self.drain();
        self.end_usage();
        Ok(RunOutcome {
            boot: self.formed.boot.clone(),
            is_steady: self.formed.is_steady,
            is_interrupted,
            snapshot: self.take_snapshot()?,
            fleet: self.cluster.fleet(),
            capabilities: self.cluster.capabilities(),
            usage: self.machine_usage,
            timeline: self.ticker.take_timeline(),
            ..RunOutcome::default()
        })
    }

    fn begin_usage(&mut self) {
        self.cluster.begin_usage();
        // Other runs may share the process, unless this one is in real time. The cluster adds its own threads.
        let is_real_time = self.cluster.capabilities().is_real_time();
        self.usage_meter = Some(if is_real_time { UsageMeter::start() } else { UsageMeter::for_thread() });
    }

    fn end_usage(&mut self) {
        if let Some(meter) = self.usage_meter.take() {
            self.machine_usage = self.cluster.end_usage(meter.stop());
            if !self.cluster.capabilities().is_real_time() {
                self.machine_usage.cpu_quota = None;
            }
        }
    }

    /// Asks all live nodes for their final view of the members.
    fn inspect_members(&mut self) -> Result<(), Abort> {
        let nodes = self.cluster.nodes();
        let now = self.cluster.now();
        let members = if self.cluster.capabilities().has_partial_views(self.scenario) {
            Vec::new()
        } else if nodes <= ALL_PAIRS_NODES {
            (0..nodes as u32).map(NodeId).collect()
        } else {
            self.recorder.doubted()
        };
        for members in members.chunks(INSPECTED_AT_ONCE) {
            self.ticker.check_interruption()?;
            let inspections = self.cluster.inspect(members, &[])?;
            self.recorder.inspected_members(now, members, &inspections);
        }
        Ok(())
    }

    /// Asks all live nodes for their final view of members and data.
    fn inspect(&mut self) -> Result<(), Abort> {
        let now = self.cluster.now();
        self.inspect_members()?;
        for writers in self.recorder.writers().chunks(INSPECTED_AT_ONCE) {
            self.ticker.check_interruption()?;
            let inspections = self.cluster.inspect(&[], writers)?;
            self.recorder.inspected_writers(writers, &inspections);
        }
        let content = self.read_content()?;
        self.recorder.inspected_content(now, &content);
        Ok(())
    }

    fn read_content(&mut self) -> Result<ContentReport, ClusterError> {
        let query = self.recorder.content_query(self.cluster.now());
        self.cluster.content(&query)
    }
}
