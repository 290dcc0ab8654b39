//! The first messages on a connection: both ends send a Hello with hashes, and then send what the other end lacks.

use std::{iter::repeat, time::Duration};

use rand::seq::IndexedRandom;
use rumormill_protocol::{Cause, Channel, Contact, NodeId, Output, Status};

use crate::{
    membership::MemberState,
    node::{Node, NodePart, SEED_GRACE, Stage},
    replication::HelloOutcome,
    util::limits::MEMBERS_PER_MESSAGE,
    wire::{Body, Hello, Update},
};

impl Node {
    pub(super) fn handle_hello(&mut self, from: NodeId, theirs: &Hello) {
        if theirs.joining && self.cx.members.has_expired(from) {
            self.cx.resend_leave(from, from);
        }
        let joins = theirs.joining || self.cx.stage == Stage::Joining;
        let was_apart = self.cx.members.status(from) != Status::Alive;
        let recent_only =
            !joins && !was_apart && self.replication.strategy.needs_recent_only(&mut self.cx, theirs.state);
        let roster_len = self.cx.members.roster_len();
        let mut sent = self.cx.links.accept_hello(from, theirs, roster_len);
        if sent.is_none() && !theirs.answer && self.cx.links.is_up(from) {
            self.cx.send_hello(from, true);
            sent = self.cx.links.accept_hello(from, theirs, roster_len);
        }
        if let Some((mine, log_end)) = sent {
            if mine.members != theirs.members && self.decide_table_transfer(from, joins) {
                self.send_members(from);
            }
            let equal_at = (mine.state == theirs.state).then_some(log_end);
            let hello_outcome = HelloOutcome { peer: from, equal_at, recent_only };
            self.replication.strategy.hello_exchanged(
                &mut self.replication.replica,
                &mut self.cx,
                hello_outcome,
            );
            // Both ends see that the tables are equal, and one offer is enough.
            if mine.members == theirs.members && self.cx.start.me < from {
                self.offer_names(from);
            }
        }
        if theirs.decided != self.cx.summary.decided {
            self.quorum.send_chosen(&mut self.cx, from);
        }
        self.replication.end_recovery_if_equal(&mut self.cx, theirs);
    }

    /// Applies updates. A seed node tells a returning node in this way that its last goodbye has expired.
    pub(super) fn handle_updates(&mut self, from: NodeId, updates: &[Update]) {
        let cx = &mut self.cx;
        let is_own_expiry = |update: &Update| {
            update.member == cx.start.me
                && update.state.generation() + 1 == cx.start.generation
                && Duration::from_millis(update.age_ms.into()) >= cx.config.expire_after
        };
        if cx.stage == Stage::Joining && updates.iter().any(is_own_expiry) {
            self.replication.confirm_expiry(cx);
        }
        self.membership.apply_updates(cx, from, updates);
    }

    /// Sends the whole member table. Members of a common roster need no names.
    pub(super) fn send_members(&mut self, to: NodeId) {
        self.cx.links.take_table_hash(to);
        let common = self.cx.links.common_roster(to);
        let members = &self.cx.members;
        let end = common.min(members.numbers());
        let dense = (0..end).step_by(MEMBERS_PER_MESSAGE).map(|first| {
            let mut dense = members.states(first..end.min(first + MEMBERS_PER_MESSAGE as u32));
            // A goodbye needs its age, so it is among the updates.
            for state in dense.iter_mut().filter(|state| state.status() == Status::Left) {
                *state = MemberState::UNKNOWN;
            }
            Body::Members { first, more: true, dense, updates: Vec::new() }
        });
        let moved = members.moved_members().chain(members.recently_left()).filter(|member| member.0 < common);
        let others =
            moved.map(|member| (member, members.state(member))).chain(members.known_from(NodeId(common)));
        let others: Vec<Update> = others
            .filter(|(member, _)| members.is_listed(*member))
            .map(|(member, state)| self.cx.update(to, member, state))
            .collect();
        let named = others.chunks(MEMBERS_PER_MESSAGE).map(|updates| {
            let updates = updates.to_vec();
            Body::Members { first: 0, more: true, dense: Vec::new(), updates }
        });
        let mut messages: Vec<Body> = dense.chain(named).collect();
        if let Some(Body::Members { more, .. }) = messages.last_mut() {
            *more = false;
        }
        for body in messages {
            self.cx.send(to, Channel::Stream, Cause::Members, body);
        }
    }

