//! A small simulated cluster in virtual time, with 5 ms latency and configurable datagram loss.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_node::{Body, Compression, Config, IdEncoding, Message, Node, Peers, SyncStrategy};
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, Contact, Dot, Entry, Event, MessageCategory, NodeId, Output, Protocol,
    Random, RandomStream, StartParams, Time, WarmBoot, Wire, WriteMetadata, derive_seed, mix, seeded_rng,
};

const DELAY: Duration = Duration::from_millis(5);
/// How long an unanswered dial takes to fail.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// An in-flight message or connection event.
enum Delivery {
    /// The encoded bytes, or the message itself if encoding is skipped.
    Message(NodeId, Result<Vec<u8>, Message>),
    Link(NodeId, ConnectionEvent),
}

/// A message held at a blocked node: whether it is outgoing, the peer, and the message.
type Waiting = (bool, NodeId, Result<Vec<u8>, Message>);

pub(crate) struct World {
    seed: u64,
    pub(crate) nodes: Vec<Option<Node>>,
    pub(crate) now: Time,
    pub(crate) events: Vec<(Time, NodeId, Event)>,
    pub(crate) hellos: usize,
    /// Number of values sent, excluding full-state transfers.
    pub(crate) values: usize,
    /// The number of encoded messages and their bytes before compression, by category.
    pub(crate) bytes: BTreeMap<MessageCategory, (usize, usize)>,
    /// The probability that a datagram is lost.
    pub(crate) loss: f64,
    /// A node whose messages are all lost, although it can still open connections.
    pub(crate) muted: Option<NodeId>,
    /// Whether messages are delivered without being encoded.
    pub(crate) skip_encoding: bool,
    config: Config,
    links: BTreeSet<(NodeId, NodeId)>,
    /// Connections that each node has asked to keep open.
    pins: BTreeSet<(NodeId, NodeId)>,
    /// `(from, to)` pairs that can't communicate.
    partitioned: BTreeSet<(NodeId, NodeId)>,
    /// Stream data held until the partition heals.
    held: Vec<(NodeId, NodeId, Result<Vec<u8>, Message>)>,
    /// Blocked nodes and their held messages.
    blocked: BTreeMap<NodeId, Vec<Waiting>>,
    in_flight: BTreeMap<(Time, u64), (NodeId, Delivery)>,
    sent: u64,
    random: Random,
    /// Running hash of every output.
    pub(crate) trace: u64,
}

impl World {
    pub(crate) fn idle(count: u32, config: &Config) -> Self {
        Self::seeded(1, count, config)
    }

    fn seeded(seed: u64, count: u32, config: &Config) -> Self {
        let mut world = Self {
            seed,
            nodes: Vec::new(),
            now: Time::ZERO,
            events: Vec::new(),
            hellos: 0,
            values: 0,
            loss: 0.0,
            muted: None,
            skip_encoding: false,
            config: config.clone(),
            links: BTreeSet::new(),
            pins: BTreeSet::new(),
            partitioned: BTreeSet::new(),
            bytes: BTreeMap::new(),
            held: Vec::new(),
            blocked: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            sent: 0,
            random: seeded_rng(99),
            trace: 0,
        };

        world.nodes = (0..count).map(|number| Some(world.node(NodeId(number), 0))).collect();
        world
    }

    pub(crate) fn warm(count: u32, config: &Config) -> Self {
        Self::warm_with_seed(1, count, config)
    }

    /// Like [`warm`](Self::warm), with a custom random seed.
    pub(crate) fn warm_with_seed(seed: u64, count: u32, config: &Config) -> Self {
        let mut world = Self::seeded(seed, count, config);
        let entries =
            (0..count).flat_map(|writer| (1..=3).map(move |counter| entry(writer, counter))).collect();
        let warm = Arc::new(WarmBoot::new((0..count).map(contact).collect(), entries));
        for number in 0..count {
            world.command(NodeId(number), Command::WarmBoot(Arc::clone(&warm)));
        }
        world
    }

    /// Adds a node, which stays idle until told to join.
    pub(crate) fn add_node(&mut self, number: u32) {
        let node = self.node(NodeId(number), 0);
        self.nodes.push(Some(node));
    }

    fn node(&self, me: NodeId, generation: u32) -> Node {
        let seed = derive_seed(self.seed, RandomStream::Protocol, Some(me)) ^ u64::from(generation);
        let start = StartParams { me, address: contact(me.0).address, generation, seed };
        Node::new(&Arc::new(self.config.clone()), &start, self.now)
    }

    pub(crate) fn command(&mut self, node: NodeId, command: Command) {
        let now = self.now;
        if let Some(live) = &mut self.nodes[node.index()] {
            live.handle_command(now, command);
        }
        self.drain(node);
    }

    /// Stops a node without notifying its peers.
    pub(crate) fn crash(&mut self, victim: NodeId) {
        self.nodes[victim.index()] = None;
        self.links.retain(|(left, right)| *left != victim && *right != victim);
        self.pins.retain(|(left, _)| *left != victim);
    }

