use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{Cause, Contact, NodeId, Random, Time};

use super::{
    Memberlist, MemberlistSettings,
    address::Address,
    member::State,
    message::{Accusation, MemberlistMessage},
    packet::PacketTransport,
    state::{ListedMember, PushPull, UserState},
};

/// The time until a node that reached no seed tries all of them again (`retry-interval` of Serf and Consul).
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// After an answer to a peer, another table from this peer counts as an answer, not as a request. This lasts for
/// half of the time between two push/pulls, within these limits.
const ANSWERED_MIN: Duration = Duration::from_secs(1);
const ANSWERED_MAX: Duration = Duration::from_secs(10);

/// The exchanges of complete tables over TCP (push/pull).
#[derive(Debug, Default)]
pub(super) struct Exchanges {
    push_pull_at: Time,
    /// Whether `push_pull_at` only begins the first interval, without a push/pull.
    /// memberlist first waits for a random time. Then it computes the interval from the size of the cluster.
    skips_next: bool,
    /// `None` without attempts to reconnect.
    reconnect_at: Option<Time>,
    /// `None` if the node never joins again.
    rejoin_at: Option<Time>,
    /// The peers that have not answered.
    open: BTreeMap<NodeId, PushPullPurpose>,
    /// The peers that this node has answered, with the time and the peer's generation.
    /// If two nodes start a push/pull with each other at the same time, each takes the other's request for the answer.
    /// Without this list, they would then answer each other's answers forever.
    answered: BTreeMap<NodeId, (Time, Option<u32>)>,
    /// The seeds through which this node joins, and those that it has not asked.
    seeds: Vec<Address>,
    unasked: VecDeque<Address>,
    /// Whether a seed has answered.
    has_joined: bool,
    join_again_at: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PushPullPurpose {
    Join,
    /// A regular push/pull between two live members.
    Regular,
    /// An attempt to reconnect to a failed member.
    Reconnect,
}

impl Exchanges {
    pub(super) fn begin(
        &mut self,
        now: Time,
        push_pull_at: Time,
        config: &MemberlistSettings,
        random: &mut Random,
    ) {
        self.push_pull_at = push_pull_at;
        self.reconnect_at = first_tick(now, config.reconnect_interval, random);
        self.rejoin_at = first_tick(now, config.rejoin_interval, random);
    }

    /// Sets the seeds of a node that is a member from the start.
    pub(super) fn set_joined_seeds(&mut self, seeds: &[NodeId]) {
        self.seeds = seeds.iter().copied().map(Address::first).collect();
        self.has_joined = true;
    }

    /// Skips the push/pull at the first due time, which then only begins the first interval.
    pub(super) const fn skip_first_push_pull(&mut self) {
        self.skips_next = true;
    }

    pub(super) fn next(&self) -> Option<Time> {
        let others = [self.reconnect_at, self.rejoin_at, self.join_again_at];
        others.into_iter().flatten().chain([self.push_pull_at]).min()
    }
}

/// Draws a time within the first interval of a timer. `None` for an interval of zero, which switches the timer off.
fn first_tick(now: Time, interval: Duration, random: &mut Random) -> Option<Time> {
    if interval.is_zero() {
        return None;
    }
    Some(now + interval.mul_f64(random.random()))
}

impl Memberlist {
    /// Joins through these seeds, one after the other.
    pub(super) fn join(&mut self, now: Time, seeds: Vec<Contact>) {
        self.exchanges.seeds = self.without_self(seeds).collect();
        self.ask_seeds(now);
    }

    fn ask_seeds(&mut self, now: Time) {
        self.exchanges.join_again_at = None;
        self.exchanges.unasked = self.exchanges.seeds.iter().copied().collect();
        self.ask_next_seed(now);
    }

    fn ask_next_seed(&mut self, now: Time) {
        while let Some(seed) = self.exchanges.unasked.pop_front() {
            if seed.id() != self.start.me && !self.exchanges.open.contains_key(&seed.id()) {
                return self.start_push_pull(seed, PushPullPurpose::Join);
            }
        }
        if self.exchanges.has_joined {
            if self.config.serf {
                self.announce_join(now);
            }
        } else if !self.exchanges.seeds.is_empty() {
            self.exchanges.join_again_at = Some(now + RETRY_INTERVAL);
        }
    }

    /// Starts the exchanges that are due.
    pub(super) fn exchange(&mut self, now: Time) {
        if self.is_blocked {
            return;
        }
        if self.exchanges.join_again_at.is_some_and(|at| at <= now) {
            self.ask_seeds(now);
        }
        if self.exchanges.push_pull_at <= now {
            self.exchanges.push_pull_at = now + self.config.push_pull_every(self.table.listed());
            if !std::mem::take(&mut self.exchanges.skips_next) {
                let is_peer = |id, state| id != self.start.me && state == State::Alive;
                for peer in self.table.choose(self.config.member_selection, 1, &mut self.random, is_peer) {
                    self.start_push_pull(self.table.address(peer), PushPullPurpose::Regular);
                }
            }
        }
        if self.exchanges.reconnect_at.is_some_and(|at| at <= now) {
            self.exchanges.reconnect_at = Some(now + self.config.reconnect_interval);
            self.reconnect();
        }
        if self.exchanges.rejoin_at.is_some_and(|at| at <= now) {
            self.exchanges.rejoin_at = Some(now + self.config.rejoin_interval);
            self.ask_seeds(now);
        }
    }

