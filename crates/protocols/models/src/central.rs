use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{
    Cause, Channel, ClusterShape, Command, Contact, Entry, Footprint, Identity, Key, LinkConfig, LinkEvent,
    NodeId, Output, Protocol, ProtocolSpec, Start, Status, Time, Unsupported, View, WarmBoot,
};
use serde::{Deserialize, Serialize};

use crate::{
    codec::{self, CHUNK_BYTES, KeyWrite, chunks},
    core::{Core, Stage},
    roster::RosterEntry,
    timing::BaselineTiming,
    writes::written_before,
};

/// All members report to one coordinator. It monitors all members, and they get all information from it.
///
/// # Checks
/// Each of the N−1 members sends a report once in a protocol period, at a random offset. The report contains
/// the member's position in the coordinator's record of changes. The answer contains the changes after this
/// position: deaths, returns, joins, leaves and writes. This makes 2·(N−1) messages per period. All
/// connections are with the coordinator.
///
/// # Detection
/// The coordinator suspects a member if its last report is older than a protocol period and a probe timeout.
/// It declares the member dead after [`BaselineTiming::suspicion_timeout`]. Any report ends the suspicion.
///
/// With a protocol period T', a probe timeout t, a suspicion timeout S and a one-way delay l, a crashed
/// member is suspected after t + l to t + l + T', uniformly distributed. The coordinator declares it dead S
/// later. The other members learn this with the answer to their next report, up to T' + 2·l later. They do
/// not learn of suspicions.
///
/// A member suspects the coordinator if a report is not answered within the probe timeout, and declares it
/// dead later. Each member decides this alone.
///
/// # Death of the coordinator
/// Without a coordinator, no other failure is detected, and no write reaches other members. A restarted
/// coordinator starts with an empty record. Members send it their own writes, and the coordinator's earlier ones.
/// The coordinator never gets back the earlier writes of members that have died or restarted by then.
///
/// # Joining
/// A node needs only the coordinator's address. Seeds that are not the coordinator answer with this address.
/// The node then reads the record from the first position, in parts of about 64 KiB.
///
/// # State
/// A writer sends its writes to the coordinator, which adds them to its record and sends them to the others
/// in its answers. On a new connection, the coordinator reports the version up to which it has the member's
/// writes, and gets the rest.
#[derive(Debug)]
pub struct Central {
    core: Core<CentralMessage>,
    coordinator: NodeId,
    /// The coordinator's address, if known.
    address: Option<SocketAddr>,
    /// The seeds that this node can ask for the address.
    seeds: Vec<NodeId>,
    /// The time of the next report. The coordinator makes none.
    next_report: Option<Time>,
    /// Whether the coordinator has sent Welcome on the present connection. Only then it gets new writes.
    is_welcome: bool,
    /// The number of changes that this node has. A restarted coordinator begins a new record.
    position: u64,
    /// The coordinator's record of changes. Members have none.
    record: MemberRecord,
}

/// Settings of [`Central`]. They are the same for all nodes of a variant.
#[derive(Clone, Debug, PartialEq)]
pub struct CentralConfig {
    /// The times of checks and suspicions.
    pub timing: BaselineTiming,
    /// The node to which all others report.
    pub coordinator: NodeId,
}

impl Default for CentralConfig {
    /// Node 0 is the coordinator.
    fn default() -> Self {
        Self { timing: BaselineTiming::default(), coordinator: NodeId(0) }
    }
}

/// A message between nodes of [`Central`].
pub type CentralMessage = codec::BaselineMessage<CentralBody>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CentralBody {
    /// A member is alive, and asks for the changes after this position.
    Report { position: u64 },
    /// The answer if there are no changes.
    Ack,
    /// The answer if there are changes.
    Changes {
        /// The position before these changes, from the report that they answer.
        from: u64,
        changes: Vec<CentralUpdate>,
        /// The position after these changes.
        upto: u64,
        /// Whether more changes follow in another message.
        more: bool,
    },
    /// The first message on a new connection to the coordinator. It contains the member's address.
    Hello { address: SocketAddr },
    /// The coordinator's answer to Hello, with the version up to which it has the member's writes.
    Welcome { has: u64 },
    /// Writes of the sender.
    Writes(Vec<KeyWrite>),
    /// Asks for the coordinator's address.
    WhereIs,
    /// The coordinator's address.
    Coordinator { address: SocketAddr },
    /// The sender leaves.
    Leave,
    /// Writes that the coordinator made before its restart.
    Returned(Vec<KeyWrite>),
}

/// A change that all members must know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CentralUpdate {
    Member(Identity, RosterEntry),
    Write(Identity, KeyWrite),
}

