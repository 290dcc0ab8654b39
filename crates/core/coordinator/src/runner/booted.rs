//! A cluster between its boot and the end of its last measurement.

use std::collections::VecDeque;

use rumormill_protocol::{Dot, Error, NodeId, NodeSet, Time};
use rumormill_recorder::{Ending, InitialState, Recorder, SNAPSHOT_INTERVALS};
use rumormill_results::{MachineUsage, Run};
use rumormill_scenario::Case;

use super::{INSPECTION_BATCH, Runner, WarmUp, ending_of};
use crate::{
    Cluster, MeasurementSchedule, Progress,
    dispatch::Dispatcher,
    preload,
    progress::ticker::Ticker,
    stable_cluster::{Settling, StableCluster},
    stop::Abort,
    workload::{WrittenValues, initial_keys, initial_version},
};

/// A booted cluster, ready to be measured.
pub struct BootedCluster<'a> {
    cluster: &'a mut dyn Cluster,
    ticker: Ticker<'a>,
    formed: StableCluster,
    /// The state from which the next measurement begins.
    pub(super) state: InitialState,
    values: WrittenValues<'a>,
    pub(super) is_interrupted: bool,
    /// Whether the cluster recovered from the faults of the latest measurement.
    pub(super) has_recovered: bool,
    /// Whether the latest measurement began before all nodes were up.
    pub(super) has_failed_boot: bool,
    /// When the latest warm-up started.
    pub(super) warm_up_at: Time,
}

impl<'a> BootedCluster<'a> {
    /// Boots a cluster and waits for its traffic to reach a steady state.
    ///
    /// # Errors
    /// Fails if the cluster cannot continue. An interruption is not an error, but leaves the next
    /// result empty.
    pub fn boot(
        case: &'a Case,
        settling: Settling,
        cluster: &'a mut dyn Cluster,
        progress: &'a mut dyn Progress,
    ) -> Result<Self, Error> {
        let mut ticker = Ticker::new(progress, cluster.now(), case, case.mode().is_real_time());
        ticker.is_remote = cluster.remote().is_some();

        let mut formed = StableCluster::default();
        let is_interrupted =
            ending_of(formed.form_cluster(case, settling, cluster, &mut ticker))? == Ending::CutOff;

        let nodes = (0..case.total_nodes() as u32).map(NodeId);
        let state = InitialState {
            at: cluster.now(),
            nodes: cluster.nodes(),
            reports: cluster.reports(case.subject().reports),
            initial_versions: nodes.map(|writer| initial_version(case, writer)).collect(),
            initial_keys: initial_keys(case),
            preloaded_keys: preload::keys(case),
            ..InitialState::default()
        };

        Ok(Self {
            cluster,
            ticker,
            formed,
            state,
            values: WrittenValues::new(case),
            is_interrupted,
            has_recovered: true,
            has_failed_boot: false,
            warm_up_at: Time::ZERO,
        })
    }

    /// Runs the warm-up, measured phase and cool-down of the scenario that the cluster was booted with. An
    /// interrupted run returns what it has measured so far.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    pub fn measure(&mut self, case: &Case) -> Result<Run, Error> {
        let is_booted = !self.is_interrupted;
        let mut may_repeat = true;
        let (mut runner, ending) = loop {
            let recorder = self.begin_recording(case)?;
            let mut runner = self.runner(case, recorder);
            let warm_up = if is_booted { runner.warm_up(may_repeat) } else { Err(Abort::Interrupted) };
            let ending = match warm_up {
                Ok(WarmUp::Done) => runner.measure_and_inspect()?,
                Ok(WarmUp::Overloaded) => {
                    self.state = runner.recorder.continued_state(runner.cluster.now());
                    may_repeat = false;
                    continue;
                }
                Err(abort) => ending_of(Err(abort))?,
            };
            break (runner, ending);
        };

