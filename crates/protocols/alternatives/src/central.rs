//! The `central` baseline: a star around a single coordinator.

mod hub;
mod member;

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{
    ClusterShape, Command, ConnectionEvent, Contact, Entry, Error, Footprint, Identity, Key, MessageCategory,
    NodeId, Output, PoolConfig, Protocol, ProtocolSpec, StartParams, Time, View, WarmBoot,
};
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::common::{BaselineTiming, KeyWrite, MemberEntry, NodeCore, NodeLifecycle, codec};

/// Centralized membership: one coordinator monitors all members and relays all state.
///
/// # Heartbeats
/// Each of the N−1 members reports to the coordinator once per protocol period, at a random offset. A
/// report carries the member's position in the coordinator's change log, and the response carries all
/// later failures, recoveries, joins, leaves and writes. That makes 2·(N−1) messages per period.
///
/// # Detection
/// The coordinator suspects a member whose last report is older than a protocol period plus a probe
/// timeout, and declares it dead after [`BaselineTiming::suspicion_timeout`]. Any report clears the
/// suspicion.
///
/// With protocol period T', probe timeout t, suspicion timeout S and one-way delay l, a crashed member
/// is suspected after a time uniform in t + l to t + l + T', and declared dead S later. Other members
/// find out from their next response, up to T' + 2·l later. They never see suspicions.
///
/// Each member independently suspects the coordinator if a report isn't acknowledged within the probe
/// timeout, and later declares it dead.
///
/// # Coordinator failure
/// While the coordinator is down, no other failures are detected and no writes spread. It restarts with
/// an empty log, which members refill with their own writes and its earlier ones. It never recovers the
/// earlier writes of members that have died or restarted by then.
///
/// # Joining
/// A node only needs the coordinator's address, which any seed can supply. It then reads the log from
/// the beginning, in chunks of about 64 KiB.
///
/// # State
/// Writers send their writes to the coordinator, which appends them to the log. On a new connection, it
/// reports the latest version it has from that member and receives the rest.
#[derive(Debug)]
pub struct Central {
    core: NodeCore<CentralMessage>,
    coordinator: NodeId,
    /// The coordinator's address, if known.
    address: Option<SocketAddr>,
    /// The seeds that this node can ask for the address.
    seeds: Vec<NodeId>,
    /// When the next report is due. `None` on the coordinator.
    next_report: Option<Time>,
    /// Whether the coordinator has sent `Welcome` on the current connection. New writes wait until then.
    is_established: bool,
    /// Our position in the change log. It resets when the coordinator restarts.
    position: u64,
    /// Empty except on the coordinator.
    log: ChangeLog,
}

/// Configuration for [`Central`], shared by all nodes.
#[derive(Clone, Debug, PartialEq, SmartDefault)]
pub struct CentralConfig {
    /// Heartbeat and suspicion timing.
    pub timing: BaselineTiming,
    /// The node to which all others report.
    #[default(NodeId(0))]
    pub coordinator: NodeId,
}

/// A message between nodes of [`Central`].
pub type CentralMessage = codec::BaselineMessage<CentralBody>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CentralBody {
    /// A heartbeat that also requests the changes after `position`.
    Report { position: u64 },
    /// The response to a report if nothing has changed.
    Ack,
    /// The response to a report if there are changes.
    Changes {
        /// The position given in the report.
        from: u64,
        changes: Vec<CentralUpdate>,
        /// The position after these changes.
        upto: u64,
        /// Whether more changes follow in another message.
        more: bool,
    },
    /// The first message on a new connection to the coordinator. It contains the member's address.
    Hello { address: SocketAddr },
    /// The response to `Hello`, with the latest version that the coordinator has from the member.
    Welcome { has: u64 },
    /// The sender's own writes.
    Writes(Vec<KeyWrite>),
    /// Asks for the coordinator's address.
    CoordinatorRequest,
    /// The coordinator's address.
    Coordinator { address: SocketAddr },
    /// A graceful leave.
    Leave,
    /// The coordinator's own writes from before its restart.
    RecoveredWrites(Vec<KeyWrite>),
}

/// An entry in the change log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CentralUpdate {
    Member(Identity, MemberEntry),
    Write(Identity, KeyWrite),
}

impl CentralUpdate {
    fn write(entry: &Entry) -> Self {
        Self::Write(Identity(entry.dot.writer), KeyWrite::from_entry(entry))
    }
}

/// A compacted log that retains only the latest change per member and per (writer, key).
#[derive(Debug, Default)]
struct ChangeLog {
    changes: BTreeMap<u64, CentralUpdate>,
    positions: BTreeMap<(NodeId, Option<Key>), u64>,
}

impl ChangeLog {
    /// Appends a change and removes the one that it supersedes.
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

/// Estimated fixed memory per simulated node.
const BYTES_PER_NODE: f64 = 16e3;
/// Estimated additional memory per simulated node for each cluster member.
const BYTES_PER_MEMBER: f64 = 0.0;

impl ProtocolSpec for Central {
    const NAME: &'static str = "central";
    type Settings = BaselineTiming;

