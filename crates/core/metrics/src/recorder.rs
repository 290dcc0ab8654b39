//! Turns a run into its result. [`Recorder`] keeps the ground truth, and passes observations to the collectors of all families.
//!
//! This file records the actions of the driver, `events` the events of nodes, and `inspection` their final state. `folding` keeps
//! the memory bounded.

mod collectors;
mod conditions;
mod continuation;
mod crashes;
mod events;
mod folding;
mod inspection;
mod recent;
mod result;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use rumormill_protocol::{Key, NodeId, Time};
use rumormill_scenario::{FaultKind, MeasuredNodes, Scenario};

use crate::{
    Capabilities, ProgressSample, TimedEvent, TimedSnapshot,
    collector::{Departure, DepartureKind, Observation},
    traffic::Meter,
    truth::{ExpectedKeys, GroundTruth, Pair, WriteRequest, ZoneMap},
};
use collectors::Collectors;
pub use continuation::EarlierRuns;
use folding::FoldSchedule;
pub use recent::Recent;
use recent::RecentWrites;
pub use result::RunOutcome;

/// The state of a cluster when its warm-up begins.
#[derive(Clone, Debug, Default)]
pub struct InitialState {
    /// The beginning of the warm-up.
    pub at: Time,
    /// The number of all nodes, including those that join later.
    pub nodes: usize,
    /// The properties of the cluster.
    pub capabilities: Capabilities,
    /// By node number, the counter of the last write with which a node starts. These writes do not count.
    pub initial_versions: Vec<u64>,
    /// The keys of each node that starts with writes.
    pub initial_keys: BTreeSet<Key>,
    /// The state that earlier runs have left in the cluster. It is empty after a boot. See [`Recorder::continued_state`].
    pub earlier_runs: EarlierRuns,
}

/// Records a run from its warm-up on, and [computes its result](Self::finish).
///
/// Events and actions must arrive in the order of time.
/// Before an action, all earlier events must have been recorded, and no later ones.
#[derive(Debug)]
pub struct Recorder<'a> {
    scenario: &'a Scenario,
    start: InitialState,
    truth: GroundTruth,
    collectors: Collectors,
    /// The readings of the measured phase. `None` before it.
    meter: Option<Meter>,
    /// Writes requested in the measured phase.
    writes_due: u64,
    /// Writes applied so far, summed over all nodes.
    applied_writes: u64,
    folds: FoldSchedule,
    recent: RecentWrites,
    leader_events: BTreeMap<NodeId, TimedEvent>,
}

impl<'a> Recorder<'a> {
    /// Creates the recorder of a run of this scenario.
    pub fn new(scenario: &'a Scenario, start: &InitialState) -> Self {
        let initial_nodes = scenario.cluster.nodes.min(start.nodes);
        let begin = start.at + scenario.phases.warm_up;
        let measured = begin..begin + scenario.phases.measure;
        let faults = scenario.plan.faults.clone();
        let versions = start.initial_versions.clone();
        let mut truth =
            GroundTruth::new(initial_nodes, start.nodes - initial_nodes, measured, versions, faults);
        truth.keys = ExpectedKeys::new(scenario, start);
        truth.zones = ZoneMap::from_scenario(scenario);
        truth.writes.from_origin = start.capabilities.writes_count_from_origin;
        if scenario.workload.measured_nodes == MeasuredNodes::Healthy {
            truth.writes.ignored_nodes = truth.faults.all_hit();
        }
        // A probe that began during a fault can fail up to one protocol period later.
        truth.faults.late_alarms = scenario.node.traits.period;
        truth.has_partial_views = start.capabilities.has_partial_views(scenario);
        let mut recorder = Self::with_truth(scenario, start.clone(), truth);
        recorder.continue_after(&start.earlier_runs);
        recorder
    }

    fn with_truth(scenario: &'a Scenario, start: InitialState, truth: GroundTruth) -> Self {
        Self {
            scenario,
            collectors: Collectors::new(scenario, &truth),
            meter: None,
            writes_due: 0,
            applied_writes: 0,
            folds: FoldSchedule::new(start.capabilities.is_real_time(), truth.generations.nodes()),
            recent: RecentWrites::default(),
            leader_events: BTreeMap::new(),
            start,
            truth,
        }
    }

