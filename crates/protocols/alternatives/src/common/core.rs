//! Node state shared by the `all-to-all` and `central` baselines and the adapters for gossip libraries.

use std::{sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{
    Channel, Counter, Entry, Event, Key, MessageCategory, NodeId, RejectReason, StartParams, Status,
    StoredState, Time, Value, View, WarmBoot, seeded_rng,
};

use crate::common::{
    BaselineTiming, Deadlines, MAX_MEMBERS, MemberEntry, Outbox, WriteStore, codec::BaselineMessage,
    member_table::MemberTable,
};

/// A node's identity, member list, store and output queue.
#[derive(Debug)]
pub(crate) struct NodeCore<M> {
    pub(crate) start: StartParams,
    pub(crate) timing: BaselineTiming,
    pub(crate) lifecycle: NodeLifecycle,
    pub(crate) member_table: MemberTable,
    pub(crate) writes: WriteStore,
    /// Whether `writes` also stores other nodes' writes.
    pub(crate) stores_all_writes: bool,
    pub(crate) out: Outbox<M>,
    /// Per-member ack and suspicion deadlines. Only used by the baselines.
    pub(crate) deadlines: Deadlines,
    /// Number of writes received, including duplicates.
    pub(crate) received: u64,
}

/// A node's lifecycle state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeLifecycle {
    /// Not started. Sends nothing.
    Idle,
    /// Started, but still waiting for the member list.
    Joining,
    /// Part of the cluster.
    Running,
    /// Has left. Sends nothing.
    Left,
}

impl<M> NodeCore<M> {
    pub(crate) fn new(start: StartParams, timing: BaselineTiming) -> Self {
        Self {
            start,
            timing,
            lifecycle: NodeLifecycle::Idle,
            member_table: MemberTable::default(),
            writes: WriteStore::default(),
            stores_all_writes: true,
            out: Outbox::default(),
            deadlines: Deadlines::default(),
            received: 0,
        }
    }

    /// Starts the node, either from warm-boot state or empty.
    pub(crate) fn begin(&mut self, warm: Option<&Arc<WarmBoot>>) {
        if let Some(warm) = warm {
            self.member_table.load(warm);
            self.writes.load(warm);
        }
        self.lifecycle = if warm.is_some() { NodeLifecycle::Running } else { NodeLifecycle::Joining };

        let StartParams { me, address, generation, .. } = self.start;
        let myself = MemberEntry { generation, status: Status::Alive, address };
        if self.member_table.member(me) != Some(myself) {
            self.member_table.set(me, myself);
        }
    }

    pub(crate) const fn is_started(&self) -> bool {
        matches!(self.lifecycle, NodeLifecycle::Joining | NodeLifecycle::Running)
    }

    /// This node's random offset within the protocol period, which staggers nodes that boot together.
    pub(crate) fn phase(&self) -> Duration {
        self.timing.protocol_period.mul_f64(seeded_rng(self.start.seed).random_range(0.0..1.0))
    }

    /// Whether a message is outdated, because its sender has restarted or left since.
    pub(crate) fn is_outdated(&self, from: NodeId, generation: u32) -> bool {
        self.member_table.member(from).is_some_and(|known| {
            generation < known.generation || (generation == known.generation && known.status == Status::Left)
        })
    }

    /// Updates another member's state, emitting an event if its status or generation changed.
    pub(crate) fn set_member(&mut self, id: NodeId, member: MemberEntry) {
        let before = self.member_table.member(id);
        if id == self.start.me || id.index() >= MAX_MEMBERS || before == Some(member) {
            return;
        }

        self.member_table.set(id, member);
        let same_generation = before.is_some_and(|before| before.generation == member.generation);
        if same_generation && before.is_some_and(|before| before.status == member.status) {
            return;
        }

        let event = match member.status {
            Status::Suspect => Event::Suspected(id),
            Status::Dead => Event::DeclaredDead(id),
            Status::Left => Event::Left(id),
            Status::Alive | Status::Unknown => Event::Alive(id),
        };
        self.out.emit(event);
    }

