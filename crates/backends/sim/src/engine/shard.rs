//! The event loop for one thread's nodes.

use std::sync::Arc;

use rumormill_coordinator::{Action, MemoryWatch, TimedEvent};
use rumormill_protocol::{ExternalRuntime, NodeId, Time};

use crate::{
    engine::{
        fingerprint::EventHasher,
        wheel::{EventKind, QueuedEvent, Wheel},
    },
    host::{Arrival, ElidedCpuWork, SendBuffers, SimNode, SimTransport},
    packet::{Incoming, SentPacket, TrafficVolume},
};

const NEVER: Time = Time(u64::MAX);

/// How many inputs to handle between looks at the memory. A burst can fill it within a simulated millisecond.
const INPUTS_PER_MEMORY_CHECK: u32 = 256;

/// Events take this many times their own size by the time they are recorded, as their buffers double and are copied.
const EVENT_COPIES: usize = 4;

/// A subset of the nodes and their pending events. With `s` shards, node `n` is in shard `n % s`.
pub(crate) struct Shard<M: SimTransport> {
    number: usize,
    shards: usize,
    nodes: Vec<SimNode<M>>,
    /// Each node's next deadline. This and `armed` are stored outside the nodes so that a stale timeout
    /// doesn't touch node memory, which would dominate its cost.
    due: Vec<Time>,
    /// The time of each node's queued timeout event.
    armed: Vec<Time>,
    wheel: Wheel<M::Packet>,
    /// Outgoing packets for other shards, indexed by shard.
    pub(crate) outbound: Vec<Vec<QueuedEvent<M::Packet>>>,
    /// Events in order, until they are drained.
    pub(crate) events: Vec<TimedEvent>,
    /// [`run_until`](Self::run_until) stops early once there are this many events.
    pub(crate) events_max: usize,
    /// No later event will have a lower time and node.
    pub(crate) done_through: (Time, NodeId),
    /// Hash of the sent packets.
    pub(crate) packet_hasher: EventHasher,
    /// Hash of the protocol events.
    pub(crate) event_hasher: EventHasher,
    /// The packets that a node has just sent.
    buffers: SendBuffers<M::Packet>,
    pub(crate) memory: MemoryWatch,
    inputs: u32,
    /// Drives nodes that have their own virtual clock.
    pub(crate) external_runtime: Option<Arc<dyn ExternalRuntime>>,
}

impl<M: SimTransport> Shard<M> {
    pub(crate) fn new(number: usize, shards: usize, nodes: Vec<SimNode<M>>) -> Self {
        Self {
            number,
            shards,
            due: vec![NEVER; nodes.len()],
            armed: vec![NEVER; nodes.len()],
            nodes,
            wheel: Wheel::default(),
            outbound: (0..shards).map(|_| Vec::new()).collect(),
            events: Vec::new(),
            events_max: usize::MAX,
            done_through: (Time::ZERO, NodeId(0)),
            packet_hasher: EventHasher::default(),
            event_hasher: EventHasher::default(),
            buffers: SendBuffers::default(),
            memory: MemoryWatch::start(),
            inputs: 0,
            external_runtime: None,
        }
    }

    pub(crate) fn nodes(&self) -> &[SimNode<M>] {
        &self.nodes
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.events.len() >= self.events_max
    }

    /// Processes all events before `end`, unless the shard [fills up](Self::is_full) first.
    pub(crate) fn run_until(&mut self, end: Time) {
        while self.has_memory()
            && let Some(entry) = self.next_before(end)
        {
            let now = entry.at;
            let id = entry.to;
            let index = self.index(id);
            let mut has_effect = self.handle_event(index, entry);
            // Inputs at the same time are handled together.
            while let Some(entry) = self.wheel.pop_same(now, id) {
                has_effect |= self.handle_event(index, entry);
            }
            if has_effect {
                self.flush_node(now, id, index);
                if self.is_full() {
                    self.done_through = (now, id);
                    return;
                }
            }
        }
        self.done_through = self.done_through.max((Time(end.nanos() - 1), NodeId(u32::MAX)));
    }

    #[inline]
    fn has_memory(&mut self) -> bool {
        self.inputs = self.inputs.wrapping_add(1);
        if self.inputs.is_multiple_of(INPUTS_PER_MEMORY_CHECK) {
            self.memory.poll(EVENT_COPIES * size_of_val(&self.events[..]));
        }
        !self.memory.is_exhausted()
    }

    /// Pops the next event before `end`, after advancing externally driven nodes to its time.
    fn next_before(&mut self, end: Time) -> Option<QueuedEvent<M::Packet>> {
        let Some(external_runtime) = self.external_runtime.clone() else { return self.wheel.pop_before(end) };
        let mut woken = Vec::new();
        loop {
            let next = self.wheel.pop_before(end);
            let until = next.as_ref().map_or(Time(end.nanos() - 1), |entry| entry.at);
            let now = external_runtime.run_until(until, &mut woken);
            if woken.is_empty() {
                return next;
            }

            // The woken nodes may send packets that arrive before this event, so put it back.
            if let Some(entry) = next {
                self.wheel.push(entry);
            }
            for id in woken.drain(..) {
                self.flush_node(now, id, self.index(id));
            }
        }
    }