    /// The warm-up ends and the measured phase begins with this snapshot. False alarms that exist at this moment count.
    pub fn begin_measured(&mut self, snapshot: TimedSnapshot) {
        for member in self.truth.false_suspicions.members().collect::<Vec<_>>() {
            self.truth.false_suspicions.count(member);
        }
        for member in self.truth.false_positives.members().collect::<Vec<_>>() {
            for observer in self.truth.false_positives.holders(member) {
                self.observe(
                    self.truth.measured.start,
                    Observation::FalsePositive(Pair { observer, member }),
                );
            }
        }
        self.observe(snapshot.at, Observation::Counted(&snapshot.snapshot));
        self.meter = Some(Meter::new(self.scenario, &self.truth, snapshot, self.applied_writes));
    }

    /// The time at which the recorder needs the next call of [`end_second`](Self::end_second). `None` if it needs no more.
    pub fn end_of_second(&self) -> Option<Time> {
        // The last snapshot ends the last second.
        self.meter.as_ref().map(Meter::end_of_second).filter(|&end| end < self.truth.measured.end)
    }

    /// A second of the measured phase ends. `sent_wire_bytes` has the bytes that each node has sent since the run began.
    pub fn end_second(&mut self, sent_wire_bytes: &[u64]) {
        if let Some(meter) = &mut self.meter {
            meter.end_second(&self.truth, sent_wire_bytes);
        }
    }

    /// A part of the measured phase, which lasted for `time`, ends with this snapshot.
    /// The phase has [`PARTS`](crate::PARTS) parts.
    pub fn end_part(&mut self, time: &Range<Time>, snapshot: TimedSnapshot) {
        self.observe(snapshot.at, Observation::Counted(&snapshot.snapshot));
        if let Some(meter) = &mut self.meter {
            meter.end_part(&self.truth, time, snapshot, self.applied_writes);
        }
    }

    /// Records the state of all nodes. It counts only in the measured phase.
    pub fn sample_progress(&mut self, at: Time, sample: &ProgressSample) {
        if self.is_measuring() {
            self.observe(at, Observation::ProgressSampled(sample));
        }
    }

    /// A node will be asked to write a key. `at` is the scheduled time. A delete has no `value_bytes`.
    /// Returns the number of the write.
    pub fn schedule_write(&mut self, writer: NodeId, at: Time, key: &Key, value_bytes: Option<usize>) -> u64 {
        if self.is_measuring() {
            self.writes_due += 1;
        }
        self.recent.record_offer();
        self.truth.writes.schedule_write(WriteRequest { writer, at, key: key.clone(), value_bytes })
    }

    /// The number of the last [intended](Self::schedule_write) write. Each write gets the next number.
    pub const fn last_write_number(&self) -> u64 {
        self.truth.writes.last_number()
    }

    /// The generator gives up a write, instead of calling [`schedule_write`](Self::schedule_write). Calls before
    /// [`begin_measured`](Self::begin_measured) do not count.
    pub fn drop_write(&mut self) {
        if self.meter.is_some() {
            self.observe(self.truth.measured.start, Observation::WriteDropped);
        }
    }

    /// The writes since the last call, in all phases. The call has no effect on the result.
    pub fn take_recent(&mut self) -> Recent {
        self.recent.take()
    }

    /// Some nodes were asked to propose values for a slot. `at` is the scheduled time.
    pub fn intend_to_settle(&mut self, slot: u64, at: Time, proposers: &[NodeId]) {
        self.observe(at, Observation::Proposed { slot, proposers });
    }

