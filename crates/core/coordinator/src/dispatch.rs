//! Turns scheduled steps into actions for the nodes and ground-truth notes for the [`Recorder`], which
//! computes the metrics.
//!
//! A remote cluster receives actions well before the recorder sees the matching notes, so dispatching must
//! not depend on the recorder's current state.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Command, Contact, Key, NodeId, NodeSet, Time, Value};
use rumormill_recorder::Recorder;
use rumormill_scenario::{Case, FaultKind, PlannedFault};

use crate::{
    Action, faults::FaultInjector, progress::ticker::Ticker, schedule::Schedule, step::ScheduledStep,
    workload::WrittenValues,
};

/// Writes that fall further behind schedule than this are dropped, so that an overloaded run still ends on
/// time.
const MAX_WRITE_DELAY: Duration = Duration::from_secs(1);

/// Time allowed for delivering a leave message, including retransmissions.
const DELIVERY_TIME: Duration = Duration::from_secs(5);

/// Extra allowance in multiples of the network latency, to cover a handshake and retransmissions.
const DELIVERY_LATENCIES: u32 = 10;

/// Produces all actions for one measurement.
pub(crate) struct Dispatcher<'a> {
    case: &'a Case,
    /// `None` once the run was stopped.
    schedule: Option<Schedule>,
    /// When to stop nodes that have left gracefully.
    exits: VecDeque<(Time, NodeId)>,
    faults: FaultInjector<'a>,
    /// The nodes that are up after all steps so far.
    up: NodeSet,
    last_sequence_number: u64,
}

/// The actions of one scheduled step.
pub(crate) struct Dispatch {
    /// The scheduled time.
    pub(crate) at: Time,
    pub(crate) actions: Vec<(NodeId, Action)>,
    pub(crate) note: RecorderNote,
}

/// What the recorder needs to know about a step.
pub(crate) enum RecorderNote {
    /// Must be recorded before the events that it causes.
    Request(Request),
    /// Must be recorded in time order with the nodes' events.
    Transition(Transition),
    /// The step doesn't change the ground truth.
    Nothing,
}

/// A workload operation.
pub(crate) enum Request {
    /// A put, or a delete if `value` is `None`.
    Write {
        writer: NodeId,
        key: Key,
        value: Option<Value>,
    },
    DroppedWrite,
    Proposal {
        slot: u64,
        proposers: Vec<NodeId>,
    },
}

/// A change in membership or in the active faults.
pub(crate) struct Transition {
    kind: TransitionKind,
    /// The nodes being paused (`true`) or resumed (`false`).
    paused: Vec<(NodeId, bool)>,
}

/// Faults are identified by their index in the plan.
#[derive(Clone, Copy)]
enum TransitionKind {
    Begin(usize),
    End(usize),
    Join(NodeId),
    Leave(NodeId),
    /// A node goes down in the crash round.
    Crash(NodeId),
    /// A period of a recurring fault ends and releases this node.
    Return(NodeId),
    /// A period of a recurring fault begins, or ends while another fault still holds its node.
    Period,
}

impl<'a> Dispatcher<'a> {
    /// Creates a dispatcher for a measurement whose warm-up begins at `start`. Write numbers continue from
    /// `recorder`'s.
    pub(crate) fn new(case: &'a Case, contacts: Vec<Contact>, start: Time, recorder: &Recorder<'_>) -> Self {
        Self {
            case,
            schedule: Some(Schedule::new(case, case.plan(), start)),
            exits: exits(case, start),
            up: contacts.iter().map(|contact| contact.id).filter(|&node| recorder.is_up(node)).collect(),
            faults: FaultInjector::new(case, contacts),
            last_sequence_number: recorder.last_sequence_number(),
        }
    }

    /// Cancels all remaining steps.
    pub(crate) fn stop(&mut self) {
        self.schedule = None;
        self.exits.clear();
    }

    /// The time of the next step.
    pub(crate) fn next_at(&self) -> Option<Time> {
        self.exits
            .front()
            .map(|&(at, _)| at)
            .into_iter()
            .chain(self.schedule.as_ref().and_then(Schedule::next_at))
            .min()
    }

