//! One shard under the stepped clock. Packets and timers keep their exact times, so stepping adds no latency.
//!
//! The stepped clock is a virtual clock that advances only when all nodes are idle.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rumormill_coordinator::{Action, thread_cpu_time};
use rumormill_protocol::{NodeId, Time};

use super::{
    NEVER,
    kernel_transit::{Arrival, KernelTransit, PacketRoute},
};
use crate::{
    io::{ReceiveMode, SendOutcome, kernel::ledger},
    shards::{ClusterContext, LocalNode, ShardCounters, ShardRequest, state::ShardState, wakeups::Wakeups},
};

/// Cluster-wide limit on concurrent dials at startup, which bounds handshake memory and the work per step.
const MAX_FIRST_DIALS: usize = 2_048;

/// A packet in the modeled network.
type Packet = (PacketRoute, Box<[u8]>);

/// Packets addressed to a shard, collected at the start of its next step.
pub(super) type Mailbox = Mutex<Vec<Packet>>;

/// A shard's nodes and the packets in flight to them.
pub(super) struct SteppedShard {
    context: Arc<ClusterContext>,
    number: usize,
    pub(super) nodes: Vec<LocalNode>,
    state: ShardState,
    wakeups: Wakeups,
    /// The mailboxes of all shards.
    mail: Arc<[Mailbox]>,
    /// Earliest arrival among the packets that this shard has sent since its last step began.
    posted_at: Time,
    /// Packets with the same key are in send order.
    in_flight: BTreeMap<PacketRoute, Vec<Box<[u8]>>>,
    kernel_transit: KernelTransit,
    cpu_time: Duration,
}

impl SteppedShard {
    pub(super) fn new(
        context: Arc<ClusterContext>,
        number: usize,
        mail: Arc<[Mailbox]>,
        buffer_bytes: usize,
    ) -> Self {
        let nodes: Vec<_> =
            context.members(number).map(|id| context.node(id, ReceiveMode::FedByShard(Vec::new()))).collect();

        let mut state = ShardState::new(context.boot_goal.clone());
        state.lag = None;
        state.dials_max = MAX_FIRST_DIALS.div_ceil(context.shards);

        Self {
            number,
            state,
            wakeups: Wakeups::new(nodes.len()),
            nodes,
            mail,
            posted_at: NEVER,
            in_flight: BTreeMap::new(),
            kernel_transit: KernelTransit::new(context.clone(), buffer_bytes),
            cpu_time: Duration::ZERO,
            context,
        }
    }

    /// Returns the time of the next timer or packet, including packets posted to other shards.
    pub(super) fn next_at(&self) -> Time {
        let arrival = self.in_flight.keys().next().map(|transit| transit.arrives_at);
        self.wakeups.next_deadline().into_iter().chain(arrival).fold(self.posted_at, Time::min)
    }

    /// Handles all packets and timers before `end`. Every shard must run every step.
    pub(super) fn run_step(&mut self, end: Time) {
        self.posted_at = NEVER;
        let mail = std::mem::take(&mut *self.mail[self.number].lock());
        for (transit, packet) in mail {
            self.in_flight.entry(transit).or_default().push(packet);
        }

        if self.next_at() < end {
            self.count_cpu_time(|shard| {
                let arrivals = shard.pass_through_kernel(end);
                shard.run_nodes(arrivals, end);
            });
        }
    }

    pub(super) fn handle(&mut self, now: Time, request: ShardRequest) {
        // Replies can't fail, because the cluster holds the receiver until this call returns.
        match request {
            ShardRequest::Act { index, action, .. } => {
                self.count_cpu_time(|shard| shard.act(now, index, action));
            }
            ShardRequest::Events(reply) => {
                let _ = reply.send(self.state.take_events());
            }
            ShardRequest::Counters(reply) => {
                let missing_packets = self.kernel_transit.missing_packets;
                let _ = reply.send(ShardCounters {
                    cpu_time: self.cpu_time,
                    missing_packets,
                    in_flight_wire_bytes: self.in_flight_wire_bytes(),
                    ledger_bytes: self.kernel_transit.sent_wire_bytes,
                    ..ShardCounters::default()
                });
            }
            ShardRequest::NodeQuery(mut node_query) => {
                self.nodes.iter().for_each(|node| node_query.visit(now, node));
                node_query.finish();
            }
        }
    }

