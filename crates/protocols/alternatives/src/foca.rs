//! An adapter for the foca SWIM library.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    sync::{
        Arc,
        mpsc::{Receiver, channel},
    },
    time::Duration,
};

use foca::{Codec, Header, Member as Update, Message, Notification, Runtime, State, Timer};
use rumormill_protocol::{
    Channel, ClusterShape, Command, ConnectionEvent, Contact, DecodeError, Dot, Error, Event, Footprint,
    MessageCategory, MessageSizes, NodeId, NodeSet, Output, PoolConfig, Protocol, ProtocolSpec, Random,
    RejectReason, StartParams, Status, Time, Transport, Value, View, WarmBoot, Wire, idle_connections,
    seeded_rng,
};

use crate::common::{MemberEntry, NodeCore, NodeLifecycle};

mod config;
mod peer;
mod received_writes;

use bytes::Bytes;
pub use config::{AnnounceWhenAlone, FocaConfig, FocaSettings};
use peer::{Format, Peer};
use received_writes::{ReceivedWrites, encode_write};

type Swim = foca::Foca<Peer, Format, Random, ReceivedWrites>;

/// Runs the unmodified [foca](https://docs.rs/foca) SWIM library, supplying only its runtime,
/// identities and broadcast handler.
///
/// # Protocol
/// A node probes one member per period and falls back to indirect probes. Membership updates are both
/// piggybacked and gossiped. The defaults are foca's `new_lan`, which follows memberlist; see
/// [`FocaConfig`] to change them. A node that is wrongly declared dead rejoins automatically, and a
/// graceful leave is indistinguishable from a failure.
///
/// # Sizes
/// An identity consists of an address, a 4-byte ID and a generation. That is 12 bytes with IPv4,
/// compared to 9 to 11 in foca's own example.
///
/// Simulated nodes use UDP, but real nodes use QUIC, where most messages need a new connection. QUIC is
/// also why packets are limited to 1,150 bytes instead of foca's default of 1,400.
///
/// # Writes
/// Each write is a custom broadcast, retransmitted as often as a membership update. Nodes forward
/// values without storing them, so there is no catching up on missed writes and each delivery is
/// reported individually ([`Event::Received`]).
///
/// # Scaling
/// Every node stores all members and looks them up by linear search, so a cluster takes O(N²) memory
/// and O(N³) time to boot.
pub struct Foca {
    core: NodeCore<FocaPacket>,
    config: FocaConfig,
    swim: Option<Swim>,
    /// During a warm boot, when to start probing and the initial state.
    pending_boot: Option<(Time, Arc<WarmBoot>)>,
    /// Nodes to join or rejoin through. We announce ourselves to the next one at `announce_at`.
    seeds: VecDeque<Contact>,
    announce_at: Time,
    timers: BTreeMap<(Time, u64), Timer<Peer>>,
    timers_set: u64,
    /// The key of each dead member's `RemoveDown` timer.
    removals: BTreeMap<NodeId, (Time, u64)>,
    /// Suspected members, which we poll because foca doesn't report refutations.
    suspects: BTreeSet<NodeId>,
    /// Late joiners whose addresses we have already passed to the transport (`Output::SetAddress`).
    introduced: NodeSet,
    write_receiver: Option<Receiver<(Dot, bool)>>,
}

/// Maximum length of a packet.
pub(crate) const PACKET_BYTES: usize = 1_150;

/// Space for a write in a packet with the largest (IPv6) header.
const MAX_WRITE_BYTES: usize = PACKET_BYTES - 90;
/// Space reserved for a key. Generated keys are shorter than this.
const KEY_BYTES: usize = 12;

/// Maximum cluster size, because boot time grows cubically.
const MAX_NODES: usize = 2_000;

/// Estimated fixed memory per simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Estimated additional memory per simulated node for each cluster member.
const BYTES_PER_MEMBER: f64 = 85.0;

impl ProtocolSpec for Foca {
    const NAME: &'static str = "foca";
    type Settings = FocaSettings;

    fn config(settings: &FocaSettings, cluster: &ClusterShape) -> FocaConfig {
        FocaConfig { settings: settings.clone(), nodes: cluster.total_nodes }
    }

    fn limits(_: &FocaSettings, cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        if cluster.total_nodes > MAX_NODES {
            let size = cluster.describe_size();
            return Err(Error::input(format!(
                "{size}, but foca is limited to {MAX_NODES} nodes because it scans all members for every \
                 message"
            ))
            .hint("lower `cluster.nodes`"));
        }
        Ok(PoolConfig::for_random_peers(cluster.total_nodes))
    }

