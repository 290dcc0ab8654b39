//! Traces a run's events and packets, and answers queries about the recording.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use rumormill_harness::{
    Action, CapturedMessage, Cluster, Interrupted, LiveStatus, Observer, Phase, Progress, TimedEvent,
    TransitTimes, Variant,
};
use rumormill_metrics::Anomaly;
use rumormill_protocol::{Command, Dot, Event, NodeId, NodeSet, Time};
use rumormill_scenario::{FaultKind, PlannedFault, Scenario};

use crate::{Subject, uptime::Uptime};

/// Packets are traced for this many nodes besides the subjects. In clusters up to this size, every status
/// change is traced too.
const SMALL_CLUSTER: usize = 8;

/// Records what an explanation needs: status changes by and about its subjects, one writer's writes, the
/// packets of selected nodes, and all lost packets.
pub(crate) struct Trace {
    /// The member or writer being explained, followed by the first affected node.
    subjects: Vec<NodeId>,
    followed: Arc<NodeSet>,
    is_small: bool,
    has_packets: bool,
    recorded: Mutex<Recorded>,
}

#[derive(Default)]
struct Recorded {
    now: Time,
    /// The start of the measured phase.
    measurement_start: Option<Time>,
    events: Vec<TimedEvent>,
    up: NodeSet,
    lifecycle_events: Vec<LifecycleEvent>,
    puts: Vec<Put>,
    messages: Vec<CapturedMessage>,
    has_false_positive: bool,
}

/// A node starting or stopping.
#[derive(Clone, Debug)]
pub(crate) struct LifecycleEvent {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) kind: LifecycleKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LifecycleKind {
    Crashes,
    Leaves,
    /// The node joins through these seeds.
    Joins(Vec<NodeId>),
}

/// A write command sent to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Put {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) number: u64,
}

impl Trace {
    pub(crate) fn new(subject: &Subject, scenario: &Scenario) -> Self {
        let subjects: Vec<NodeId> = match subject {
            Subject::Anomaly(anomaly) => [anomaly.node, anomaly.first_observer].map(NodeId).into(),
            Subject::Node(node) => vec![*node],
            Subject::Write(_) => Vec::new(),
        };

        let nodes = scenario.total_nodes();
        let first_nodes = (0..nodes.min(SMALL_CLUSTER) as u32).map(NodeId);
        let followed =
            first_nodes.chain(subjects.iter().copied()).chain(scenario.plan.seeds.first().copied());

        Self {
            followed: Arc::new(followed.collect()),
            subjects,
            is_small: nodes <= SMALL_CLUSTER,
            has_packets: true,
            recorded: Mutex::default(),
        }
    }

    /// Creates a cheaper trace that skips packets.
    pub(crate) fn without_packets(subject: &Subject, scenario: &Scenario) -> Self {
        Self { has_packets: false, ..Self::new(subject, scenario) }
    }

    /// Returns a copy of the variant with this trace attached as an observer.
    pub(crate) fn attach_to(self: &Arc<Self>, variant: &Variant) -> Variant {
        let mut watched = variant.clone();
        watched.observers.push(Arc::<Self>::clone(self));
        watched
    }

    /// Whether the first subject has been wrongly declared dead since the measured phase began.
    pub(crate) fn has_false_positive(&self) -> bool {
        self.lock().has_false_positive
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_needed(&self, event: &TimedEvent) -> bool {
        let writes = |dot: Dot| self.subjects.first().is_none_or(|writer| *writer == dot.writer);
        match event.event {
            Event::Applied(dot)
            | Event::Received(dot)
            | Event::Ignored(dot)
            | Event::Dropped(dot)
            | Event::Corrupted(dot)
            | Event::WriteLost(dot)
            | Event::Wrote { dot, .. } => writes(dot),
            other => event_subject(other).is_some_and(|member| {
                self.is_small || self.subjects.contains(&member) || self.subjects.contains(&event.node)
            }),
        }
    }

    /// Takes everything recorded so far and sorts it chronologically.
    pub(crate) fn to_recorded_run(&self, scenario: &Scenario) -> RecordedRun {
        let mut recorded = std::mem::take(&mut *self.lock());
        // A stable sort preserves each node's event order.
        recorded.events.sort_by_key(|event| event.at);
        recorded.messages.sort_by_key(|transfer| (transfer.sent, transfer.to));

        let uptime = Uptime::new(&recorded.lifecycle_events);
        // The simulator records arrivals at send time, before it knows whether the receiver will be up.
        for transfer in &mut recorded.messages {
            transfer.arrives = transfer.arrives.filter(|at| uptime.is_up(transfer.to, *at));
        }
        remove_early_deliveries(&mut recorded.events);

        RecordedRun {
            measurement_start: recorded.measurement_start.unwrap_or(recorded.now),
            end: recorded.now,
            events: recorded.events,
            lifecycle_events: recorded.lifecycle_events,
            uptime,
            puts: recorded.puts,
            messages: recorded.messages,
            faults: scenario.plan.faults.clone(),
            fault_lead_time: scenario.phases.fault_lead_time,
        }
    }
}

impl Observer for Trace {
    fn on_launch(&self, _scenario: &Scenario, cluster: &mut dyn Cluster) {
        if self.has_packets {
            cluster.capture_packets(Arc::new((0..cluster.nodes() as u32).map(NodeId).collect()));
        }
    }

