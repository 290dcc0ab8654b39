//! An adapter for iroh-gossip, which implements HyParView and Plumtree.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, OnceLock},
    time::Duration,
};

use iroh_gossip::proto::{
    Config, HyparviewConfig, PeerData, Scope,
    topic::{Command as TopicCommand, Event as TopicEvent, InEvent, Message, OutEvent, State, Timer},
};
use rand::RngExt;
use rumormill_protocol::{
    Channel, ClusterShape, Command, ConnectionEvent, DecodeError, Dot, Event, MAX_KEY_BYTES, MAX_VALUE_BYTES,
    MessageCategory, MessageSizes, NodeId, Observations, Output, Protocol, ProtocolSpec, Random, Reader,
    RejectReason, Settings, StartParams, Status, Subject, Time, View, WarmBoot, Wire, put_address, put_bytes,
    put_varint, seeded_rng,
    settings::{ByteSize, Integer, Interval},
    subject::{self, Gossip, Membership},
};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smart_default::SmartDefault;
use tokio::time::Instant;

/// iroh-gossip settings, with the names and defaults of its `Config`.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct IrohSettings {
    /// Size of the active view: the neighbors that a node stays connected to.
    #[default(5)]
    #[serde(with = "Integer::<2, 64>")]
    pub active_view_capacity: usize,
    /// Size of the passive view: the candidates for replacing a lost neighbor.
    #[default(30)]
    #[serde(with = "Integer::<1, 1_024>")]
    pub passive_view_capacity: usize,
    /// Interval between shuffles of a node's passive view.
    #[default(Duration::from_secs(60))]
    #[serde(with = "Interval")]
    pub shuffle_interval: Duration,
    /// Maximum message size in bytes. Values must be at least 112 bytes smaller.
    #[default(4_096)]
    #[serde(with = "ByteSize::<512, 65_536>")]
    pub max_message_size: usize,
}

impl Settings for IrohSettings {
    fn subject(&self) -> Subject {
        Subject {
            reports: Observations::default() - Observations::FAILURE_DETECTION,
            membership: Membership { has_partial_view: true, ..Membership::default() },
            gossip: Gossip {
                interval: Config::default().broadcast.dispatch_timeout,
                sends_single_writes: true,
                may_lose_writes: true,
                ..Gossip::default()
            },
            state: subject::State {
                writes_are_events: true,
                write_bytes_max: Some(self.max_message_size - MAX_WRITE_OVERHEAD_BYTES - KEY_BYTES),
                ..subject::State::default()
            },
            ..Subject::default()
        }
    }
}

impl IrohSettings {
    fn config(&self) -> Config {
        let membership = HyparviewConfig {
            active_view_capacity: self.active_view_capacity,
            passive_view_capacity: self.passive_view_capacity,
            shuffle_interval: self.shuffle_interval,
            ..HyparviewConfig::default()
        };
        Config { membership, max_message_size: self.max_message_size, ..Config::default() }
    }
}

/// Number of random seeds that each node joins through in a warm boot.
const WARM_SEEDS: usize = 3;
/// Warm-boot joins are spread randomly over this window.
const WARM_JOINS_WITHIN: Duration = Duration::from_secs(1);
/// Delay before a requested disconnect is confirmed to the library. The underlying connection lingers
/// for longer.
const CLOSE_DELAY: Duration = Duration::from_millis(20);
/// Maximum size of a write message without its key and value.
const MAX_WRITE_OVERHEAD_BYTES: usize = 100;
/// Space reserved for a key. Generated keys are shorter than this.
const KEY_BYTES: usize = 12;
/// Larger messages are rejected by the decoder.
const MAX_MESSAGE_BYTES: usize = 65_536;
/// Size of the length field before each message.
const PREFIX_BYTES: usize = 4;
/// Width of the per-generation write counter. The bits above it hold the generation.
const COUNTER_BITS: u32 = 32;

/// A peer ID, serialized as 32 bytes to match the size of iroh's public keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Peer(NodeId);

impl Serialize for Peer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let id = self.0.to_wire();
        [id, id].serialize(serializer)
    }
}

impl<'a> Deserialize<'a> for Peer {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        let copies = <[[u8; 16]; 2]>::deserialize(deserializer)?;
        NodeId::from_wire(copies[0]).map(Self).map_err(serde::de::Error::custom)
    }
}

/// An iroh-gossip message with its encoded size and category.
#[derive(Clone, Debug)]
pub struct IrohMessage {
    message: Message<Peer>,
    bytes: usize,
    category: MessageCategory,
}

impl IrohMessage {
    fn new(message: Message<Peer>) -> Option<Self> {
        let encoded = postcard::to_vec(&message).ok()?;
        // The message variants are private, so read their tags from the encoding.
        let category = match encoded[..] {
            [0, 0 | 1 | 4, ..] => MessageCategory::Hello,
            [0, 2 | 3, ..] => MessageCategory::Members,
            [0, ..] => MessageCategory::Leave,
            [1, 0, ..] => MessageCategory::Delta,
            [1, 2, ..] => MessageCategory::Pull,
            [1, 3, ..] => MessageCategory::Announce,
            _ => MessageCategory::Other,
        };

        let bytes = encoded.len() + PREFIX_BYTES;
        Some(Self { message, bytes, category })
    }
}

