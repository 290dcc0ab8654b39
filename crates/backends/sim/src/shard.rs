use std::sync::Arc;

use rumormill_harness::{Action, TimedEvent, Transfer};
use rumormill_protocol::{ExternalDriver, NodeId, NodeSet, Time};

use crate::{
    fingerprint::Fingerprint,
    node::{SimNode, Work},
    simulated::{Incoming, SendBuffers, SentPacket, Simulated, Volume},
    wheel::{EventKind, QueuedEvent, Wheel},
};

const NEVER: Time = Time(u64::MAX);

/// A part of the cluster's nodes with their pending events. With `s` shards, node `n` belongs to shard `n mod
/// s`.
pub(crate) struct Shard<M: Simulated> {
    number: usize,
    shards: usize,
    nodes: Vec<SimNode<M>>,
    /// For each node: the time at which it must be woken, and the time for which a timeout is queued. They
    /// are stored in separate vectors, so that an outdated timeout does not access the node. That access
    /// would dominate the cost.
    due: Vec<Time>,
    armed: Vec<Time>,
    wheel: Wheel<M::Packet>,
    /// Packets for nodes of other shards that were not transferred yet.
    pub(crate) departures: Vec<Vec<QueuedEvent<M::Packet>>>,
    /// Events in order, until they are drained.
    pub(crate) events: Vec<TimedEvent>,
    /// The nodes whose packets are recorded, and these packets. `None` in a normal run.
    pub(crate) followed: Option<PacketCapture>,
    /// Hash of the sent packets.
    pub(crate) packet_fingerprint: Fingerprint,
    /// Hash of the events in nodes.
    pub(crate) event_fingerprint: Fingerprint,
    /// The packets that a node has just sent.
    buffers: SendBuffers<M::Packet>,
    /// The driver of nodes that keep their own time.
    pub(crate) driver: Option<Arc<dyn ExternalDriver>>,
}

/// Recorded packets.
pub(crate) struct PacketCapture {
    pub(crate) nodes: Arc<NodeSet>,
    pub(crate) transfers: Vec<Transfer>,
}

impl PacketCapture {
    fn add(&mut self, transfer: Transfer) {
        if self.nodes.contains(transfer.from) || self.nodes.contains(transfer.to) {
            self.transfers.push(transfer);
        }
    }
}

impl<M: Simulated> Shard<M> {
    pub(crate) fn new(number: usize, shards: usize, nodes: Vec<SimNode<M>>) -> Self {
        Self {
            number,
            shards,
            due: vec![NEVER; nodes.len()],
            armed: vec![NEVER; nodes.len()],
            nodes,
            wheel: Wheel::new(),
            departures: (0..shards).map(|_| Vec::new()).collect(),
            events: Vec::new(),
            followed: None,
            packet_fingerprint: Fingerprint::default(),
            event_fingerprint: Fingerprint::default(),
            buffers: SendBuffers::default(),
            driver: None,
        }
    }

    /// Joins all shards of a cluster. All their packets must have been transferred.
    pub(crate) fn join(shards: Vec<Self>) -> Self {
        let mut joined = Self::new(0, 1, Vec::new());
        let mut nodes = Vec::new();
        let mut due = Vec::new();
        let mut armed = Vec::new();
        for mut shard in shards {
            joined.packet_fingerprint.join(shard.packet_fingerprint);
            joined.event_fingerprint.join(shard.event_fingerprint);
            joined.events.append(&mut shard.events);
            if let Some(mut followed) = shard.followed {
                match &mut joined.followed {
                    Some(all) => all.transfers.append(&mut followed.transfers),
                    None => joined.followed = Some(followed),
                }
            }
            for event in shard.wheel.drain() {
                joined.wheel.push(event);
            }
            nodes.push(shard.nodes);
            due.push(shard.due);
            armed.push(shard.armed);
        }
        Self { nodes: by_number(nodes), due: by_number(due), armed: by_number(armed), ..joined }
    }

    pub(crate) fn nodes(&self) -> &[SimNode<M>] {
        &self.nodes
    }

    /// Processes all events before `end`.
    pub(crate) fn run_until(&mut self, end: Time) {
        while let Some(entry) = self.next_before(end) {
            let now = entry.at;
            let id = entry.to;
            let index = self.index(id);
            let mut has_effect = self.handle_event(index, entry);
            // Inputs at the same time are handled together.
            while let Some(entry) = self.wheel.pop_same(now, id) {
                has_effect |= self.handle_event(index, entry);
            }
            if has_effect {
                self.settle(now, id, index);
            }
        }
    }

    /// The next event before `end`. Nodes that keep their own time first run until then.
    fn next_before(&mut self, end: Time) -> Option<QueuedEvent<M::Packet>> {
        let Some(driver) = self.driver.clone() else { return self.wheel.pop_before(end) };
        let mut woken = Vec::new();
        loop {
            let next = self.wheel.pop_before(end);
            let until = next.as_ref().map_or(Time(end.nanos() - 1), |entry| entry.at);
            let now = driver.run_until(until, &mut woken);
            if woken.is_empty() {
                return next;
            }
            if let Some(entry) = next {
                self.wheel.push(entry);
            }
            for id in woken.drain(..) {
                self.settle(now, id, self.index(id));
            }
        }
    }

