use std::{net::SocketAddr, sync::Arc};

use rumormill_protocol::{
    Cause, Channel, ClusterShape, Command, Footprint, Identity, LinkConfig, LinkEvent, NodeId, NodeSet,
    Output, Protocol, ProtocolSpec, Start, Status, Time, Unsupported, View, WarmBoot,
};
use serde::{Deserialize, Serialize};

use crate::{
    codec::{self, KeyWrite, chunks},
    core::{Core, Stage},
    roster::RosterEntry,
    timing::BaselineTiming,
};

/// Maximum number of members in a message.
const MEMBERS_PER_MESSAGE: usize = 16_384;

/// All-to-all heartbeats: each of N nodes has a connection to every other node, and pings all others in each
/// protocol period. It trusts only its own observations.
///
/// # Checks
/// Each node's protocol periods start at a random offset, which spreads the traffic over the period. N nodes
/// send N·(N−1) pings per period. Dead members are pinged as well, so that their return is detected. Members
/// that left are not pinged.
///
/// # Detection
/// A member that does not answer within the probe timeout is suspected. It is declared dead if it has still
/// not answered after [`BaselineTiming::suspicion_timeout`]. Each observer decides alone, and nodes do not tell each
/// other.
///
/// T' is the protocol period, t the probe timeout, S the suspicion timeout and l the one-way delay. An observer
/// suspects a crashed member after t − l to t − l + T', uniformly distributed. It declares the member dead S
/// later. One lost ping or answer causes one false suspicion. Any answer ends the suspicion.
///
/// # Joining
/// A node joins through seeds. A seed sends it all members, and the node dials them. A ping contains the
/// number of nodes that its sender has ever known. A receiver that knows fewer nodes asks for the members.
///
/// # State
/// A writer sends each write to all other nodes. On a new connection, both nodes report the version up to
/// which they have each other's writes, and get the rest.
///
/// A seed also sends writes that a joining node cannot get from their writers. These are the writes that this node made
/// before its restart, and the writes of members that the seed does not consider alive. If a member goes before it has
/// sent any writes to the new node, that node asks another member for them. Nothing else is
/// forwarded. So if a writer dies before it has sent a write to a node, that node does not get it.
#[derive(Debug)]
pub struct AllToAll {
    core: Core<AllToAllMessage>,
    /// The start of the next protocol period.
    next_period: Time,
    /// Members that have sent Hello on the present connection. Only they get writes.
    greeted: NodeSet,
    /// New members without a connection so far. They are not suspected until the first dial succeeds or fails.
    awaiting_connection: NodeSet,
    /// Members that another node has reported as alive, and that have sent no writes so far.
    awaiting_writes: NodeSet,
    /// Whether this node has asked for the members in this period.
    asked_members: bool,
}

/// A message between nodes of [`AllToAll`].
pub type AllToAllMessage = codec::BaselineMessage<AllToAllBody>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AllToAllBody {
    /// Asks whether the receiver is alive, and says how many nodes the sender has ever known.
    Ping { known: u32 },
    /// The answer to a ping.
    Ack,
    /// The first message on a new connection.
    Hello {
        /// Whether the sender needs the members, and the writes that it cannot get from their writers.
        joining: bool,
        /// The version up to which the sender has the receiver's writes.
        has: u64,
        /// The sender's address.
        address: SocketAddr,
    },
    /// A request for the members.
    MembersRequest,
    /// All nodes that the sender has ever known.
    Members(Vec<(Identity, RosterEntry)>),
    /// Writes of the sender, or of a writer that cannot send them itself.
    Writes { writer: Option<Identity>, writes: Vec<KeyWrite> },
    /// The sender leaves.
    Leave,
    /// A request for the writes of a member that is dead or has left.
    WritesRequest(Identity),
}

/// The maximum number of real nodes in a full mesh. More need too much memory and too many handshakes.
const REAL_NODES_MAX: usize = 250;

/// The maximum number of simulated nodes in a full mesh.
const SIMULATED_NODES_MAX: usize = 2_000;

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 2_800.0;

impl ProtocolSpec for AllToAll {
    const NAME: &'static str = "all-to-all";
    type Settings = BaselineTiming;

    fn config(timing: &BaselineTiming, _: &ClusterShape) -> BaselineTiming {
        timing.clone()
    }

    fn limits(timing: &BaselineTiming, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        let nodes_max = if cluster.has_virtual_time { SIMULATED_NODES_MAX } else { REAL_NODES_MAX };
        if cluster.total_nodes > nodes_max {
            return Err(Unsupported(format!(
                "{}, but all-to-all connects all pairs of nodes, so at most {nodes_max} nodes fit in the backend {}",
                cluster.describe_size(),
                cluster.backend
            )));
        }
        Ok(LinkConfig::to_all(cluster.total_nodes, timing.protocol_period))
    }

    fn footprint(_: &BaselineTiming, cluster: &ClusterShape) -> Footprint {
        let connections = cluster.total_nodes;
        let quic_node_bytes = connections as f64 * Footprint::CONNECTION_BYTES;
        Footprint { connections, quic_node_bytes, ..Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER) }
    }
}

