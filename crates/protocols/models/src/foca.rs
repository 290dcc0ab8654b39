//! An adapter for the foca SWIM library.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::SocketAddr,
    sync::{
        Arc,
        mpsc::{Receiver, channel},
    },
    time::Duration,
};

use foca::{Codec, Member as Update, Notification, Runtime, State, Timer};
use rumormill_protocol::{
    Channel, ClusterShape, Command, ConnectionEvent, Contact, Dot, Event, Footprint, MessageCategory, NodeId,
    NodeSet, Output, PoolConfig, Protocol, ProtocolSpec, Random, RejectReason, StartParams, Status, Time,
    Transport, Unsupported, Value, View, WarmBoot, idle_connections, seeded_rng,
};

use crate::{
    core::{NodeCore, Stage},
    member_table::MemberEntry,
};

mod broadcast;
mod broadcaster;
mod config;
mod message;
mod packet;
mod peer;
mod plumtree;
mod push;
mod received_writes;
mod seen_writes;

use broadcaster::Broadcaster;
pub use config::{AnnounceWhenAlone, BroadcastMethod, FocaConfig, FocaSettings};
use message::BroadcastMessage;
use packet::Content;
pub use packet::FocaPacket;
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
/// [`BroadcastMethod`] can instead select the broadcast protocols of Fly.io's Corrosion, which uses
/// foca only for membership.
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
    /// `None` if foca spreads writes itself.
    broadcaster: Option<Broadcaster>,
    /// Members whose status change hasn't been reported to the broadcaster yet.
    changed: Vec<NodeId>,
}

/// Maximum length of a packet.
pub(crate) const PACKET_BYTES: usize = 1_150;

/// Space for a write in a packet with the largest (IPv6) header.
const WRITE_BYTES_MAX: usize = PACKET_BYTES - 90;
/// Space reserved for a key. Generated keys are shorter than this.
const KEY_BYTES: usize = 12;