    fn config(timing: &BaselineTiming, _: &ClusterShape) -> CentralConfig {
        CentralConfig { timing: timing.clone(), coordinator: NodeId(0) }
    }

    fn limits(timing: &BaselineTiming, cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        Ok(PoolConfig::full_mesh(cluster.total_nodes, timing.protocol_period))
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

    fn new(config: &CentralConfig, start: &StartParams, _now: Time) -> Self {
        Self {
            core: NodeCore::new(*start, config.timing.clone()),
            coordinator: config.coordinator,
            address: (start.me == config.coordinator).then_some(start.address),
            seeds: Vec::new(),
            next_report: None,
            is_established: false,
            position: 0,
            log: ChangeLog::default(),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: CentralMessage) {
        let CentralMessage { generation, body } = message;
        if !self.core.is_started() || from == self.core.start.me || self.core.is_outdated(from, generation) {
            return;
        }

        match body {
            CentralBody::CoordinatorRequest => {
                if let Some(address) = self.address {
                    self.core.send(from, MessageCategory::Hello, CentralBody::Coordinator { address });
                }
            }
            body if self.is_coordinator() => self.handle_member_message(now, from, generation, body),
            CentralBody::Coordinator { address } => self.connect_to_coordinator(address),
            body if from == self.coordinator => self.handle_coordinator_message(generation, body),
            _ => {}
        }
    }

    fn handle_connection_event(&mut self, _now: Time, peer: NodeId, link: ConnectionEvent) {
        // Ignore failed dials, since failure detection relies on unacknowledged reports.
        if !self.core.is_started() || peer != self.coordinator || link == ConnectionEvent::DialFailed {
            return;
        }

        self.is_established = false;
        if link == ConnectionEvent::Up {
            let address = self.core.start.address;
            self.core.send(peer, MessageCategory::Hello, CentralBody::Hello { address });
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if !self.core.is_started() {
            return;
        }

        for member in self.core.expire_deadlines(now) {
            if self.is_coordinator() {
                self.record_member(member);
                self.core.out.unpin(member);
            }
        }

        if let Some(due) = self.next_report.filter(|due| *due <= now) {
            self.next_report = Some(self.core.timing.next_period(due, now));
            self.begin_period(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.core.lifecycle) {
            (Command::WarmBoot(warm), NodeLifecycle::Idle) => self.begin_warm(now, &warm),
            (Command::Join { seeds }, NodeLifecycle::Idle) => self.join(now, &seeds),
            (_, NodeLifecycle::Idle | NodeLifecycle::Left)
            | (Command::WarmBoot(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                let others = self.core.other_members().into_iter();
                let members = others.filter(|(id, member)| {
                    *id == self.coordinator || self.is_coordinator() && member.is_up()
                });
                for (id, _) in members.collect::<Vec<_>>() {
                    self.core.send(id, MessageCategory::Leave, CentralBody::Leave);
                }
                self.core.lifecycle = NodeLifecycle::Left;
            }
            (Command::Put { request_id, key, value }, _) => {
                let Some(entry) = self.core.put(request_id, key, value) else { return };
                if self.is_coordinator() {
                    self.record_change(CentralUpdate::write(&entry));
                } else if self.is_established {
                    let writes = CentralBody::Writes(vec![KeyWrite::from_entry(&entry)]);
                    self.core.send(self.coordinator, MessageCategory::Delta, writes);
                }
            }
            (Command::Delete { request_id, .. }, _) => self.core.delete(request_id),
            _ => {}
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

    /// Starts from the warm-boot state, which forms the beginning of the log.
    fn begin_warm(&mut self, now: Time, warm: &Arc<WarmBoot>) {
        self.core.begin(Some(warm));
        if !self.is_coordinator() {
            self.next_report = Some(now + self.core.phase());
            if let Some(known) = self.core.member_table.member(self.coordinator) {
                self.position = (warm.members.len() + warm.entries.len()) as u64;
                self.address = Some(known.address);
                self.core.out.pin(self.coordinator);
            }
            return;
        }

        for contact in &warm.members {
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
            self.core.out.set_address(seed.id, seed.address);
        }

        if self.is_coordinator() {
            let address = self.core.start.address;
            for seed in seeds.iter().filter(|seed| seed.id != me) {
                self.core.send(seed.id, MessageCategory::Hello, CentralBody::Coordinator { address });
            }
            return;
        }

        self.next_report = Some(now + self.core.phase());
        self.seeds = seeds.iter().map(|seed| seed.id).filter(|seed| *seed != me).collect();
        match seeds.iter().find(|seed| seed.id == self.coordinator) {
            Some(contact) => self.connect_to_coordinator(contact.address),
            None => self.query_seed(),
        }
    }
}
