//! The `all-to-all` baseline: a full mesh in which every node pings every other.

use std::{net::SocketAddr, sync::Arc};

use rumormill_protocol::{
    ClusterShape, Command, ConnectionEvent, Error, Footprint, Identity, MessageCategory, NodeId, NodeSet,
    Output, PoolConfig, Protocol, ProtocolSpec, StartParams, Status, Time, View, WarmBoot,
};
use serde::{Deserialize, Serialize};

use crate::common::{BaselineTiming, KeyWrite, MemberEntry, NodeCore, NodeLifecycle, chunks, codec};

/// Maximum number of members in a message.
const MEMBERS_PER_MESSAGE: usize = 16_384;

/// All-to-all heartbeating: each of the N nodes connects to all others, pings them every protocol
/// period, and trusts only its own observations.
///
/// # Probing
/// The cluster sends N·(N−1) pings per period, spread out by a random offset per node. Dead members are
/// still pinged so that their return is detected, but members that left are not.
///
/// # Detection
/// A member that doesn't ack within the probe timeout is suspected, and is declared dead if it stays
/// silent for [`BaselineTiming::suspicion_timeout`]. Neither is gossiped.
///
/// With protocol period T', probe timeout t, suspicion timeout S and one-way delay l, an observer
/// suspects a crashed member after a time uniform in t − l to t − l + T', and declares it dead S later.
/// Each lost ping or ack causes a false suspicion, which the next ack clears.
///
/// # Joining
/// A joining node gets the member list from a seed and dials everyone on it. Pings carry the number of
/// nodes that the sender has ever known, and a receiver that knows fewer requests the list.
///
/// # State
/// A writer sends each write directly to every other node. On a new connection, both sides report the
/// latest version they have from the other and receive the rest.
///
/// Seeds also send a joining node the writes that it can't get from their writers: its own from before
/// a restart, and those of members that aren't alive. If a member goes down before sending the new node
/// its writes, the node requests them from another peer. Nothing else is forwarded, so a node never
/// receives a write if the writer dies before sending it.
#[derive(Debug)]
pub struct AllToAll {
    core: NodeCore<AllToAllMessage>,
    /// The start of the next protocol period.
    next_period: Time,
    /// Members that have sent `Hello` on the current connection. Only they are sent writes.
    established: NodeSet,
    /// New members that are exempt from suspicion until the first dial succeeds or fails.
    awaiting_connection: NodeSet,
    /// Members that a peer reported as alive, but that haven't sent their writes yet.
    awaiting_writes: NodeSet,
    /// Whether we have already requested the member list in this period.
    requested_members: bool,
}

/// A message between nodes of [`AllToAll`].
pub type AllToAllMessage = codec::BaselineMessage<AllToAllBody>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AllToAllBody {
    /// A probe, with the number of nodes that the sender has ever known.
    Ping { known: u32 },
    /// Acknowledges a ping.
    Ack,
    /// The first message on a new connection.
    Hello {
        /// Whether the sender needs the members, and the writes that it cannot get from their writers.
        joining: bool,
        /// The latest of the receiver's writes that the sender has.
        has: u64,
        /// The sender's address.
        address: SocketAddr,
    },
    /// Requests the member list.
    MembersRequest,
    /// All nodes that the sender has ever known.
    Members(Vec<(Identity, MemberEntry)>),
    /// Writes of the sender, or of a writer that cannot send them itself.
    Writes { writer: Option<Identity>, writes: Vec<KeyWrite> },
    /// A graceful leave.
    Leave,
    /// A request for the writes of a member that is dead or has left.
    WritesRequest(Identity),
}

/// Maximum number of real nodes in a full mesh, limited by memory and handshake cost.
const MAX_REAL_NODES: usize = 250;

/// The maximum number of simulated nodes in a full mesh.
const MAX_SIMULATED_NODES: usize = 2_000;

/// Estimated fixed memory per simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Estimated additional memory per simulated node for each cluster member.
const BYTES_PER_MEMBER: f64 = 2_800.0;

impl ProtocolSpec for AllToAll {
    const NAME: &'static str = "all-to-all";
    type Settings = BaselineTiming;

    fn config(timing: &BaselineTiming, _: &ClusterShape) -> BaselineTiming {
        timing.clone()
    }