/// Maximum cluster size, because boot time grows cubically.
const NODES_MAX: usize = 2_000;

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

    fn limits(_: &FocaSettings, cluster: &ClusterShape) -> Result<PoolConfig, Unsupported> {
        if cluster.total_nodes > NODES_MAX {
            let size = cluster.describe_size();
            return Err(Unsupported(format!(
                "{size}, but foca is limited to {NODES_MAX} nodes because it scans all members for every \
                 message\nhint: lower `cluster.nodes`"
            )));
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
            broadcaster: Broadcaster::new(config, start),
            changed: Vec::new(),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: FocaPacket) {
        if !self.core.is_started() {
            return;
        }

        match message.0 {
            Content::Broadcast(message) => self.handle_broadcast(now, from, message),
            // Drop packets with a spoofed sender.
            Content::Swim(bytes)
                if Format.decode_header(&bytes[..]).is_ok_and(|header| header.src.id == from) =>
            {
                self.begin(now);
                self.call_swim(now, |swim, runtime| swim.handle_data(&bytes, runtime));
            }
            Content::Swim(_) => {}
        }
    }

    /// foca is connectionless, so link failures just look like packet loss.
    fn handle_connection_event(&mut self, _now: Time, _peer: NodeId, _link: ConnectionEvent) {}

    fn handle_timeout(&mut self, now: Time) {
        if self.pending_boot.as_ref().is_some_and(|(at, _)| *at <= now) {
            self.begin(now);
        }
        if self.core.stage == Stage::Joining && self.announce_at <= now {
            self.announce(now);
        }

        while let Some(timer) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            let timer = timer.remove();
            self.call_swim(now, |swim, runtime| swim.handle_timer(timer, runtime));
        }

        if let Some(broadcaster) = &mut self.broadcaster {
            broadcaster.handle_timeout(now);
            self.send_broadcasts();
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.core.stage) {
            (Command::WarmBoot(warm), Stage::Idle) => {
                self.core.begin(Some(&warm));
                self.start(Some(&warm));
                self.pending_boot = Some((now + self.core.phase(), warm));
            }
            (Command::Join { seeds }, Stage::Idle) => {
                self.core.begin(None);
                self.start(None);
                let me = self.core.start.me;
                self.seeds = seeds.into_iter().filter(|seed| seed.id != me).collect();
                self.announce(now);
            }
            (_, Stage::Idle | Stage::Left)
            | (Command::WarmBoot(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                self.call_swim(now, |swim, runtime| swim.leave_cluster(runtime));
                self.core.stage = Stage::Left;
            }
            (Command::Put { request_id, key, value }, _) => self.put(now, request_id, &key, value),
            (Command::Delete { request_id, .. }, _) => self.core.delete(request_id),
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
        let announce_at = (self.core.stage == Stage::Joining).then_some(self.announce_at);
        let timer = self.timers.first_key_value().map(|((at, _), _)| *at);
        let broadcast = self.broadcaster.as_ref().and_then(Broadcaster::next);
        [boot_at, announce_at, timer, broadcast].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        &self.core
    }
}

impl Foca {
    fn start(&mut self, warm: Option<&Arc<WarmBoot>>) {
        let StartParams { me, address, generation, seed } = self.core.start;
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
            self.core.stage = Stage::Running;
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
        if key.len() + value.len() > WRITE_BYTES_MAX {
            self.core.out.emit(Event::Rejected { request_id, rejection: RejectReason::ValueLength });
            return;
        }

        let Some(entry) = self.core.put(request_id, Arc::clone(key), value) else { return };
        if self.broadcaster.is_some() {
            // The broadcaster needs the member list.
            self.begin(now);
        }

        if let Some(broadcaster) = &mut self.broadcaster {
            broadcaster.broadcast(now, &entry);
            self.send_broadcasts();
        } else {
            self.call_swim(now, |swim, _| swim.add_broadcast(&encode_write(&entry)).map(drop));
        }
    }

    fn handle_broadcast(&mut self, now: Time, from: NodeId, message: BroadcastMessage) {
        self.begin(now);
        let Some(broadcaster) = &mut self.broadcaster else { return };
        if message.category() == MessageCategory::Delta {
            self.core.received += 1;
        }
        if let Some(payload) = broadcaster.handle_message(now, from, message) {
            self.core.out.emit(Event::Received(payload.dot));
        }
        self.send_broadcasts();
    }

    /// Flushes the broadcaster's outgoing messages.
    fn send_broadcasts(&mut self) {
        let Self { core, introduced, broadcaster, .. } = self;
        let Some(broadcaster) = broadcaster else { return };
        for (to, message) in broadcaster.sends.drain(..) {
            if let Some(member) = core.member_table.member(to) {
                send(core, introduced, (to, member.address), FocaPacket(Content::Broadcast(message)));
            }
        }
    }

    /// Calls foca and handles the results.
    fn call_swim(
        &mut self,
        now: Time,
        call: impl FnOnce(&mut Swim, &mut FocaRuntime<'_>) -> Result<(), foca::Error>,
    ) {
        let Some(swim) = &mut self.swim else { return };
        let was_running = self.core.stage == Stage::Running;
        let Self { core, timers, timers_set, removals, suspects, introduced, changed, .. } = self;
        let mut runtime =
            FocaRuntime { now, core, timers, timers_set, removals, suspects, introduced, changed };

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

        for member in changed.drain(..) {
            if let Some(broadcaster) = &mut self.broadcaster {
                let is_alive = core.member_table.member(member).is_some_and(|member| member.is_up());
                broadcaster.member_changed(now, member, is_alive);
            }
        }

        let me = self.core.start.me;
        if was_running && self.core.stage == Stage::Joining {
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
    changed: &'a mut Vec<NodeId>,
}

impl Runtime<Peer> for FocaRuntime<'_> {
    fn notify(&mut self, notification: Notification<'_, Peer>) {
        match notification {
            Notification::MemberUp(peer) => self.set_status(peer, Status::Alive),
            Notification::MemberDown(peer) => self.set_status(peer, Status::Dead),
            // If the member was down, a `MemberUp` follows instead.
            Notification::Rename(_, peer)
                if self.core.member_table.member(peer.id).is_some_and(|m| m.is_up()) =>
            {
                self.set_status(peer, Status::Alive);
            }
            Notification::Active if self.core.stage == Stage::Joining => self.core.stage = Stage::Running,
            Notification::Idle if self.core.stage == Stage::Running => self.core.stage = Stage::Joining,
            _ => {}
        }
    }

    fn send_to(&mut self, to: Peer, data: &[u8]) {
        // If a peer mentions us with a different generation, foca mistakes us for another member.
        if to.id == self.core.start.me {
            return;
        }
        send(self.core, self.introduced, (to.id, to.address), FocaPacket::new(data));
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

impl FocaRuntime<'_> {
    fn set_status(&mut self, peer: &Peer, status: Status) {
        peer.set_status(self.core, status);
        self.changed.push(peer.id);
    }
}

/// Sends a packet, first introducing the receiver's address if it joined after boot.
fn send(
    core: &mut NodeCore<FocaPacket>,
    introduced: &mut NodeSet,
    to: (NodeId, SocketAddr),
    packet: FocaPacket,
) {
    let (to, address) = to;
    if !core.member_table.is_initial_member(to) && !introduced.contains(to) {
        introduced.insert(to);
        core.out.set_address(to, address);
    }
    let category = packet.category();
    core.out.send(to, Channel::Datagram, category, packet);
}

impl Peer {
    fn set_status(&self, core: &mut NodeCore<FocaPacket>, status: Status) {
        core.set_member(
            self.id,
            MemberEntry { generation: self.generation(), status, address: self.address },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_dies_in_many_generations_has_one_timer() {
        let address = ([127, 0, 0, 1], 1).into();
        let start = StartParams { me: NodeId(0), address, generation: 0, seed: 1 };
        let config = FocaConfig { settings: FocaSettings::default(), nodes: 2 };
        let mut node = Foca::new(&config, &start, Time::ZERO);
        node.handle_command(Time::ZERO, Command::Join { seeds: Vec::new() });
        let updates =
            (0..100).map(|generation| Update::down(Peer::from_parts(NodeId(1), address, generation)));
        node.call_swim(Time::ZERO, |swim, runtime| swim.apply_many(updates, true, runtime));
        assert_eq!(node.timers.len(), 1);
    }
}
