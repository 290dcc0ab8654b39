use std::sync::Arc;

use rumormill_harness::{Action, TimedEvent, Transfer};
use rumormill_protocol::{ExternalDriver, NodeId, NodeSet, Time};

use crate::{
    fingerprint::Fingerprint,
    node::SimNode,
    simulated::{Incoming, SentPacket, Simulated},
    wheel::{QueuedEvent, What, Wheel},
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
    pub(crate) followed: Option<Followed>,
    /// Hash of the sent packets.
    pub(crate) packets: Fingerprint,
    /// Hash of the events in nodes.
    pub(crate) happened: Fingerprint,
    /// Reused buffer for the packets that a node has just sent.
    sent: Vec<SentPacket<M::Packet>>,
    /// Reused buffer for the receivers of lost packets.
    lost: Vec<NodeId>,
    /// Reused buffer to build a packet.
    packet: Vec<u8>,
    /// The driver of nodes that keep their own time.
    pub(crate) driver: Option<Arc<dyn ExternalDriver>>,
}

/// Recorded packets.
pub(crate) struct Followed {
    pub(crate) nodes: Arc<NodeSet>,
    pub(crate) transfers: Vec<Transfer>,
}

impl Followed {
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
            packets: Fingerprint::default(),
            happened: Fingerprint::default(),
            sent: Vec::new(),
            lost: Vec::new(),
            packet: Vec::new(),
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
            joined.packets.join(shard.packets);
            joined.happened.join(shard.happened);
            joined.events.append(&mut shard.events);
            if let Some(mut followed) = shard.followed {
                match &mut joined.followed {
                    Some(all) => all.transfers.append(&mut followed.transfers),
                    None => joined.followed = Some(followed),
                }
            }
            shard.wheel.drain().for_each(|event| joined.wheel.push(event));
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
            let mut met = self.meet(index, entry);
            // Inputs at the same time are handled together.
            while let Some(entry) = self.wheel.pop_same(now, id) {
                met |= self.meet(index, entry);
            }
            if met {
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
            next.into_iter().for_each(|entry| self.wheel.push(entry));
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
    pub(crate) fn take_in(&mut self, entries: impl Iterator<Item = QueuedEvent<M::Packet>>) {
        entries.for_each(|entry| self.wheel.push(entry));
    }

    /// The time of the next event, or an earlier time.
    pub(crate) fn next_at_least(&mut self) -> Option<Time> {
        self.wheel.next_at_least()
    }

    const fn index(&self, id: NodeId) -> usize {
        id.0 as usize / self.shards
    }

    /// Handles an event. Returns whether it had an effect.
    fn meet(&mut self, index: usize, entry: QueuedEvent<M::Packet>) -> bool {
        match entry.what {
            // The timeout is outdated, because the node was woken earlier.
            What::Timeout if self.armed[index] != entry.at => return false,
            What::Timeout => {
                self.armed[index] = NEVER;
                if self.due[index] > entry.at {
                    self.arm(entry.to, index);
                    return false;
                }
                self.nodes[index].handle_timeout(entry.at);
            }
            What::Packet(packet)
                if entry.load.0 > 0
                    && let Some(passed) = self.nodes[index].arrive(entry.at, entry.load) =>
            {
                match passed {
                    Ok(at) => {
                        let what = What::Packet(packet);
                        self.wheel.push(QueuedEvent { at, load: (0, 0), what, ..entry });
                        return false;
                    }
                    Err(revealed) => {
                        self.nodes[index].report_loss(revealed, entry.from, packet, entry.load);
                    }
                }
            }
            What::Packet(packet) => {
                let packet = Incoming { from: entry.from, travelled: entry.at - entry.sent, packet };
                self.nodes[index].handle_packet(entry.at, packet);
            }
        }
        true
    }

    /// Sends a node's packets, records its events, and sets its next timeout.
    fn settle(&mut self, now: Time, id: NodeId, index: usize) {
        let node = &mut self.nodes[index];
        node.transmit(now, (&mut self.sent, &mut self.lost), &mut self.packet);
        while let Some((event, delivery)) = node.poll_event(now) {
            self.happened.event(now, id, &event);
            self.events.push(TimedEvent { at: now, node: id, event, delivery });
        }
        if let Some(followed) = &mut self.followed {
            let lost = self.lost.iter().map(|&to| (to, None));
            for (to, arrives) in lost.chain(self.sent.iter().map(|sent| (sent.to, Some(sent.arrival)))) {
                followed.add(Transfer { from: id, to, sent: now, arrives });
            }
        }
        self.lost.clear();
        for SentPacket { to, arrival, packets, bytes, packet } in self.sent.drain(..) {
            self.packets.packet(now, id, to, bytes);
            let sequence = node.next_sent();
            // A duplicate has 0 packets.
            let load = M::load(&packet).unwrap_or((packets.max(1) as u32, bytes as u32));
            let what = What::Packet(packet);
            let entry = QueuedEvent { at: arrival, to, from: id, sequence, sent: now, load, what };
            match to.index() % self.shards {
                shard if shard == self.number => self.wheel.push(entry),
                shard => self.departures[shard].push(entry),
            }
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
                load: (0, 0),
                what: What::Timeout,
            });
        }
    }
}

/// Sorts values by node number. The input has one list per shard, in the order of the shard's nodes.
pub(crate) fn by_number<T>(of_shards: Vec<Vec<T>>) -> Vec<T> {
    let mut shards: Vec<_> = of_shards.into_iter().map(Vec::into_iter).collect();
    let mut nodes = Vec::with_capacity(shards.iter().map(ExactSizeIterator::len).sum());
    // The first shard has the most nodes, or as many as the others.
    while shards.first().is_some_and(|first| first.len() > 0) {
        nodes.extend(shards.iter_mut().filter_map(Iterator::next));
    }
    nodes
}