        let outcome = runner.end(ending)?;
        let has_recovered = runner.recorder.has_recovered();
        let has_failed_boot = runner.recorder.has_failed_boot(&runner.formed.boot);
        let state = runner.recorder.continued_state(runner.cluster.now());
        let mut run = runner.recorder.finish(&outcome);
        run.recording.set_series(runner.ticker.series());

        self.state = state;
        self.has_recovered = has_recovered;
        self.has_failed_boot = has_failed_boot;
        self.is_interrupted = ending != Ending::Finished || run.has_lost_host();
        self.values.report(case, &mut run);
        Ok(run)
    }

    /// Fixes the start of the warm-up, and returns a recorder that knows what happened before.
    fn begin_recording<'run>(&mut self, case: &'run Case) -> Result<Recorder<'run>, Error> {
        // Querying a remote cluster takes time, so do it before fixing the schedule.
        let surviving_writes = self.surviving_initial_writes(case)?;
        self.cluster.await_connections();
        self.state.at = self.cluster.earliest_action();
        self.ticker.plan(case, self.state.at);

        let mut recorder = Recorder::new(case, &self.state);
        // Tell the recorder each node's leader and last initial write.
        for event in std::mem::take(&mut self.formed.events) {
            recorder.record_event(event);
        }
        for dot in surviving_writes {
            recorder.require_initial_writes(dot);
        }

        self.warm_up_at = self.state.at;
        Ok(recorder)
    }

    /// Begins a measurement whose warm-up starts at `self.state.at`.
    pub(super) fn runner<'run>(
        &'run mut self,
        case: &'run Case,
        recorder: Recorder<'run>,
    ) -> Runner<'run, 'a> {
        Runner {
            case,
            dispatcher: Dispatcher::new(case, self.cluster.contacts(), self.state.at, &recorder),
            measurement_schedule: measurement_schedule(case, self.state.at),
            cluster: self.cluster,
            ticker: &mut self.ticker,
            values: &mut self.values,
            formed: &self.formed,
            recorder,
            usage_meter: None,
            machine_usage: MachineUsage::default(),
            has_collapsed: false,
            sent_requests: VecDeque::new(),
            sent_transitions: VecDeque::new(),
        }
    }

    /// For each writer that will restart, finds its latest write held by a node that never goes down, or
    /// else by all nodes.
    ///
    /// These writes must survive the restart. We have to query the nodes because boot events aren't recorded.
    fn surviving_initial_writes(&mut self, case: &Case) -> Result<Vec<Dot>, Error> {
        let stopped: NodeSet = case.plan().stopped_nodes().collect();
        let restarts = case.plan().faults.iter().filter(|fault| fault.restarts());
        let mut writers: Vec<_> = restarts.flat_map(|fault| fault.nodes.iter().copied()).collect();
        writers.retain(|&writer| case.owner_index(writer).is_some());
        writers.sort_unstable();
        writers.dedup();

        let mut writes = Vec::new();
        for writers in writers.chunks(INSPECTION_BATCH) {
            let nodes = self.cluster.inspect(&[], writers)?;
            for (index, &writer) in writers.iter().enumerate() {
                let survivors = nodes.iter().filter(|inspection| !stopped.contains(inspection.node));
                let at_survivor = survivors.map(|survivor| survivor.versions[index]).max();
                let everywhere = || nodes.iter().map(|inspection| inspection.versions[index]).min();
                writes.extend(at_survivor.or_else(everywhere).map(|counter| Dot { writer, counter }));
            }
        }

        Ok(writes)
    }
}

/// Lays out a measurement whose warm-up begins at `start`.
pub(super) fn measurement_schedule(case: &Case, start: Time) -> MeasurementSchedule {
    let phases = &case.phases;
    let begin = start + phases.warm_up;
    let part_ends = (1..=SNAPSHOT_INTERVALS as u32)
        .map(|part| begin + phases.measure * part / SNAPSHOT_INTERVALS as u32)
        .collect();
    MeasurementSchedule { start, measured: begin..begin + phases.measure, part_ends, ip: case.network.ip }
}
