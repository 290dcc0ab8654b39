use std::{ops::Range, sync::Arc, time::Duration};

use rumormill_metrics::{
    Ending, InitialState, LoadReport, Recorder, Recording, TimedSnapshot, VariantResult, statistics::BATCHES,
};
use rumormill_protocol::{Command, NodeId, Time};
use rumormill_scenario::{FaultKind, Scenario};

use crate::{
    Action, Cluster, ClusterError, LoadMeter, Observer, Phase, Progress, TimedEvent,
    boot::{initial_writes, replaced_writes},
    faults::FaultInjector,
    formed::Formed,
    observer::ObservedCluster,
    progress::Ticker,
    schedule::{Schedule, ScheduledStep},
    stop::Abort,
};

/// Interval at which events are collected.
const SLICE: Duration = Duration::from_millis(200);

/// The maximum number of members or writers in one inspection request. It limits the size of the answers.
const INSPECTED_AT_ONCE: usize = 256;

/// Up to this cluster size, the final inspection covers all members. In larger clusters it covers only
/// members that failed or were ever suspected.
const ALL_PAIRS_NODES: usize = 2_000;

/// The generator gives up a write if it is later than this. Otherwise an overloaded run would not end on time.
const WRITE_DELAY_MAX: Duration = Duration::from_secs(1);

/// A cluster that has booted. It can be measured several times.
pub struct BootedCluster<'a> {
    cluster: ObservedCluster<'a>,
    ticker: Ticker<'a>,
    formed: Formed,
    /// The state from which the next measurement begins.
    state: InitialState,
    is_interrupted: bool,
}

impl<'a> BootedCluster<'a> {
    /// Boots a cluster, and waits for steady traffic. The observers see everything that happens from now on.
    ///
    /// # Errors
    /// If the cluster cannot continue. An interruption is no error: the next result is then invalid.
    pub fn boot(
        scenario: &Scenario,
        cluster: &'a mut dyn Cluster,
        observers: &'a [Arc<dyn Observer>],
        progress: &'a mut dyn Progress,
    ) -> Result<Self, ClusterError> {
        let mut cluster = ObservedCluster::new(scenario, cluster, observers);
        let mut ticker = Ticker::new(progress, cluster.now(), scenario, cluster.capabilities().real_time);
        let mut formed = Formed::default();
        let is_interrupted = was_interrupted(formed.form(scenario, &mut cluster, &mut ticker))?;
        let residents = (0..scenario.cluster.nodes as u32).map(NodeId);
        let state = InitialState {
            at: cluster.now(),
            nodes: cluster.nodes(),
            capabilities: cluster.capabilities(),
            initial_writes: initial_writes(scenario) as u64,
            replaced_writes: residents.map(|writer| replaced_writes(scenario, writer)).collect(),
            ..InitialState::default()
        };
        Ok(Self { cluster, ticker, formed, state, is_interrupted })
    }

    /// Runs the warm-up, the measured phase and the cool-down of a scenario. Returns the result with the recorded data behind it. An
    /// interrupted run keeps what it has measured until then.
    ///
    /// The scenario can differ from that of the boot in its load, faults and phases. After a scenario with faults, no other one can follow.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    pub fn measure(
        &mut self,
        scenario: &Scenario,
        name: &str,
        protocol: &str,
    ) -> Result<(VariantResult, Recording), ClusterError> {
        self.state.at = self.cluster.now();
        self.ticker.plan(&scenario.phases);
        let mut recorder = Recorder::new(scenario, &self.state);
        // The recorder must know which leader each node follows when it starts, the shard that it serves, and its last initial write.
        for event in std::mem::take(&mut self.formed.events) {
            recorder.event(event);
        }
        let mut run = Run {
            scenario,
            faults: FaultInjector::new(scenario, self.cluster.contacts()),
            schedule: Schedule::new(scenario, &scenario.plan, self.state.at),
            cluster: &mut self.cluster,
            ticker: &mut self.ticker,
            recorder,
            load: None,
            load_report: LoadReport::default(),
            future_events: Vec::new(),
        };
        if !self.is_interrupted {
            self.is_interrupted = was_interrupted(run.pass_phases())?;
        }
        run.drain();
        run.stop_load();
        let ending = Ending {
            name: name.to_owned(),
            protocol: protocol.to_owned(),
            boot: self.formed.boot.clone(),
            is_steady: self.formed.is_steady,
            is_interrupted: self.is_interrupted,
            snapshot: run.take_snapshot()?,
            fleet: run.cluster.fleet(),
            capabilities: run.cluster.capabilities(),
            load: run.load_report,
            timeline: run.ticker.take_timeline(),
        };
        self.state = run.recorder.continued_state(run.cluster.now());
        Ok(run.recorder.finish(&ending, run.ticker.take_series()))
    }

    /// The receiver of the progress.
    pub(crate) fn progress(&mut self) -> &mut dyn Progress {
        self.ticker.progress()
    }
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
    faults: FaultInjector<'run>,
    schedule: Schedule,
    recorder: Recorder<'run>,
    /// Measures the load of the machine during the measured phase.
    load: Option<LoadMeter>,
    load_report: LoadReport,
    /// Events with a time in the future, because the clocks of several hosts differ.
    future_events: Vec<TimedEvent>,
}