    /// Takes in a part of a peer's member table.
    pub(super) fn handle_members(
        &mut self,
        from: NodeId,
        first: u32,
        dense: &[MemberState],
        updates: &[Update],
    ) {
        let cx = &mut self.cx;
        let end = first.saturating_add(u32::try_from(dense.len()).unwrap_or(u32::MAX));
        let known = cx.members.states(first..end).into_iter().chain(repeat(MemberState::UNKNOWN));
        for ((member, reported), known) in (first..end).map(NodeId).zip(dense).zip(known) {
            // Most states are known already. This node always looks at its own state, and at members that may have expired.
            let needs_answer = member == cx.start.me || known.status() == Status::Left;
            if *reported > known || needs_answer && *reported != MemberState::UNKNOWN {
                self.membership.apply_table(cx, from, Update::new(member, *reported));
            }
        }
        for update in updates {
            cx.learn_address(update);
            self.membership.apply_table(cx, from, *update);
        }
    }

    /// The last part of a peer's member table has arrived.
    /// The peer sent it because gossip does not repair the difference, so this node answers with its own table.
    pub(super) fn finish_members(&mut self, from: NodeId) {
        if self.cx.links.take_table_hash(from).is_some_and(|theirs| theirs != self.cx.members.hash()) {
            self.send_members(from);
        }
        if self.cx.stage == Stage::Joining {
            self.complete_join();
        }
    }

    /// Starts a join. A new node dials one random seed first, so that the seeds share the work.
    /// A restarted node dials all of them, because some may have restarted with it and know nothing.
    pub(super) fn join(&mut self, seeds: &[Contact]) {
        self.begin(Stage::Joining);
        let cx = &mut self.cx;
        let me = cx.start.me;
        for seed in seeds.iter().filter(|seed| seed.id != me) {
            self.seeds.push(seed.id);
            cx.reconnect.add_seed(seed.id);
            cx.output(Output::Introduce { id: seed.id, address: seed.address });
        }
        if cx.start.generation > 0 {
            self.dial_seeds();
        } else if let Some(&first) = self.seeds.choose(&mut cx.random[NodePart::Membership]) {
            cx.output(Output::Connect(first));
            self.seeds_due = Some(cx.now + cx.config.probe_timeout);
        }
    }

    pub(super) fn dial_seeds(&mut self) {
        self.seeds_due = None;
        for &seed in &self.seeds {
            self.cx.output(Output::Connect(seed));
        }
    }

    /// A seed has sent its member table, so this node is a member now. It releases its seeds to make room for other new nodes.
    fn complete_join(&mut self) {
        self.cx.stage = Stage::Running;
        for seed in self.seeds.clone() {
            self.cx.output(Output::Disconnect(seed));
        }
        self.seeds_due = Some(self.cx.now + SEED_GRACE);
        if self.cx.has_neighbors() {
            self.cx.neighbors.recompute_soon(self.cx.now);
        }
    }

    /// Pings the seeds while this node joins. A connection may have ended at the other end alone. Only a message shows that.
    pub(super) fn ping_seeds(&mut self) {
        if self.cx.stage != Stage::Joining {
            return;
        }
        for &seed in &self.seeds {
            if self.cx.links.is_up(seed) {
                self.membership.ping(&mut self.cx, seed, Channel::Datagram, 0, Cause::Probe);
            }
        }
    }

    /// Releases the seeds, except for those that still send writes.
    pub(super) fn release_seeds(&mut self) {
        let seeds = std::mem::take(&mut self.seeds);
        let (sending, idle): (Vec<_>, Vec<_>) =
            seeds.into_iter().partition(|seed| self.replication.replica.receives_from(&self.cx, *seed));
        for seed in idle {
            self.cx.output(Output::Release(seed));
        }
        self.seeds_due = (!sending.is_empty()).then(|| self.cx.now + SEED_GRACE);
        self.seeds = sending;
    }
}
