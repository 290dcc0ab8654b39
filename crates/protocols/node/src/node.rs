//! The node: it passes each input to the part that handles it, and is the only module that uses more than one part.

mod comparison;
mod context;
mod divergence;
mod gossip;
mod hello;
mod links;
mod naming;
mod spec;
mod stall;
#[cfg(test)]
mod tests;
mod timers;

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Cause, Channel, Command, Counter, Dot, LinkEvent, NodeId, Output, Protocol, Start, Status, StoredContent,
    Time, View,
};

pub(crate) use self::{
    context::{Context, NodePart, Stage},
    divergence::Divergence,
    links::{LinkSet, Liveness, PeerLinks},
    stall::StallDetector,
};
use crate::{
    config::Config,
    membership::Membership,
    quorum::Quorum,
    replication::{LinkChange, LocalWrite, Replication, send_flow_ack, store::BootState},
    sync,
    wire::{Body, Message},
};

/// The time that a new member waits before it releases its seeds. Its last messages reach them in this time.
const SEED_GRACE: Duration = Duration::from_millis(100);

/// A gossip node. It is a state machine without I/O. [`Protocol`] describes how to drive it.
#[derive(Debug)]
pub struct Node {
    cx: Context,
    membership: Membership,
    replication: Replication,
    quorum: Quorum,
    /// The members through which this node joins, and the time to dial all of them or to release them.
    seeds: Vec<NodeId>,
    seeds_due: Option<Time>,
    /// The time at which this node wants to be woken, as of the last input.
    wake_at: Option<Time>,
}

impl Protocol for Node {
    type Config = Arc<Config>;
    type Message = Message;