impl Run<'_, '_> {
    /// Runs the warm-up, the measured phase, the cool-down and the final inspection.
    fn pass_phases(&mut self) -> Result<(), Abort> {
        let phases = &self.scenario.phases;
        let start = self.cluster.now();
        let time = start + phases.warm_up..start + phases.warm_up + phases.measure;
        self.ticker.begin(Phase::WarmUp, start, Some(phases.warm_up));
        self.advance(time.start)?;

        self.ticker.begin(Phase::Measure, time.start, Some(phases.measure));
        self.measure(&time)?;

        self.ticker.begin(Phase::CoolDown, time.end, Some(phases.cool_down));
        self.cool_down(time.end + phases.cool_down)?;
        self.inspect()
    }

    /// Runs the measured phase, with a snapshot after each part.
    fn measure(&mut self, time: &Range<Time>) -> Result<(), Abort> {
        let snapshot = self.take_snapshot()?;
        self.recorder.begin_measured(snapshot);
        self.cluster.begin_load();
        let is_alone = self.cluster.capabilities().uses_one_thread;
        self.load = Some(if is_alone { LoadMeter::for_thread() } else { LoadMeter::start() });
        let length = time.end - time.start;
        for part in 1..=BATCHES {
            let began = self.cluster.now();
            let part_end = time.start + length * part as u32 / BATCHES as u32;
            while let Some(second_end) = self.recorder.end_of_second().filter(|&end| end <= part_end) {
                self.advance(second_end)?;
                self.recorder.end_second(&self.cluster.sent_wire_bytes(self.scenario.network.ip)?);
            }
            self.advance(part_end)?;
            let snapshot = self.take_snapshot()?;
            self.recorder.end_part(&(began..self.cluster.now()), snapshot);
        }
        self.stop_load();
        Ok(())
    }

    /// Runs the cluster until `end` and carries out the scheduled actions before it.
    fn advance(&mut self, end: Time) -> Result<(), Abort> {
        let mut slice = self.cluster.now() + SLICE;
        loop {
            let stop = slice.min(end);
            let due = self.schedule.next_at().filter(|&at| at < stop);
            let until = due.map_or(stop, |due| before(due, self.cluster.lead()));
            self.ticker.advance_cluster(&mut **self.cluster, until)?;
            if let Some(due) = due {
                self.act(due)?;
                continue;
            }
            self.collect()?;
            if stop == end {
                return Ok(());
            }
            self.ticker.check_interruption()?;
            slice = self.cluster.now() + SLICE;
        }
    }

    /// Carries out all actions that are scheduled for `due` or earlier.
    fn act(&mut self, due: Time) -> Result<(), Abort> {
        while let Some((intended, step)) = self.schedule.pop(due) {
            match step {
                ScheduledStep::Write { .. } if self.cluster.now() > intended + WRITE_DELAY_MAX => {
                    self.recorder.drop_write();
                }
                ScheduledStep::Write { writer, key, value } => {
                    let number = self.recorder.intend(writer, intended, &key);
                    let command = match value {
                        Some(value) => Command::Put { number, key, value },
                        None => Command::Delete { number, key },
                    };
                    self.cluster.act_at(intended, writer, Action::Command(command))?;
                }
                ScheduledStep::Propose { slot, values } => {
                    let proposers: Vec<_> = values.iter().map(|(proposer, _)| *proposer).collect();
                    self.recorder.intend_to_settle(slot, intended, &proposers);
                    for (proposer, value) in values {
                        let propose = Action::Command(Command::Propose { slot, value });
                        self.cluster.act_at(intended, proposer, propose)?;
                    }
                }
                ScheduledStep::Begin(number) => {
                    let fault = &self.scenario.plan.faults[number];
                    match fault.kind {
                        FaultKind::JoinStorm => self.ticker.set_presence(fault.nodes.iter().copied(), true),
                        FaultKind::Leave => self.ticker.set_presence(fault.nodes.iter().copied(), false),
                        _ => {}
                    }
                    let actions = self.faults.begin(number);
                    self.change_fault(intended, actions, |recorder, now| recorder.begin(number, now))?;
                }
                ScheduledStep::End(fault) => {
                    let planned = &self.scenario.plan.faults[fault];
                    if planned.kind == FaultKind::Leave {
                        self.ticker.set_presence(planned.nodes.iter().copied(), true);
                    }
                    let actions = self.faults.end(fault);
                    self.change_fault(intended, actions, |recorder, now| recorder.end(fault, now))?;
                }
                ScheduledStep::Join(node, at) => {
                    self.ticker.set_presence([node], true);
                    let actions = self.faults.join(node, at);
                    self.change_fault(intended, actions, |recorder, now| recorder.joined(node, now))?;
                }
                ScheduledStep::Leave(node) => {
                    self.ticker.set_presence([node], false);
                    let actions = vec![(node, Action::Command(Command::Leave))];
                    self.change_fault(intended, actions, |recorder, now| recorder.left(node, now))?;
                }
                ScheduledStep::Discover(at) => {
                    let actions = self.faults.discover(at);
                    self.act_on_all(intended, actions)?;
                }
                ScheduledStep::BeginPeriod(fault, index) => {
                    let actions = vec![self.faults.begin_period(fault, index)];
                    self.change_fault(intended, actions, |_, _| {})?;
                }
                ScheduledStep::EndPeriod(fault, index, at) => {
                    let actions = self.faults.end_period(fault, index, at).into_iter().collect();
                    self.change_fault(intended, actions, |_, _| {})?;
                }
            }
        }
        Ok(())
    }

