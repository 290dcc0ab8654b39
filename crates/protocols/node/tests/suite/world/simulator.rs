//! A small cluster of any protocol in virtual time. The tests of `rumormill-alternatives` include this file too.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, Contact, Dot, Entry, Event, NodeId, Output, Protocol, Random,
    RandomStream, StartParams, Time, WarmBoot, Wire, WriteMetadata, derive_seed, seeded_rng,
};

/// Number of writes per node in the warm-boot state.
pub(crate) const BOOT_VERSION: u64 = 3;

/// How long an unanswered dial takes to fail.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The encoded bytes, or the message itself if encoding is skipped.
type Payload<M> = Result<Vec<u8>, M>;

/// Deliveries and their receivers, by arrival time and then in the order they were sent.
type InFlight<M> = BTreeMap<(Time, u64), (NodeId, Delivery<M>)>;

/// An in-flight message or connection event.
pub(super) enum Delivery<M> {
    Message(NodeId, Payload<M>),
    Link(NodeId, ConnectionEvent),
}

/// A message held at a blocked node: whether it is outgoing, the peer, and the message.
type Waiting<M> = (bool, NodeId, Payload<M>);

pub(crate) struct Simulator<P: Protocol, O> {
    pub(crate) observer: O,
    seed: u64,
    pub(crate) nodes: Vec<Option<P>>,
    pub(crate) now: Time,
    pub(crate) events: Vec<(Time, NodeId, Event)>,
    /// The probability that a datagram is lost.
    pub(crate) loss: f64,
    /// A node whose messages are all lost, although it can still open connections.
    pub(crate) muted: Option<NodeId>,
    /// Whether messages are delivered without being encoded.
    pub(crate) skip_encoding: bool,
    config: P::Config,
    pub(super) links: BTreeSet<(NodeId, NodeId)>,
    /// Connections that each node has asked to keep open.
    pins: BTreeSet<(NodeId, NodeId)>,
    /// `(from, to)` pairs that can't communicate.
    pub(super) partitioned: BTreeSet<(NodeId, NodeId)>,
    /// Stream data held until the partition heals.
    held: Vec<(NodeId, NodeId, Payload<P::Message>)>,
    /// Blocked nodes and their held messages.
    pub(super) blocked: BTreeMap<NodeId, Vec<Waiting<P::Message>>>,
    in_flight: InFlight<P::Message>,
    sent: u64,
    random: Random,
}

/// Counts or checks what the nodes do.
pub(crate) trait Observer<P: Protocol>: Default {
    /// The one-way latency that the tests assume.
    const DELAY: Duration;

    fn record(&mut self, now: Time, from: NodeId, output: &Output<P::Message>);
}

impl<P: Protocol, O: Observer<P>> Simulator<P, O> {
    pub(crate) fn unstarted(count: u32, config: &P::Config, seed: u64) -> Self {
        let mut world = Self {
            observer: O::default(),
            seed,
            nodes: Vec::new(),
            now: Time::ZERO,
            events: Vec::new(),
            loss: 0.0,
            muted: None,
            skip_encoding: false,
            config: config.clone(),
            links: BTreeSet::new(),
            pins: BTreeSet::new(),
            partitioned: BTreeSet::new(),
            held: Vec::new(),
            blocked: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            sent: 0,
            random: seeded_rng(99),
        };

        world.nodes = (0..count).map(|number| Some(world.node(NodeId(number), 0))).collect();
        world
    }

    /// Starts nodes that already know all members and their writes.
    pub(super) fn warm_boot(count: u32, config: &P::Config, seed: u64) -> Self {
        let mut world = Self::unstarted(count, config, seed);
        let entries = (0..count)
            .flat_map(|writer| (1..=BOOT_VERSION).map(move |counter| entry(writer, counter)))
            .collect();
        let warm = Arc::new(WarmBoot::new((0..count).map(contact).collect(), entries));
        for number in 0..count {
            world.command(NodeId(number), Command::WarmBoot(Arc::clone(&warm)));
        }
        world
    }

