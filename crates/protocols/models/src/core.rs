use std::{sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{
    Cause, Channel, Counter, Entry, Event, Key, NodeId, RejectReason, Start, Status, StoredContent, Time,
    Value, View, WarmBoot, generator,
};

use crate::{
    codec::BaselineMessage,
    deadlines::Deadlines,
    outbox::Outbox,
    roster::{MAX_MEMBERS, Roster, RosterEntry},
    timing::BaselineTiming,
    writes::Writes,
};

/// The common state of a baseline's node: its identity, the known members, the writes, and its outputs.
#[derive(Debug)]
pub(crate) struct Core<M> {
    pub(crate) start: Start,
    pub(crate) timing: BaselineTiming,
    pub(crate) stage: Stage,
    pub(crate) roster: Roster,
    pub(crate) writes: Writes,
    /// Whether `writes` has those of other nodes too.
    pub(crate) stores_all_writes: bool,
    pub(crate) out: Outbox<M>,
    /// When other members must have answered, or have refuted a suspicion. Only the baselines use it.
    pub(crate) deadlines: Deadlines,
    /// The number of received writes, including known ones.
    pub(crate) received: u64,
}

/// The state of a node's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Not started. Sends nothing.
    Idle,
    /// Started, but without the list of members.
    Joining,
    /// Part of the cluster.
    Running,
    /// Has left. Sends nothing.
    Gone,
}

impl<M> Core<M> {
    pub(crate) fn new(start: Start, timing: BaselineTiming) -> Self {
        Self {
            start,
            timing,
            stage: Stage::Idle,
            roster: Roster::default(),
            writes: Writes::default(),
            stores_all_writes: true,
            out: Outbox::new(),
            deadlines: Deadlines::default(),
            received: 0,
        }
    }

    /// Starts with the common data of a warm boot, or without any data.
    pub(crate) fn begin(&mut self, warm: Option<&Arc<WarmBoot>>) {
        if let Some(warm) = warm {
            self.roster.load(warm);
            self.writes.load(warm);
        }
        self.stage = if warm.is_some() { Stage::Running } else { Stage::Joining };
        let Start { me, address, generation, .. } = self.start;
        let myself = RosterEntry { generation, status: Status::Alive, address };
        if self.roster.member(me) != Some(myself) {
            self.roster.set(me, myself);
        }
    }

    pub(crate) const fn is_started(&self) -> bool {
        matches!(self.stage, Stage::Joining | Stage::Running)
    }

    /// The random offset of this node's actions in the protocol period. Nodes that boot at the same time act
    /// at different times.
    pub(crate) fn phase(&self) -> Duration {
        self.timing.protocol_period.mul_f64(generator(self.start.seed).random_range(0.0..1.0))
    }

    /// Whether a message is outdated, because its sender has restarted or left since.
    pub(crate) fn is_outdated(&self, from: NodeId, generation: u32) -> bool {
        self.roster.member(from).is_some_and(|known| {
            generation < known.generation || (generation == known.generation && known.status == Status::Left)
        })
    }

    /// Sets the state of another member, and reports a changed status.
    pub(crate) fn set_member(&mut self, id: NodeId, member: RosterEntry) {
        let before = self.roster.member(id);
        if id == self.start.me || id.index() >= MAX_MEMBERS || before == Some(member) {
            return;
        }
        self.roster.set(id, member);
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

    /// Suspects each member whose answer is overdue, and declares it dead at the end of the suspicion. Returns the
    /// members that died.
    pub(crate) fn expire_deadlines(&mut self, now: Time) -> Vec<NodeId> {
        let mut died = Vec::new();
        while let Some((due, id)) = self.deadlines.pop(now) {
            let Some(member) = self.roster.member(id) else { continue };
            let suspicion_ends = now + self.timing.suspicion_timeout(self.roster.alive_count());
            // A node that was suspended itself has missed the answers.
            let has_slept = now.since(due) >= self.timing.answer_timeout();
            match member.status {
                Status::Alive if has_slept => self.expect(id, now),
                Status::Suspect if has_slept => self.deadlines.set(id, suspicion_ends),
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

    /// Expects a message of this member in the next protocol period.
    pub(crate) fn expect(&mut self, id: NodeId, now: Time) {
        self.deadlines.set(id, now + self.timing.protocol_period + self.timing.answer_timeout());
    }

    /// All members except this node.
    pub(crate) fn other_members(&self) -> Vec<(NodeId, RosterEntry)> {
        self.roster.iter().filter(|(id, _)| *id != self.start.me).collect()
    }

    /// Makes a write. Refuses it if it is too long, or if there is no room for its key.
    pub(crate) fn put(&mut self, number: u64, key: Key, value: Value) -> Option<Entry> {
        if let Some(rejection) = RejectReason::check(&key, &value) {
            self.out.emit(Event::Rejected { number, rejection });
            return None;
        }
        let entry = self.writes.write(self.start.me, self.start.generation, key, value);
        self.out.emit(match &entry {
            Some(entry) => Event::Wrote { number, dot: entry.dot },
            None => Event::Rejected { number, rejection: RejectReason::TooManyKeys },
        });
        entry
    }

    /// Refuses a delete, because this protocol does not support it.
    pub(crate) fn delete(&mut self, number: u64) {
        self.out.emit(Event::Rejected { number, rejection: RejectReason::Unsupported });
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
            self.writes.apply(entry) || self.writes.apply_earlier(entry)
        };
        if new {
            self.out.emit(Event::Applied(entry.dot));
        }
        new
    }
}

impl<B> Core<BaselineMessage<B>> {
    pub(crate) fn send(&mut self, to: NodeId, channel: Channel, cause: Cause, body: B) {
        self.out.send(to, channel, cause, BaselineMessage { generation: self.start.generation, body });
    }
}

impl<M> View for Core<M> {
    fn status(&self, member: NodeId) -> Status {
        self.roster.member(member).map_or(Status::Unknown, |known| known.status)
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.roster.member(member).map_or(0, |known| known.generation)
    }

    fn alive(&self) -> usize {
        self.roster.alive_count()
    }

    fn version(&self, writer: NodeId) -> u64 {
        self.writes.version(writer)
    }

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        Some(self.writes.value_bytes(writer))
    }

    fn content(&self) -> Option<StoredContent<'_>> {
        self.stores_all_writes.then(|| self.writes.content())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.received,
            _ => 0,
        }
    }
}