    fn change_fault(
        &mut self,
        intended: Time,
        mut actions: Vec<(NodeId, Action)>,
        record: impl FnOnce(&mut Recorder<'_>, Time),
    ) -> Result<(), Abort> {
        // A node that is down cannot be paused or blocked. A node that is about to leave still needs its
        // faults to end, because it has to say goodbye first.
        let recorder = &self.recorder;
        actions.retain(|(node, action)| {
            recorder.is_up(*node) || !matches!(action, Action::Pause | Action::Block { .. })
        });
        let mut paused = Vec::new();
        for (node, action) in &actions {
            match action {
                Action::Pause => paused.push((*node, true)),
                Action::Resume if recorder.is_up(*node) => paused.push((*node, false)),
                _ => {}
            }
        }
        // The recorder must get earlier events before the fault, and later events after it.
        let at = if self.cluster.lead().is_zero() {
            self.drain();
            self.cluster.now()
        } else {
            self.act_on_all(intended, std::mem::take(&mut actions))?;
            self.cluster.advance_to(intended)?;
            self.drain_until(intended);
            intended
        };
        record(&mut self.recorder, at);
        for (node, still) in paused {
            self.recorder.set_paused(node, at, still);
        }
        self.act_on_all(at, actions)
    }

    fn act_on_all(&mut self, at: Time, actions: Vec<(NodeId, Action)>) -> Result<(), Abort> {
        for (node, action) in actions {
            self.ticker.check_interruption()?;
            self.cluster.act_at(at, node, action)?;
        }
        Ok(())
    }

    /// Waits until everything that was started has finished, or until `end`.
    fn cool_down(&mut self, end: Time) -> Result<(), Abort> {
        while self.cluster.now() < end {
            let done = self.schedule.next_at().is_none()
                && !self.recorder.can_alarm(self.cluster.now())
                && self.recorder.settled()
                && !self.cluster.has_open_suspicions();
            if done && self.check_agreement()? {
                return Ok(());
            }
            self.ticker.check_interruption()?;
            self.advance((self.cluster.now() + SLICE).min(end))?;
        }
        Ok(())
    }

    /// Whether all live nodes have the same number of members, and know the latest generation of restarted
    /// nodes. Events do not tell this about nodes that joined or restarted.
    fn check_agreement(&mut self) -> Result<bool, ClusterError> {
        if self.cluster.capabilities().has_partial_views(self.scenario) {
            return Ok(true);
        }
        let look = self.ticker.take_timed_look(&mut **self.cluster)?;
        if !self.ticker.all_agree(&look) {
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
        let now = self.cluster.now();
        if self.ticker.is_due(now) {
            let look = self.ticker.take_timed_look(&mut **self.cluster)?;
            self.ticker.tick(now, &look, Some(self.recorder.take_recent()));
            self.recorder.look(now, &look);
        }
        Ok(())
    }

    fn drain(&mut self) {
        self.drain_until(Time(u64::MAX));
    }

    /// Records all events before `end`. Clocks of several hosts differ slightly, so later events wait.
    fn drain_until(&mut self, end: Time) {
        let mut events = std::mem::take(&mut self.future_events);
        self.cluster.drain_events(&mut |event| events.push(event));
        // Events are ordered only per node, and a stable sort keeps that order. Events of one instant are
        // sorted by node, so that the order does not depend on the number of shards.
        events.sort_by_key(|event| (event.at, event.node));
        self.future_events = events.split_off(events.partition_point(|event| event.at < end));
        for event in events {
            self.recorder.event(event);
        }
    }

    fn take_snapshot(&mut self) -> Result<TimedSnapshot, ClusterError> {
        Ok(TimedSnapshot { at: self.cluster.now(), snapshot: self.cluster.snapshot()? })
    }

    fn stop_load(&mut self) {
        if let Some(load) = self.load.take() {
            self.load_report = self.cluster.load(load.stop());
        }
    }

    /// Asks all live nodes for their final view of members and data.
    fn inspect(&mut self) -> Result<(), Abort> {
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
        for writers in self.recorder.writers().chunks(INSPECTED_AT_ONCE) {
            self.ticker.check_interruption()?;
            let inspections = self.cluster.inspect(&[], writers)?;
            self.recorder.inspected_writers(writers, &inspections);
        }
        Ok(())
    }
}

fn before(time: Time, lead: Duration) -> Time {
    Time::ZERO + (time - (Time::ZERO + lead))
}
