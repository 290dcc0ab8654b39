//! Full state exchanges over TCP (push/pull), used for joins, anti-entropy and reconnects.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{Contact, MessageCategory, NodeId, Random, Time};

use super::{
    Memberlist, MemberlistSettings,
    address::Address,
    member::{ListedMember, State},
    wire::{Accusation, MemberlistMessage, PacketTransport, PushPull, UserState},
};

/// Delay before retrying a join that reached no seed (`retry-interval` in Serf and Consul).
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Bounds on how long a peer stays in `Exchanges::responded`, which is otherwise half the push/pull
/// interval.
const MIN_RESPONSE_WINDOW: Duration = Duration::from_secs(1);
const MAX_RESPONSE_WINDOW: Duration = Duration::from_secs(10);

/// Push/pull timers and outstanding exchanges.
#[derive(Debug, Default)]
pub(super) struct Exchanges {
    push_pull_at: Time,
    /// Whether `push_pull_at` only marks the end of memberlist's initial random stagger, after which it
    /// waits a full interval.
    skips_next: bool,
    /// `None` if reconnecting is disabled.
    reconnect_at: Option<Time>,
    /// `None` if rejoining is disabled.
    rejoin_at: Option<Time>,
    /// Exchanges that are awaiting a response.
    open: BTreeMap<NodeId, PushPullPurpose>,
    /// Peers that we recently responded to, with the time and their generation. Another table from one
    /// of them is treated as a response.
    ///
    /// When two nodes start a push/pull with each other at once, each mistakes the other's request for
    /// the response. Without this, they would then respond to each other's responses forever.
    responded: BTreeMap<NodeId, (Time, Option<u32>)>,
    seeds: Vec<Address>,
    /// Seeds that the current join hasn't contacted yet.
    untried: VecDeque<Address>,
    /// Whether any seed has responded.
    has_joined: bool,
    retry_join_at: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PushPullPurpose {
    Join,
    /// Anti-entropy between two live members.
    Periodic,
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

    /// Sets the seeds of a warm-booted node, which has already joined.
    pub(super) fn set_joined_seeds(&mut self, seeds: &[NodeId]) {
        self.seeds = seeds.iter().copied().map(Address::first).collect();
        self.has_joined = true;
    }

    /// Makes the first timer expiry start the interval instead of a push/pull.
    pub(super) const fn skip_first_push_pull(&mut self) {
        self.skips_next = true;
    }

    pub(super) fn next(&self) -> Option<Time> {
        let others = [self.reconnect_at, self.rejoin_at, self.retry_join_at];
        others.into_iter().flatten().chain([self.push_pull_at]).min()
    }
}

/// Picks a random time within a timer's first interval, or `None` if a zero interval disables it.
fn first_tick(now: Time, interval: Duration, random: &mut Random) -> Option<Time> {
    if interval.is_zero() {
        return None;
    }
    Some(now + interval.mul_f64(random.random()))
}

impl Memberlist {
    /// Joins by contacting each seed in turn.
    pub(super) fn join(&mut self, now: Time, seeds: Vec<Contact>) {
        self.exchanges.seeds = self.without_self(seeds).collect();
        self.contact_seeds(now);
    }

    fn contact_seeds(&mut self, now: Time) {
        self.exchanges.retry_join_at = None;
        self.exchanges.untried = self.exchanges.seeds.iter().copied().collect();
        self.contact_next_seed(now);
    }

    fn contact_next_seed(&mut self, now: Time) {
        while let Some(seed) = self.exchanges.untried.pop_front() {
            if seed.id() != self.start.me && !self.exchanges.open.contains_key(&seed.id()) {
                return self.start_push_pull(seed, PushPullPurpose::Join);
            }
        }

        if self.exchanges.has_joined {
            if self.config.serf {
                self.announce_join(now);
            }
        } else if !self.exchanges.seeds.is_empty() {
            self.exchanges.retry_join_at = Some(now + RETRY_INTERVAL);
        }
    }