    /// The fault with this index in the plan begins now.
    pub fn begin(&mut self, fault: usize, at: Time) {
        let planned = self.truth.faults.begin(fault, at).clone();
        self.observe(at, Observation::FaultBegan(fault));
        for node in planned.nodes {
            match planned.kind {
                FaultKind::JoinStorm => self.join(node, at),
                FaultKind::Leave if planned.duration.is_none() => {
                    self.record_node_down(node, at, DepartureKind::Leave);
                }
                FaultKind::Crash => self.record_node_down(node, at, DepartureKind::Crash),
                kind if kind.stops_nodes() => self.record_node_down(node, at, DepartureKind::Stop),
                _ => {}
            }
            if planned.kind == FaultKind::Leave {
                self.record_leave(node, at);
            }
        }
        self.check_recovery(at);
    }

    /// The fault with this index in the plan ends now.
    pub fn end(&mut self, fault: usize, at: Time) {
        let planned = self.truth.faults.end(fault, at);
        if planned.kind.stops_nodes() {
            for node in planned.nodes.clone() {
                self.record_node_up(node, at);
            }
        }
        self.observe(at, Observation::FaultEnded(fault));
        self.check_recovery(at);
    }

    /// A new node joins now.
    pub fn joined(&mut self, node: NodeId, at: Time) {
        self.join(node, at);
        self.check_recovery(at);
    }

    /// A node leaves now.
    pub fn left(&mut self, node: NodeId, at: Time) {
        self.record_node_down(node, at, DepartureKind::Leave);
        self.record_leave(node, at);
        self.check_recovery(at);
    }

    /// A pause of a node begins or ends.
    pub fn set_paused(&mut self, node: NodeId, at: Time, is_paused: bool) {
        self.observe(at, Observation::Paused { node, is_paused });
    }

    /// Whether a node should be up after all actions so far.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.truth.generations.is_up_at_end(node)
    }

    /// Whether a fault that has ended can still cause new false alarms.
    pub fn can_report_false_positive(&self, now: Time) -> bool {
        self.truth.faults.recently_ended(now).next().is_some()
    }

    /// Whether all expected events have happened.
    pub fn settled(&self) -> bool {
        self.collectors.are_settled(&self.truth)
    }

    fn is_measuring(&self) -> bool {
        self.meter.as_ref().is_some_and(Meter::is_running)
    }

    fn join(&mut self, node: NodeId, at: Time) {
        self.record_node_up(node, at);
        self.truth.joins.record_join(at, node, &self.truth.generations);
    }

    fn record_leave(&mut self, node: NodeId, at: Time) {
        self.truth.keys.record_leave(node);
        if self.scenario.node.traits.key_expiry.after_leave.is_some() {
            self.truth.writes.record_leave(node, at);
            self.truth.catch_up.record_leave(node);
        }
    }

    fn record_node_up(&mut self, node: NodeId, at: Time) {
        let needs_data = self.truth.catch_up.begin(node);
        self.truth.generations.begin(node, at, needs_data);
        self.observe(at, Observation::Up(node));
    }

    fn record_node_down(&mut self, node: NodeId, at: Time, kind: DepartureKind) {
        let truth = &mut self.truth;
        let departure = Departure {
            node,
            kind,
            was_always_up: truth.generations.is_always_up(node),
            was_suspected: !truth.false_suspicions.holders(node).is_empty(),
            declared_dead_by: truth.false_positives.holders(node),
        };
        truth.joins.record_down(at, node, departure.was_always_up);
        truth.generations.end(node, at);
        truth.writes.record_down(node);
        truth.keys.record_down(node, at);
        truth.catch_up.record_down(node);
        truth.false_suspicions.record_down(node);
        for &observer in &departure.declared_dead_by {
            self.retract_false_positive(at, Pair { observer, member: node });
        }
        for member in self.truth.false_positives.members().collect::<Vec<_>>() {
            self.retract_false_positive(at, Pair { observer: node, member });
        }
        self.truth.false_positives.record_down(node);
        self.observe(at, Observation::Down(&departure));
    }

    #[inline]
    fn observe(&mut self, at: Time, observation: Observation<'_>) {
        self.collectors.observe(at, &observation, &self.truth);
    }

    /// Call this after each event and each action that changes the truth.
    fn check_recovery(&mut self, at: Time) {
        self.collectors.recovery.update_healed(at, &self.truth);
    }
}

#[cfg(test)]
mod tests;