    /// Restarts a crashed node, which joins through `seed`. Its old connections end immediately.
    pub(crate) fn restart(&mut self, node: NodeId, generation: u32, seed: NodeId) {
        for peer in (0..self.nodes.len() as u32).map(NodeId) {
            self.notify_link(peer, node, ConnectionEvent::Down);
        }
        self.nodes[node.index()] = Some(self.node(node, generation));
        self.command(node, Command::Join { seeds: vec![contact(seed.0)] });
    }

    /// Blocks traffic from every node in `from` to every node in `to`, in that direction only.
    pub(crate) fn partition(&mut self, from: &[NodeId], to: &[NodeId]) {
        for &left in from {
            self.partitioned.extend(to.iter().map(|&right| (left, right)));
        }
    }

    /// Removes all partitions and delivers the held stream data.
    pub(crate) fn heal(&mut self) {
        self.partitioned.clear();
        for (from, to, body) in std::mem::take(&mut self.held) {
            if self.links.contains(&(from.min(to), from.max(to))) {
                self.post(to, DELAY, Delivery::Message(from, body));
            }
        }
    }

    /// Holds all messages to and from `node`.
    pub(crate) fn block(&mut self, node: NodeId) {
        self.blocked.insert(node, Vec::new());
        let now = self.now;
        self.nodes[node.index()].as_mut().expect("the node is running").handle_blocked(now, true);
    }

    /// Releases the messages held by [`block`](Self::block).
    pub(crate) fn unblock(&mut self, node: NodeId) {
        let waited = self.blocked.remove(&node).expect("the node was blocked");
        for (_, to, body) in waited.iter().filter(|(sent, ..)| *sent).cloned() {
            self.post(to, DELAY, Delivery::Message(node, body));
        }

        let now = self.now;
        self.nodes[node.index()].as_mut().expect("the node is running").handle_blocked(now, false);
        self.drain(node);

        for (_, from, body) in waited.into_iter().filter(|(sent, ..)| !sent) {
            self.deliver(node, Delivery::Message(from, body));
            self.drain(node);
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        (0..self.nodes.len() as u32).map(NodeId)
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().flatten()
    }

    /// Closes a connection and notifies both ends, like an idle timeout.
    pub(crate) fn disconnect(&mut self, left: NodeId, right: NodeId) {
        if self.links.remove(&(left.min(right), left.max(right))) {
            self.notify_link(left, right, ConnectionEvent::Down);
            self.notify_link(right, left, ConnectionEvent::Down);
        }
    }

    /// Closes a connection at `node` alone. The peer notices once it sends something.
    pub(crate) fn forget_connection(&mut self, node: NodeId, peer: NodeId) {
        self.links.remove(&(node.min(peer), node.max(peer)));
        self.notify_link(node, peer, ConnectionEvent::Down);
    }

    /// Injects a message that appears to come from `from`.
    pub(crate) fn forge(&mut self, from: NodeId, to: NodeId, body: Body) {
        let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };
        self.post(to, DELAY, Delivery::Message(from, Err(message)));
    }

    /// Reports a connection event to one end, regardless of the connection's real state.
    pub(crate) fn notify_link(&mut self, node: NodeId, peer: NodeId, link: ConnectionEvent) {
        self.post(node, DELAY, Delivery::Link(peer, link));
    }

    fn post(&mut self, to: NodeId, after: Duration, delivery: Delivery) {
        self.sent += 1;
        self.in_flight.insert((self.now + after, self.sent), (to, delivery));
    }

    pub(crate) fn drain(&mut self, from: NodeId) {
        while let Some(output) = self.nodes[from.index()].as_mut().and_then(Node::poll_output) {
            self.record(from, &output);
            match output {
                Output::Pin(to) => {
                    self.pins.insert((from, to));
                    self.connect(from, to);
                }
                Output::Unpin(to) | Output::Close(to) => {
                    self.pins.remove(&(from, to));
                    let link = (from.min(to), from.max(to));
                    if !self.pins.contains(&(to, from)) && self.links.remove(&link) {
                        self.notify_link(from, to, ConnectionEvent::Down);
                        self.notify_link(to, from, ConnectionEvent::Down);
                    }
                }
                Output::Send { to, channel, message, .. } => {
                    if self.connect(from, to) {
                        self.transmit(from, to, channel, message);
                    }
                }
                Output::Event(event) => self.events.push((self.now, from, event)),
                Output::SetAddress { .. } => {}
            }
        }
    }

    fn record(&mut self, from: NodeId, output: &Output<Message>) {
        let mut bytes = match output {
            Output::Send { to, channel, category, message } => {
                let mut bytes = format!("{to} {channel:?} {category:?}").into_bytes();
                let written = message.encode(&mut bytes);
                assert_eq!(message.sizes().payload, written.payload);
                let (messages, payload) = self.bytes.entry(*category).or_default();
                *messages += 1;
                *payload += written.payload;
                bytes
            }
            other => format!("{other:?}").into_bytes(),
        };

        bytes.extend_from_slice(&from.0.to_le_bytes());
        bytes.extend_from_slice(&self.now.nanos().to_le_bytes());
        self.trace = bytes.into_iter().fold(self.trace, |trace, byte| mix(trace ^ u64::from(byte)));
    }