    pub(crate) fn act(&mut self, now: Time, template: &M::Template, id: NodeId, action: Action) {
        let index = self.index(id);
        self.nodes[index].handle(now, template, action);
        self.flush_node(now, id, index);
    }

    /// Adds packets from another shard.
    pub(crate) fn import_packets(&mut self, entries: impl Iterator<Item = QueuedEvent<M::Packet>>) {
        for entry in entries {
            self.wheel.push(entry);
        }
    }

    /// A lower bound on the time of the next event.
    pub(crate) fn next_lower_bound(&mut self) -> Option<Time> {
        self.wheel.next_lower_bound()
    }

    const fn index(&self, id: NodeId) -> usize {
        id.0 as usize / self.shards
    }

    /// Handles an event. Returns whether it had an effect.
    fn handle_event(&mut self, index: usize, entry: QueuedEvent<M::Packet>) -> bool {
        let QueuedEvent { at: now, from, volume, .. } = entry;
        let node = &mut self.nodes[index];
        match entry.kind {
            // The timeout is stale, because the timer was rearmed for an earlier time.
            EventKind::Timeout if self.armed[index] != now => return false,
            EventKind::Timeout => {
                self.armed[index] = NEVER;
                if self.due[index] > now {
                    self.arm(entry.to, index);
                    return false;
                }
                node.handle_timeout(now);
            }
            EventKind::Packet(packet) => match node.arrive(now, volume) {
                Arrival::Immediate => node.receive(now, Incoming { from, volume, packet }),
                Arrival::Queued { until: at } => {
                    let passed = if node.has_cpu() {
                        QueuedEvent { at, kind: EventKind::PastDownlink(Box::new(packet)), ..entry }
                    } else {
                        QueuedEvent {
                            at,
                            volume: TrafficVolume::NONE,
                            kind: EventKind::Packet(packet),
                            ..entry
                        }
                    };
                    self.wheel.push(passed);
                    return false;
                }
                Arrival::Dropped { revealed_at } => node.report_loss(revealed_at, from, packet, volume),
            },
            EventKind::PastDownlink(packet) => {
                node.receive(now, Incoming { from, volume, packet: *packet });
            }
            EventKind::ElidedCpuWork => {
                node.spend_cpu(now, volume.packets);
                return false;
            }
        }
        true
    }

    /// Sends a node's packets, records its events, and sets its next timeout.
    fn flush_node(&mut self, now: Time, id: NodeId, index: usize) {
        let node = &mut self.nodes[index];
        node.transmit(now, &mut self.buffers);
        while let Some(event) = node.poll_event(now) {
            self.event_hasher.event(now, id, &event);
            self.events.push(TimedEvent { at: now, node: id, event });
        }

        let mut send = |entry: QueuedEvent<M::Packet>| match entry.to.index() % self.shards {
            shard if shard == self.number => self.wheel.push(entry),
            shard => self.outbound[shard].push(entry),
        };
        for SentPacket { to, arrival, packets, bytes, packet } in self.buffers.sent.drain(..) {
            self.packet_hasher.packet(now, id, to, bytes);
            let sequence = node.take_sequence_number();
            // Duplicates injected by the network have a packet count of 0.
            let volume = M::volume(&packet).unwrap_or(TrafficVolume::new(packets.max(1), bytes));
            send(QueuedEvent {
                at: arrival,
                to,
                from: id,
                sequence,
                volume,
                kind: EventKind::Packet(packet),
            });
        }

        while let Some(ElidedCpuWork { to, arrival, packets }) = node.poll_elided_cpu_work(now) {
            let sequence = node.take_sequence_number();
            let volume = TrafficVolume { packets, bytes: 0 };
            send(QueuedEvent { at: arrival, to, from: id, sequence, volume, kind: EventKind::ElidedCpuWork });
        }

        self.due[index] = node.deadline().map_or(NEVER, |deadline| deadline.max(now));
        self.arm(id, index);
    }

    /// Queues a timeout if the deadline has moved earlier. A later deadline is picked up lazily, when
    /// the queued timeout fires.
    fn arm(&mut self, id: NodeId, index: usize) {
        let at = self.due[index];
        if at < self.armed[index] {
            self.armed[index] = at;
            // The key is unique, because a node has one timeout at a time and sends no packets to itself.
            self.wheel.push(QueuedEvent {
                at,
                to: id,
                from: id,
                sequence: 0,
                volume: TrafficVolume::NONE,
                kind: EventKind::Timeout,
            });
        }
    }
}

/// Interleaves per-shard lists into a single list indexed by node ID.
pub(crate) fn merge_by_node_id<T>(by_shard: Vec<Vec<T>>) -> Vec<T> {
    let mut shards: Vec<_> = by_shard.into_iter().map(Vec::into_iter).collect();
    let mut nodes = Vec::with_capacity(shards.iter().map(ExactSizeIterator::len).sum());
    // No shard has more nodes than the first.
    while shards.first().is_some_and(|first| first.len() > 0) {
        nodes.extend(shards.iter_mut().filter_map(Iterator::next));
    }
    nodes
}
