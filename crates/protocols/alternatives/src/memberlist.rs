//! A model of HashiCorp's memberlist and Serf.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{
    Channel, ClusterShape, Command, ConnectionEvent, Contact, Counter, Dot, Error, Event, Footprint,
    MessageCategory, NodeId, Output, PoolConfig, Protocol, ProtocolSpec, QueueStats, Random, RejectReason,
    StartParams, Status, Time, Transport, Value, View, WarmBoot, seeded_rng,
};

use crate::common::{Deadlines, Outbox, generation_base_counter};

mod address;
mod choices;
mod config;
mod gossip;
mod leave;
mod member;
mod membership;
mod probe;
mod push_pull;
mod queue;
mod queue_check;
mod serf;
mod subject;
mod suspicion;
mod table;
mod user_message;
mod wire;

pub use choices::{Coordinates, MemberSelection, Switch, Tags};
pub use wire::MemberlistPacket;

use address::Address;
pub use config::{MemberlistConfig, MemberlistSettings};
use leave::Leaving;
use member::{MAX_GENERATION, Member};
use probe::Prober;
use push_pull::Exchanges;
use queue::Queue;
use queue_check::QueueChecks;
use serf::Serf;
use suspicion::Suspicion;
use table::MemberlistTable;
use user_message::UserMessages;
use wire::{Coordinate, Encoding, MemberlistMessage, PacketFormat, PacketTransport};

/// A model of HashiCorp's memberlist 0.2.2, optionally with Serf 0.9.4.
///
/// # Protocol
/// memberlist is SWIM with the Lifeguard extensions. Each node probes one member per `probe_interval`
/// in random order, falls back to indirect probes, and suspects the member if those fail too.
/// Confirmations from other nodes shorten the suspicion timeout.
///
/// Membership updates are gossiped and piggybacked on pings and acks, and nodes periodically exchange
/// their full state over TCP (push/pull). Serf adds user events, join and leave intents, and reconnects
/// to failed members. Without Serf, a node leaves by broadcasting a `Dead` message about itself.
///
/// # Wire format
/// Messages match memberlist's byte for byte. Names, addresses and tags are derived from the node ID,
/// according to the `name` pattern and [`Tags`]. A restarted member has an extra tag for its
/// generation.
///
/// # Writes
/// With Serf, a write is a user event of up to 512 bytes. Otherwise it is a user message, which must
/// fit in a packet, and nodes keep the latest one per key. Missed writes may be recovered by a push/pull, so they arrive in any order
/// ([`Event::Received`]). Deletes are not supported.
///
/// # Differences from the Go libraries
/// - Messages are handled on arrival, without the queues between goroutines.
/// - Failed members are never removed from Serf's list, which really happens after 24 hours.
/// - There are no Serf queries.
/// - Members that left are reaped as early as dead ones, as in memberlist 0.3.1 and later.
/// - Name conflict resolution is off, as in Consul and Nomad, so an agent that returns at a new address
///   never shuts itself down.
pub struct Memberlist {
    start: StartParams,
    config: MemberlistSettings,
    /// The seeds through which a warm-booted node rejoins.
    seeds: Vec<NodeId>,
    random: Random,
    out: Outbox<MemberlistPacket>,
    lifecycle: NodeLifecycle,
    warm: Option<Arc<WarmBoot>>,
    /// The counter of this node's last write.
    written: u64,
    /// Number of writes received, including duplicates.
    writes_received: u64,
    oversized_states: u64,
    table: MemberlistTable,
    suspicions: BTreeMap<NodeId, Suspicion>,
    suspicion_deadlines: Deadlines,
    /// When we last received an ack from any member, initially the start time.
    last_ack: Time,
    /// Lifeguard's local health score, where 0 is healthy.
    health: u32,
    /// Queued membership updates.
    broadcasts: Queue,
    serf: Serf,
    user_messages: UserMessages,
    queue_checks: QueueChecks,
    /// The last address passed to [`Output::SetAddress`] for each member that has moved.
    introduced: BTreeMap<NodeId, Address>,
    prober: Prober,
    exchanges: Exchanges,
    /// When the next gossip round is due, or `None` if there is nothing to send.
    next_gossip: Option<Time>,
    /// The offset of this node's gossip within a `gossip_interval`.
    gossip_phase: Duration,
    coordinate: Option<Coordinate>,
    /// Whether sends block, which suspends each of the node's tasks at its next send.
    is_blocked: bool,
}