impl CentralUpdate {
    fn write(entry: &Entry) -> Self {
        Self::Write(Identity(entry.dot.writer), KeyWrite::from_entry(entry))
    }
}

/// The latest change of each member and of each key of a writer, by position.
#[derive(Debug, Default)]
struct MemberRecord {
    changes: BTreeMap<u64, CentralUpdate>,
    positions: BTreeMap<(NodeId, Option<Key>), u64>,
}

impl MemberRecord {
    /// Adds a change at a position after all others. An earlier one of the same member or key is outdated.
    fn add(&mut self, position: u64, change: CentralUpdate) {
        let subject = match &change {
            CentralUpdate::Member(Identity(id), _) => (*id, None),
            CentralUpdate::Write(Identity(writer), write) => (*writer, Some(Arc::clone(&write.key))),
        };
        if let Some(outdated) = self.positions.insert(subject, position) {
            self.changes.remove(&outdated);
        }
        self.changes.insert(position, change);
    }
}

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 16e3;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 0.0;

impl ProtocolSpec for Central {
    const NAME: &'static str = "central";
    type Settings = BaselineTiming;

    fn config(timing: &BaselineTiming, _: &ClusterShape) -> CentralConfig {
        CentralConfig { timing: timing.clone(), coordinator: NodeId(0) }
    }

    fn limits(timing: &BaselineTiming, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        Ok(LinkConfig::to_all(cluster.total_nodes, timing.protocol_period))
    }

    /// Each member has one connection, and the coordinator has its other end.
    fn footprint(_: &BaselineTiming, _: &ClusterShape) -> Footprint {
        Footprint { connections: 2, ..Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER) }
    }
}

impl Protocol for Central {
    type Config = CentralConfig;
    type Message = CentralMessage;

    const FIRST_NODE_ROLE: Option<&'static str> = Some("the server");

