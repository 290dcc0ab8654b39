use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{
    Cause, Channel, ClusterShape, Command, Contact, Dot, Event, Footprint, LinkConfig, LinkEvent, NodeId,
    Output, Protocol, ProtocolSpec, Random, RejectReason, Start, Time, Transport, Unsupported, Value, View,
    WarmBoot, generator,
};

use crate::{deadlines::Deadlines, outbox::Outbox, writes::written_before};

mod address;
mod config;
mod gossip;
mod identity;
mod last_ping;
mod leave;
mod lzw;
mod member;
mod membership;
mod message;
mod msgpack;
mod names;
mod packet;
mod probe;
mod push_pull;
mod queue;
mod queue_check;
mod serf;
mod state;
mod suspicion;
mod table;
mod table_size;
mod user_message;
mod view;

pub use config::{Coordinates, MemberSelection, MemberlistConfig, MemberlistSettings, Switch, Tags};
pub use packet::MemberlistPacket;

use address::Address;
use identity::Encoding;
use leave::Leaving;
use member::Member;
use message::{Coordinate, MemberlistMessage};
use packet::{PacketFormat, PacketTransport};
use probe::Prober;
use push_pull::Exchanges;
use queue::Queue;
use queue_check::QueueChecks;
use serf::Serf;
use suspicion::Suspicion;
use table::MemberlistTable;
use user_message::UserMessages;

/// Simulates HashiCorp's memberlist 0.2.2, alone or with Serf 0.9.4.
///
/// # Protocol
/// Each node probes one member per `probe_interval`, in random order. It asks others to probe a member that
/// does not answer. A member that still does not answer is suspected. The more nodes confirm the suspicion,
/// the earlier it ends with a declaration of death.
///
/// News about members is added to probes and acks, and is gossiped as well. From time to time, two nodes
/// exchange their complete tables over TCP. Serf adds user events, announcements of joins and leaves
/// (intents), and attempts to reconnect to failed members. Without Serf, a member leaves with a dead message about itself.
///
/// # Wire format
/// Messages are equal to those of memberlist, byte for byte. In a Serf agent, a member can have any name,
/// address and tags. Here they are derived from its number, and a restarted member has an additional tag.
/// `name` is the pattern of the names. [`Tags`] selects the tags of a Serf or of a Consul agent.
///
/// # Writes
/// With Serf, a write is a user event of up to 512 bytes. Otherwise it is a user message, which must fit into
/// a packet. A node that misses a write may get it with the next push/pull, in any order
/// ([`Event::Received`]). There are no deletes.
///
/// # Differences
/// Messages are processed when they arrive. The queues between the goroutines of an agent are not simulated.
/// Failed members are never removed, while Serf removes them after 24 h. Queries are missing.
/// Members that left are forgotten as early as dead ones, as in memberlist 0.3.1 and later. A Serf agent
/// that returns at a new address asks the others who owns its name, and can stop.
/// Here it goes on, as in Consul and Nomad.
pub struct Memberlist {
    start: Start,
    config: MemberlistSettings,
    /// The seeds for a node that is a member from the start and joins again later.
    seeds: Vec<NodeId>,
    random: Random,
    out: Outbox<MemberlistPacket>,
    stage: Stage,
    warm: Option<Arc<WarmBoot>>,
    /// The counter of this node's last write.
    written: u64,
    /// The number of received user events, including known ones.
    writes_received: u64,
    table: MemberlistTable,
    suspicions: BTreeMap<NodeId, Suspicion>,
    suspicions_end: Deadlines,
    /// The time of the last ack from any member, or of the start.
    last_ack: Time,
    /// Lifeguard's health score. 0 means that this node has no problems.
    health: u32,
    /// News about members.
    broadcasts: Queue,
    serf: Serf,
    user_messages: UserMessages,
    queue_checks: QueueChecks,
    /// The latest addresses in [`Output::Introduce`]. Other members have their first address.
    introduced: BTreeMap<NodeId, Address>,
    prober: Prober,
    exchanges: Exchanges,
    /// The time of the next round of gossip. `None` if there is nothing to send.
    next_gossip: Option<Time>,
    /// The offset of this node's gossip within a `gossip_interval`.
    gossip_phase: Duration,
    coordinate: Option<Coordinate>,
    /// Whether this node is blocked when it sends. Each of its activities then stops at its next send.
    is_blocked: bool,
}

/// The state of a node's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Not started. Sends nothing.
    Idle,
    Running,
    Leaving(Leaving),
    /// Has left. Sends nothing.
    Gone,
}

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 15e3;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 13.0;

impl ProtocolSpec for Memberlist {
    const NAME: &'static str = "memberlist";
    type Settings = MemberlistSettings;

    fn config(settings: &MemberlistSettings, cluster: &ClusterShape) -> MemberlistConfig {
        let seeds = if settings.rejoin_interval.is_zero() { Vec::new() } else { cluster.seed_nodes.clone() };
        MemberlistConfig { settings: settings.clone(), seeds }
    }

    fn limits(_: &MemberlistSettings, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        cluster.require_virtual_time(Self::NAME)?;
        Ok(LinkConfig::default())
    }

    /// A node uses UDP and TCP with each fidelity.
    fn footprint(_: &MemberlistSettings, _: &ClusterShape) -> Footprint {
        let footprint = Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER);
        Footprint { quic_node_bytes: footprint.node_bytes, ..footprint }
    }
}