    /// Tries to reconnect. Without Serf, a node tries every member that failed or left.
    /// Serf tries a random failed member, with a probability such that all nodes together try each failed member
    /// about once per interval.
    fn reconnect(&mut self) {
        if !self.config.serf {
            let gone: Vec<NodeId> = self.table.gone_members().collect();
            for member in gone {
                self.start_push_pull(self.table.address(member), PushPullPurpose::Reconnect);
            }
            return;
        }
        let failed: Vec<NodeId> = self.table.failed_members().collect();
        if failed.is_empty() {
            return;
        }
        let probability = failed.len() as f64 / self.table.up_count().max(1) as f64;
        if self.random.random_range(0.0..1.0) <= probability {
            let member = failed[self.random.random_range(0..failed.len())];
            self.start_push_pull(self.table.address(member), PushPullPurpose::Reconnect);
        }
    }

    fn start_push_pull(&mut self, peer: Address, purpose: PushPullPurpose) {
        let node = peer.id();
        if node == self.start.me || self.exchanges.open.contains_key(&node) {
            return;
        }
        self.exchanges.open.insert(node, purpose);
        let cause = match purpose {
            PushPullPurpose::Join => Cause::Hello,
            PushPullPurpose::Regular => Cause::Members,
            PushPullPurpose::Reconnect => Cause::Reconnect,
        };
        self.push(peer, purpose != PushPullPurpose::Regular, cause);
    }

    fn push(&mut self, peer: Address, joins: bool, cause: Cause) {
        let user = if self.config.serf {
            UserState::Serf(self.serf.state())
        } else {
            UserState::Program(self.user_messages.recent())
        };
        let state = PushPull { joins, members: self.table.list(), user };
        self.send(peer, PacketTransport::Stream, cause, vec![MemberlistMessage::PushPull(Arc::new(state))]);
    }

    /// Handles a peer that did not answer.
    pub(super) fn handle_failed_exchange(&mut self, now: Time, peer: NodeId) {
        if self.exchanges.open.remove(&peer) == Some(PushPullPurpose::Join) {
            self.ask_next_seed(now);
        }
    }

    pub(super) fn handle_push_pull(&mut self, now: Time, from: NodeId, state: &PushPull) {
        let purpose = self.exchanges.open.remove(&from);
        let interval = self.config.push_pull_every(self.table.listed());
        let answered_for = (interval / 2).clamp(ANSWERED_MIN, ANSWERED_MAX);
        let answered = &mut self.exchanges.answered;
        answered.retain(|_, (at, _)| now.since(*at) < answered_for);
        // A table from another generation of the peer is a new request, because the peer has restarted.
        let sender = state.members.iter().find(|record| record.id() == from);
        let generation = sender.map(|record| record.member.generation());
        let is_answer = answered.get(&from).is_some_and(|(_, answered)| *answered == generation);
        if purpose.is_none() && !is_answer {
            answered.insert(from, (now, generation));
            self.push(
                self.table.address(from),
                state.joins,
                if state.joins { Cause::Hello } else { Cause::Members },
            );
        }
        if let UserState::Serf(serf) = &state.user {
            self.serf.witness(serf.clock.saturating_sub(1));
        }
        for listed in &state.members {
            self.merge(now, *listed);
        }
        match &state.user {
            UserState::Serf(serf) => {
                if purpose == Some(PushPullPurpose::Join) {
                    self.serf.ignore_events_before(serf.event_clock);
                }
                self.serf.witness_event(serf.event_clock.saturating_sub(1));
                for event in &serf.events {
                    self.handle_event(Arc::clone(event), false);
                }
            }
            UserState::Program(messages) => {
                for message in messages {
                    self.handle_user_message(Arc::clone(message), false);
                }
            }
        }
        if purpose == Some(PushPullPurpose::Join) {
            self.exchanges.has_joined = true;
            self.ask_next_seed(now);
        }
    }

    fn merge(&mut self, now: Time, listed: ListedMember) {
        let ListedMember { address, member } = listed;
        let node = address.id();
        if self.member(node) == member && member.state() == State::Alive {
            return;
        }
        let incarnation = member.incarnation();
        match member.state() {
            State::Alive => self.handle_alive(now, incarnation, address, member.generation()),
            State::Left => self.declare_dead(now, Accusation { incarnation, node, from: node }),
            // The peer can be wrong. So the member is only suspected here, and can refute the suspicion.
            State::Dead | State::Suspect => {
                self.suspect(now, Accusation { incarnation, node, from: self.start.me });
            }
            State::Forgotten | State::Unknown => {}
        }
        if !self.config.serf {
            return;
        }
        // Serf does not gossip intents that it gets by push/pull.
        if listed.has_left() {
            self.handle_leave(now, u64::from(member.time) + 1, node);
        } else {
            self.handle_join(now, member.time.into(), node);
        }
    }
}