    /// Executes an action on a node.
    pub(crate) fn act(&mut self, now: Time, template: &M::Template, id: NodeId, action: Action) {
        let index = self.index(id);
        self.nodes[index].handle(now, template, action);
        self.settle(now, id, index);
    }

    /// Adds packets from another shard.
    pub(crate) fn import_packets(&mut self, entries: impl Iterator<Item = QueuedEvent<M::Packet>>) {
        for entry in entries {
            self.wheel.push(entry);
        }
    }

    /// The time of the next event, or an earlier time.
    pub(crate) fn next_at_least(&mut self) -> Option<Time> {
        self.wheel.next_at_least()
    }

    const fn index(&self, id: NodeId) -> usize {
        id.0 as usize / self.shards
    }

    /// Handles an event. Returns whether it had an effect.
    fn handle_event(&mut self, index: usize, entry: QueuedEvent<M::Packet>) -> bool {
        let QueuedEvent { at: now, from, sent, volume, .. } = entry;
        let node = &mut self.nodes[index];
        match entry.kind {
            // The timeout is outdated, because the node was woken earlier.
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
                None => node.receive(now, Incoming { from, traveled: now - sent, volume, packet }),
                Some(Ok(at)) => {
                    let passed = if node.has_cpu() {
                        QueuedEvent { at, kind: EventKind::PastDownlink(Box::new(packet)), ..entry }
                    } else {
                        QueuedEvent { at, volume: Volume::NONE, kind: EventKind::Packet(packet), ..entry }
                    };
                    self.wheel.push(passed);
                    return false;
                }
                Some(Err(revealed)) => node.report_loss(revealed, from, packet, volume),
            },
            EventKind::PastDownlink(packet) => {
                node.receive(now, Incoming { from, traveled: now - sent, volume, packet: *packet });
            }
            EventKind::Work => {
                node.spend_cpu(now, volume.packets);
                return false;
            }
        }
        true
    }

    /// Sends a node's packets, records its events, and sets its next timeout.
    fn settle(&mut self, now: Time, id: NodeId, index: usize) {
        let node = &mut self.nodes[index];
        node.transmit(now, &mut self.buffers);
        while let Some((event, delivery)) = node.poll_event(now) {
            self.event_fingerprint.event(now, id, &event);
            self.events.push(TimedEvent { at: now, node: id, event, delivery });
        }
        if let Some(followed) = &mut self.followed {
            let lost = self.buffers.lost.iter().map(|&to| (to, None));
            let sent = self.buffers.sent.iter().map(|sent| (sent.to, Some(sent.arrival)));
            for (to, arrives) in lost.chain(sent) {
                followed.add(Transfer { from: id, to, sent: now, arrives });
            }
        }
        self.buffers.lost.clear();
        let mut send = |entry: QueuedEvent<M::Packet>| match entry.to.index() % self.shards {
            shard if shard == self.number => self.wheel.push(entry),
            shard => self.departures[shard].push(entry),
        };
        for SentPacket { to, arrival, packets, bytes, packet } in self.buffers.sent.drain(..) {
            self.packet_fingerprint.packet(now, id, to, bytes);
            let sequence = node.take_sequence_number();
            // A duplicate has 0 packets.
            let volume = M::volume(&packet).unwrap_or(Volume::new(packets.max(1), bytes));
            send(QueuedEvent {
                at: arrival,
                to,
                from: id,
                sequence,
                sent: now,
                volume,
                kind: EventKind::Packet(packet),
            });
        }
        while let Some(Work { to, arrival, packets }) = node.poll_work(now) {
            let sequence = node.take_sequence_number();
            let volume = Volume { packets, bytes: 0 };
            send(QueuedEvent {
                at: arrival,
                to,
                from: id,
                sequence,
                sent: now,
                volume,
                kind: EventKind::Work,
            });
        }
        self.due[index] = node.deadline().map_or(NEVER, |deadline| deadline.max(now));
        self.arm(id, index);
    }

    /// Queues a timeout for a node. If its deadline has moved to a later time, the queued timeout is
    /// corrected when it is due.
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
                sent: at,
                volume: Volume::NONE,
                kind: EventKind::Timeout,
            });
        }
    }
}

/// Sorts values by node number. The input has one list per shard, in the order of the shard's nodes.
pub(crate) fn by_number<T>(by_shard: Vec<Vec<T>>) -> Vec<T> {
    let mut shards: Vec<_> = by_shard.into_iter().map(Vec::into_iter).collect();
    let mut nodes = Vec::with_capacity(shards.iter().map(ExactSizeIterator::len).sum());
    // The first shard has the most nodes, or as many as the others.
    while shards.first().is_some_and(|first| first.len() > 0) {
        nodes.extend(shards.iter_mut().filter_map(Iterator::next));
    }
    nodes
}