impl Wire for IrohMessage {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&((self.bytes - PREFIX_BYTES) as u32).to_be_bytes());
        out.extend(postcard::to_vec(&self.message).expect("`new` already encoded this message"));
        self.sizes()
    }

    fn sizes(&self) -> MessageSizes {
        MessageSizes { payload: self.bytes, compressed: self.bytes }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let message = bytes.get(PREFIX_BYTES..).ok_or(DecodeError::Truncated)?;
        if message.len() > MAX_MESSAGE_BYTES {
            return Err(DecodeError::TooLong);
        }
        let message = postcard::from_bytes(message).map_err(|_| DecodeError::Truncated)?;
        Self::new(message).ok_or(DecodeError::TooLong)
    }
}

/// An iroh-gossip 0.101 node with a single topic.
///
/// # Writes
/// Each write is an independent broadcast. It doesn't supersede earlier writes, and late joiners never
/// receive it.
///
/// # Membership
/// A node has only a partial view and no failure detector. It simply replaces unreachable neighbors.
pub struct Iroh {
    start: StartParams,
    settings: IrohSettings,
    /// `None` before the node starts, and after it left.
    topic: Option<State<Peer, Random>>,
    random: Random,
    /// When to join during a warm boot.
    join_at: Option<Time>,
    warm: Option<Arc<WarmBoot>>,
    timers: BTreeMap<(Time, u64), Timer<Peer>>,
    timers_set: u64,
    neighbors: BTreeSet<NodeId>,
    /// Requested disconnects, and when to confirm them to the library.
    closing: BTreeMap<NodeId, Time>,
    /// The counter of this node's last write.
    written: u64,
    outputs: VecDeque<Output<IrohMessage>>,
}

/// Converts to an `Instant`. The library only compares times, so the epoch is arbitrary.
fn instant(now: Time) -> Instant {
    static BEGINNING: OnceLock<Instant> = OnceLock::new();
    *BEGINNING.get_or_init(Instant::now) + Duration::from_nanos(now.nanos())
}

impl ProtocolSpec for Iroh {
    const NAME: &'static str = "iroh";
    type Settings = IrohSettings;

    fn config(settings: &IrohSettings, _: &ClusterShape) -> IrohSettings {
        settings.clone()
    }
}

impl Protocol for Iroh {
    type Config = IrohSettings;
    type Message = IrohMessage;