    fn on_action(&self, at: Time, node: NodeId, action: &Action) {
        let mut recorded = self.lock();
        let kind = match action {
            // A node is shut down a few seconds after a graceful leave, which is not a crash.
            Action::Crash if !recorded.up.contains(node) => return,
            Action::Crash | Action::Kill => LifecycleKind::Crashes,
            Action::Command(Command::Leave) => LifecycleKind::Leaves,
            Action::Command(Command::WarmBoot(_)) => {
                recorded.up.insert(node);
                return;
            }
            // A join command starts only a node that is down. A running node just gets new contacts.
            Action::Command(Command::Join { seeds }) if !recorded.up.contains(node) => {
                LifecycleKind::Joins(seeds.iter().map(|seed| seed.id).collect())
            }
            Action::Command(Command::Put { request_id, .. }) => {
                recorded.puts.push(Put { at, node, number: *request_id });
                return;
            }
            _ => return,
        };

        match kind {
            LifecycleKind::Joins(_) => recorded.up.insert(node),
            _ => recorded.up.remove(node),
        }
        recorded.lifecycle_events.push(LifecycleEvent { at, node, kind });
    }

    fn on_event(&self, event: &TimedEvent) {
        if !self.is_needed(event) {
            return;
        }

        let mut recorded = self.lock();
        if let Event::DeclaredDead(member) = event.event
            && self.subjects.first() == Some(&member)
            && member != event.node
        {
            recorded.has_false_positive |=
                recorded.measurement_start.is_some() && recorded.up.contains(member);
        }
        recorded.events.push(*event);
    }

    fn on_advance(&self, now: Time, cluster: &mut dyn Cluster) {
        let mut recorded = self.lock();
        recorded.now = now;
        cluster.drain_captured(&mut |transfer| {
            if transfer.arrives.is_none()
                || self.followed.contains(transfer.from)
                || self.followed.contains(transfer.to)
            {
                recorded.messages.push(transfer);
            }
        });
    }
}

/// The recorded part of a run.
pub(crate) struct RecordedRun {
    /// The start of the measured phase.
    pub(crate) measurement_start: Time,
    pub(crate) end: Time,
    /// In chronological order.
    pub(crate) events: Vec<TimedEvent>,
    pub(crate) lifecycle_events: Vec<LifecycleEvent>,
    uptime: Uptime,
    pub(crate) puts: Vec<Put>,
    /// All lost packets plus the delivered packets of selected nodes, ordered by send time. Packets to a node
    /// that is down count as lost.
    pub(crate) messages: Vec<CapturedMessage>,
    pub(crate) faults: Vec<PlannedFault>,
    pub(crate) fault_lead_time: Duration,
}

impl RecordedRun {
    /// The latest change to `member`'s status in `node`'s view, up to and including `until`.
    pub(crate) fn status_change(&self, node: NodeId, member: NodeId, until: Time) -> Option<&TimedEvent> {
        self.status_changes(member).filter(|event| event.node == node && event.at <= until).last()
    }

    /// Converts an offset in the fault plan to run time.
    pub(crate) fn time_of(&self, at: Duration) -> Time {
        Time((self.measurement_start + at).0.saturating_sub(self.fault_lead_time.as_nanos() as u64))
    }

    /// All changes to `member`'s status, in any node's view.
    pub(crate) fn status_changes(&self, member: NodeId) -> impl Iterator<Item = &TimedEvent> {
        self.events.iter().filter(move |event| event_subject(event.event) == Some(member))
    }

    /// Whether another node already held this view of the member.
    pub(crate) fn was_seen_elsewhere_first(&self, event: &TimedEvent) -> bool {
        let Some(member) = event_subject(event.event) else { return false };

        let mut holders = BTreeSet::new();
        for before in self.status_changes(member).take_while(|before| *before != event) {
            let is_same = before.event == event.event
                || matches!((before.event, event.event), (Event::DeclaredDead(_), Event::Suspected(_)));
            if is_same && before.node != event.node {
                holders.insert(before.node);
            } else {
                holders.remove(&before.node);
            }
        }
        !holders.is_empty()
    }