    fn new(config: &Arc<Config>, start: &Start, now: Time) -> Self {
        Self {
            cx: Context::new(config, start, now),
            membership: Membership::default(),
            replication: sync::start(config),
            quorum: Quorum::new(config.election),
            seeds: Vec::new(),
            seeds_due: None,
            wake_at: None,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Message) {
        self.cx.now = now;
        if !self.cx.is_started() || from == self.cx.start.me {
            return;
        }
        let cx = &mut self.cx;
        self.membership.compensate_late_wake(cx, self.wake_at);
        self.membership.record_message(cx, from, &message.body);
        match message.body {
            Body::Ping { seq, again, checksum, updates } => {
                self.membership.apply_updates(cx, from, &updates);
                self.ack_ping(from, seq, again);
                self.compare(from, seq, checksum);
            }
            Body::Ack { seq, updates } => {
                self.membership.apply_updates(cx, from, &updates);
                self.membership.handle_ack(cx, from, seq);
            }
            Body::PingRequest { seq, target, updates } => {
                self.membership.apply_updates(cx, from, &updates);
                if target == cx.start.me {
                    self.ack_ping(from, seq, false);
                } else {
                    self.membership.probe_for(cx, from, seq, target);
                }
            }
            Body::Nack { seq } => self.membership.handle_nack(seq),
            Body::Updates(updates) => self.handle_updates(from, &updates),
            Body::Hello(hello) => self.handle_hello(from, &hello),
            Body::Members { first, more, dense, updates } => {
                self.handle_members(from, first, &dense, &updates);
                if !more {
                    self.finish_members(from);
                }
            }
            Body::Names { known, ranked, answer } => self.handle_names(from, known, ranked, answer),
            Body::DigestRequest => self.replication.replica.handle_digest_request(cx, from),
            Body::Digest(digest) => self.replication.replica.handle_digest(cx, from, &digest),
            Body::Versions(digest) => self.replication.handle_versions(cx, from, &digest),
            Body::IWant { eager, after } => self.replication.handle_iwant(cx, from, eager, &after),
            // This is the rest of a transfer whose start was lost with the previous connection. It would leave a gap.
            Body::Delta { .. } if cx.links.awaits_first_hello(from) => {}
            Body::Delta { complete, entries } => self.replication.handle_delta(cx, from, complete, &entries),
            Body::Rumors(entries) => self.replication.handle_rumors(cx, from, &entries),
            Body::Run { after, entries } => self.replication.handle_run(cx, from, after, &entries),
            Body::FlowAckRequest => send_flow_ack(cx, from),
            Body::FlowAck { arrived_at_us } => {
                self.replication.replica.handle_flow_ack(cx, from, arrived_at_us);
            }
            Body::IHave(dots) | Body::Changes(dots) => self.replication.handle_ihave(cx, from, &dots),
            Body::PastWritesHash { hash } => self.replication.replica.handle_past_writes_hash(cx, from, hash),
            Body::Inventory { answer, dots } => {
                self.replication.replica.handle_inventory(cx, from, answer, dots);
            }
            ref body @ (Body::Exchange | Body::Graft | Body::Prune | Body::Wave(_)) => {
                self.replication.strategy.handle_message(&mut self.replication.replica, cx, from, body);
            }
            Body::FullState(page) => self.replication.handle_full_state(cx, from, &page),
            Body::Election(election) => self.quorum.handle_election(cx, from, election),
            Body::Proposal(proposal) => self.quorum.handle_proposal(cx, from, proposal),
        }
        self.finish();
        self.wake_at = self.next_deadline();
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        self.cx.now = now;
        if !self.cx.is_started() || peer == self.cx.start.me {
            return;
        }
        let cx = &mut self.cx;
        match link {
            LinkEvent::Up => {
                self.membership.record_contact(cx);
                let replaced = cx.links.open(now, peer);
                self.replication.replica.open_link(peer, replaced);
                self.membership.open_link(cx, peer, replaced);
                cx.send_hello(peer, false);
                self.replication.link_changed(cx, peer, LinkChange::Up);
            }
            LinkEvent::Down => {
                let bit = cx.links.close(peer);
                self.replication.replica.close_link(peer, bit);
                self.replication.link_changed(cx, peer, LinkChange::Down);
                self.membership.close_link(cx, peer, bit);
                self.replication.replica.request_next(cx);
            }
            // A failed dial does not show that the peer is dead. The failure detector finds that out.
            LinkEvent::DialFailed => {
                self.replication.replica.clear_sync_pending(peer);
                self.membership.handle_failed_dial(cx, peer);
            }
        }
        self.wake_at = self.next_deadline();
    }

    fn handle_timeout(&mut self, now: Time) {
        self.cx.now = now;
        if self.cx.is_started() {
            self.membership.compensate_late_wake(&self.cx, self.wake_at);
            self.run_timers();
            self.wake_at = self.next_deadline();
        }
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.cx.now = now;
        if blocked {
            self.cx.stall.block();
        } else {
            self.membership.resume_probe(&self.cx);
            if self.cx.stall.release() && self.cx.is_started() {
                // Messages to this node waited too. So it is not isolated, although it received none.
                self.membership.end_isolation(now);
                // Send delayed messages before reading new messages, which could make them out of date.
                self.run_timers();
            }
        }
        self.wake_at = self.next_deadline();
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.cx.now = now;
        match (command, self.cx.stage) {
            (Command::Warm(warm), Stage::Idle) => {
                let boot = self
                    .cx
                    .config
                    .pool
                    .as_ref()
                    .map_or_else(|| Arc::new(BootState::new(&warm)), |pool| pool.boot(&warm));
                self.cx.members.load(Arc::clone(&boot));
                self.replication.replica.load(&mut self.cx, boot);
                self.begin(Stage::Running);
                self.cx.neighbors.hold(now);
                self.choose_neighbors();
            }
            (Command::Join { seeds }, Stage::Idle) => self.join(&seeds),
            (_, Stage::Idle | Stage::Gone) | (Command::Warm(_) | Command::Join { .. }, _) => {}
            (Command::Leave, _) => self.leave(),
            (Command::Put { number, key, value }, _) => {
                self.replication.write(&mut self.cx, LocalWrite { number, key, value: Some(value) });
            }
            (Command::Delete { number, key }, _) => {
                self.replication.write(&mut self.cx, LocalWrite { number, key, value: None });
            }
            (Command::Propose { slot, value }, _) => self.quorum.propose(&mut self.cx, slot, value),
        }
        self.wake_at = self.next_deadline();
    }

    #[inline]
    fn poll_output(&mut self) -> Option<Output<Message>> {
        self.cx.pop_output()
    }

    #[inline]
    fn poll_timeout(&self) -> Option<Time> {
        if self.cx.is_started() { self.wake_at } else { None }
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl View for Node {
    fn status(&self, member: NodeId) -> Status {
        self.cx.members.status(member)
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.cx.members.state(member).generation()
    }

    fn alive(&self) -> usize {
        self.cx.members.count()
    }

    fn version(&self, writer: NodeId) -> u64 {
        self.replication.replica.store().version(writer)
    }

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        Some(self.replication.replica.store().value_bytes(writer))
    }

    fn content(&self) -> Option<StoredContent<'_>> {
        Some(self.replication.replica.store().state().content())
    }

    fn siblings(&self, key: &str) -> Vec<Dot> {
        self.replication.replica.store().current_siblings(key).to_vec()
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.replication.replica.received(),
            _ => self.replication.strategy.counter(counter),
        }
    }
}

