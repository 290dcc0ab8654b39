//! The protocol `iroh`: the published library iroh-gossip, which builds on HyParView and Plumtree.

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
    Cause, Channel, ClusterShape, Command, DecodeError, Dot, Event, LinkEvent, MAX_KEY_BYTES,
    MAX_VALUE_BYTES, NodeId, Output, Protocol, ProtocolSpec, ProtocolTraits, Random, Range, Reader,
    RejectReason, Settings, Sizes, Start, Status, Time, View, WarmBoot, Wire, generator, put_address,
    put_bytes, put_varint, settings,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::Instant;

settings! {
    /// The settings of iroh-gossip that a scenario may change, with the names and defaults of its `Config`.
    pub struct IrohSettings {
        /// Number of neighbours that a node keeps connections to.
        active_view_capacity: usize = 5, Range::integer(2, 64);
        /// Number of other members that a node remembers, in case it loses a neighbour.
        passive_view_capacity: usize = 30, Range::integer(1, 1_024);
        /// Time between two exchanges of remembered members by one node.
        shuffle_interval: Duration = Duration::from_secs(60), Range::INTERVAL;
        /// Maximum size of a message in bytes. A value must be 112 bytes shorter.
        max_message_size: usize = 4_096, Range::integer(512, 65_536);
    }
}

impl Settings for IrohSettings {
    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            gossip_interval: Config::default().broadcast.dispatch_timeout,
            has_partial_view: true,
            sends_single_writes: true,
            writes_are_events: true,
            may_lose_writes: true,
            write_bytes_max: Some(self.max_message_size - WRITE_OVERHEAD_BYTES_MAX - KEY_BYTES),
            ..ProtocolTraits::default()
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

/// Number of members through which a node joins if the cluster boots warm.
const WARM_SEEDS: usize = 3;
/// Nodes of a warm boot join at random times within this time.
const WARM_JOINS_WITHIN: Duration = Duration::from_secs(1);
/// Delay between the library's request to close a connection and this node's report that it is closed. In the simulator, the
/// connection itself stays open for longer.
const CLOSE_DELAY: Duration = Duration::from_millis(20);
/// Maximum size of a write message without its key and value.
const WRITE_OVERHEAD_BYTES_MAX: usize = 100;
/// The room for the key of a write. The keys of a workload are shorter.
const KEY_BYTES: usize = 12;
/// The longest message that is decoded.
const MESSAGE_BYTES_MAX: usize = 65_536;
/// Size of the length field before each message.
const PREFIX_BYTES: usize = 4;
/// Number of low bits of the write counter that count the writes. The higher bits are the generation of the node.
const COUNTER_BITS: u32 = 32;

/// A member as the library names it on the wire: by 32 bytes, as many as a public key has.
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

/// A message of the library, its length, and why it is sent.
#[derive(Clone, Debug)]
pub struct IrohMessage {
    message: Message<Peer>,
    bytes: usize,
    cause: Cause,
}

impl IrohMessage {
    fn new(message: Message<Peer>) -> Option<Self> {
        let encoded = postcard::to_stdvec(&message).ok()?;
        // The library hides the types of its messages, but their numbers are on the wire.
        let cause = match encoded[..] {
            [0, 0 | 1 | 4, ..] => Cause::Hello,
            [0, 2 | 3, ..] => Cause::Members,
            [0, ..] => Cause::Leave,
            [1, 0, ..] => Cause::Delta,
            [1, 2, ..] => Cause::Pull,
            [1, 3, ..] => Cause::Announce,
            _ => Cause::Other,
        };
        let bytes = encoded.len() + PREFIX_BYTES;
        Some(Self { message, bytes, cause })
    }
}

impl Wire for IrohMessage {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        out.extend_from_slice(&((self.bytes - PREFIX_BYTES) as u32).to_be_bytes());
        out.extend(postcard::to_stdvec(&self.message).expect("it was encoded when it was made"));
        self.sizes()
    }

    fn sizes(&self) -> Sizes {
        Sizes { payload: self.bytes, compressed: self.bytes }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let message = bytes.get(PREFIX_BYTES..).ok_or(DecodeError::Truncated)?;
        if message.len() > MESSAGE_BYTES_MAX {
            return Err(DecodeError::TooLong);
        }
        let message = postcard::from_bytes(message).map_err(|_| DecodeError::Truncated)?;
        Self::new(message).ok_or(DecodeError::TooLong)
    }
}