impl Protocol for Memberlist {
    type Config = MemberlistConfig;
    type Message = MemberlistPacket;

    const TRANSPORT: Transport = Transport::Sockets;

    fn new(config: &MemberlistConfig, start: &Start, _now: Time) -> Self {
        let mut random = generator(start.seed);
        let MemberlistConfig { settings, seeds } = config;
        let coordinate = match settings.coordinates {
            Coordinates::On => Some(Coordinate::new(|| random.random())),
            Coordinates::Off => None,
        };
        Self {
            start: *start,
            config: settings.clone(),
            seeds: seeds.clone(),
            out: Outbox::new(),
            stage: Stage::Idle,
            warm: None,
            written: written_before(start.generation),
            writes_received: 0,
            table: MemberlistTable::default(),
            suspicions: BTreeMap::new(),
            suspicions_end: Deadlines::default(),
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

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        if link == LinkEvent::DialFailed && self.is_started() {
            self.handle_failed_exchange(now, peer);
            self.after_input(now);
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if !self.is_started() {
            return;
        }
        while let Some((_, member)) = self.suspicions_end.pop(now) {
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
        match (command, self.stage) {
            (Command::Warm(warm), Stage::Idle) => {
                self.table.load(warm.roster.len(), &mut self.random);
                self.serf.load(warm.roster.len());
                self.written = self.written.max(warm.version(self.start.me));
                self.warm = Some(warm);
                self.begin(now);
                // The cluster is already running in a warm boot. So the next push/pull comes after a random
                // part of the interval.
                let interval = self.config.push_pull_every(self.table.listed());
                let push_pull_at = now + interval.mul_f64(self.random.random());
                self.exchanges.begin(now, push_pull_at, &self.config, &mut self.random);
                self.exchanges.set_joined_seeds(&std::mem::take(&mut self.seeds));
            }
            (Command::Join { seeds }, Stage::Idle) => {
                self.begin(now);
                self.set_alive(now);
                let stagger = self.config.push_pull_interval.mul_f64(self.random.random());
                self.exchanges.begin(now, now + stagger, &self.config, &mut self.random);
                self.exchanges.skip_first_push_pull();
                self.join(now, seeds);
            }
            (Command::Leave, Stage::Running) => self.leave(now),
            (_, Stage::Idle | Stage::Gone)
            | (Command::Warm(_) | Command::Join { .. } | Command::Leave | Command::Propose { .. }, _) => {}
            (Command::Put { number, key, value }, _) => self.put(number, &key, value),
            (Command::Delete { number, .. }, _) => {
                self.out.emit(Event::Rejected { number, rejection: RejectReason::Unsupported });
            }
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
        let leaving = match self.stage {
            Stage::Leaving(leaving) => Some(leaving.until),
            _ => None,
        };
        let next_send = [self.exchanges.next(), self.next_gossip].into_iter().flatten().min();
        let others = [
            self.suspicions_end.next(),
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
    /// Makes a write, or refuses it.
    fn put(&mut self, number: u64, key: &str, value: Value) {
        let dot = Dot { writer: self.start.me, counter: self.written + 1 };
        // The length of the value depends on the settings.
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
            None => Event::Wrote { number, dot },
            Some(rejection) => Event::Rejected { number, rejection },
        });
    }

    const fn is_started(&self) -> bool {
        matches!(self.stage, Stage::Running | Stage::Leaving(_))
    }

    fn encoding(&self) -> Encoding {
        let MemberlistSettings { tags, serf, name: names, .. } = self.config;
        Encoding { ipv6: self.start.address.is_ipv6(), tags, serf, names }
    }

    /// Continues a leave, and schedules gossip and the check of the queues if there is news. Any input can make this necessary.
    fn after_input(&mut self, now: Time) {
        self.continue_leaving(now);
        self.plan_gossip(now);
        self.plan_queue_check(now);
    }

    fn begin(&mut self, now: Time) {
        self.stage = Stage::Running;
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

    /// Sends these messages without additional news.
    fn send(
        &mut self,
        to: Address,
        carrier: PacketTransport,
        cause: Cause,
        messages: Vec<MemberlistMessage>,
    ) {
        if to.id() == self.start.me {
            return;
        }
        self.introduce(to);
        let MemberlistSettings { compress, encrypt, .. } = self.config;
        let format = PacketFormat { encoding: self.encoding(), compress, is_sealed: encrypt, carrier };
        let channel = match carrier {
            PacketTransport::Stream => Channel::Stream,
            PacketTransport::Datagram | PacketTransport::CheckedDatagram => Channel::Datagram,
        };
        self.out.send(to.id(), channel, cause, MemberlistPacket::new(messages, format));
    }

    /// Tells the backend to which address of a member the next messages go.
    fn introduce(&mut self, to: Address) {
        let id = to.id();
        if self.introduced.get(&id).copied().unwrap_or(Address::first(id)) != to {
            self.introduced.insert(id, to);
            self.out.introduce(id, to.socket(self.start.address.is_ipv6()));
        }
    }

    /// The given nodes without this one.
    fn without_self(&self, contacts: Vec<Contact>) -> impl Iterator<Item = Address> + use<> {
        let me = self.start.me;
        let others = contacts.into_iter().filter(move |contact| contact.id != me);
        others.map(|Contact { id, address }| Address::with_port(id, address.port()))
    }
}
