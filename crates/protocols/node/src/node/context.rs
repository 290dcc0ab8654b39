//! The data and functions that all parts of a node share.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::{Index, IndexMut},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{Cause, Channel, Event, NodeId, Output, Random, Start, Status, Time, generator};

use crate::{
    config::{Compression, Config},
    membership::{
        MemberState, Members, Reconnect,
        overlay::{Neighbors, Rings, random_members},
    },
    node::{Divergence, PeerLinks, StallDetector},
    util::mix2,
    wire::{Body, Hello, Message, Names, StateChecksum, Update},
};

/// Capacity that an empty queue of outputs keeps. A burst must not occupy memory forever.
const OUTPUTS_KEPT: usize = 8;

/// The data that every part of a node reads, and the outputs that it adds to.
///
/// Each value has one writer: `membership` writes the members, the partners and the dead members, and `node` writes the links.
#[derive(Debug)]
pub(crate) struct Context {
    /// The time of the present input.
    pub(crate) now: Time,
    /// Shared by all nodes of a process, so it stays in the processor's cache.
    pub(crate) config: Arc<Config>,
    pub(crate) start: Start,
    pub(crate) stage: Stage,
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
    /// The mean round trip of this node's probes. 0 before the first answer.
    pub(crate) round_trip: Duration,
    pub(crate) stall: StallDetector,
    /// The node gossips at whole gossip intervals after this phase.
    pub(crate) gossip_phase: Duration,
    /// The time of the next gossip round, while the node has anything to send.
    pub(crate) next_gossip: Option<Time>,
    outputs: VecDeque<Output<Message>>,
}

/// A stream of random numbers for each part of a node. A change in one part does not change the choices of the others.
#[derive(Debug)]
pub(crate) struct RandomStreams([Random; 3]);

/// A part of the node that has its own random numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NodePart {
    Membership,
    Replication,
    Quorum,
}

impl RandomStreams {
    fn new(seed: u64) -> Self {
        Self([0, 1, 2].map(|part| generator(mix2(seed, part))))
    }
}

impl Index<NodePart> for RandomStreams {
    type Output = Random;

    fn index(&self, part: NodePart) -> &Random {
        &self.0[part as usize]
    }
}

impl IndexMut<NodePart> for RandomStreams {
    fn index_mut(&mut self, part: NodePart) -> &mut Random {
        &mut self.0[part as usize]
    }
}

/// The stage of a node's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Not started. The node sends nothing.
    Idle,
    /// Started without any knowledge. The node waits for the member table of a seed.
    Joining,
    /// A member of the cluster.
    Running,
    /// It has left the cluster and sends nothing.
    Gone,
}

/// Hashes that a node compares with its peers, besides that of the member table.
/// `replication` and `quorum` each write their fields.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StateSummary {
    /// Hash of all writes. 0 if this node does not send deltas.
    pub(crate) state: u64,
    /// Length of the log of applied writes.
    pub(crate) log_end: u64,
    /// Hash of the agreed values. 0 if there are none.
    pub(crate) decided: u64,
}

impl Context {
    pub(crate) fn new(config: &Arc<Config>, start: &Start, now: Time) -> Self {
        Self {
            now,
            config: Arc::clone(config),
            start: *start,
            stage: Stage::Idle,
            random: RandomStreams::new(start.seed),
            members: Members::new(config.pool.is_some()),
            neighbors: Neighbors::new(
                Rings::new(config.neighbors, config.rotate_every).in_zones(config.zones.clone()),
            ),
            reconnect: Reconnect::new(config.seed_nodes.clone()),
            links: PeerLinks::default(),
            summary: StateSummary::default(),
            members_divergence: Divergence::default(),
            state_divergence: Divergence::default(),
            round_trip: Duration::ZERO,
            stall: StallDetector::default(),
            gossip_phase: Duration::ZERO,
            next_gossip: None,
            outputs: VecDeque::new(),
        }
    }

    /// Whether the node takes part in the cluster, or tries to.
    pub(crate) const fn is_started(&self) -> bool {
        matches!(self.stage, Stage::Joining | Stage::Running)
    }

    /// Whether the node has partners, or will have them as soon as it knows a member.
    pub(crate) fn has_neighbors(&self) -> bool {
        self.stage == Stage::Running && self.config.is_sticky()
    }