    fn new(config: &CentralConfig, start: &Start, _now: Time) -> Self {
        Self {
            core: Core::new(*start, config.timing.clone()),
            coordinator: config.coordinator,
            address: (start.me == config.coordinator).then_some(start.address),
            seeds: Vec::new(),
            next_report: None,
            is_welcome: false,
            position: 0,
            record: MemberRecord::default(),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: CentralMessage) {
        let CentralMessage { generation, body } = message;
        if !self.core.is_started() || from == self.core.start.me || self.core.is_outdated(from, generation) {
            return;
        }
        match body {
            CentralBody::WhereIs => {
                if let Some(address) = self.address {
                    self.core.send(from, Channel::Stream, Cause::Hello, CentralBody::Coordinator { address });
                }
            }
            body if self.is_coordinator() => self.handle_member_message(now, from, generation, body),
            CentralBody::Coordinator { address } => self.connect_to_coordinator(address),
            body if from == self.coordinator => self.handle_coordinator_message(generation, body),
            _ => {}
        }
    }

    fn handle_link(&mut self, _now: Time, peer: NodeId, link: LinkEvent) {
        // A failed dial needs no reaction, because reports without answers detect a dead coordinator.
        if !self.core.is_started() || peer != self.coordinator || link == LinkEvent::DialFailed {
            return;
        }
        self.is_welcome = false;
        if link == LinkEvent::Up {
            let address = self.core.start.address;
            self.core.send(peer, Channel::Stream, Cause::Hello, CentralBody::Hello { address });
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if !self.core.is_started() {
            return;
        }
        for member in self.core.expire_deadlines(now) {
            if self.is_coordinator() {
                self.record_member(member);
                self.core.out.disconnect(member);
            }
        }
        if let Some(due) = self.next_report.filter(|due| *due <= now) {
            self.next_report = Some(self.core.timing.next_period(due, now));
            self.begin_period(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.core.stage) {
            (Command::Warm(warm), Stage::Idle) => self.begin_warm(now, &warm),
            (Command::Join { seeds }, Stage::Idle) => self.join(now, &seeds),
            (_, Stage::Idle | Stage::Gone)
            | (Command::Warm(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                let others = self.core.other_members().into_iter();
                let members = others.filter(|(id, member)| {
                    *id == self.coordinator || self.is_coordinator() && member.is_up()
                });
                for (id, _) in members.collect::<Vec<_>>() {
                    self.core.send(id, Channel::Stream, Cause::Leave, CentralBody::Leave);
                }
                self.core.stage = Stage::Gone;
            }
            (Command::Put { number, key, value }, _) => {
                let Some(entry) = self.core.put(number, key, value) else { return };
                if self.is_coordinator() {
                    self.record_change(CentralUpdate::write(&entry));
                } else if self.is_welcome {
                    let writes = CentralBody::Writes(vec![KeyWrite::from_entry(&entry)]);
                    self.core.send(self.coordinator, Channel::Stream, Cause::Delta, writes);
                }
            }
            (Command::Delete { number, .. }, _) => self.core.delete(number),
        }
    }

    fn poll_output(&mut self) -> Option<Output<CentralMessage>> {
        self.core.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        if !self.core.is_started() {
            return None;
        }
        self.next_report.into_iter().chain(self.core.deadlines.next()).min()
    }

    fn view(&self) -> &dyn View {
        &self.core
    }
}

impl Central {
    fn is_coordinator(&self) -> bool {
        self.core.start.me == self.coordinator
    }

    /// Starts with the common data of all nodes. They are the first changes of the record.
    fn begin_warm(&mut self, now: Time, warm: &Arc<WarmBoot>) {
        self.core.begin(Some(warm));
        if !self.is_coordinator() {
            self.next_report = Some(now + self.core.phase());
            if let Some(known) = self.core.roster.member(self.coordinator) {
                self.position = (warm.roster.len() + warm.entries.len()) as u64;
                self.address = Some(known.address);
                self.core.out.connect(self.coordinator);
            }
            return;
        }
        for contact in &warm.roster {
            self.record_member(contact.id);
            if contact.id != self.coordinator {
                self.expect_report(now, contact.id);
            }
        }
        for entry in &warm.entries {
            self.record_change(CentralUpdate::write(entry));
        }
    }

    fn join(&mut self, now: Time, seeds: &[Contact]) {
        self.core.begin(None);
        let me = self.core.start.me;
        for seed in seeds.iter().filter(|seed| seed.id != me) {
            self.core.out.introduce(seed.id, seed.address);
        }
        if self.is_coordinator() {
            let address = self.core.start.address;
            for seed in seeds.iter().filter(|seed| seed.id != me) {
                self.core.send(seed.id, Channel::Stream, Cause::Hello, CentralBody::Coordinator { address });
            }
            return;
        }
        self.next_report = Some(now + self.core.phase());
        self.seeds = seeds.iter().map(|seed| seed.id).filter(|seed| *seed != me).collect();
        match seeds.iter().find(|seed| seed.id == self.coordinator) {
            Some(contact) => self.connect_to_coordinator(contact.address),
            None => self.ask_seed(),
        }
    }
}

/// The coordinator.
impl Central {
    fn handle_member_message(&mut self, now: Time, from: NodeId, generation: u32, body: CentralBody) {
        let known = self.core.roster.member(from);
        match body {
            CentralBody::Report { position } => {
                // An unknown node gets an answer, but does not become a member.
                if let Some(known) = known {
                    self.welcome(now, from, RosterEntry { generation, status: Status::Alive, ..known });
                }
                self.answer_report(from, generation, position);
            }
            CentralBody::Hello { address } => {
                if known.is_none_or(|known| known.address != address) {
                    self.core.out.introduce(from, address);
                }
                self.welcome(now, from, RosterEntry { generation, status: Status::Alive, address });
                self.core.out.connect(from);
                let has = self.core.writes.version(from);
                self.core.send(from, Channel::Stream, Cause::Hello, CentralBody::Welcome { has });
            }
            CentralBody::Writes(writes) => self.record_writes(from, writes),
            CentralBody::Returned(writes) => self.record_writes(self.coordinator, writes),
            CentralBody::Leave => {
                self.core.deadlines.clear(from);
                if let Some(known) = known {
                    self.core.set_member(from, RosterEntry { generation, status: Status::Left, ..known });
                    self.record_member(from);
                }
                self.core.out.disconnect(from);
            }
            _ => {}
        }
    }

    /// Stores that a member is alive. It has to report again.
    fn welcome(&mut self, now: Time, id: NodeId, member: RosterEntry) {
        self.expect_report(now, id);
        let known = self.core.roster.member(id);
        self.core.set_member(id, member);
        // Other members do not learn of suspicions, so the end of one is no change for them.
        if known.is_none_or(|known| !known.is_up() || known.with(Status::Alive) != member) {
            self.record_member(id);
            self.core.out.connect(id);
        }
    }

    fn expect_report(&mut self, now: Time, id: NodeId) {
        let timing = &self.core.timing;
        self.core.deadlines.set(id, now + timing.protocol_period + timing.answer_timeout());
    }

    /// Records the state of a member.
    fn record_member(&mut self, id: NodeId) {
        if let Some(member) = self.core.roster.member(id) {
            self.record_change(CentralUpdate::Member(Identity(id), member));
        }
    }

    fn record_writes(&mut self, writer: NodeId, writes: Vec<KeyWrite>) {
        for entry in writes.into_iter().map(|write| write.by(writer)) {
            if self.core.apply(&entry) {
                self.record_change(CentralUpdate::write(&entry));
            }
        }
    }

    fn record_change(&mut self, change: CentralUpdate) {
        self.position += 1;
        self.record.add(self.position, change);
    }

    /// Answers a report with the changes after a position.
    fn answer_report(&mut self, to: NodeId, generation: u32, member_position: u64) {
        let end = self.position;
        if member_position == end {
            self.core.send(to, Channel::Datagram, Cause::Ack, CentralBody::Ack);
            return;
        }
        let mut changes = Vec::new();
        let mut bytes = 0;
        let mut upto = end;
        for (position, change) in self.record.changes.range(member_position.saturating_add(1)..) {
            if bytes >= CHUNK_BYTES {
                upto = position - 1;
                break;
            }
            // The member knows its own state, that of the coordinator, and its own writes of this generation.
            let is_known = match change {
                CentralUpdate::Member(Identity(id), _) => *id == to || *id == self.coordinator,
                CentralUpdate::Write(Identity(writer), write) => {
                    *writer == to && write.counter > written_before(generation)
                }
            };
            if !is_known {
                bytes += match change {
                    CentralUpdate::Member(..) => size_of::<RosterEntry>(),
                    CentralUpdate::Write(_, write) => write.bytes_max(),
                };
                changes.push(change.clone());
            }
        }
        let changes = CentralBody::Changes { from: member_position, changes, upto, more: upto < end };
        self.core.send(to, Channel::Datagram, Cause::Delta, changes);
    }
}

/// A member.
impl Central {
    fn handle_coordinator_message(&mut self, generation: u32, body: CentralBody) {
        let Some(address) = self.address else { return };
        if self.core.roster.member(self.coordinator).is_some_and(|known| known.generation < generation) {
            self.position = 0;
            for writes in chunks(self.core.writes.writes_after(self.coordinator, 0)) {
                self.core.send(
                    self.coordinator,
                    Channel::Stream,
                    Cause::Delta,
                    CentralBody::Returned(writes),
                );
            }
        }
        // Any message shows that the coordinator is alive.
        let status = if matches!(body, CentralBody::Leave) { Status::Left } else { Status::Alive };
        self.core.deadlines.clear(self.coordinator);
        self.core.set_member(self.coordinator, RosterEntry { generation, status, address });
        match body {
            CentralBody::Leave => self.core.out.disconnect(self.coordinator),
            CentralBody::Welcome { has } => {
                self.is_welcome = true;
                for writes in chunks(self.core.writes.writes_after(self.core.start.me, has)) {
                    self.core.send(
                        self.coordinator,
                        Channel::Stream,
                        Cause::Delta,
                        CentralBody::Writes(writes),
                    );
                }
                if self.position == 0 {
                    self.send_report(Cause::Pull);
                }
            }
            // Changes that start at another position answer an outdated report, and are ignored.
            CentralBody::Changes { from: first_position, changes, upto, more }
                if first_position == self.position =>
            {
                self.position = upto;
                for change in changes {
                    self.apply(change);
                }
                if more {
                    self.send_report(Cause::Pull);
                } else {
                    self.core.stage = Stage::Running;
                }
            }
            _ => {}
        }
    }

    fn apply(&mut self, change: CentralUpdate) {
        match change {
            // Each member decides itself whether the coordinator is alive.
            CentralUpdate::Member(Identity(id), member) if id != self.coordinator => {
                self.core.set_member(id, member);
            }
            CentralUpdate::Member(..) => {}
            CentralUpdate::Write(Identity(writer), write) => drop(self.core.apply(&write.by(writer))),
        }
    }

    fn begin_period(&mut self, now: Time) {
        if self.address.is_none() {
            return self.ask_seed();
        }
        let known = self.core.roster.member(self.coordinator).map(|known| known.status);
        if known == Some(Status::Alive) {
            self.core.deadlines.set(self.coordinator, now + self.core.timing.answer_timeout());
        }
        if known != Some(Status::Left) {
            self.send_report(Cause::Probe);
        }
    }

    fn send_report(&mut self, cause: Cause) {
        self.core.send(
            self.coordinator,
            Channel::Datagram,
            cause,
            CentralBody::Report { position: self.position },
        );
    }

    /// Stores the coordinator's address, and requests a permanent connection to it.
    fn connect_to_coordinator(&mut self, address: SocketAddr) {
        if self.address != Some(address) {
            self.address = Some(address);
            self.core.out.introduce(self.coordinator, address);
        }
        self.core.out.connect(self.coordinator);
    }

    /// Asks the next seed for the coordinator's address. This happens once per period.
    fn ask_seed(&mut self) {
        if let Some(&seed) = self.seeds.first() {
            self.seeds.rotate_left(1);
            self.core.send(seed, Channel::Stream, Cause::Hello, CentralBody::WhereIs);
        }
    }
}
