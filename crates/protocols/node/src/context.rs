//! What all of a node's subsystems share: [`Context`] and the types that it carries.
//!
//! Nothing here calls a subsystem.

mod config;
mod divergence;
mod links;
mod members;
pub(crate) mod overlay;
mod reconnect;
mod shared_cache;
mod stall;

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{
    Channel, Event, MessageCategory, NodeId, Output, Random, StartParams, Status, Time, seeded_rng,
};

pub use self::{
    config::{Config, ElectionMode, Lifeguard, Peers, SyncStrategy},
    shared_cache::SharedCache,
};
use self::{
    divergence::Divergence,
    links::PeerLinks,
    members::Members,
    overlay::{Neighbors, Rings, random_members},
    reconnect::Reconnect,
};
pub(crate) use self::{
    links::{BitClaim, LinkSet, Liveness},
    stall::StallDetector,
};
use crate::{
    id_encoding::IdEncoding,
    member_state::MemberState,
    store::counter_floor,
    util::mix2,
    wire::{Body, Compression, Hello, Message, StateChecksum, Update},
};

/// Maximum capacity retained by an empty output queue, so that a burst doesn't pin memory.
const RETAINED_OUTPUT_CAPACITY: usize = 8;

/// Shared state and the output queue, passed to every subsystem.
///
/// Any subsystem may read any field. Once the node has booted or joined, only `membership` changes `reconnect`,
/// `healing_until` and the states in `members`. Only `node` opens and closes `links`.
///
/// # Calling order
///
/// For each input, the node does the following:
///
/// 1. It sets [`now`](Self::now), which then stays the same until the next input.
/// 2. It calls the subsystems. They queue their results with [`send`](Self::send), [`emit`](Self::emit) and
///    [`output`](Self::output). A subsystem whose hash changes updates [`summary`](Self::summary) before it
///    returns, because [`send_hello`](Self::send_hello) and [`checksum`](Self::checksum) read it.
/// 3. Its driver drains [`pop_output`](Self::pop_output), which returns the outputs in the order they were queued.
///
/// `send` takes its ID encoding from `links`, so a connection event must update those before anything is sent.
/// Sending to a peer without a link dials it. Nothing may be sent unless the node
/// [has started](Self::is_started).
#[derive(Debug)]
pub(crate) struct Context {
    /// Timestamp of the input being handled.
    pub(crate) now: Time,
    /// Shared between nodes so that it stays in the CPU cache.
    pub(crate) config: Arc<Config>,
    pub(crate) start: StartParams,
    pub(crate) lifecycle: NodeLifecycle,
    /// See [`WarmBoot::prepares_for_writes`](rumormill_protocol::WarmBoot::prepares_for_writes).
    pub(crate) prepares_for_writes: bool,
    pub(crate) random: RandomStreams,
    pub(crate) members: Members,
    pub(crate) neighbors: Neighbors,
    pub(crate) reconnect: Reconnect,
    pub(crate) links: PeerLinks,
    pub(crate) summary: StateSummary,
    /// How the member tables of other nodes compare with this node's table.
    pub(crate) members_divergence: Divergence,
    /// How the replicated state of other nodes compares with this node's state.
    pub(crate) state_divergence: Divergence,
    /// Smoothed probe RTT, or zero before the first ack.
    pub(crate) round_trip: Duration,
    /// Until this time, the cluster is recovering from a partition.
    pub(crate) healing_until: Time,
    pub(crate) stall: StallDetector,
    /// Offset of this node's gossip rounds within the gossip interval.
    pub(crate) gossip_phase: Duration,
    /// When the next gossip round is due, if there is anything to send.
    pub(crate) next_gossip: Option<Time>,
    outputs: VecDeque<Output<Message>>,
}

/// One RNG per subsystem, so that changing one doesn't perturb the others' random choices.
#[derive(Debug)]
pub(crate) struct RandomStreams([Random; 3]);

/// Selects a subsystem's RNG.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subsystem {
    Membership,
    Replication,
    Quorum,
}

impl RandomStreams {
    fn new(seed: u64) -> Self {
        Self([0, 1, 2].map(|part| seeded_rng(mix2(seed, part))))
    }

    pub(crate) const fn of(&mut self, part: Subsystem) -> &mut Random {
        &mut self.0[part as usize]
    }
}

/// A node's lifecycle state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeLifecycle {
    /// Not started. The node sends nothing.
    Idle,
    /// Waiting for a seed node's member table.
    Joining,
    /// A member of the cluster.
    Running,
    /// Has left the cluster and sends nothing.
    Left,
}