    fn limits(timing: &BaselineTiming, cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        let nodes_max = if cluster.is_simulated { MAX_SIMULATED_NODES } else { MAX_REAL_NODES };
        if cluster.total_nodes > nodes_max {
            return Err(Error::input(format!(
                "{}, but the full mesh of all-to-all is limited to {nodes_max} nodes on backend `{}`",
                cluster.describe_size(),
                cluster.backend
            ))
            .hint("lower `cluster.nodes`"));
        }
        Ok(PoolConfig::full_mesh(cluster.total_nodes, timing.protocol_period))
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

    fn new(config: &BaselineTiming, start: &StartParams, _now: Time) -> Self {
        Self {
            core: NodeCore::new(*start, config.clone()),
            next_period: Time::ZERO,
            established: NodeSet::default(),
            awaiting_connection: NodeSet::default(),
            awaiting_writes: NodeSet::default(),
            requested_members: false,
        }
    }

    fn handle_message(&mut self, _now: Time, from: NodeId, message: AllToAllMessage) {
        let AllToAllMessage { generation, body } = message;
        if !self.core.is_started() || from == self.core.start.me || self.core.is_outdated(from, generation) {
            return;
        }

        if let Some(known) = self.core.member_table.member(from).filter(|known| known.generation < generation)
        {
            self.update_member(from, MemberEntry { generation, status: Status::Alive, ..known });
        }

        match body {
            AllToAllBody::Ping { known } => {
                self.core.send_datagram(from, MessageCategory::Ack, AllToAllBody::Ack);
                if known as usize > self.core.member_table.known_count() && !self.requested_members {
                    self.requested_members = true;
                    self.core.send(from, MessageCategory::Members, AllToAllBody::MembersRequest);
                }
            }
            AllToAllBody::Ack => self.mark_alive(from),
            AllToAllBody::Hello { joining, has, address } => {
                self.handle_hello(from, MemberEntry { generation, status: Status::Alive, address });
                if self.core.lifecycle == NodeLifecycle::Running {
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
                    self.core.apply(&write.into_entry(writer));
                }
            }
            AllToAllBody::Leave => {
                if let Some(known) = self.core.member_table.member(from) {
                    self.update_member(from, MemberEntry { generation, status: Status::Left, ..known });
                }
                self.established.remove(from);
                self.core.out.unpin(from);
            }
        }
    }

    fn handle_connection_event(&mut self, _now: Time, peer: NodeId, link: ConnectionEvent) {
        self.awaiting_connection.remove(peer);
        // Ignore failed dials, since failure detection relies on pings.
        if !self.core.is_started() || peer == self.core.start.me || link == ConnectionEvent::DialFailed {
            return;
        }

        self.established.remove(peer);
        if link == ConnectionEvent::Up {
            // The handshake proves that the peer is alive, even if earlier pings never reached it.
            self.mark_alive(peer);
            let hello = AllToAllBody::Hello {
                joining: self.core.lifecycle == NodeLifecycle::Joining,
                has: self.core.writes.version(peer),
                address: self.core.start.address,
            };
            self.core.send(peer, MessageCategory::Hello, hello);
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
        match (command, self.core.lifecycle) {
            (Command::WarmBoot(warm), NodeLifecycle::Idle) => {
                self.begin(now, Some(&warm));
                // Of each pair, only the node with the lower ID dials.
                for contact in &warm.members {
                    if contact.id > self.core.start.me {
                        self.core.out.pin(contact.id);
                    }
                }
            }
            (Command::Join { seeds }, NodeLifecycle::Idle) => {
                self.begin(now, None);
                let me = self.core.start.me;
                if seeds.iter().all(|seed| seed.id == me) {
                    self.core.lifecycle = NodeLifecycle::Running;
                }
                for seed in seeds.into_iter().filter(|seed| seed.id != me) {
                    self.core.out.set_address(seed.id, seed.address);
                    self.core.out.pin(seed.id);
                }
            }
            (_, NodeLifecycle::Idle | NodeLifecycle::Left)
            | (Command::WarmBoot(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                for peer in self.established_peers() {
                    self.core.send(peer, MessageCategory::Leave, AllToAllBody::Leave);
                }
                self.core.lifecycle = NodeLifecycle::Left;
            }
            (Command::Put { request_id, key, value }, lifecycle) => {
                let Some(entry) = self.core.put(request_id, key, value) else { return };
                // A joining node holds new writes back until it has recovered its earlier ones.
                if lifecycle == NodeLifecycle::Running {
                    for peer in self.established_peers() {
                        let body =
                            AllToAllBody::Writes { writer: None, writes: vec![KeyWrite::from_entry(&entry)] };
                        self.core.send(peer, MessageCategory::Delta, body);
                    }
                }
            }
            (Command::Delete { request_id, .. }, _) => self.core.delete(request_id),
            _ => {}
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

    /// Pings all other members and sets ack deadlines for the live ones.
    fn begin_period(&mut self, now: Time) {
        self.next_period = self.core.timing.next_period(self.next_period, now);
        self.requested_members = false;

        let due = now + self.core.timing.ack_timeout();
        let known = self.core.member_table.known_count() as u32;
        for (id, member) in self.core.other_members() {
            if member.status != Status::Left {
                self.core.send_datagram(id, MessageCategory::Probe, AllToAllBody::Ping { known });
            }
            if member.status == Status::Alive && !self.awaiting_connection.contains(id) {
                self.core.deadlines.set(id, due);
            }
            if !member.is_up() && self.awaiting_writes.contains(id) {
                self.request_writes(id);
            }
        }
    }

    /// Requests a departed member's writes from the first live peer.
    fn request_writes(&mut self, writer: NodeId) {
        let live = self.established_peers().into_iter().find(|&peer| self.core.status(peer) == Status::Alive);
        if let Some(peer) = live {
            self.awaiting_writes.remove(writer);
            self.core.send(peer, MessageCategory::Pull, AllToAllBody::WritesRequest(Identity(writer)));
        }
    }

    fn mark_alive(&mut self, peer: NodeId) {
        if let Some(known) = self.core.member_table.member(peer).filter(|known| known.status != Status::Left)
        {
            self.update_member(peer, known.with(Status::Alive));
        }
    }

    /// Stores a member's state and clears its deadline.
    fn update_member(&mut self, id: NodeId, member: MemberEntry) {
        self.core.deadlines.clear(id);
        self.core.set_member(id, member);
    }

    fn handle_hello(&mut self, peer: NodeId, member: MemberEntry) {
        if self.core.member_table.member(peer).is_none_or(|known| known.address != member.address) {
            self.core.out.set_address(peer, member.address);
        }
        self.update_member(peer, member);
        self.core.out.pin(peer);
        if self.core.member_table.member(peer).is_some() {
            self.established.insert(peer);
        }
    }

    /// Merges new members and graceful leaves. A peer's failure reports are not trusted.
    fn handle_members(&mut self, members: Vec<(Identity, MemberEntry)>) {
        for (Identity(id), reported) in members {
            let left = reported.status == Status::Left;
            let is_new = self.core.member_table.member(id).is_none_or(|known| {
                reported.generation > known.generation
                    || (reported.generation == known.generation && left && known.status != Status::Left)
            });
            if id == self.core.start.me || !is_new {
                continue;
            }

            if left {
                self.update_member(id, reported);
                self.core.out.unpin(id);
                continue;
            }

            self.update_member(id, reported.with(Status::Alive));
            self.core.out.set_address(id, reported.address);
            self.core.out.pin(id);
            if self.core.member_table.member(id).is_some() {
                self.awaiting_connection.insert(id);
                if reported.status == Status::Alive {
                    self.awaiting_writes.insert(id);
                }
            }
        }

        if self.core.lifecycle == NodeLifecycle::Joining {
            // Seeds send our earlier generations' writes before the member list, so we have them by now.
            self.core.lifecycle = NodeLifecycle::Running;
            for peer in self.established_peers() {
                self.send_writes(peer, self.core.start.me, 0);
            }
        }
    }

    /// Sends the writes of a writer that are newer than `version`.
    fn send_writes(&mut self, to: NodeId, writer: NodeId, version: u64) {
        let named = (writer != self.core.start.me).then_some(Identity(writer));
        for writes in chunks(self.core.writes.writes_after(writer, version)) {
            self.core.send(to, MessageCategory::Delta, AllToAllBody::Writes { writer: named, writes });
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

    /// Sends the member list with dead members last, because the receiver dials in order and dialing a
    /// dead member is slow.
    fn send_members(&mut self, to: NodeId) {
        let mut members: Vec<_> =
            self.core.member_table.iter().map(|(id, member)| (Identity(id), member)).collect();
        members.sort_by_key(|(_, member)| member.status == Status::Dead);
        for part in members.chunks(MEMBERS_PER_MESSAGE) {
            self.core.send(to, MessageCategory::Members, AllToAllBody::Members(part.to_vec()));
        }
    }

    fn established_peers(&self) -> Vec<NodeId> {
        let others = self.core.other_members().into_iter().map(|(id, _)| id);
        others.filter(|id| self.established.contains(*id)).collect()
    }
}