    /// Whether the schedule is exhausted. Pending exits don't count, because the run needn't wait for them.
    pub(crate) fn is_done(&self) -> bool {
        self.schedule.as_ref().and_then(Schedule::next_at).is_none()
    }

    /// Pops the next step due by `until`. `now` is the current time on the nodes.
    pub(crate) fn pop(&mut self, until: Time, now: Time, values: &mut WrittenValues<'_>) -> Option<Dispatch> {
        if let Some(&(at, node)) = self.exits.front()
            && at <= until
            && self.next_at() == Some(at)
        {
            self.exits.pop_front();
            return Some(Dispatch { at, actions: vec![(node, Action::Crash)], note: RecorderNote::Nothing });
        }

        let (at, step) = self.schedule.as_mut()?.pop(until, values)?;
        let (actions, note) = match step {
            ScheduledStep::Write { .. } if now > at + MAX_WRITE_DELAY => {
                (Vec::new(), RecorderNote::Request(Request::DroppedWrite))
            }
            ScheduledStep::Write { writer, key, value } => {
                self.last_sequence_number += 1;
                let request_id = self.last_sequence_number;
                let note =
                    RecorderNote::Request(Request::Write { writer, key: key.clone(), value: value.clone() });

                let command = match value {
                    Some(value) => Command::Put { request_id, key, value },
                    None => Command::Delete { request_id, key },
                };
                (vec![(writer, Action::Command(command))], note)
            }
            ScheduledStep::Propose { slot, values } => {
                let proposers = values.iter().map(|(proposer, _)| *proposer).collect();
                let actions = values
                    .into_iter()
                    .map(|(node, value)| (node, Action::Command(Command::Propose { slot, value })));
                (actions.collect(), RecorderNote::Request(Request::Proposal { slot, proposers }))
            }
            ScheduledStep::Begin(fault) => {
                let actions = self.faults.begin(fault);
                self.transition(TransitionKind::Begin(fault), actions)
            }
            ScheduledStep::End(fault) => {
                let actions = self.faults.end(fault);
                self.transition(TransitionKind::End(fault), actions)
            }
            ScheduledStep::Join(node, since) => {
                let actions = self.faults.join(node, since);
                self.transition(TransitionKind::Join(node), actions)
            }
            ScheduledStep::Leave(node) => {
                self.transition(TransitionKind::Leave(node), vec![(node, Action::Command(Command::Leave))])
            }
            ScheduledStep::BeginPeriod(fault, index) => {
                let actions = vec![self.faults.begin_period(fault, index)];
                self.transition(TransitionKind::Period, actions)
            }
            ScheduledStep::EndPeriod(fault, index, since) => {
                let release = self.faults.end_period(fault, index, since);
                let kind = release
                    .as_ref()
                    .map_or(TransitionKind::Period, |(node, _)| TransitionKind::Return(*node));
                self.transition(kind, release.into_iter().collect())
            }
        };

        Some(Dispatch { at, actions, note })
    }

    /// Crashes a node as part of the crash round.
    pub(crate) fn crash(node: NodeId) -> (Vec<(NodeId, Action)>, Transition) {
        (vec![(node, Action::Crash)], Transition { kind: TransitionKind::Crash(node), paused: Vec::new() })
    }

    fn transition(
        &mut self,
        kind: TransitionKind,
        mut actions: Vec<(NodeId, Action)>,
    ) -> (Vec<(NodeId, Action)>, RecorderNote) {
        // Don't pause or block nodes that are down. Do let resumes through, because a node that was told to
        // leave can't send its leave message while suspended.
        actions.retain(|(node, action)| {
            self.up.contains(*node) || !matches!(action, Action::Pause | Action::Block { .. })
        });

        let mut paused = Vec::new();
        for (node, action) in &actions {
            match action {
                Action::Pause => paused.push((*node, true)),
                Action::Resume if self.up.contains(*node) => paused.push((*node, false)),
                _ => {}
            }
        }

        let faults = &self.case.plan().faults;
        match kind {
            TransitionKind::Begin(fault) if faults[fault].kind == FaultKind::JoinStorm => {
                self.set_liveness(&faults[fault].nodes, true);
            }
            TransitionKind::Begin(fault) if faults[fault].kind.stops_nodes() => {
                self.set_liveness(&faults[fault].nodes, false);
            }
            TransitionKind::End(fault) if faults[fault].kind.stops_nodes() => {
                self.set_liveness(&faults[fault].nodes, true);
            }
            TransitionKind::Join(node) => self.set_liveness(&[node], true),
            TransitionKind::Leave(node) | TransitionKind::Crash(node) => self.set_liveness(&[node], false),
            TransitionKind::Begin(_)
            | TransitionKind::End(_)
            | TransitionKind::Return(_)
            | TransitionKind::Period => {}
        }

        (actions, RecorderNote::Transition(Transition { kind, paused }))
    }