/// A node's lifecycle state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeLifecycle {
    /// Not started. Sends nothing.
    Idle,
    Running,
    Leaving(Leaving),
    /// Has left. Sends nothing.
    Left,
}

/// Estimated fixed memory per simulated node.
const BYTES_PER_NODE: f64 = 15e3;
/// Estimated additional memory per simulated node for each cluster member.
const BYTES_PER_MEMBER: f64 = 13.0;

impl ProtocolSpec for Memberlist {
    const NAME: &'static str = "memberlist";
    type Settings = MemberlistSettings;

    fn config(settings: &MemberlistSettings, cluster: &ClusterShape) -> MemberlistConfig {
        let seeds = if settings.rejoin_interval.is_zero() { Vec::new() } else { cluster.seed_nodes.clone() };
        MemberlistConfig { settings: settings.clone(), seeds }
    }

    fn limits(settings: &MemberlistSettings, cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        cluster.require_virtual_time(Self::NAME)?;
        Ok(PoolConfig { tcp_timeout: Some(settings.tcp_timeout), ..PoolConfig::default() })
    }

    /// memberlist doesn't use QUIC, so its footprint is the same at either fidelity.
    fn footprint(_: &MemberlistSettings, _: &ClusterShape) -> Footprint {
        let footprint = Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER);
        Footprint { quic_node_bytes: footprint.node_bytes, ..footprint }
    }
}

impl Protocol for Memberlist {
    type Config = MemberlistConfig;
    type Message = MemberlistPacket;

    const TRANSPORT: Transport = Transport::UdpAndTcp;