/// A node of iroh-gossip 0.101 with one topic.
///
/// # Writes
/// A write is a broadcast. Later writes do not replace earlier ones, and a node that joins later gets no earlier writes.
///
/// # Membership
/// A node knows its neighbours and remembers some other members. It does not detect failures: it replaces a neighbour that it
/// cannot reach.
pub struct Iroh {
    start: Start,
    settings: IrohSettings,
    /// `None` before the node starts, and after it left.
    topic: Option<State<Peer, Random>>,
    random: Random,
    /// When a node of a warm boot joins.
    join_at: Option<Time>,
    warm: Option<Arc<WarmBoot>>,
    timers: BTreeMap<(Time, u64), Timer<Peer>>,
    timers_set: u64,
    neighbors: BTreeSet<NodeId>,
    /// Connections that the library asked to close, with the time at which this node reports them as closed.
    closing: BTreeMap<NodeId, Time>,
    /// The counter of this node's last write.
    written: u64,
    outputs: VecDeque<Output<IrohMessage>>,
}

/// Converts a time for the library. The library only compares times, so any start is correct.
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

    fn new(settings: &IrohSettings, start: &Start, _now: Time) -> Self {
        Self {
            start: *start,
            settings: settings.clone(),
            topic: None,
            random: generator(start.seed),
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

    /// Reports a neighbour as disconnected only if dialling it fails. The backend dials a lost connection again.
    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        if link == LinkEvent::DialFailed {
            self.handle(now, InEvent::PeerDisconnected(Peer(peer)));
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.join_at.take_if(|at| *at <= now).is_some() {
            let members = self.warm.as_ref().map_or(0, |warm| warm.roster.len() as u32);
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
            Command::Warm(warm) if self.topic.is_none() => {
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
            Command::Put { number, key, value } if self.topic.is_some() => {
                self.put(now, number, &key, &value);
            }
            Command::Delete { number, .. } if self.topic.is_some() => {
                self.outputs.push_back(Output::Event(Event::Rejected {
                    number,
                    rejection: RejectReason::Unsupported,
                }));
            }
            Command::Warm(_)
            | Command::Join { .. }
            | Command::Put { .. }
            | Command::Delete { .. }
            | Command::Propose { .. } => {}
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
        self.topic = Some(State::with_rng(me, Some(data), self.settings.config(), generator(seed)));
    }

    fn put(&mut self, now: Time, number: u64, key: &str, value: &[u8]) {
        let bytes_max = self.settings.max_message_size - WRITE_OVERHEAD_BYTES_MAX;
        if key.len() + value.len() > bytes_max {
            self.outputs
                .push_back(Output::Event(Event::Rejected { number, rejection: RejectReason::ValueLength }));
            return;
        }
        self.written += 1;
        let dot = Dot { writer: self.start.me, counter: self.written };
        self.outputs.push_back(Output::Event(Event::Wrote { number, dot }));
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
                    let cause = message.cause;
                    self.outputs.push_back(Output::Send { to, channel, cause, message });
                }
                OutEvent::ScheduleTimer(after, timer) => {
                    self.timers_set += 1;
                    self.timers.insert((now + after, self.timers_set), timer);
                }
                OutEvent::DisconnectPeer(Peer(peer)) => {
                    self.outputs.push_back(Output::Disconnect(peer));
                    self.closing.insert(peer, now + CLOSE_DELAY);
                }
                OutEvent::PeerData(Peer(id), data) => {
                    let is_known = self.warm.as_ref().is_some_and(|warm| id.index() < warm.roster.len());
                    if !is_known && let Ok(address) = Reader::new(data.as_bytes()).address() {
                        self.outputs.push_back(Output::Introduce { id, address });
                    }
                }
                OutEvent::EmitEvent(TopicEvent::NeighborUp(Peer(peer))) => {
                    self.neighbors.insert(peer);
                    self.outputs.push_back(Output::Connect(peer));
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
    let mut write = Vec::with_capacity(WRITE_OVERHEAD_BYTES_MAX + key.len() + value.len());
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

    /// For other writers, the version at the boot. Later writes arrive in any order, so they have no version.
    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me {
            return self.written;
        }
        let booted = self.warm.as_ref().and_then(|warm| warm.log(writer).last());
        booted.map_or(0, |entry| entry.dot.counter)
    }
}