    /// Opens a connection if necessary and possible, and returns whether there is one.
    fn connect(&mut self, from: NodeId, to: NodeId) -> bool {
        let link = (from.min(to), from.max(to));
        if self.links.contains(&link) {
            return true;
        }

        if self.nodes[to.index()].is_none()
            || self.partitioned.contains(&(from, to))
            || self.partitioned.contains(&(to, from))
        {
            self.post(from, DIAL_TIMEOUT, Delivery::Link(to, ConnectionEvent::DialFailed));
            return false;
        }

        self.links.insert(link);
        self.notify_link(from, to, ConnectionEvent::Up);
        self.notify_link(to, from, ConnectionEvent::Up);
        true
    }

    fn transmit(&mut self, from: NodeId, to: NodeId, channel: Channel, message: Message) {
        self.hellos += usize::from(matches!(message.body, Body::Hello(_)));
        if let Body::Delta { entries, .. } | Body::Rumors(entries) | Body::SparseWrites { entries, .. } =
            &message.body
        {
            self.values += entries.len();
        }

        let body = if self.skip_encoding {
            Err(message)
        } else {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            Ok(bytes)
        };

        if let Some(waiting) = self.blocked.get_mut(&from) {
            waiting.push((true, to, body));
            return;
        }
        match channel {
            _ if self.muted == Some(from) => {}
            Channel::Stream if self.partitioned.contains(&(from, to)) => self.held.push((from, to, body)),
            Channel::Datagram if self.partitioned.contains(&(from, to)) => {}
            Channel::Datagram if self.loss > 0.0 && self.random.random_bool(self.loss) => {}
            _ => self.post(to, DELAY, Delivery::Message(from, body)),
        }
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        loop {
            let timer = (0u32..)
                .zip(&self.nodes)
                .filter_map(|(number, node)| Some((node.as_ref()?.poll_timeout()?, NodeId(number))))
                .min();
            let delivery = self.in_flight.keys().next().copied();
            let timer_first = match (timer, delivery) {
                (Some((at, _)), Some((arrives, _))) => at < arrives,
                (timer, _) => timer.is_some(),
            };
            let next = if timer_first { timer.map(|(at, _)| at) } else { delivery.map(|(at, _)| at) };
            let Some(next) = next.filter(|at| *at <= end) else { break };

            self.now = self.now.max(next);
            let now = self.now;
            let woken = if timer_first {
                let (_, woken) = timer.expect("the timer came first");
                if let Some(node) = &mut self.nodes[woken.index()] {
                    node.handle_timeout(now);
                }
                woken
            } else {
                let (_, (to, delivery)) = self.in_flight.pop_first().expect("a delivery came first");
                self.deliver(to, delivery);
                to
            };
            self.drain(woken);
        }

        self.now = end;
    }

    fn deliver(&mut self, to: NodeId, delivery: Delivery) {
        let now = self.now;
        let Some(node) = &mut self.nodes[to.index()] else { return };
        match delivery {
            Delivery::Link(peer, link) => {
                node.handle_connection_event(now, peer, link);
                // Pinned connections are redialed.
                if link != ConnectionEvent::Up && self.pins.contains(&(to, peer)) {
                    self.connect(to, peer);
                }
            }
            Delivery::Message(from, body) => {
                if let Some(waiting) = self.blocked.get_mut(&to) {
                    waiting.push((false, from, body));
                    return;
                }
                let message = body.map_or_else(
                    |message| message,
                    |bytes| Message::decode(&bytes).expect("an encoded message decodes"),
                );
                node.handle_message(now, from, message);
            }
        }
    }
}

pub(crate) fn contact(number: u32) -> Contact {
    let address = ([127, 0, 0, 1], 10_000 + number as u16).into();
    Contact { id: NodeId(number), address }
}

pub(crate) fn entry(writer: u32, counter: u64) -> Entry {
    let key = Arc::from(format!("k{counter}"));
    Entry {
        dot: Dot { writer: NodeId(writer), counter },
        key,
        value: Arc::from([writer as u8; 100]),
        metadata: WriteMetadata::default(),
    }
}

pub(crate) fn put(key: &str) -> Command {
    Command::Put { request_id: 1, key: Arc::from(key), value: Arc::from([1; 64]) }
}

/// The default settings with this sync strategy.
pub(crate) fn with_sync(name: &str) -> Config {
    SyncStrategy::named(name).expect("a strategy").into()
}

/// The default settings, with the strategy that pushes writes to this kind of peers.
pub(crate) fn with_peers(peers: Peers) -> Config {
    match peers {
        Peers::Sticky => with_sync("delta-tree"),
        Peers::Uniform => with_sync("rumor"),
    }
}
