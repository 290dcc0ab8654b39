//! The `heartbeats` protocol.
//!
//! Every node sends heartbeats to all others and suspects members that fall silent. Writes spread along
//! a binary tree, and periodic anti-entropy repairs any gaps.

use std::{
    borrow::Cow,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_protocol::{
    Channel, ClusterShape, Command, ConnectionEvent, Dot, Entry, Event, NodeId, Output, Protocol,
    ProtocolSpec, RejectReason, StartParams, Status, StoredState, Time, Transport, View, WriteMetadata,
};

use super::{
    bug::{Bug, CodeChange, HeartbeatSettings},
    message::{HeartbeatMessage, HeartbeatWrite},
};

/// Maximum number of writes in an anti-entropy response.
const MAX_RESPONSE_WRITES: usize = 20;

/// With the `expires-writes` bug, anti-entropy skips writes older than this.
const EXPIRY: Duration = Duration::from_secs(10);
/// The number of heartbeat intervals of silence after which a member is suspected.
const SUSPECT_AFTER_PERIODS: u32 = 3;
/// The number of heartbeat intervals of silence after which a suspect is declared dead.
const DEAD_AFTER_PERIODS: u32 = 6;
/// The lower bits of a write's counter. The bits above them hold the writer's generation.
const COUNTER_BITS: u32 = 32;

pub(crate) struct Heartbeats {
    start: StartParams,
    settings: HeartbeatSettings,
    /// The time of the next heartbeat. `None` before the start and after a leave.
    next: Option<Time>,
    /// Sequence number of the last heartbeat.
    number: u32,
    /// Seed nodes that have not responded yet.
    seeds: Vec<NodeId>,
    members: BTreeMap<NodeId, Member>,
    /// Stored writes and their arrival times. Counters are contiguous within each generation of a writer.
    writes: BTreeMap<Dot, (Time, HeartbeatWrite)>,
    /// The last anti-entropy peer.
    last_peer: NodeId,
    outputs: VecDeque<Output<HeartbeatMessage>>,
}

struct Member {
    status: Status,
    generation: u32,
    /// Sequence number of the last heartbeat.
    number: u32,
    heard_at: Time,
}

impl ProtocolSpec for Heartbeats {
    const NAME: &'static str = "heartbeats";
    type Settings = HeartbeatSettings;

    fn config(settings: &HeartbeatSettings, _: &ClusterShape) -> HeartbeatSettings {
        settings.clone()
    }
}

impl Protocol for Heartbeats {
    type Config = HeartbeatSettings;
    type Message = HeartbeatMessage;

    const TRANSPORT: Transport = Transport::UdpAndTcp;

    fn new(settings: &HeartbeatSettings, start: &StartParams, _: Time) -> Self {
        Self {
            start: *start,
            settings: settings.clone(),
            next: None,
            number: 0,
            seeds: Vec::new(),
            members: BTreeMap::new(),
            writes: BTreeMap::new(),
            last_peer: start.me,
            outputs: VecDeque::new(),
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::WarmBoot(warm) => {
                for contact in &warm.members {
                    let member = Member { status: Status::Alive, generation: 0, number: 0, heard_at: now };
                    self.members.insert(contact.id, member);
                }
                for entry in &warm.entries {
                    let write = (entry.dot, entry.key.clone(), entry.value.clone());
                    self.writes.insert(entry.dot, (now, write));
                }
                self.begin(now);
            }
            Command::Join { seeds } => {
                self.seeds = seeds.iter().map(|seed| seed.id).filter(|seed| *seed != self.start.me).collect();
                self.begin(now);
                self.join();
            }
            Command::Leave => {
                self.send_to_others(&HeartbeatMessage::Leave(self.start.generation));
                self.next = None;
            }
            Command::Put { request_id, key, value } => {
                let writer = self.start.me;
                let generation = u64::from(self.start.generation);
                let dot = Dot { writer, counter: self.version(writer).max(generation << COUNTER_BITS) + 1 };
                self.outputs.push_back(Output::Event(Event::Wrote { request_id, dot }));
                self.store(now, (dot, key.clone(), value.clone()));
                self.forward(&(dot, key, value));
            }
            Command::Delete { request_id, .. } => {
                let rejection = RejectReason::Unsupported;
                self.outputs.push_back(Output::Event(Event::Rejected { request_id, rejection }));
            }
            _ => {}
        }
    }

    fn handle_connection_event(&mut self, _: Time, _: NodeId, _: ConnectionEvent) {}

    fn handle_message(&mut self, now: Time, from: NodeId, message: HeartbeatMessage) {
        if self.next.is_none() && self.settings.bug != Bug::LosesTimer {
            return;
        }

        match message {
            HeartbeatMessage::Alive(generation, number) => {
                let is_new = !self.members.contains_key(&from);
                if !(is_new && self.settings.bug == Bug::IgnoresNewcomers) {
                    self.handle_heartbeat(now, from, generation, number);
                }
            }
            HeartbeatMessage::Ping => self.send(from, self.heartbeat()),
            HeartbeatMessage::Accuse(member) => self.handle_accusation(member),
            HeartbeatMessage::Leave(generation) => {
                if self.generation_of(from) <= generation {
                    self.set_status(from, Status::Left);
                }
            }
            HeartbeatMessage::Join(generation) => {
                self.handle_heartbeat(now, from, generation, 0);
                self.send(from, HeartbeatMessage::Members(self.list()));
            }
            HeartbeatMessage::Members(generations) => {
                self.seeds.retain(|seed| *seed != from);
                for (member, generation) in generations {
                    if !self.members.contains_key(&member) {
                        self.handle_heartbeat(now, member, generation, 0);
                    }
                }
                self.request_writes(from);
            }
            HeartbeatMessage::Write(write) => {
                if self.try_store(now, &write) {
                    self.forward(&write);
                }
            }
            HeartbeatMessage::Digest(versions) => self.send_missing(now, from, &versions),
            HeartbeatMessage::Missing(mut writes) => {
                if self.settings.bug == Bug::KeepsOldValue {
                    self.put_old_values_into(&mut writes);
                }
                let stored = writes.iter().filter(|write| self.try_store(now, write)).count();
                if stored > 0 {
                    // The response may have been truncated, so request more.
                    self.request_writes(from);
                }
            }
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        let Some(due) = self.next.filter(|due| *due <= now) else { return };
        let period = self.settings.heartbeat_interval;
        let was_paused = now - due > period;
        if was_paused && self.settings.bug == Bug::LosesTimer {
            self.next = None;
            return;
        }

        self.next = Some(if was_paused { now } else { due } + period);
        if was_paused {
            // We missed heartbeats while paused, so restart all timeouts to avoid false suspicions.
            for member in self.members.values_mut() {
                member.heard_at = now;
            }
        }

        self.detect_failures(now);
        self.number += 1;
        self.send_to_others(&self.heartbeat());
        if self.settings.bug != Bug::JoinsOnce {
            self.join();
        }
        self.sync_with_next_peer();
    }

    fn poll_output(&mut self) -> Option<Output<HeartbeatMessage>> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.next
    }

    fn view(&self) -> &dyn View {
        self
    }
}

/// Membership.
impl Heartbeats {
    fn begin(&mut self, now: Time) {
        // Stagger nodes that start at the same time.
        let mut phase = self.start.seed as f64 / u64::MAX as f64;
        if self.settings.change == CodeChange::OtherPhases {
            phase = 1.0 - phase;
        }
        self.next = Some(now + self.settings.heartbeat_interval.mul_f64(phase));
        let generation = self.start.generation;
        let myself = Member { status: Status::Alive, generation, number: 0, heard_at: now };
        self.members.insert(self.start.me, myself);
    }

    const fn heartbeat(&self) -> HeartbeatMessage {
        HeartbeatMessage::Alive(self.start.generation, self.number)
    }

    /// Sends a join request to every seed that hasn't responded yet.
    fn join(&mut self) {
        for seed in self.seeds.clone() {
            self.send(seed, HeartbeatMessage::Join(self.start.generation));
        }
    }

    /// The members that a new node must know, with their generations.
    fn list(&self) -> BTreeMap<NodeId, u32> {
        let mut list = BTreeMap::new();
        for (id, member) in &self.members {
            let is_live = member.status == Status::Alive;
            if is_live || member.status != Status::Left && self.settings.bug != Bug::ListsOnlyLive {
                list.insert(*id, member.generation);
            }
        }
        list
    }

    /// Suspects silent members, and later declares them dead.
    fn detect_failures(&mut self, now: Time) {
        let period = self.settings.heartbeat_interval;
        for id in self.other_members() {
            let Some(member) = self.members.get_mut(&id) else { continue };
            let silence = now - member.heard_at;
            match member.status {
                Status::Suspect if silence > DEAD_AFTER_PERIODS * period => {
                    self.set_status(id, Status::Dead);
                    self.send_to_others(&HeartbeatMessage::Accuse(id));
                    let next = self.other_members().into_iter().find(|other| *other > id);
                    if let Some(next) = next
                        && self.settings.bug == Bug::BlamesNeighbor
                    {
                        self.set_status(next, Status::Dead);
                    }
                }
                Status::Alive | Status::Suspect if silence > SUSPECT_AFTER_PERIODS * period => {
                    if self.settings.bug == Bug::AsksForEver {
                        member.heard_at = now;
                    }
                    self.set_status(id, Status::Suspect);
                    self.send(id, HeartbeatMessage::Ping);
                }
                _ => {}
            }
        }

        let others = self.other_members();
        let is_alone = others.iter().all(|other| self.status(*other) == Status::Dead);
        if is_alone && !others.is_empty() && self.settings.bug == Bug::StopsAlone {
            self.next = None;
        }
    }

    fn handle_heartbeat(&mut self, now: Time, id: NodeId, mut generation: u32, number: u32) {
        let known = self.members.get(&id).map(|member| (member.status, member.generation));
        if let Some((status, known)) = known {
            let is_old = generation < known || generation == known && status == Status::Left;
            let is_ignored = match self.settings.bug {
                Bug::IgnoresRestarts => status == Status::Dead,
                Bug::BuriesLeavers => status == Status::Left,
                Bug::LosesRefutation => status != Status::Alive && generation == known,
                Bug::IgnoresLowerNumbers => number < self.members[&id].number,
                _ => false,
            };
            if is_old || is_ignored {
                return;
            }
            if self.settings.bug == Bug::MissesQuickRestarts && status == Status::Alive {
                generation = known;
            }
        }

        self.members.insert(id, Member { status: Status::Alive, generation, number, heard_at: now });
        if known != Some((Status::Alive, generation)) {
            self.outputs.push_back(Output::Event(Event::Alive(id)));
        }
    }

    /// Accepts another node's claim that `member` is dead, but only if we already suspect it.
    fn handle_accusation(&mut self, member: NodeId) {
        if member == self.start.me && self.settings.bug == Bug::StopsWhenAccused {
            self.next = None;
        }
        let status = self.status(member);
        let trusts_accuser = self.settings.bug == Bug::BelievesAccuser && status == Status::Alive;
        if member != self.start.me && (status == Status::Suspect || trusts_accuser) {
            self.set_status(member, Status::Dead);
        }
    }

    fn set_status(&mut self, id: NodeId, status: Status) {
        let Some(member) = self.members.get_mut(&id).filter(|member| member.status != status) else { return };
        member.status = status;
        self.outputs.push_back(Output::Event(match status {
            Status::Suspect => Event::Suspected(id),
            Status::Dead => Event::DeclaredDead(id),
            Status::Left => Event::Left(id),
            Status::Alive | Status::Unknown => Event::Alive(id),
        }));
    }

    /// All other members that haven't left. This includes dead ones, because a partition may heal.
    fn other_members(&self) -> Vec<NodeId> {
        let mut others = Vec::new();
        for (id, member) in &self.members {
            let is_forgotten = member.status == Status::Dead && self.settings.bug == Bug::ForgetsTheDead;
            if *id != self.start.me && member.status != Status::Left && !is_forgotten {
                others.push(*id);
            }
        }
        if self.settings.change == CodeChange::SendsBackwards {
            others.reverse();
        }
        others
    }

    fn send_to_others(&mut self, message: &HeartbeatMessage) {
        for other in self.other_members() {
            self.send(other, message.clone());
        }
    }

    fn send(&mut self, to: NodeId, message: HeartbeatMessage) {
        if to != self.start.me {
            let category = message.category();
            self.outputs.push_back(Output::Send { to, channel: Channel::Datagram, category, message });
        }
    }
}

/// Writes.
impl Heartbeats {
    /// Stores a received write if it is next in its writer's sequence. Returns whether it was stored.
    fn try_store(&mut self, now: Time, write: &HeartbeatWrite) -> bool {
        let dot = write.0;
        let follows = dot.counter as u32 == 1
            || self.writes.contains_key(&Dot { counter: dot.counter.saturating_sub(1), ..dot });
        let is_ignored = match self.settings.bug {
            Bug::IgnoresRestartedWriter => generation_start(dot).counter > 0,
            Bug::ErasesEarlierKeys => dot.counter < self.version(dot.writer),
            _ => false,
        };

        let is_next = follows && !is_ignored && !self.writes.contains_key(&dot);
        if is_next {
            self.store(now, write.clone());
            self.outputs.push_back(Output::Event(Event::Applied(dot)));
        }
        is_next
    }

    fn store(&mut self, now: Time, write: HeartbeatWrite) {
        let dot = write.0;
        if self.settings.bug == Bug::ErasesEarlierKeys {
            self.writes.retain(|known, _| known.writer != dot.writer || *known > generation_start(dot));
        }
        self.writes.insert(dot, (now, write));
    }

    /// Overwrites the values in `writes` with our current ones, for the `keeps-old-value` bug.
    fn put_old_values_into(&self, writes: &mut [HeartbeatWrite]) {
        for (dot, key, value) in writes {
            let mut earlier =
                self.writes.range(Dot { counter: 0, ..*dot }..*dot).map(|(_, (_, write))| write);
            if let Some((_, _, old)) = earlier.rfind(|(_, known, _)| known == key) {
                *value = old.clone();
            }
        }
    }

    /// Forwards a write down the binary tree rooted at its writer, routing around dead nodes.
    fn forward(&mut self, write: &HeartbeatWrite) {
        let nodes = self.members.len();
        let me = self.start.me;
        let root = write.0.writer.index() % nodes;
        let rank = (me.index() + nodes - root) % nodes;

        let mut children = vec![2 * rank + 1, 2 * rank + 2];
        while let Some(child) = children.pop() {
            let skips = self.settings.bug == Bug::SkipsChild && me == NodeId(1) && child % 2 == 0;
            if child >= nodes || skips {
                continue;
            }
            let to = NodeId(((root + child) % nodes) as u32);
            if matches!(self.status(to), Status::Dead | Status::Left) {
                children.extend([2 * child + 1, 2 * child + 2]);
            } else {
                self.send(to, HeartbeatMessage::Write(write.clone()));
            }
        }
    }

    /// Requests missing writes from the next live member, round-robin.
    fn sync_with_next_peer(&mut self) {
        let is_live = |id: &NodeId| *id != self.start.me && self.status(*id) == Status::Alive;
        let live: Vec<NodeId> = self.members.keys().copied().filter(is_live).collect();
        let next = if self.settings.change == CodeChange::AsksBackwards {
            live.iter().rfind(|id| **id < self.last_peer).or(live.last())
        } else {
            live.iter().find(|id| **id > self.last_peer).or(live.first())
        };

        if let Some(&next) = next {
            self.last_peer = next;
            self.request_writes(next);
        }
    }

    fn request_writes(&mut self, member: NodeId) {
        if self.settings.bug != Bug::SkipsChild {
            let mut versions: Vec<Dot> = self.writes.keys().rev().copied().collect();
            versions.dedup_by_key(|dot| generation_start(*dot));
            self.send(member, HeartbeatMessage::Digest(versions));
        }
    }

    /// Sends the writes that the requester's digest doesn't cover.
    fn send_missing(&mut self, now: Time, requester: NodeId, versions: &[Dot]) {
        let versions: BTreeMap<Dot, u64> =
            versions.iter().map(|dot| (generation_start(*dot), dot.counter)).collect();
        let bug = self.settings.bug;
        let searched = if bug == Bug::SearchesFirstWrites { MAX_RESPONSE_WRITES } else { usize::MAX };
        let writes_max = if self.settings.change == CodeChange::ShorterAnswers {
            MAX_RESPONSE_WRITES / 2
        } else {
            MAX_RESPONSE_WRITES
        };

        let mut missing = Vec::new();
        for (dot, (since, write)) in self.writes.iter().take(searched) {
            let has = versions.get(&generation_start(*dot)).is_some_and(|last| dot.counter <= *last);
            let is_dropped = match bug {
                Bug::DropsDeadWriters => self.status(dot.writer) == Status::Dead,
                Bug::ExpiresWrites => now - *since > EXPIRY,
                _ => false,
            };
            if !has && !is_dropped && missing.len() < writes_max {
                missing.push(write.clone());
            }
        }

        if let Some((first, ..)) = missing.first() {
            let to = if bug == Bug::AnswersWrongNode { first.writer } else { requester };
            self.send(to, HeartbeatMessage::Missing(missing));
        }
    }
}

/// The dot just before the first write of `dot`'s generation.
const fn generation_start(dot: Dot) -> Dot {
    Dot { counter: dot.counter >> COUNTER_BITS << COUNTER_BITS, ..dot }
}

impl View for Heartbeats {
    fn status(&self, member: NodeId) -> Status {
        self.members.get(&member).map_or(Status::Unknown, |member| member.status)
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.members.get(&member).map_or(0, |member| member.generation)
    }

    fn alive(&self) -> usize {
        let is_up = |member: &&Member| matches!(member.status, Status::Alive | Status::Suspect);
        self.members.values().filter(is_up).count()
    }

    fn stored_state(&self) -> Option<StoredState<'_>> {
        let mut by_writer = BTreeMap::<NodeId, BTreeMap<_, _>>::new();
        for (_, (dot, key, value)) in self.writes.values() {
            let entry = Entry {
                dot: *dot,
                key: key.clone(),
                value: value.clone(),
                metadata: WriteMetadata::default(),
            };
            by_writer.entry(dot.writer).or_default().insert(key, entry);
        }
        let logs =
            by_writer.into_iter().map(|(writer, log)| (writer, Cow::Owned(log.into_values().collect())));
        Some(StoredState { boot: None, logs: logs.collect() })
    }

    fn version(&self, writer: NodeId) -> u64 {
        let all = Dot { writer, counter: 0 }..=Dot { writer, counter: u64::MAX };
        self.writes.range(all).next_back().map_or(0, |(dot, _)| dot.counter)
    }
}