    fn footprint(_: &FocaSettings, cluster: &ClusterShape) -> Footprint {
        let connections = idle_connections(cluster.total_nodes).min(cluster.total_nodes);
        let quic_node_bytes = connections as f64 * Footprint::CONNECTION_BYTES;
        Footprint { connections, quic_node_bytes, ..Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER) }
    }
}

impl Protocol for Foca {
    type Config = FocaConfig;
    type Message = FocaPacket;

    const TRANSPORT: Transport = Transport::UdpAndTcp;

    fn new(config: &FocaConfig, start: &StartParams, _now: Time) -> Self {
        Self {
            core: NodeCore { stores_all_writes: false, ..NodeCore::new(*start, config.timing()) },
            config: config.clone(),
            swim: None,
            pending_boot: None,
            seeds: VecDeque::new(),
            announce_at: Time::ZERO,
            timers: BTreeMap::new(),
            timers_set: 0,
            removals: BTreeMap::new(),
            suspects: BTreeSet::new(),
            introduced: NodeSet::default(),
            write_receiver: None,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: FocaPacket) {
        if !self.core.is_started() {
            return;
        }

        // Drop packets with a spoofed sender.
        let bytes = &message.0[..];
        if Format.decode_header(bytes).is_ok_and(|header| header.src.id == from) {
            self.begin(now);
            self.call_swim(now, |swim, runtime| swim.handle_data(bytes, runtime));
        }
    }

    /// foca is connectionless, so link failures just look like packet loss.
    fn handle_connection_event(&mut self, _now: Time, _peer: NodeId, _link: ConnectionEvent) {}

    fn handle_timeout(&mut self, now: Time) {
        if self.pending_boot.as_ref().is_some_and(|(at, _)| *at <= now) {
            self.begin(now);
        }
        if self.core.lifecycle == NodeLifecycle::Joining && self.announce_at <= now {
            self.announce(now);
        }

        while let Some(timer) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            let timer = timer.remove();
            self.call_swim(now, |swim, runtime| swim.handle_timer(timer, runtime));
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.core.lifecycle) {
            (Command::WarmBoot(warm), NodeLifecycle::Idle) => {
                self.core.begin(Some(&warm));
                self.start(Some(&warm));
                self.pending_boot = Some((now + self.core.phase(), warm));
            }
            (Command::Join { seeds }, NodeLifecycle::Idle) => {
                self.core.begin(None);
                self.start(None);
                let me = self.core.start.me;
                self.seeds = seeds.into_iter().filter(|seed| seed.id != me).collect();
                self.announce(now);
            }
            (_, NodeLifecycle::Idle | NodeLifecycle::Left)
            | (Command::WarmBoot(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                self.call_swim(now, |swim, runtime| swim.leave_cluster(runtime));
                self.core.lifecycle = NodeLifecycle::Left;
            }
            (Command::Put { request_id, key, value }, _) => self.put(now, request_id, &key, value),
            (Command::Delete { request_id, .. }, _) => self.core.delete(request_id),
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<FocaPacket>> {
        self.core.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        if !self.core.is_started() {
            return None;
        }

        let boot_at = self.pending_boot.as_ref().map(|(at, _)| *at);
        let announce_at = (self.core.lifecycle == NodeLifecycle::Joining).then_some(self.announce_at);
        let timer = self.timers.first_key_value().map(|((at, _), _)| *at);
        [boot_at, announce_at, timer].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        &self.core
    }
}

impl Foca {
    fn start(&mut self, warm: Option<&Arc<WarmBoot>>) {
        let StartParams { me, address, generation, seed, .. } = self.core.start;
        let (write_sender, write_receiver) = channel();
        self.write_receiver = Some(write_receiver);
        self.swim = Some(foca::Foca::with_custom_broadcast(
            Peer::from_parts(me, address, generation),
            self.config.swim(),
            seeded_rng(seed),
            Format,
            ReceivedWrites::new(warm.cloned(), write_sender),
        ));
    }

    /// Hands the warm-boot members to foca, which starts probing.
    fn begin(&mut self, now: Time) {
        let Some((_, warm)) = self.pending_boot.take() else { return };
        let me = self.core.start.me;
        let others = warm.members.iter().filter(|contact| contact.id != me);
        let known = others.map(|contact| Update::alive(Peer::from_parts(contact.id, contact.address, 0)));
        self.call_swim(now, |swim, runtime| swim.apply_many(known, false, runtime));
    }

    /// Handles the loss of our last live peer. foca then ignores its timers, so it would stay isolated
    /// until someone else made contact.
    fn handle_isolation(&mut self, now: Time) {
        if self.config.settings.announce_when_alone == AnnounceWhenAlone::Off {
            self.core.lifecycle = NodeLifecycle::Running;
            return;
        }

        let me = self.core.start.me;
        let others = self.core.member_table.iter().filter(|(id, _)| *id != me);
        self.seeds = others.map(|(id, member)| Contact { id, address: member.address }).collect();
        self.announce_at = now + self.core.timing.protocol_period;
    }

    /// Announces this node to the next seed.
    fn announce(&mut self, now: Time) {
        self.announce_at = now + self.core.timing.protocol_period;
        self.seeds.rotate_left(usize::from(!self.seeds.is_empty()));
        let Some(&Contact { id, address }) = self.seeds.back() else { return };
        // The seed responds even if we guess its generation wrong.
        self.call_swim(now, |swim, runtime| swim.announce(Peer::from_parts(id, address, 0), runtime));
    }

    fn put(&mut self, now: Time, request_id: u64, key: &Arc<str>, value: Value) {
        if key.len() + value.len() > MAX_WRITE_BYTES {
            self.core.out.emit(Event::Rejected { request_id, rejection: RejectReason::ValueLength });
            return;
        }

        let Some(entry) = self.core.put(request_id, Arc::clone(key), value) else { return };
        self.call_swim(now, |swim, _| swim.add_broadcast(&encode_write(&entry)).map(drop));
    }

    /// Calls foca and handles the results.
    fn call_swim(
        &mut self,
        now: Time,
        call: impl FnOnce(&mut Swim, &mut FocaRuntime<'_>) -> Result<(), foca::Error>,
    ) {
        let Some(swim) = &mut self.swim else { return };
        let was_running = self.core.lifecycle == NodeLifecycle::Running;
        let Self { core, timers, timers_set, removals, suspects, introduced, .. } = self;
        let mut runtime = FocaRuntime { now, core, timers, timers_set, removals, suspects, introduced };

        // Errors are harmless here. They report invalid packets, which foca drops, and probes that were
        // interrupted by a pause.
        let _ = call(swim, &mut runtime);

        if !suspects.is_empty() {
            let known = swim.iter_membership_state().filter(|member| suspects.contains(&member.id().id));
            for member in known.cloned().collect::<Vec<_>>() {
                if member.state() != State::Suspect {
                    suspects.remove(&member.id().id);
                }
                match member.state() {
                    State::Suspect => member.id().set_status(core, Status::Suspect),
                    State::Alive => member.id().set_status(core, Status::Alive),
                    // Already handled by `Notification::MemberDown`.
                    State::Down => {}
                }
            }
        }

        let me = self.core.start.me;
        if was_running && self.core.lifecycle == NodeLifecycle::Joining {
            self.handle_isolation(now);
        }

        // foca also reports our own writes. The first report is the local write, not a received copy.
        for (dot, is_new) in self.write_receiver.iter().flat_map(Receiver::try_iter) {
            let is_own = dot.writer == me;
            if !is_own || !is_new {
                self.core.received += 1;
            }
            if is_new && !is_own {
                self.core.out.emit(Event::Received(dot));
            }
        }
    }
}

/// Translates foca's callbacks into [`Protocol`] outputs.
struct FocaRuntime<'a> {
    now: Time,
    core: &'a mut NodeCore<FocaPacket>,
    timers: &'a mut BTreeMap<(Time, u64), Timer<Peer>>,
    timers_set: &'a mut u64,
    removals: &'a mut BTreeMap<NodeId, (Time, u64)>,
    suspects: &'a mut BTreeSet<NodeId>,
    introduced: &'a mut NodeSet,
}

impl Runtime<Peer> for FocaRuntime<'_> {
    fn notify(&mut self, notification: Notification<'_, Peer>) {
        match notification {
            Notification::MemberUp(peer) => peer.set_status(self.core, Status::Alive),
            Notification::MemberDown(peer) => peer.set_status(self.core, Status::Dead),
            // If the member was down, a `MemberUp` follows instead.
            Notification::Rename(_, peer)
                if self.core.member_table.member(peer.id).is_some_and(|m| m.is_up()) =>
            {
                peer.set_status(self.core, Status::Alive);
            }
            Notification::Active if self.core.lifecycle == NodeLifecycle::Joining => {
                self.core.lifecycle = NodeLifecycle::Running;
            }
            Notification::Idle if self.core.lifecycle == NodeLifecycle::Running => {
                self.core.lifecycle = NodeLifecycle::Joining;
            }
            _ => {}
        }
    }

    fn send_to(&mut self, to: Peer, data: &[u8]) {
        // If a peer mentions us with a different generation, foca mistakes us for another member.
        if to.id == self.core.start.me {
            return;
        }
        if !self.core.member_table.is_initial_member(to.id) && !self.introduced.contains(to.id) {
            self.introduced.insert(to.id);
            self.core.out.set_address(to.id, to.address);
        }

        let packet = FocaPacket::new(data);
        self.core.out.send(to.id, Channel::Datagram, packet.category(), packet);
    }

    fn submit_after(&mut self, timer: Timer<Peer>, after: Duration) {
        if let Timer::ChangeSuspectToDown { member_id, .. } = &timer {
            self.suspects.insert(member_id.id);
        }

        *self.timers_set += 1;
        let key = (self.now + after, *self.timers_set);
        // foca only stores a member's latest identity, so timers for earlier ones are redundant.
        if let Timer::RemoveDown(peer) = &timer
            && let Some(earlier) = self.removals.insert(peer.id, key)
        {
            self.timers.remove(&earlier);
        }
        self.timers.insert(key, timer);
    }
}

impl Peer {
    fn set_status(&self, core: &mut NodeCore<FocaPacket>, status: Status) {
        core.set_member(
            self.id,
            MemberEntry { generation: self.generation(), status, address: self.address },
        );
    }
}

/// A packet, as foca encoded it.
#[derive(Clone, PartialEq, Eq)]
pub struct FocaPacket(Bytes);

impl FocaPacket {
    fn new(data: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(data))
    }

    /// Classifies the packet for accounting. Gossip with no membership updates is attributed to writes.
    fn category(&self) -> MessageCategory {
        let mut rest = &self.0[..];
        match Format.decode_header(&mut rest).map(|header| header.message) {
            Ok(Message::Ping(_)) => MessageCategory::Probe,
            Ok(Message::Ack(_)) => MessageCategory::Ack,
            Ok(
                Message::PingReq { .. }
                | Message::IndirectPing { .. }
                | Message::IndirectAck { .. }
                | Message::ForwardedAck { .. },
            ) => MessageCategory::Indirect,
            Ok(Message::Announce) => MessageCategory::Hello,
            Ok(Message::Feed) => MessageCategory::Members,
            Ok(Message::Gossip) if rest.starts_with(&[0, 0]) => MessageCategory::Delta,
            Ok(Message::Gossip) => MessageCategory::Updates,
            Ok(Message::Broadcast) => MessageCategory::Delta,
            Ok(Message::TurnUndead) => MessageCategory::Reconnect,
            Err(_) => MessageCategory::Other,
        }
    }
}

impl fmt::Debug for FocaPacket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header: Option<Header<Peer>> = Format.decode_header(&self.0[..]).ok();
        f.debug_tuple("Packet").field(&header).field(&self.0.len()).finish()
    }
}

impl Wire for FocaPacket {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&self.0);
        self.sizes()
    }

    fn sizes(&self) -> MessageSizes {
        let payload = self.0.len();
        MessageSizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > PACKET_BYTES {
            return Err(DecodeError::TooLong);
        }
        Format.decode_header(bytes)?;
        Ok(Self::new(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_dies_in_many_generations_has_one_timer() {
        let address = ([127, 0, 0, 1], 1).into();
        let start = StartParams::new(NodeId(0), address, 0, 1);
        let config = FocaConfig { settings: FocaSettings::default(), nodes: 2 };
        let mut node = Foca::new(&config, &start, Time::ZERO);
        node.handle_command(Time::ZERO, Command::Join { seeds: Vec::new() });
        let updates =
            (0..100).map(|generation| Update::down(Peer::from_parts(NodeId(1), address, generation)));
        node.call_swim(Time::ZERO, |swim, runtime| swim.apply_many(updates, true, runtime));
        assert_eq!(node.timers.len(), 1);
    }
}