    fn set_liveness(&mut self, nodes: &[NodeId], is_up: bool) {
        for &node in nodes {
            if is_up {
                self.up.insert(node);
            } else {
                self.up.remove(node);
            }
        }
    }
}

impl Request {
    /// Records the request with its scheduled time.
    pub(crate) fn record(self, at: Time, recorder: &mut Recorder<'_>) {
        match self {
            Self::Write { writer, key, value } => {
                recorder.schedule_write(writer, at, &key, value.as_deref());
            }
            Self::DroppedWrite => recorder.drop_write(),
            Self::Proposal { slot, proposers } => recorder.schedule_proposal(slot, at, &proposers),
        }
    }
}

impl Transition {
    /// Records that the transition happens at this time.
    pub(crate) fn record(self, at: Time, case: &Case, recorder: &mut Recorder<'_>, ticker: &mut Ticker<'_>) {
        match self.kind {
            TransitionKind::Begin(number) => {
                let fault = &case.plan().faults[number];
                if matches!(fault.kind, FaultKind::JoinStorm | FaultKind::Leave) {
                    ticker.set_presence(fault.nodes.iter().copied(), fault.kind == FaultKind::JoinStorm);
                }
                recorder.begin_fault(number, at);
            }
            TransitionKind::End(number) => {
                let fault = &case.plan().faults[number];
                if fault.kind == FaultKind::Leave {
                    ticker.set_presence(fault.nodes.iter().copied(), true);
                }
                recorder.end_fault(number, at);
            }
            TransitionKind::Join(node) => {
                ticker.set_presence([node], true);
                recorder.node_joined(node, at);
            }
            TransitionKind::Leave(node) => {
                ticker.set_presence([node], false);
                recorder.node_left(node, at);
            }
            TransitionKind::Crash(node) => recorder.node_crashed(node, at),
            TransitionKind::Return(node) => recorder.node_returned(node, at),
            TransitionKind::Period => {}
        }

        for (node, is_paused) in self.paused {
            recorder.set_paused(node, at, is_paused);
        }
    }
}

/// Returns when to stop each departing node, in time order, for a warm-up that begins at `start`.
pub(crate) fn exits(case: &Case, start: Time) -> VecDeque<(Time, NodeId)> {
    let fault_lead_time = case.phases.fault_lead_time;
    let faults_from = start + (case.phases.warm_up - fault_lead_time);
    let grace =
        case.subject().membership.leave_time + DELIVERY_TIME + DELIVERY_LATENCIES * case.latency_max();
    let faults = &case.plan().faults;
    let suspensions: Vec<_> = faults.iter().filter(|fault| fault.kind.suspends_nodes()).collect();

    let mut exits = Vec::new();
    for &(at, node) in &case.plan().leaves {
        exits.push((faults_from + resumed_at(&suspensions, node, fault_lead_time + at) + grace, node));
    }

    for fault in faults.iter().filter(|fault| fault.kind == FaultKind::Leave) {
        for &node in &fault.nodes {
            let exit = resumed_at(&suspensions, node, fault.at) + grace;
            // If the node restarts first, that stops the old process anyway.
            if fault.end().is_none_or(|restart| exit < restart) {
                exits.push((faults_from + exit, node));
            }
        }
    }

    exits.sort_unstable();
    exits.into()
}

/// The first time from `at` onward when `node` is neither paused nor blocked, and so is able to leave.
fn resumed_at(suspensions: &[&PlannedFault], node: NodeId, mut at: Duration) -> Duration {
    while let Some(end) = suspensions.iter().find_map(|fault| fault.active_until(node, at)) {
        at = end;
    }
    at
}