    /// Moves overdue members from alive to suspect, or from suspect to dead. Returns the newly dead.
    pub(crate) fn expire_deadlines(&mut self, now: Time) -> Vec<NodeId> {
        let mut died = Vec::new();
        while let Some((due, id)) = self.deadlines.pop(now) {
            let Some(member) = self.member_table.member(id) else { continue };
            let suspicion_ends = now + self.timing.suspicion_timeout(self.member_table.alive_count());
            // If the timer fired this late, we were suspended and the member isn't to blame.
            let was_suspended = now.since(due) >= self.timing.ack_timeout();

            match member.status {
                Status::Alive if was_suspended => self.expect_message(id, now),
                Status::Suspect if was_suspended => self.deadlines.set(id, suspicion_ends),
                Status::Alive => {
                    self.set_member(id, member.with(Status::Suspect));
                    self.deadlines.set(id, suspicion_ends);
                }
                Status::Suspect => {
                    self.set_member(id, member.with(Status::Dead));
                    died.push(id);
                }
                Status::Unknown | Status::Dead | Status::Left => {}
            }
        }

        died
    }

    /// Expects a message from this member in the next protocol period.
    pub(crate) fn expect_message(&mut self, id: NodeId, now: Time) {
        self.deadlines.set(id, now + self.timing.protocol_period + self.timing.ack_timeout());
    }

    /// All members except this node.
    pub(crate) fn other_members(&self) -> Vec<(NodeId, MemberEntry)> {
        self.member_table.iter().filter(|(id, _)| *id != self.start.me).collect()
    }

    /// Issues a write, or rejects it if it is too large or there are too many keys.
    pub(crate) fn put(&mut self, request_id: u64, key: Key, value: Value) -> Option<Entry> {
        if let Some(rejection) = RejectReason::check(&key, &value) {
            self.out.emit(Event::Rejected { request_id, rejection });
            return None;
        }

        let entry = self.writes.write(self.start.me, self.start.generation, key, value);
        self.out.emit(match &entry {
            Some(entry) => Event::Wrote { request_id, dot: entry.dot },
            None => Event::Rejected { request_id, rejection: RejectReason::TooManyKeys },
        });
        entry
    }

    /// Rejects a delete as unsupported.
    pub(crate) fn delete(&mut self, request_id: u64) {
        self.out.emit(Event::Rejected { request_id, rejection: RejectReason::Unsupported });
    }

    /// Applies a received write. Returns whether it was new.
    pub(crate) fn apply(&mut self, entry: &Entry) -> bool {
        self.received += 1;
        if RejectReason::check(&entry.key, &entry.value).is_some() {
            return false;
        }

        let new = if entry.dot.writer == self.start.me {
            self.writes.restore(entry, self.start.generation)
        } else {
            self.writes.apply(entry) || self.writes.apply_from_earlier_generation(entry)
        };
        if new {
            self.out.emit(Event::Applied(entry.dot));
        }
        new
    }
}

impl<B> NodeCore<BaselineMessage<B>> {
    /// Sends a message reliably.
    pub(crate) fn send(&mut self, to: NodeId, category: MessageCategory, body: B) {
        let message = BaselineMessage { generation: self.start.generation, body };
        self.out.send(to, Channel::Stream, category, message);
    }

    pub(crate) fn send_datagram(&mut self, to: NodeId, category: MessageCategory, body: B) {
        let message = BaselineMessage { generation: self.start.generation, body };
        self.out.send(to, Channel::Datagram, category, message);
    }
}

impl<M> View for NodeCore<M> {
    fn status(&self, member: NodeId) -> Status {
        self.member_table.member(member).map_or(Status::Unknown, |known| known.status)
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.member_table.member(member).map_or(0, |known| known.generation)
    }

    fn alive(&self) -> usize {
        self.member_table.alive_count()
    }

    fn version(&self, writer: NodeId) -> u64 {
        self.writes.version(writer)
    }

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        Some(self.writes.value_bytes(writer))
    }

    fn stored_state(&self) -> Option<StoredState<'_>> {
        self.stores_all_writes.then(|| self.writes.stored_state())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.received,
            _ => 0,
        }
    }
}