    pub(crate) fn is_up(&self, node: NodeId, at: Time) -> bool {
        self.uptime.is_up(node, at)
    }

    /// The events that declared `member` dead while it was up, from the measured phase onward.
    pub(crate) fn false_positives(&self, member: NodeId) -> impl Iterator<Item = &TimedEvent> {
        let declarations =
            self.status_changes(member).filter(|event| matches!(event.event, Event::DeclaredDead(_)));
        declarations.filter(move |event| {
            event.at >= self.measurement_start && event.node != member && self.is_up(member, event.at)
        })
    }

    /// The `Dead` declaration that starts a false positive or split.
    pub(crate) fn declaration(&self, anomaly: &Anomaly) -> Option<&TimedEvent> {
        let mut declarations = self.false_positives(NodeId(anomaly.node));
        declarations
            .find(|event| event.node.0 == anomaly.first_observer && self.offset_us(event.at) >= anomaly.at_us)
    }

    /// Like [`Self::declaration`], but `None` unless the anomaly is a false positive.
    pub(crate) fn false_positive(&self, anomaly: &Anomaly) -> Option<&TimedEvent> {
        if anomaly.kind.is_declared_dead() { self.declaration(anomaly) } else { None }
    }

    /// The live nodes that consider a member dead at this time.
    pub(crate) fn nodes_considering_dead(&self, member: NodeId, at: Time) -> BTreeSet<NodeId> {
        let status_changes = self.status_changes(member).take_while(|event| event.at <= at);
        let last: BTreeMap<NodeId, &TimedEvent> = status_changes.map(|event| (event.node, event)).collect();
        // A node that has stopped since then has lost its membership view.
        let has_stopped = |event: &TimedEvent| {
            self.lifecycle_events
                .iter()
                .any(|start| start.node == event.node && start.at > event.at && start.at <= at)
        };
        let dead = last.into_values().filter(|event| event.event == Event::DeclaredDead(member));
        dead.filter(|event| !has_stopped(event)).map(|event| event.node).collect()
    }

    /// Whether a partition separates two nodes at this time.
    pub(crate) fn are_partitioned(&self, node: NodeId, other: NodeId, at: Time) -> bool {
        self.faults.iter().any(|fault| {
            let is_active =
                self.time_of(fault.at) <= at && fault.end().is_none_or(|end| at < self.time_of(end));
            fault.kind == FaultKind::Partition && is_active && fault.separates(node, other)
        })
    }

    /// The time since the start of the measured phase, in microseconds.
    pub(crate) const fn offset_us(&self, at: Time) -> i64 {
        (at.0 as i64 - self.measurement_start.0 as i64) / 1_000
    }

    /// The time and the ID of the write with this number.
    pub(crate) fn find_write(&self, wanted: u64) -> Option<(Time, Dot)> {
        self.events.iter().find_map(|event| match event.event {
            Event::Wrote { request_id, dot } if request_id == wanted => Some((event.at, dot)),
            _ => None,
        })
    }

    /// The write commands sent to `node` at `at_us` microseconds into the measured phase.
    pub(crate) fn puts_at(&self, node: u32, at_us: i64) -> impl Iterator<Item = &Put> {
        self.puts.iter().filter(move |put| put.node.0 == node && self.offset_us(put.at) == at_us)
    }

    /// A write's first arrival at each node, in chronological order. At the nodes that were up when it was
    /// issued, a superseded write arrives with a successor from before the writer's next stop.
    pub(crate) fn arrivals(&self, write: Dot) -> Vec<&TimedEvent> {
        let issued = self.events.iter().filter_map(|event| match event.event {
            Event::Wrote { dot, .. } if dot.writer == write.writer => Some((dot, event.at)),
            _ => None,
        });
        let mut issued = issued.skip_while(|(dot, _)| *dot != write);
        let issued_at = issued.next().map_or(self.end, |(_, at)| at);
        let stop = self.lifecycle_events.iter().find(|stop| stop.node == write.writer && stop.at > issued_at);
        let successors: BTreeMap<_, _> =
            issued.filter(|(_, at)| stop.is_none_or(|stop| *at <= stop.at)).collect();

        let mut nodes = BTreeSet::from([write.writer]);
        let all = self.events.iter().filter(|event| match event.event {
            Event::Applied(dot) if successors.contains_key(&dot) => self.is_up(event.node, issued_at),
            other => other == Event::Applied(write) || other == Event::Received(write),
        });
        all.filter(|event| nodes.insert(event.node)).collect()
    }