/// Summary of the `replication` and `quorum` state, for comparison with peers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StateSummary {
    /// Hash of all writes. 0 if this node does not send deltas.
    pub(crate) state: u64,
    /// Length of the log of applied writes.
    pub(crate) log_end: u64,
    /// Hash of the decided values, or 0 if there are none.
    pub(crate) decided: u64,
}

impl Context {
    pub(crate) fn new(config: &Arc<Config>, start: &StartParams, now: Time) -> Self {
        Self {
            now,
            config: Arc::clone(config),
            start: *start,
            lifecycle: NodeLifecycle::Idle,
            prepares_for_writes: false,
            random: RandomStreams::new(start.seed),
            members: Members::new(config.shared_cache.is_some()),
            neighbors: Neighbors::new(
                Rings::new(config.neighbors, config.rotate_every)
                    .in_zones(config.zones.clone())
                    .salted(config.ring_salt),
            ),
            reconnect: Reconnect::new(config.seed_nodes.clone()),
            links: PeerLinks::default(),
            summary: StateSummary::default(),
            members_divergence: Divergence::default(),
            state_divergence: Divergence::default(),
            round_trip: Duration::ZERO,
            healing_until: Time::ZERO,
            stall: StallDetector::default(),
            gossip_phase: Duration::ZERO,
            next_gossip: None,
            outputs: VecDeque::new(),
        }
    }

    /// Whether the node is joining or running.
    pub(crate) const fn is_started(&self) -> bool {
        matches!(self.lifecycle, NodeLifecycle::Joining | NodeLifecycle::Running)
    }

    /// Whether the node has neighbors, or will have them as soon as it knows a member.
    pub(crate) fn has_neighbors(&self) -> bool {
        self.lifecycle == NodeLifecycle::Running && self.config.has_persistent_neighbors()
    }

    /// The counters of this generation's writes are above this.
    pub(crate) fn counter_floor(&self) -> u64 {
        counter_floor(self.start.generation)
    }

    /// Whether a partition has healed recently.
    pub(crate) fn is_healing(&self) -> bool {
        self.now < self.healing_until
    }

    /// Queues a message, using the member ID encoding negotiated for the connection.
    pub(crate) fn send(&mut self, to: NodeId, channel: Channel, category: MessageCategory, body: Body) {
        if to == self.start.me {
            return;
        }

        let id_encoding =
            if body.has_no_member_ids() { IdEncoding::FullId } else { self.links.id_encoding(to) };
        // Member indexes and hashes don't compress, and trying would dominate the cost of the message.
        let compression = match body {
            Body::Updates(_) if id_encoding != IdEncoding::FullId => Compression::None,
            Body::Reconcile(_) => Compression::None,
            _ => self.config.compression.clone(),
        };
        self.output(Output::Send {
            to,
            channel,
            category,
            message: Message { id_encoding, compression, body },
        });
    }

    /// Makes room for a burst of outputs, so that the queue doesn't have to grow step by step.
    pub(crate) fn reserve_outputs(&mut self, count: usize) {
        self.outputs.reserve(count);
    }

    pub(crate) fn emit(&mut self, event: Event) {
        self.output(Output::Event(event));
    }

    pub(crate) fn output(&mut self, output: Output<Message>) {
        self.outputs.push_back(output);
    }

    #[inline]
    pub(crate) fn pop_output(&mut self) -> Option<Output<Message>> {
        let next = self.outputs.pop_front();
        if next.is_none() {
            // Rewind the ring buffer so that the next outputs reuse cache-hot memory.
            self.outputs.clear();
            if self.outputs.capacity() > RETAINED_OUTPUT_CAPACITY {
                self.outputs = VecDeque::new();
            }
        }
        next
    }

    /// Sends our hashes to a peer for comparison.
    pub(crate) fn send_hello(&mut self, to: NodeId, is_reply: bool) {
        let hello = Hello {
            is_reply,
            joining: self.lifecycle == NodeLifecycle::Joining,
            initial_members_hash: self.members.initial_members_hash(),
            members_hash: self.members.hash(),
            state_hash: self.summary.state,
            generation: self.start.generation,
            decisions_hash: self.summary.decided,
        };

        self.links.record_sent_hello(to, hello, self.summary.log_end);
        self.send(to, Channel::Stream, MessageCategory::Hello, Body::Hello(hello));
    }