    /// Starts the exchanges that are due.
    pub(super) fn exchange(&mut self, now: Time) {
        if self.is_blocked {
            return;
        }

        if self.exchanges.retry_join_at.is_some_and(|at| at <= now) {
            self.contact_seeds(now);
        }

        if self.exchanges.push_pull_at <= now {
            self.exchanges.push_pull_at =
                now + self.config.scaled_push_pull_interval(self.table.unreaped_count());
            if !std::mem::take(&mut self.exchanges.skips_next) {
                let is_peer = |id, state| id != self.start.me && state == State::Alive;
                for peer in self.table.choose(self.config.member_selection, 1, &mut self.random, is_peer) {
                    self.start_push_pull(self.table.address(peer), PushPullPurpose::Periodic);
                }
            }
        }

        if self.exchanges.reconnect_at.is_some_and(|at| at <= now) {
            self.exchanges.reconnect_at = Some(now + self.config.reconnect_interval);
            self.reconnect();
        }

        if self.exchanges.rejoin_at.is_some_and(|at| at <= now) {
            self.exchanges.rejoin_at = Some(now + self.config.rejoin_interval);
            self.contact_seeds(now);
        }
    }

    /// Tries to reconnect to every member that failed or left, or with Serf to one random failed member.
    ///
    /// Serf scales the probability so that the cluster as a whole tries each member about once per
    /// interval.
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
        let category = match purpose {
            PushPullPurpose::Join => MessageCategory::Hello,
            PushPullPurpose::Periodic => MessageCategory::Members,
            PushPullPurpose::Reconnect => MessageCategory::Reconnect,
        };
        self.push(peer, purpose != PushPullPurpose::Periodic, category);
    }

    fn push(&mut self, peer: Address, joins: bool, category: MessageCategory) {
        let user = if self.config.serf {
            UserState::Serf(self.serf.state())
        } else {
            let values = self.user_messages.state();
            self.oversized_states += u64::from(values.is_oversized());
            UserState::Application(values)
        };
        let state = PushPull { joins, members: self.table.list(), user };
        self.send(
            peer,
            PacketTransport::Stream,
            category,
            vec![MemberlistMessage::PushPull(Arc::new(state))],
        );
    }

    /// Abandons an exchange that got no response.
    pub(super) fn handle_failed_exchange(&mut self, now: Time, peer: NodeId) {
        if self.exchanges.open.remove(&peer) == Some(PushPullPurpose::Join) {
            self.contact_next_seed(now);
        }
    }

    pub(super) fn handle_push_pull(&mut self, now: Time, from: NodeId, state: &PushPull) {
        let purpose = self.exchanges.open.remove(&from);
        let interval = self.config.scaled_push_pull_interval(self.table.unreaped_count());
        let response_window = (interval / 2).clamp(MIN_RESPONSE_WINDOW, MAX_RESPONSE_WINDOW);
        let responded = &mut self.exchanges.responded;
        responded.retain(|_, (at, _)| now.since(*at) < response_window);

        // A table from another generation of the peer is a new request, because the peer has restarted.
        let sender = state.members.iter().find(|record| record.id() == from);
        let generation = sender.map(|record| record.member.generation());
        let is_response = responded.get(&from).is_some_and(|(_, responded)| *responded == generation);
        if purpose.is_none() && !is_response {
            responded.insert(from, (now, generation));
            self.push(
                self.table.address(from),
                state.joins,
                if state.joins { MessageCategory::Hello } else { MessageCategory::Members },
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
            UserState::Application(writes) => self.merge_values(writes),
        }

        if purpose == Some(PushPullPurpose::Join) {
            self.exchanges.has_joined = true;
            self.contact_next_seed(now);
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
            // The peer may be wrong, so only suspect the member and give it a chance to refute.
            State::Dead | State::Suspect => {
                self.suspect(now, Accusation { incarnation, node, from: self.start.me });
            }
            State::Reaped | State::Unknown => {}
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