    /// The time at which each node, including the writer, first had the write with this number.
    pub(crate) fn first_receipt_times(&self, number: u64) -> BTreeMap<NodeId, Time> {
        let Some((issued_at, write)) = self.find_write(number) else { return BTreeMap::new() };
        let receivers = self.arrivals(write).into_iter().map(|event| (event.node, event.at));
        receivers.chain([(write.writer, issued_at)]).collect()
    }

    /// The events in which a node lost a write that it had already received.
    pub(crate) fn losses(&self, write: Dot) -> impl Iterator<Item = &TimedEvent> {
        self.events.iter().filter(move |event| event.event == Event::WriteLost(write))
    }

    /// The packets from one node to another after a time.
    pub(crate) fn packets_between(
        &self,
        from: NodeId,
        to: NodeId,
        since: Time,
    ) -> impl Iterator<Item = &CapturedMessage> {
        let begin = self.messages.partition_point(|transfer| transfer.sent < since);
        self.messages[begin..].iter().filter(move |transfer| transfer.from == from && transfer.to == to)
    }
}

/// The send time of the message that caused an event, or the event's own time if it was local.
pub(crate) fn departure_time(event: &TimedEvent) -> Time {
    let Some(delivery) = &event.delivery else { return event.at };
    let TransitTimes { propagation_us, queueing_us, retransmission_us } = delivery.times;
    let transit_us: u64 = [propagation_us, queueing_us, retransmission_us].map(u64::from).iter().sum();
    Time(event.at.0.saturating_sub(1_000 * transit_us))
}

/// Detaches the message from a write's arrival if it was sent before the write was issued. This happens when
/// a node applies writes in order, and a delayed earlier write unblocks a later one.
fn remove_early_deliveries(events: &mut [TimedEvent]) {
    let mut issued_at = BTreeMap::new();
    for event in events {
        match event.event {
            Event::Wrote { dot, .. } => {
                issued_at.insert(dot, event.at);
            }
            Event::Applied(dot) | Event::Received(dot)
                if issued_at.get(&dot).is_some_and(|issued_at| departure_time(event) < *issued_at) =>
            {
                event.delivery = None;
            }
            _ => {}
        }
    }
}

/// The member that an event is about.
pub(crate) const fn event_subject(event: Event) -> Option<NodeId> {
    match event {
        Event::Suspected(member)
        | Event::DeclaredDead(member)
        | Event::Alive(member)
        | Event::Left(member) => Some(member),
        _ => None,
    }
}

/// Whether the node suspects the member, or considers it dead or gone.
pub(crate) const fn is_suspected_or_gone(event: Event) -> bool {
    matches!(event, Event::Suspected(_) | Event::DeclaredDead(_) | Event::Left(_))
}

/// Whether the node considers the member dead or gone.
pub(crate) const fn is_gone(event: Event) -> bool {
    matches!(event, Event::DeclaredDead(_) | Event::Left(_))
}

/// Forwards progress, and notifies the trace when the measured phase begins.
pub(crate) struct TracedProgress<'a> {
    pub(crate) progress: &'a mut dyn Progress,
    pub(crate) trace: &'a Trace,
}

impl Progress for TracedProgress<'_> {
    fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        if phase == Phase::Measure {
            let mut recorded = self.trace.lock();
            recorded.measurement_start = Some(recorded.now);
        }
        self.progress.phase(phase, duration);
    }

    fn tick(&mut self, snapshot: &LiveStatus) {
        self.progress.tick(snapshot);
    }

    fn interrupted(&self) -> bool {
        self.progress.interrupted()
    }

    fn directory(&self) -> &Path {
        self.progress.directory()
    }

    fn interruption(&self) -> Interrupted {
        self.progress.interruption()
    }
}

#[cfg(test)]
mod tests {
    use rumormill_metrics::Delivery;

    use super::*;

    #[test]
    fn a_message_sent_before_a_write_does_not_carry_it() {
        let dot = Dot { writer: NodeId(0), counter: 1 };
        let at_us = |us: u64| Time(1_000 * us);
        let wrote = Event::Wrote { request_id: 1, dot };
        let arrival = |node, propagation_us| {
            let times = TransitTimes { propagation_us, ..TransitTimes::default() };
            let delivery = Some(Delivery { from: dot.writer, times });
            TimedEvent { at: at_us(50), node: NodeId(node), event: Event::Applied(dot), delivery }
        };
        let mut events = [
            TimedEvent { at: at_us(20), node: dot.writer, event: wrote, delivery: None },
            arrival(1, 30),
            arrival(2, 31),
        ];

        remove_early_deliveries(&mut events);
        assert_eq!(events.map(|event| event.delivery.is_some()), [false, true, false]);
    }
}