    fn new(settings: &IrohSettings, start: &StartParams, _now: Time) -> Self {
        Self {
            start: *start,
            settings: settings.clone(),
            topic: None,
            random: seeded_rng(start.seed),
            join_at: None,
            warm: None,
            timers: BTreeMap::new(),
            timers_set: 0,
            neighbors: BTreeSet::new(),
            closing: BTreeMap::new(),
            written: u64::from(start.generation) << COUNTER_BITS,
            outputs: VecDeque::new(),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: IrohMessage) {
        self.closing.remove(&from);
        self.handle(now, InEvent::RecvMessage(Peer(from), message.message));
    }

    /// Only reports a disconnect once a dial fails, because the backend redials lost connections.
    fn handle_connection_event(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        if link == ConnectionEvent::DialFailed {
            self.handle(now, InEvent::PeerDisconnected(Peer(peer)));
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.join_at.take_if(|at| *at <= now).is_some() {
            let members = self.warm.as_ref().map_or(0, |warm| warm.members.len() as u32);
            let seeds = (0..WARM_SEEDS).map(|_| NodeId(self.random.random_range(0..members.max(1))));
            let seeds: BTreeSet<_> = seeds.filter(|seed| *seed != self.start.me).map(Peer).collect();
            self.handle(now, InEvent::Command(TopicCommand::Join(seeds.into_iter().collect())));
        }

        let closed: Vec<_> =
            self.closing.iter().filter(|(_, at)| **at <= now).map(|(peer, _)| *peer).collect();
        for peer in closed {
            self.closing.remove(&peer);
            self.handle(now, InEvent::PeerDisconnected(Peer(peer)));
        }

        while let Some(timer) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            let timer = timer.remove();
            self.handle(now, InEvent::TimerExpired(timer));
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::WarmBoot(warm) if self.topic.is_none() => {
                self.open();
                self.written = warm.log(self.start.me).last().map_or(self.written, |entry| entry.dot.counter);
                self.join_at = Some(now + WARM_JOINS_WITHIN.mul_f64(self.random.random()));
                self.warm = Some(warm);
            }
            Command::Join { seeds } if self.topic.is_none() => {
                self.open();
                let me = self.start.me;
                let seeds = seeds.iter().filter(|seed| seed.id != me).map(|seed| Peer(seed.id)).collect();
                self.handle(now, InEvent::Command(TopicCommand::Join(seeds)));
            }
            Command::Leave => {
                self.handle(now, InEvent::Command(TopicCommand::Quit));
                self.topic = None;
                self.timers.clear();
            }
            Command::Put { request_id, key, value } if self.topic.is_some() => {
                self.put(now, request_id, &key, &value);
            }
            Command::Delete { request_id, .. } if self.topic.is_some() => {
                self.outputs.push_back(Output::Event(Event::Rejected {
                    request_id,
                    rejection: RejectReason::Unsupported,
                }));
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<IrohMessage>> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let timer = self.timers.first_key_value().map(|((at, _), _)| *at);
        [self.join_at, timer, self.closing.values().min().copied()].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Iroh {
    fn open(&mut self) {
        let mut address = Vec::new();
        put_address(&mut address, self.start.address);
        let me = Peer(self.start.me);
        let data = PeerData::new(address);
        let seed = self.random.random();
        self.topic = Some(State::with_rng(me, Some(data), self.settings.config(), seeded_rng(seed)));
    }

    fn put(&mut self, now: Time, request_id: u64, key: &str, value: &[u8]) {
        let bytes_max = self.settings.max_message_size - MAX_WRITE_OVERHEAD_BYTES;
        if key.len() + value.len() > bytes_max {
            self.outputs.push_back(Output::Event(Event::Rejected {
                request_id,
                rejection: RejectReason::ValueLength,
            }));
            return;
        }

        self.written += 1;
        let dot = Dot { writer: self.start.me, counter: self.written };
        self.outputs.push_back(Output::Event(Event::Wrote { request_id, dot }));
        let write = encode_write(dot, key, value);
        self.handle(now, InEvent::Command(TopicCommand::Broadcast(write.into(), Scope::Swarm)));
    }

    fn handle(&mut self, now: Time, event: InEvent<Peer>) {
        let Some(topic) = &mut self.topic else { return };
        for out in topic.handle(event, instant(now)) {
            match out {
                OutEvent::SendMessage(Peer(to), message) => {
                    if to == self.start.me {
                        continue;
                    }
                    let Some(message) = IrohMessage::new(message) else { continue };
                    self.closing.remove(&to);
                    let channel = Channel::Stream;
                    let category = message.category;
                    self.outputs.push_back(Output::Send { to, channel, category, message });
                }
                OutEvent::ScheduleTimer(after, timer) => {
                    self.timers_set += 1;
                    self.timers.insert((now + after, self.timers_set), timer);
                }
                OutEvent::DisconnectPeer(Peer(peer)) => {
                    self.outputs.push_back(Output::Unpin(peer));
                    self.closing.insert(peer, now + CLOSE_DELAY);
                }
                OutEvent::PeerData(Peer(id), data) => {
                    let is_known = self.warm.as_ref().is_some_and(|warm| id.index() < warm.members.len());
                    if !is_known && let Ok(address) = Reader::new(data.as_bytes()).address() {
                        self.outputs.push_back(Output::SetAddress { id, address });
                    }
                }
                OutEvent::EmitEvent(TopicEvent::NeighborUp(Peer(peer))) => {
                    self.neighbors.insert(peer);
                    self.outputs.push_back(Output::Pin(peer));
                }
                OutEvent::EmitEvent(TopicEvent::NeighborDown(Peer(peer))) => {
                    self.neighbors.remove(&peer);
                }
                OutEvent::EmitEvent(TopicEvent::Received(gossip)) => {
                    if let Ok(dot) = read_write(&gossip.content) {
                        self.outputs.push_back(Output::Event(Event::Received(dot)));
                    }
                }
            }
        }
    }
}

fn encode_write(dot: Dot, key: &str, value: &[u8]) -> Vec<u8> {
    let mut write = Vec::with_capacity(MAX_WRITE_OVERHEAD_BYTES + key.len() + value.len());
    write.extend_from_slice(&dot.writer.to_wire());
    put_varint(&mut write, dot.counter);
    put_bytes(&mut write, key.as_bytes());
    put_bytes(&mut write, value);
    write
}

fn read_write(write: &[u8]) -> Result<Dot, DecodeError> {
    let mut reader = Reader::new(write);
    let dot = Dot { writer: reader.identity()?, counter: reader.varint()? };
    reader.bytes(MAX_KEY_BYTES)?;
    reader.bytes(MAX_VALUE_BYTES)?;
    reader.finish()?;
    Ok(dot)
}

impl View for Iroh {
    fn status(&self, member: NodeId) -> Status {
        let is_known = member == self.start.me || self.neighbors.contains(&member);
        if is_known { Status::Alive } else { Status::Unknown }
    }

    fn generation_of(&self, _member: NodeId) -> u32 {
        0
    }

    fn alive(&self) -> usize {
        1 + self.neighbors.len()
    }

    /// For other writers this stays at the boot version, because later writes arrive out of order.
    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me {
            return self.written;
        }
        let booted = self.warm.as_ref().and_then(|warm| warm.log(writer).last());
        booted.map_or(0, |entry| entry.dot.counter)
    }
}