    fn new(config: &MemberlistConfig, start: &StartParams, _now: Time) -> Self {
        let mut random = seeded_rng(start.seed);
        let MemberlistConfig { settings, seeds } = config;
        let coordinate = match settings.coordinates {
            Coordinates::On => Some(Coordinate::new(|| random.random())),
            Coordinates::Off => None,
        };

        Self {
            start: *start,
            config: settings.clone(),
            seeds: seeds.clone(),
            out: Outbox::default(),
            lifecycle: NodeLifecycle::Idle,
            warm: None,
            written: generation_base_counter(start.generation),
            writes_received: 0,
            oversized_states: 0,
            table: MemberlistTable::default(),
            suspicions: BTreeMap::new(),
            suspicion_deadlines: Deadlines::default(),
            last_ack: Time::ZERO,
            health: 0,
            broadcasts: Queue::default(),
            serf: Serf::default(),
            user_messages: UserMessages::default(),
            queue_checks: QueueChecks::default(),
            introduced: BTreeMap::new(),
            prober: Prober::default(),
            exchanges: Exchanges::default(),
            next_gossip: None,
            gossip_phase: Duration::ZERO,
            coordinate,
            is_blocked: false,
            random,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, packet: MemberlistPacket) {
        if !self.is_started() {
            return;
        }

        let is_on_stream = packet.is_on_stream();
        for message in packet.into_messages() {
            match message {
                MemberlistMessage::Ping { sequence, to, from } if to == self.start.me => {
                    self.ack_ping(sequence, from, is_on_stream);
                }
                MemberlistMessage::Ping { .. } => {}
                MemberlistMessage::IndirectPing { sequence, target, from } => {
                    self.relay_ping(now, sequence, target, from);
                }
                MemberlistMessage::Ack { sequence, .. } => {
                    self.handle_ack(now, from, sequence, is_on_stream);
                }
                MemberlistMessage::Nack { sequence } => self.prober.handle_nack(sequence),
                MemberlistMessage::Suspect(accusation) => self.suspect(now, accusation),
                MemberlistMessage::Alive { incarnation, node, generation } => {
                    self.handle_alive(now, incarnation, node, generation);
                }
                MemberlistMessage::Dead(accusation) => self.declare_dead(now, accusation),
                MemberlistMessage::Join { time, node } => {
                    if self.handle_join(now, time, node) {
                        self.serf.rebroadcast_intent(MemberlistMessage::Join { time, node }, self.encoding());
                    }
                }
                MemberlistMessage::Leave { time, node } => {
                    if self.handle_leave(now, time, node) {
                        self.serf
                            .rebroadcast_intent(MemberlistMessage::Leave { time, node }, self.encoding());
                    }
                }
                MemberlistMessage::Event(event) => self.handle_event(event, true),
                MemberlistMessage::User(content) => self.handle_user_message(content, true),
                MemberlistMessage::PushPull(state) => self.handle_push_pull(now, from, &state),
            }
        }

        self.after_input(now);
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        if link == ConnectionEvent::DialFailed && self.is_started() {
            self.handle_failed_exchange(now, peer);
            self.after_input(now);
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if !self.is_started() {
            return;
        }
        while let Some((_, member)) = self.suspicion_deadlines.pop(now) {
            self.handle_suspicion_timeout(now, member);
        }

        self.send_nacks(now);
        self.probe(now);
        self.exchange(now);
        self.gossip(now);
        self.check_queues(now);
        self.after_input(now);
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match (command, self.lifecycle) {
            (Command::WarmBoot(warm), NodeLifecycle::Idle) => {
                self.table.load(warm.members.len(), &mut self.random);
                self.serf.load(warm.members.len(), &warm.past_writes);
                if !self.config.serf {
                    self.user_messages.load(&warm.past_writes);
                    self.oversized_states += u64::from(self.user_messages.state().is_oversized());
                }
                self.written = self.written.max(warm.version(self.start.me));
                self.warm = Some(warm);
                self.begin(now);
                // The cluster is already running, so start at a random point in the push/pull interval.
                let interval = self.config.scaled_push_pull_interval(self.table.unreaped_count());
                let push_pull_at = now + interval.mul_f64(self.random.random());
                self.exchanges.begin(now, push_pull_at, &self.config, &mut self.random);
                self.exchanges.set_joined_seeds(&std::mem::take(&mut self.seeds));
            }
            (Command::Join { seeds }, NodeLifecycle::Idle) => {
                self.begin(now);
                self.set_alive(now);
                let stagger = self.config.push_pull_interval.mul_f64(self.random.random());
                self.exchanges.begin(now, now + stagger, &self.config, &mut self.random);
                self.exchanges.skip_first_push_pull();
                self.join(now, seeds);
            }
            (Command::Leave, NodeLifecycle::Running) => self.leave(now),
            (_, NodeLifecycle::Idle | NodeLifecycle::Left)
            | (Command::WarmBoot(_) | Command::Join { .. } | Command::Leave | Command::Propose { .. }, _) => {
            }
            (Command::Put { request_id, key, value }, _) => self.put(request_id, &key, value),
            (Command::Delete { request_id, .. }, _) => {
                self.out.emit(Event::Rejected { request_id, rejection: RejectReason::Unsupported });
            }
            _ => {}
        }

        self.after_input(now);
    }

    fn handle_blocked(&mut self, now: Time, is_blocked: bool) {
        self.is_blocked = is_blocked;
        if !is_blocked {
            self.handle_timeout(now);
        }
    }

    fn poll_output(&mut self) -> Option<Output<MemberlistPacket>> {
        self.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        if !self.is_started() {
            return None;
        }

        let leaving = match self.lifecycle {
            NodeLifecycle::Leaving(leaving) => Some(leaving.until),
            _ => None,
        };
        let next_send = [self.exchanges.next(), self.next_gossip].into_iter().flatten().min();
        let others = [
            self.suspicion_deadlines.next(),
            self.prober.next(),
            self.prober.next_relay_timeout(),
            leaving,
            self.queue_checks.next,
            if self.is_blocked { None } else { next_send },
        ];
        others.into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Memberlist {
    /// Issues or rejects a write.
    fn put(&mut self, request_id: u64, key: &str, value: Value) {
        let dot = Dot { writer: self.start.me, counter: self.written + 1 };
        // Only check the key here, since the limit on values depends on the settings.
        let rejection = RejectReason::check(key, &[]).or_else(|| {
            let is_sent = if self.config.serf {
                self.send_event(dot, key, value)
            } else {
                self.send_user_message(dot, key, value)
            };
            (!is_sent).then_some(RejectReason::ValueLength)
        });

        if rejection.is_none() {
            self.written += 1;
        }
        self.out.emit(match rejection {
            None => Event::Wrote { request_id, dot },
            Some(rejection) => Event::Rejected { request_id, rejection },
        });
    }

    const fn is_started(&self) -> bool {
        matches!(self.lifecycle, NodeLifecycle::Running | NodeLifecycle::Leaving(_))
    }

    fn encoding(&self) -> Encoding {
        let MemberlistSettings { tags, serf, name: names, .. } = self.config;
        Encoding { ipv6: self.start.address.is_ipv6(), tags, serf, names }
    }

    /// Advances a leave and arms the gossip and queue-check timers, as any input may require.
    fn after_input(&mut self, now: Time) {
        self.continue_leaving(now);
        self.schedule_gossip(now);
        self.schedule_queue_check(now);
    }

    fn begin(&mut self, now: Time) {
        self.lifecycle = NodeLifecycle::Running;
        self.last_ack = now;
        self.table.set_address(Address::with_port(self.start.me, self.start.address.port()));
        self.gossip_phase = self.config.gossip_interval.mul_f64(self.random.random());
        self.prober.begin(now + self.config.probe_interval.mul_f64(self.random.random()));
    }

    fn member(&self, id: NodeId) -> Member {
        self.table.member(id)
    }

    fn set(&mut self, now: Time, id: NodeId, member: Member) {
        self.table.set(now, id, member, &mut self.random);
    }

    /// Sends `messages` without piggybacking any broadcasts.
    fn send(
        &mut self,
        to: Address,
        transport: PacketTransport,
        category: MessageCategory,
        messages: Vec<MemberlistMessage>,
    ) {
        if to.id() == self.start.me {
            return;
        }
        self.set_address(to);

        let MemberlistSettings { compress, encrypt, .. } = self.config;
        let format = PacketFormat { encoding: self.encoding(), compress, is_encrypted: encrypt, transport };
        let channel = match transport {
            PacketTransport::Stream => Channel::Stream,
            PacketTransport::Datagram | PacketTransport::CheckedDatagram => Channel::Datagram,
        };
        self.out.send(to.id(), channel, category, MemberlistPacket::new(messages, format));
    }

    /// Notifies the transport if the member's address has changed.
    fn set_address(&mut self, to: Address) {
        let id = to.id();
        if self.introduced.get(&id).copied().unwrap_or(Address::first(id)) != to {
            self.introduced.insert(id, to);
            self.out.set_address(id, to.socket(self.start.address.is_ipv6()));
        }
    }

    /// The addresses of `contacts`, excluding our own.
    fn without_self(&self, contacts: Vec<Contact>) -> impl Iterator<Item = Address> + use<> {
        let me = self.start.me;
        let others = contacts.into_iter().filter(move |contact| contact.id != me);
        others.map(|Contact { id, address }| Address::with_port(id, address.port()))
    }
}

impl View for Memberlist {
    fn status(&self, node: NodeId) -> Status {
        self.member(node).status()
    }

    /// The generation tag saturates, so its maximum stands for any later generation.
    fn generation_of(&self, node: NodeId) -> u32 {
        match self.member(node).generation() {
            MAX_GENERATION => u32::MAX,
            generation => generation,
        }
    }

    fn alive(&self) -> usize {
        self.table.up_count()
    }

    /// For other writers this stays at the boot version, because later writes arrive out of order.
    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me {
            return self.written;
        }
        self.warm.as_ref().map_or(0, |warm| warm.version(writer))
    }

    fn queues(&self) -> Option<QueueStats> {
        Some(self.count_queues())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.writes_received,
            Counter::OversizedStates => self.oversized_states,
            _ => 0,
        }
    }
}
