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
    Cause, Channel, ClusterShape, Command, Contact, Dot, Event, Footprint, LinkConfig, LinkEvent, NodeId,
    NodeSet, Output, Protocol, ProtocolSpec, Random, RejectReason, Start, Status, Time, Transport,
    Unsupported, Value, View, WarmBoot, generator, idle_connections,
};

use crate::{
    core::{Core, Stage},
    roster::RosterEntry,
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

/// Runs [foca](https://docs.rs/foca), a widely used library for SWIM, without changes. This module contains
/// only its runtime, its identities and its broadcasts.
///
/// # Protocol
/// A node probes one member per period, and asks others to probe a member that does not answer. Suspicions
/// and deaths are part of its messages, and are gossiped as well. The settings are those of foca's `new_lan`,
/// which follow memberlist. [`FocaConfig`] has the settings that a scenario can change. A live node that was
/// declared dead rejoins automatically. Other nodes cannot distinguish a leaving node from a dead one.
///
/// # Sizes
/// A member is identified by its address, a number of 4 bytes and its generation. This makes 12 bytes with
/// IPv4, and 9 to 11 bytes in foca's own example.
///
/// Simulated nodes send packets over UDP. Real nodes send them over QUIC, so a packet has at most 1,150 bytes
/// instead of foca's usual 1,400. Most messages then need a new connection first.
///
/// # Writes
/// Each write is a custom broadcast of foca. It is sent as often as an update about a member. A node that
/// misses a write never gets it, and a new node gets no earlier writes. So each write counts separately
/// ([`Event::Received`]). Nodes pass on values, but do not store them.
///
/// With [`BroadcastMethod`], writes spread as in Fly.io's Corrosion instead, which uses foca for its members.
///
/// # Memory
/// Each node stores all members, and searches all of them to find one. So the memory of a cluster grows with
/// N², and the time of its boot with N³.
pub struct Foca {
    core: Core<FocaPacket>,
    config: FocaConfig,
    swim: Option<Swim>,
    /// For a warm boot, the time at which this node starts to probe, and the data that it then knows.
    pending_boot: Option<(Time, Arc<WarmBoot>)>,
    /// The nodes through which this node joins, or joins again. It announces itself to the next one at `announce_at`.
    seeds: VecDeque<Contact>,
    announce_at: Time,
    timers: BTreeMap<(Time, u64), Timer<Peer>>,
    timers_set: u64,
    /// For each member that died, the timer after which foca forgets it.
    removals: BTreeMap<NodeId, (Time, u64)>,
    /// Suspected members. foca does not report the end of a suspicion, so this node checks them.
    suspects: BTreeSet<NodeId>,
    /// Members that joined after the boot. This node has passed their addresses to its runtime (`Output::Introduce`).
    introduced: NodeSet,
    write_receiver: Option<Receiver<(Dot, bool)>>,
    /// `None` if foca spreads writes itself.
    broadcaster: Option<Broadcaster>,
    /// Members whose status has changed since the last update of the spreader.
    changed: Vec<NodeId>,
}

/// Maximum length of a packet.
pub(crate) const PACKET_BYTES: usize = 1_150;

/// The room for a write in a packet with the longest header, which has IPv6 addresses.
const WRITE_BYTES_MAX: usize = PACKET_BYTES - 90;
/// The room for the key of a write. The keys of a workload are shorter.
const KEY_BYTES: usize = 12;

/// The maximum number of nodes. The time of their boot grows with the cube.
const NODES_MAX: usize = 2_000;

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 85.0;

impl ProtocolSpec for Foca {
    const NAME: &'static str = "foca";
    type Settings = FocaSettings;

    fn config(settings: &FocaSettings, cluster: &ClusterShape) -> FocaConfig {
        FocaConfig { settings: settings.clone(), nodes: cluster.total_nodes }
    }

    fn limits(_: &FocaSettings, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        if cluster.total_nodes > NODES_MAX {
            let size = cluster.describe_size();
            return Err(Unsupported(format!(
                "{size}, but foca searches all members for each message, so at most {NODES_MAX} nodes fit"
            )));
        }
        Ok(LinkConfig::for_random_peers(cluster.total_nodes))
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

    const TRANSPORT: Transport = Transport::Sockets;

    fn new(config: &FocaConfig, start: &Start, _now: Time) -> Self {
        Self {
            core: Core { stores_all_writes: false, ..Core::new(*start, config.timing()) },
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
            // The sender in a packet must be the peer of the connection.
            Content::Swim(bytes)
                if Format.decode_header(&bytes[..]).is_ok_and(|header| header.src.id == from) =>
            {
                self.begin(now);
                self.call_swim(now, |swim, runtime| swim.handle_data(&bytes, runtime));
            }
            Content::Swim(_) => {}
        }
    }

    /// foca has no connections. An undelivered packet is a lost packet.
    fn handle_link(&mut self, _now: Time, _peer: NodeId, _link: LinkEvent) {}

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
            (Command::Warm(warm), Stage::Idle) => {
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
            (_, Stage::Idle | Stage::Gone)
            | (Command::Warm(_) | Command::Join { .. } | Command::Propose { .. }, _) => {}
            (Command::Leave, _) => {
                self.call_swim(now, |swim, runtime| swim.leave_cluster(runtime));
                self.core.stage = Stage::Gone;
            }
            (Command::Put { number, key, value }, _) => self.put(now, number, &key, value),
            (Command::Delete { number, .. }, _) => self.core.delete(number),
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
        let Start { me, address, generation, seed } = self.core.start;
        let (write_sender, write_receiver) = channel();
        self.write_receiver = Some(write_receiver);
        self.swim = Some(foca::Foca::with_custom_broadcast(
            Peer::from_parts(me, address, generation),
            self.config.swim(),
            generator(seed),
            Format,
            ReceivedWrites::new(warm.cloned(), write_sender),
        ));
    }

    /// Passes the members of the warm boot to foca. It then starts to probe.
    fn begin(&mut self, now: Time) {
        let Some((_, warm)) = self.pending_boot.take() else { return };
        let me = self.core.start.me;
        let others = warm.roster.iter().filter(|contact| contact.id != me);
        let known = others.map(|contact| Update::alive(Peer::from_parts(contact.id, contact.address, 0)));
        self.call_swim(now, |swim, runtime| swim.apply_many(known, false, runtime));
    }

    /// This node considers all others dead. foca then ignores all its timers, so it stays alone until a message arrives.
    fn handle_isolation(&mut self, now: Time) {
        if self.config.settings.announce_when_alone == AnnounceWhenAlone::Off {
            self.core.stage = Stage::Running;
            return;
        }
        let me = self.core.start.me;
        let others = self.core.roster.iter().filter(|(id, _)| *id != me);
        self.seeds = others.map(|(id, member)| Contact { id, address: member.address }).collect();
        self.announce_at = now + self.core.timing.protocol_period;
    }

    /// Asks the next seed to accept this node as a member.
    fn announce(&mut self, now: Time) {
        self.announce_at = now + self.core.timing.protocol_period;
        self.seeds.rotate_left(usize::from(!self.seeds.is_empty()));
        let Some(&Contact { id, address }) = self.seeds.back() else { return };
        // The seed answers, even if the generation in the request is wrong.
        self.call_swim(now, |swim, runtime| swim.announce(Peer::from_parts(id, address, 0), runtime));
    }

    fn put(&mut self, now: Time, number: u64, key: &Arc<str>, value: Value) {
        if key.len() + value.len() > WRITE_BYTES_MAX {
            self.core.out.emit(Event::Rejected { number, rejection: RejectReason::ValueLength });
            return;
        }
        let Some(entry) = self.core.put(number, Arc::clone(key), value) else { return };
        if self.broadcaster.is_some() {
            // The spreader needs the members.
            self.begin(now);
        }
        if let Some(broadcaster) = &mut self.broadcaster {
            broadcaster.spread(now, &entry);
            self.send_broadcasts();
        } else {
            self.call_swim(now, |swim, _| swim.add_broadcast(&encode_write(&entry)).map(drop));
        }
    }

    fn handle_broadcast(&mut self, now: Time, from: NodeId, message: BroadcastMessage) {
        self.begin(now);
        let Some(broadcaster) = &mut self.broadcaster else { return };
        if message.cause() == Cause::Delta {
            self.core.received += 1;
        }
        if let Some(payload) = broadcaster.handle_message(now, from, message) {
            self.core.out.emit(Event::Received(payload.dot));
        }
        self.send_broadcasts();
    }

    /// Sends the messages of the spreader.
    fn send_broadcasts(&mut self) {
        let Self { core, introduced, broadcaster, .. } = self;
        let Some(broadcaster) = broadcaster else { return };
        for (to, message) in broadcaster.sends.drain(..) {
            if let Some(member) = core.roster.member(to) {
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
        // These errors need no reaction. foca reports invalid packets, which it drops, and probes that were
        // interrupted because this node was paused.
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
                    // A notification of foca has already reported this death.
                    State::Down => {}
                }
            }
        }
        for member in changed.drain(..) {
            if let Some(broadcaster) = &mut self.broadcaster {
                let is_alive = core.roster.member(member).is_some_and(|member| member.is_up());
                broadcaster.member_changed(now, member, is_alive);
            }
        }
        let me = self.core.start.me;
        if was_running && self.core.stage == Stage::Joining {
            self.handle_isolation(now);
        }
        // foca also reports this node's own writes. The first such report is no received copy.
        for (dot, is_new_update) in self.write_receiver.iter().flat_map(Receiver::try_iter) {
            let is_own = dot.writer == me;
            if !is_own || !is_new_update {
                self.core.received += 1;
            }
            if is_new_update && !is_own {
                self.core.out.emit(Event::Received(dot));
            }
        }
    }
}

/// Translates foca's requests into outputs of [`Protocol`].
struct FocaRuntime<'a> {
    now: Time,
    core: &'a mut Core<FocaPacket>,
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
            // For a member that was down, foca reports next that it is up.
            Notification::Rename(_, peer) if self.core.roster.member(peer.id).is_some_and(|m| m.is_up()) => {
                self.set_status(peer, Status::Alive);
            }
            Notification::Active if self.core.stage == Stage::Joining => self.core.stage = Stage::Running,
            Notification::Idle if self.core.stage == Stage::Running => self.core.stage = Stage::Joining,
            _ => {}
        }
    }

    fn send_to(&mut self, to: Peer, data: &[u8]) {
        // A peer can name this node with another generation. foca then takes it for another member.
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
        // foca stores only the latest identity of a member. So the timers of earlier ones have no effect.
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

/// Sends a packet to a member. The runtime first gets the address of a member that was not part of the boot.
fn send(core: &mut Core<FocaPacket>, introduced: &mut NodeSet, to: (NodeId, SocketAddr), packet: FocaPacket) {
    let (to, address) = to;
    if !core.roster.has_booted(to) && !introduced.contains(to) {
        introduced.insert(to);
        core.out.introduce(to, address);
    }
    let cause = packet.cause();
    core.out.send(to, Channel::Datagram, cause, packet);
}

impl Peer {
    fn set_status(&self, core: &mut Core<FocaPacket>, status: Status) {
        core.set_member(
            self.id,
            RosterEntry { generation: self.generation(), status, address: self.address },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_dies_in_many_generations_has_one_timer() {
        let address = ([127, 0, 0, 1], 1).into();
        let start = Start { me: NodeId(0), address, generation: 0, seed: 1 };
        let config = FocaConfig { settings: FocaSettings::default(), nodes: 2 };
        let mut node = Foca::new(&config, &start, Time::ZERO);
        node.handle_command(Time::ZERO, Command::Join { seeds: Vec::new() });
        let deaths =
            (0..100).map(|generation| Update::down(Peer::from_parts(NodeId(1), address, generation)));
        node.call_swim(Time::ZERO, |swim, runtime| swim.apply_many(deaths, true, runtime));
        assert_eq!(node.timers.len(), 1);
    }
}