impl Protocol for AllToAll {
    type Config = BaselineTiming;
    type Message = AllToAllMessage;

    fn new(config: &BaselineTiming, start: &Start, _now: Time) -> Self {
        Self {
            core: Core::new(*start, config.clone()),
            next_period: Time::ZERO,
            greeted: NodeSet::default(),
            awaiting_connection: NodeSet::default(),
            awaiting_writes: NodeSet::default(),
            asked_members: false,
        }
    }

    fn handle_message(&mut self, _now: Time, from: NodeId, message: AllToAllMessage) {
        let AllToAllMessage { generation, body } = message;
        if !self.core.is_started() || from == self.core.start.me || self.core.is_outdated(from, generation) {
            return;
        }
        if let Some(known) = self.core.roster.member(from).filter(|known| known.generation < generation) {
            self.learn(from, RosterEntry { generation, status: Status::Alive, ..known });
        }
        match body {
            AllToAllBody::Ping { known } => {
                self.core.send(from, Channel::Datagram, Cause::Ack, AllToAllBody::Ack);
                if known as usize > self.core.roster.known_count() && !self.asked_members {
                    self.asked_members = true;
                    self.core.send(from, Channel::Stream, Cause::Members, AllToAllBody::MembersRequest);
                }
            }
            AllToAllBody::Ack => self.mark_alive(from),
            AllToAllBody::Hello { joining, has, address } => {
                self.send_hello(from, RosterEntry { generation, status: Status::Alive, address });
                if self.core.stage == Stage::Running {
                    self.send_writes(from, self.core.start.me, has);
                }
                if joining {
                    self.send_orphans(from);
                    self.send_members(from);
                }
            }
            AllToAllBody::WritesRequest(Identity(writer)) => self.send_writes(from, writer, 0),
            AllToAllBody::MembersRequest => self.send_members(from),
            AllToAllBody::Members(members) => self.handle_members(members),
            AllToAllBody::Writes { writer, writes } => {
                let writer = writer.map_or(from, |Identity(writer)| writer);
                self.awaiting_writes.remove(writer);
                for write in writes {
                    self.core.apply(&write.by(writer));
                }
            }
            AllToAllBody::Leave => {
                if let Some(known) = self.core.roster.member(from) {
                    self.learn(from, RosterEntry { generation, status: Status::Left, ..known });
                }
                self.greeted.remove(from);
                self.core.out.disconnect(from);
            }
        }
    }