    /// Sends a message. The connection decides how it names members.
    pub(crate) fn send(&mut self, to: NodeId, channel: Channel, cause: Cause, body: Body) {
        if to == self.start.me {
            return;
        }
        let names = if body.has_no_member_names() { Names::Full } else { self.links.names(to) };
        // Short numbers do not compress, and the attempt would take longer than all other work on the message.
        let is_short = matches!(body, Body::Updates(_)) && names != Names::Full;
        let compression = if is_short { Compression::None } else { self.config.compression };
        self.output(Output::Send { to, channel, cause, message: Message { names, compression, body } });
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
            // The next outputs use the same memory, which is in the processor's cache.
            self.outputs.clear();
            if self.outputs.capacity() > OUTPUTS_KEPT {
                self.outputs = VecDeque::new();
            }
        }
        next
    }

    /// Sends a Hello, which both ends of a connection compare.
    pub(crate) fn send_hello(&mut self, to: NodeId, answer: bool) {
        let hello = Hello {
            answer,
            joining: self.stage == Stage::Joining,
            roster: self.members.roster_hash(),
            members: self.members.hash(),
            state: self.summary.state,
            generation: self.start.generation,
            decided: self.summary.decided,
        };
        self.links.record_sent_hello(to, hello, self.summary.log_end);
        self.send(to, Channel::Stream, Cause::Hello, Body::Hello(hello));
    }

    /// A short hash of the member table and the state. Different data can collide with one salt, but not with every salt.
    pub(crate) fn checksum(&self, salt: u16) -> StateChecksum {
        let state = self.summary.state.wrapping_add(self.summary.decided);
        let salt = u64::from(salt);
        StateChecksum { members: mix2(self.members.hash(), salt) as u16, state: mix2(state, salt) as u16 }
    }

    /// The state of a member as a message to `to` names it: with the member's address if the receiver may not know it.
    pub(crate) fn update(&self, to: NodeId, member: NodeId, state: MemberState) -> Update {
        let in_roster = member.0 < self.links.common_roster(to);
        let address = match member {
            _ if in_roster && !self.members.has_moved(member) || !state.is_member() => None,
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

    /// Sends the goodbye of an expired member to a peer that still has its name or its keys.
    pub(crate) fn resend_leave(&mut self, to: NodeId, member: NodeId) {
        let leave_update = self.update(to, member, self.members.state(member));
        self.send(to, Channel::Stream, Cause::Updates, Body::Updates(vec![leave_update]));
    }

    /// Learns the address in an update, unless the update is from an earlier generation of the member.
    #[inline]
    pub(crate) fn learn_address(&mut self, update: &Update) {
        let Update { member, state, address: Some(address), .. } = *update else { return };
        let is_current = state.generation() >= self.members.state(member).generation();
        if member != self.start.me && is_current && self.members.introduce(member, address) {
            self.output(Output::Introduce { id: member, address });
        }
    }

    /// Up to `count` other members, uniformly at random.
    pub(crate) fn random_members(&mut self, part: NodePart, count: usize) -> Vec<NodeId> {
        random_members(self.start.me, &self.members, count, &mut self.random[part])
    }

    /// The partners that are connected, ascending.
    pub(crate) fn connected_neighbors(&self) -> Vec<NodeId> {
        self.neighbors.iter().filter(|peer| self.links.is_up(*peer)).collect()
    }

    /// The partners of any member, as the rings determine them.
    pub(crate) fn neighbors_of(&self, member: NodeId) -> BTreeSet<NodeId> {
        self.neighbors.neighbors_of(member, &self.members, self.config.pool.as_deref(), self.now)
    }

    /// A random part of a duration. Nodes that start together must not act at the same moments.
    pub(crate) fn random_part_of(&mut self, part: NodePart, whole: Duration) -> Duration {
        whole.mul_f64(self.random[part].random_range(0.0..1.0))
    }

    /// The shortest time from a suspicion to a death, in a cluster of the present size.
    pub(crate) fn shortest_suspicion(&self) -> Duration {
        self.config.shortest_suspicion(self.members.count())
    }

    /// The time that a member gets for a refutation that must cross the cluster.
    pub(crate) fn refutation_timeout(&self) -> Duration {
        self.config.suspicion_timeout(self.members.count()).max(self.shortest_suspicion())
    }

    /// Schedules a gossip round at the next multiple of the gossip interval after `from`, plus this node's phase.
    pub(crate) fn schedule_gossip(&mut self, from: Time) {
        let interval = (self.config.gossip_interval.as_nanos() as u64).max(1);
        let phase = self.gossip_phase.as_nanos() as u64;
        let at = Time(phase + (from.nanos().saturating_sub(phase) / interval + 1) * interval);
        self.next_gossip = Some(self.next_gossip.map_or(at, |next| next.min(at)));
    }
}