    /// Takes the accumulated send results, which may belong to nodes on any shard.
    pub(super) fn take_send_outcomes(&mut self) -> Vec<(NodeId, SendOutcome)> {
        std::mem::take(&mut self.kernel_transit.send_outcomes)
    }

    /// The bytes that the modeled network has not yet passed to the kernel for this shard.
    fn in_flight_wire_bytes(&self) -> u64 {
        let mail = self.mail[self.number].lock();
        let packets = mail.iter().map(|(_, packet)| packet).chain(self.in_flight.values().flatten());
        packets.map(|packet| packet.len() as u64 + self.context.network.ip.header_bytes()).sum()
    }

    fn count_cpu_time(&mut self, work: impl FnOnce(&mut Self)) {
        let before = thread_cpu_time();
        work(self);
        self.cpu_time += thread_cpu_time().saturating_sub(before);
    }

    /// Passes the packets that arrive before `end` through the kernel.
    fn pass_through_kernel(&mut self, end: Time) -> Vec<Arrival> {
        let entry = ledger::begin_sending();
        let sent_before = self.kernel_transit.sent_wire_bytes;
        while let Some(due) = self.in_flight.first_entry().filter(|first| first.key().arrives_at < end) {
            let (transit, packets) = due.remove_entry();
            self.kernel_transit.send(transit, packets.iter().map(AsRef::as_ref));
        }
        entry.finish(self.kernel_transit.sent_wire_bytes - sent_before);

        self.kernel_transit.finish()
    }

    fn run_nodes(&mut self, arrivals: Vec<Arrival>, end: Time) {
        let mut arrivals = arrivals.into_iter().peekable();
        loop {
            let arrives_at = arrivals.peek().map_or(NEVER, |arrival| arrival.transit.arrives_at);
            let now = self.wakeups.next_deadline().map_or(arrives_at, |deadline| deadline.min(arrives_at));
            if now >= end {
                return;
            }

            // Queue all packets that arrive at `now` before waking any node.
            while let Some(Arrival { transit, source, packet }) =
                arrivals.next_if(|next| next.transit.arrives_at == now)
            {
                let index = self.context.locate(transit.to).index;
                let node = &mut self.nodes[index];
                if node.wakes_on_packets() {
                    self.wakeups.push(index);
                } else if node.port.is_full() {
                    self.kernel_transit.missing_packets += 1;
                    continue;
                }
                node.port.feed(source, packet);
            }

            self.wakeups.collect(now);
            while let Some(index) = self.wakeups.pop() {
                self.nodes[index].wake(now, &mut self.state);
                self.finish(now, index);
            }
            self.dial(now);
        }
    }

    fn act(&mut self, now: Time, index: usize, action: Action) {
        self.nodes[index].handle(now, &self.context.template, action, &mut self.state);
        self.finish(now, index);
    }

    /// Lets throttled nodes dial. Once the startup backlog has cleared, the limit is lifted for good.
    fn dial(&mut self, now: Time) {
        while self.state.may_dial() {
            let Some(index) = self.state.dialers.pop_front() else {
                self.state.dials_max = usize::MAX;
                return;
            };
            self.nodes[index].dial(now, &mut self.state);
            self.finish(now, index);
        }
    }

    /// Posts a node's outgoing packets and rearms its timer.
    fn finish(&mut self, now: Time, index: usize) {
        let node = &mut self.nodes[index];
        let from = node.lifecycle.node();
        while let Some((arrives_at, to, packet)) = node.port.take_in_flight(&mut self.state.gso_batch) {
            self.posted_at = self.posted_at.min(arrives_at);
            self.mail[self.context.locate(to).shard]
                .lock()
                .push((PacketRoute { arrives_at, to, from }, packet));
        }

        let deadline = node.finish(&mut self.state);
        self.wakeups.set_deadline(index, deadline.map(|deadline| deadline.max(now)));
    }
}