    /// Returns short hashes of the member table and state. Varying the salt keeps collisions from persisting.
    pub(crate) fn checksum(&self, salt: u16) -> StateChecksum {
        let state = self.summary.state.wrapping_add(self.summary.decided);
        let salt = u64::from(salt);
        StateChecksum { members: mix2(self.members.hash(), salt) as u16, state: mix2(state, salt) as u16 }
    }

    /// Builds an update for `to`, including the member's address if `to` may not know it.
    pub(crate) fn update(&self, to: NodeId, member: NodeId, state: MemberState) -> Update {
        let are_initial_members = member.0 < self.links.shared_initial_count(to);
        let address = match member {
            _ if are_initial_members && !self.members.has_moved(member) || !state.is_member() => None,
            _ if member == self.start.me => Some(self.start.address),
            _ => self.members.address(member),
        };

        let mut update = Update { address, ..Update::new(member, state) };
        if state.status() == Status::Left && state == self.members.state(member) {
            let age = self.config.expire_after.saturating_sub(self.members.until_expiry(member, self.now));
            update.age_ms = u32::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX);
        }
        update
    }

    /// Resends an expired member's leave update to a peer that still has the member or its keys.
    pub(crate) fn resend_leave(&mut self, to: NodeId, member: NodeId) {
        let leave_update = self.update(to, member, self.members.state(member));
        self.send(to, Channel::Stream, MessageCategory::Updates, Body::Updates([leave_update].into()));
    }

    /// Learns the address in an update, unless the update is from an earlier generation of the member.
    #[inline(always)]
    pub(crate) fn learn_address(&mut self, update: &Update) {
        let Update { member, state, address: Some(address), .. } = *update else { return };
        let is_current = state.generation() >= self.members.state(member).generation();
        if member != self.start.me && is_current && self.members.set_address(member, address) {
            self.output(Output::SetAddress { id: member, address });
        }
    }

    /// Up to `count` other members, uniformly at random.
    pub(crate) fn random_members(&mut self, part: Subsystem, count: usize) -> Vec<NodeId> {
        random_members(self.start.me, &self.members, count, self.random.of(part))
    }

    /// Draws a connected neighbor, or any member if peers are uniform, that isn't `taken`.
    pub(crate) fn random_sync_peer(&mut self, taken: &[NodeId]) -> Option<NodeId> {
        if self.config.has_persistent_neighbors() {
            let mut neighbors = self.connected_neighbors();
            neighbors.retain(|peer| !taken.contains(peer));
            neighbors.choose(self.random.of(Subsystem::Replication)).copied()
        } else {
            let members = self.random_members(Subsystem::Replication, taken.len() + 1);
            members.into_iter().find(|peer| !taken.contains(peer))
        }
    }

    /// The neighbors that are connected, in ascending order.
    pub(crate) fn connected_neighbors(&self) -> Vec<NodeId> {
        self.neighbors.iter().filter(|peer| self.links.is_up(*peer)).collect()
    }

    /// The neighbors of any member, as the rings determine them.
    pub(crate) fn neighbors_of(&self, member: NodeId) -> BTreeSet<NodeId> {
        self.neighbors.neighbors_of(member, &self.members, self.config.ring_indexes(), self.now)
    }

    /// Returns a random fraction of `whole`, to desynchronize nodes that start together.
    pub(crate) fn random_fraction_of(&mut self, part: Subsystem, whole: Duration) -> Duration {
        whole.mul_f64(self.random.of(part).random_range(0.0..1.0))
    }

    /// Minimum suspicion timeout at the current cluster size.
    pub(crate) fn min_suspicion_timeout(&self) -> Duration {
        self.config.min_suspicion_timeout(self.members.count())
    }

    /// How long to allow for a refutation to cross the cluster.
    pub(crate) fn refutation_timeout(&self) -> Duration {
        self.config.suspicion_timeout(self.members.count()).max(self.min_suspicion_timeout())
    }

    /// Schedules a gossip round at the next multiple of the gossip interval after `from`, plus this node's
    /// phase.
    pub(crate) fn schedule_gossip(&mut self, from: Time) {
        let interval = (self.config.gossip_interval.as_nanos() as u64).max(1);
        let phase = self.gossip_phase.as_nanos() as u64;
        let at = Time(phase + (from.nanos().saturating_sub(phase) / interval + 1) * interval);
        self.next_gossip = Some(self.next_gossip.map_or(at, |next| next.min(at)));
    }
}