    fn handle_link(&mut self, _now: Time, peer: NodeId, link: LinkEvent) {
        self.awaiting_connection.remove(peer);
        // A failed dial needs no reaction, because pings detect a dead member.
        if !self.core.is_started() || peer == self.core.start.me || link == LinkEvent::DialFailed {
            return;
        }
        self.greeted.remove(peer);
        if link == LinkEvent::Up {
            // The peer took part in a handshake. Earlier pings may not have reached it.
            self.mark_alive(peer);
            let hello = AllToAllBody::Hello {
                joining: self.core.stage == Stage::Joining,
                has: self.core.writes.version(peer),
                address: self.core.start.address,
            };
            self.core.send(peer, Channel::Stream, Cause::Hello, hello);
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.core.is_started() {
            self.core.expire_deadlines(now);
            if self.next_period <= now {
                self.begin_period(now);
            }
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.core.stage) {
            (Command::Warm(warm), Stage::Idle) => {
                self.begin(now, Some(&warm));
                // In each pair of nodes, only the one with the lower number dials.
                for contact in &warm.roster {
                    if contact.id > self.core.start.me {
                        self.core.out.connect(contact.id);
                    }
                }
            }
            (Command::Join { seeds }, Stage::Idle) => {
                self.begin(now, None);
                let me = self.core.start.me;
                if seeds.iter().all(|seed| seed.id == me) {
                    self.core.stage = Stage::Running;
                }
                for seed in seeds.into_iter().filter(|seed| seed.id != me) {
                    self.core.out.introduce(seed.id, seed.address);
                    self.core.out.connect(seed.id);
                }
            }
            (_, Stage::Idle | Stage::Gone)
            | (Command::Warm(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                for peer in self.greeted_peers() {
                    self.core.send(peer, Channel::Stream, Cause::Leave, AllToAllBody::Leave);
                }
                self.core.stage = Stage::Gone;
            }
            (Command::Put { number, key, value }, stage) => {
                let Some(entry) = self.core.put(number, key, value) else { return };
                // A joining node first gets back its earlier writes.
                if stage == Stage::Running {
                    for peer in self.greeted_peers() {
                        let body =
                            AllToAllBody::Writes { writer: None, writes: vec![KeyWrite::from_entry(&entry)] };
                        self.core.send(peer, Channel::Stream, Cause::Delta, body);
                    }
                }
            }
            (Command::Delete { number, .. }, _) => self.core.delete(number),
        }
    }

    fn poll_output(&mut self) -> Option<Output<AllToAllMessage>> {
        self.core.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        if !self.core.is_started() {
            return None;
        }
        self.core.deadlines.next().into_iter().chain([self.next_period]).min()
    }

    fn view(&self) -> &dyn View {
        &self.core
    }
}

impl AllToAll {
    fn begin(&mut self, now: Time, warm: Option<&Arc<WarmBoot>>) {
        self.core.begin(warm);
        self.next_period = now + self.core.phase();
    }

    /// Pings all others. Those that are alive have to answer within the probe timeout.
    fn begin_period(&mut self, now: Time) {
        self.next_period = self.core.timing.next_period(self.next_period, now);
        self.asked_members = false;
        let due = now + self.core.timing.answer_timeout();
        let known = self.core.roster.known_count() as u32;
        for (id, member) in self.core.other_members() {
            if member.status != Status::Left {
                self.core.send(id, Channel::Datagram, Cause::Probe, AllToAllBody::Ping { known });
            }
            if member.status == Status::Alive && !self.awaiting_connection.contains(id) {
                self.core.deadlines.set(id, due);
            }
            if !member.is_up() && self.awaiting_writes.contains(id) {
                self.request_writes(id);
            }
        }
    }

    /// Asks the first live peer for the writes of a member that has gone.
    fn request_writes(&mut self, writer: NodeId) {
        let live = self.greeted_peers().into_iter().find(|&peer| self.core.status(peer) == Status::Alive);
        if let Some(peer) = live {
            self.awaiting_writes.remove(writer);
            self.core.send(peer, Channel::Stream, Cause::Pull, AllToAllBody::WritesRequest(Identity(writer)));
        }
    }

    fn mark_alive(&mut self, peer: NodeId) {
        if let Some(known) = self.core.roster.member(peer).filter(|known| known.status != Status::Left) {
            self.learn(peer, known.with(Status::Alive));
        }
    }

    /// Stores the state of a member. The member then has time until the next ping.
    fn learn(&mut self, id: NodeId, member: RosterEntry) {
        self.core.deadlines.clear(id);
        self.core.set_member(id, member);
    }

    /// Handles the first message on a connection.
    fn send_hello(&mut self, peer: NodeId, member: RosterEntry) {
        if self.core.roster.member(peer).is_none_or(|known| known.address != member.address) {
            self.core.out.introduce(peer, member.address);
        }
        self.learn(peer, member);
        self.core.out.connect(peer);
        if self.core.roster.member(peer).is_some() {
            self.greeted.insert(peer);
        }
    }

    /// Learns new members and departures. Nodes do not trust each other's reports of deaths.
    fn handle_members(&mut self, members: Vec<(Identity, RosterEntry)>) {
        for (Identity(id), reported) in members {
            let left = reported.status == Status::Left;
            let is_new_update = self.core.roster.member(id).is_none_or(|known| {
                reported.generation > known.generation
                    || (reported.generation == known.generation && left && known.status != Status::Left)
            });
            if id == self.core.start.me || !is_new_update {
                continue;
            }
            if left {
                self.learn(id, reported);
                self.core.out.disconnect(id);
                continue;
            }
            self.learn(id, reported.with(Status::Alive));
            self.core.out.introduce(id, reported.address);
            self.core.out.connect(id);
            if self.core.roster.member(id).is_some() {
                self.awaiting_connection.insert(id);
                if reported.status == Status::Alive {
                    self.awaiting_writes.insert(id);
                }
            }
        }
        if self.core.stage == Stage::Joining {
            // A seed has sent this node's writes of earlier generations before the members.
            self.core.stage = Stage::Running;
            for peer in self.greeted_peers() {
                self.send_writes(peer, self.core.start.me, 0);
            }
        }
    }

    /// Sends the writes of a writer that are newer than `version`.
    fn send_writes(&mut self, to: NodeId, writer: NodeId, version: u64) {
        let named = (writer != self.core.start.me).then_some(Identity(writer));
        for writes in chunks(self.core.writes.writes_after(writer, version)) {
            self.core.send(to, Channel::Stream, Cause::Delta, AllToAllBody::Writes { writer: named, writes });
        }
    }

    /// Sends the writes that a joining node cannot get from their writers.
    fn send_orphans(&mut self, to: NodeId) {
        for (writer, member) in self.core.other_members() {
            if writer == to || member.status != Status::Alive {
                self.send_writes(to, writer, 0);
            }
        }
    }

    /// Sends all members. Dead ones are last in the list, because the receiver dials in this order, and dialling
    /// a dead member takes long.
    fn send_members(&mut self, to: NodeId) {
        let mut members: Vec<_> =
            self.core.roster.iter().map(|(id, member)| (Identity(id), member)).collect();
        members.sort_by_key(|(_, member)| member.status == Status::Dead);
        for part in members.chunks(MEMBERS_PER_MESSAGE) {
            self.core.send(to, Channel::Stream, Cause::Members, AllToAllBody::Members(part.to_vec()));
        }
    }

    fn greeted_peers(&self) -> Vec<NodeId> {
        let others = self.core.other_members().into_iter().map(|(id, _)| id);
        others.filter(|id| self.greeted.contains(*id)).collect()
    }
}