impl Node {
    /// Whether a key has a value. A key without `@` belongs to one writer, and `writer` names it.
    pub fn holds(&self, writer: NodeId, key: &str) -> bool {
        self.replication.replica.store().has(writer, key)
    }

    /// The number of a writer's writes that this node keeps. No later write has replaced them. Deletes count.
    pub fn writes_held(&self, writer: NodeId) -> usize {
        self.replication.replica.store().state().view(writer).iter().count()
    }

    /// Starts the timers, each at a random phase. Nodes that start together must not act together.
    fn begin(&mut self, stage: Stage) {
        let cx = &mut self.cx;
        cx.stage = stage;
        cx.members_divergence.record_match(cx.now);
        cx.state_divergence.record_match(cx.now);
        self.replication.begin(cx);
        self.membership.begin(cx);
        cx.gossip_phase = cx.random_part_of(NodePart::Replication, cx.config.gossip_interval);
        self.replication.strategy.begin(cx);
        self.quorum.begin(cx);
    }

    /// The last step of an input: elections learn which members left or restarted, and urgent updates are sent.
    fn finish(&mut self) {
        while let Some(member) = self.membership.pop_ended() {
            self.quorum.lose_leader(&mut self.cx, member);
        }
        if self.membership.next_flood(&self.cx).is_some_and(|at| at <= self.cx.now)
            && self.cx.stall.may_gossip()
        {
            self.flood();
        }
    }

    fn ack_ping(&mut self, from: NodeId, seq: u16, again: bool) {
        let channel = if again { Channel::Stream } else { Channel::Datagram };
        self.membership.acknowledge(&mut self.cx, from, channel, Cause::Ack, seq);
        if self.cx.config.is_sticky() {
            self.send_pending(from);
        }
    }

    /// Computes the partners again, and connects to the new ones.
    fn choose_neighbors(&mut self) {
        let cx = &mut self.cx;
        if !cx.has_neighbors() {
            return;
        }
        let random = &mut cx.random[NodePart::Membership];
        let changes =
            cx.neighbors.recompute(cx.start.me, &cx.members, cx.config.pool.as_deref(), cx.now, random);
        for peer in &changes.disconnect {
            self.membership.broadcast_suspicion(cx, *peer);
        }
        for peer in &changes.disconnect {
            if cx.members.status(*peer) != Status::Alive {
                self.replication.link_changed(cx, *peer, LinkChange::PeerGone);
            }
        }
        for peer in changes.connect {
            cx.output(Output::Connect(peer));
        }
        for peer in changes.disconnect {
            cx.output(Output::Disconnect(peer));
        }
        for peer in cx.connected_neighbors() {
            if cx.neighbors.handle_link_up(peer, cx.now) {
                cx.output(Output::Connect(peer));
            }
        }
        // A connection that has outlasted a cut has no new Hello. Its ends have missed updates while they were no partners.
        for peer in changes.added {
            if self.cx.links.has_exchanged_hello(peer)
                && self.membership.is_fresh(&self.cx, peer, self.cx.refutation_timeout())
            {
                self.send_members(peer);
            }
        }
    }
}