    pub(crate) fn node(&self, me: NodeId, generation: u32) -> P {
        let seed = derive_seed(self.seed, RandomStream::Protocol, Some(me)) ^ u64::from(generation);
        let start = StartParams::new(me, contact(me.0).address, generation, seed);
        P::new(&self.config, &start, self.now)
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
        self.in_flight.retain(|_, (to, _)| *to != victim);
    }

    /// Restarts a crashed node, which joins through `seeds`. Its old connections end immediately.
    pub(super) fn respawn(&mut self, node: NodeId, generation: u32, seeds: &[u32]) {
        for peer in (0..self.nodes.len() as u32).map(NodeId) {
            self.notify_link(peer, node, ConnectionEvent::Down);
        }
        self.nodes[node.index()] = Some(self.node(node, generation));
        self.command(node, Command::Join { seeds: seeds.iter().copied().map(contact).collect() });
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
                self.post(to, O::DELAY, Delivery::Message(from, body));
            }
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        (0..self.nodes.len() as u32).map(NodeId)
    }

    /// Closes a connection and notifies both ends, like an idle timeout.
    pub(crate) fn disconnect(&mut self, left: NodeId, right: NodeId) {
        if self.links.remove(&(left.min(right), left.max(right))) {
            self.notify_link(left, right, ConnectionEvent::Down);
            self.notify_link(right, left, ConnectionEvent::Down);
        }
    }

    /// Reports a connection event to one end, regardless of the connection's real state.
    pub(crate) fn notify_link(&mut self, node: NodeId, peer: NodeId, link: ConnectionEvent) {
        self.post(node, O::DELAY, Delivery::Link(peer, link));
    }

    pub(super) fn post(&mut self, to: NodeId, after: Duration, delivery: Delivery<P::Message>) {
        self.sent += 1;
        self.in_flight.insert((self.now + after, self.sent), (to, delivery));
    }

    pub(crate) fn drain(&mut self, from: NodeId) {
        while let Some(output) = self.nodes[from.index()].as_mut().and_then(P::poll_output) {
            self.observer.record(self.now, from, &output);
            match output {
                Output::Pin(to) => {
                    self.pins.insert((from, to));
                    self.connect(from, to);
                }
                Output::Unpin(to) => {
                    self.pins.remove(&(from, to));
                    if !self.pins.contains(&(to, from)) {
                        self.disconnect(from, to);
                    }
                }
                Output::Close(to) => {
                    if !self.pins.contains(&(from, to)) {
                        self.disconnect(from, to);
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

    /// Opens a connection if necessary and possible, and returns whether there is one.
    fn connect(&mut self, from: NodeId, to: NodeId) -> bool {
        let link = (from.min(to), from.max(to));
        if self.links.contains(&link) {
            return true;
        }

        if self.nodes.get(to.index()).is_none_or(Option::is_none)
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

    fn transmit(&mut self, from: NodeId, to: NodeId, channel: Channel, message: P::Message) {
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
            _ => self.post(to, O::DELAY, Delivery::Message(from, body)),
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

    pub(super) fn deliver(&mut self, to: NodeId, delivery: Delivery<P::Message>) {
        let now = self.now;
        let Some(node) = &mut self.nodes[to.index()] else { return };
        match delivery {
            // The peer has connected in the meantime.
            Delivery::Link(peer, ConnectionEvent::DialFailed)
                if self.links.contains(&(to.min(peer), to.max(peer))) => {}
            Delivery::Link(peer, link) => {
                node.handle_connection_event(now, peer, link);
                self.drain(to);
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
                    |bytes| P::Message::decode(&bytes).expect("an encoded message decodes"),
                );
                node.handle_message(now, from, message);
            }
        }
    }
}

pub(crate) fn contact(number: u32) -> Contact {
    let [_, _, high, low] = number.to_be_bytes();
    Contact { id: NodeId(number), address: ([127, 0, high, low], 7_946).into() }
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
