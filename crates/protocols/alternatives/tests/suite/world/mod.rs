//! A minimal simulator for protocol tests, with a fixed 1 ms latency and no loss outside partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rumormill_protocol::{
    Command, ConnectionEvent, Contact, Dot, Entry, Event, MessageCategory, NodeId, Output, Protocol,
    RandomStream, StartParams, Status, Time, WarmBoot, Wire, WriteMetadata, derive_seed,
};

pub(crate) const DELAY: Duration = Duration::from_millis(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of writes per node in the warm-boot state.
pub(crate) const BOOT_VERSION: u64 = 3;

enum Input {
    Message(NodeId, Vec<u8>),
    Link(NodeId, ConnectionEvent),
}

pub(crate) struct World<P: Protocol> {
    pub(crate) nodes: Vec<Option<P>>,
    pub(crate) now: Time,
    pub(crate) events: Vec<(Time, NodeId, Event)>,
    /// Messages sent per category, including undeliverable ones.
    pub(crate) sent_by_category: [usize; MessageCategory::ALL.len()],
    config: P::Config,
    seed: u64,
    /// The writes that each generation of each node has applied.
    applied: BTreeSet<(NodeId, u32, Dot)>,
    generations: BTreeMap<NodeId, u32>,
    links: BTreeSet<(NodeId, NodeId)>,
    pins: BTreeSet<(NodeId, NodeId)>,
    /// Nodes on the far side of the partition.
    isolated: BTreeSet<NodeId>,
    in_flight: BTreeMap<(Time, u64), (NodeId, Input)>,
    sent: u64,
}

impl<P: Protocol> World<P> {
    pub(crate) fn unstarted(count: u32, config: &P::Config, seed: u64) -> Self {
        let mut world = Self {
            nodes: Vec::new(),
            now: Time::ZERO,
            events: Vec::new(),
            sent_by_category: [0; MessageCategory::ALL.len()],
            config: config.clone(),
            seed,
            applied: BTreeSet::new(),
            generations: BTreeMap::new(),
            links: BTreeSet::new(),
            pins: BTreeSet::new(),
            isolated: BTreeSet::new(),
            in_flight: BTreeMap::new(),
            sent: 0,
        };
        world.nodes = (0..count).map(|number| Some(world.node(NodeId(number), 0))).collect();
        world
    }

    /// Creates a cluster with a warm boot, and runs it for two seconds.
    pub(crate) fn warm(count: u32, config: &P::Config, seed: u64) -> Self {
        let mut world = Self::unstarted(count, config, seed);
        let entries =
            (0..count).flat_map(|writer| (1..=BOOT_VERSION).map(move |counter| entry(writer, counter)));
        let warm = Arc::new(WarmBoot::new((0..count).map(contact).collect(), entries.collect()));
        for number in 0..count {
            world.command(number, Command::WarmBoot(Arc::clone(&warm)));
        }
        world.run(Duration::from_secs(2));
        world
    }

    fn node(&self, me: NodeId, generation: u32) -> P {
        let seed = derive_seed(self.seed, RandomStream::Protocol, Some(me)) ^ u64::from(generation);
        P::new(&self.config, &StartParams { me, address: contact(me.0).address, generation, seed }, self.now)
    }

    pub(crate) fn command(&mut self, node: u32, command: Command) {
        let now = self.now;
        if let Some(live) = &mut self.nodes[node as usize] {
            live.handle_command(now, command);
        }
        self.drain(NodeId(node));
    }

    pub(crate) fn put(&mut self, node: u32, key: &str) {
        self.command(node, Command::Put { request_id: 1, key: Arc::from(key), value: Arc::from([1; 64]) });
    }

    pub(crate) fn join(&mut self, node: u32, seeds: &[u32]) {
        self.command(node, Command::Join { seeds: seeds.iter().map(|&seed| contact(seed)).collect() });
    }

    /// Stops a node without notifying its peers.
    pub(crate) fn crash(&mut self, victim: u32) {
        let victim = NodeId(victim);
        self.nodes[victim.index()] = None;
        self.links.retain(|(node, peer)| *node != victim && *peer != victim);
        self.pins.retain(|(node, _)| *node != victim);
        self.in_flight.retain(|_, (to, _)| *to != victim);
    }

    /// Restarts a crashed node. Its old connections end immediately.
    pub(crate) fn restart(&mut self, node: u32, generation: u32, seeds: &[u32]) {
        for peer in (0..self.nodes.len() as u32).map(NodeId) {
            self.post(peer, DELAY, Input::Link(NodeId(node), ConnectionEvent::Down));
        }
        self.nodes[node as usize] = Some(self.node(NodeId(node), generation));
        self.generations.insert(NodeId(node), generation);
        self.join(node, seeds);
    }

    /// Moves a node to the other side of a partition, and closes its connections to this side.
    pub(crate) fn isolate(&mut self, node: u32) {
        let node = NodeId(node);
        self.isolated.insert(node);
        let (broken, kept) = self.links.iter().partition(|(node, peer)| self.are_partitioned(*node, *peer));
        self.links = kept;
        let broken: BTreeSet<(NodeId, NodeId)> = broken;
        for (node, peer) in broken {
            self.post(node, DELAY, Input::Link(peer, ConnectionEvent::Down));
            self.post(peer, DELAY, Input::Link(node, ConnectionEvent::Down));
        }
    }

    fn are_partitioned(&self, node: NodeId, peer: NodeId) -> bool {
        self.isolated.contains(&node) != self.isolated.contains(&peer)
    }

    pub(crate) fn heal(&mut self) {
        self.isolated.clear();
    }

    /// Delivers raw bytes as if `from` had sent them.
    pub(crate) fn inject(&mut self, node: u32, from: u32, bytes: &[u8]) {
        self.post(NodeId(node), DELAY, Input::Message(NodeId(from), bytes.to_vec()));
    }

    fn post(&mut self, to: NodeId, after: Duration, input: Input) {
        self.sent += 1;
        self.in_flight.insert((self.now + after, self.sent), (to, input));
    }

    fn drain(&mut self, from: NodeId) {
        while let Some(output) = self.nodes[from.index()].as_mut().and_then(Protocol::poll_output) {
            match output {
                Output::Pin(to) => {
                    self.pins.insert((from, to));
                    self.connect(from, to);
                }
                Output::Unpin(to) => {
                    self.pins.remove(&(from, to));
                    if !self.pins.contains(&(to, from)) && self.links.remove(&(from.min(to), from.max(to))) {
                        self.post(from, DELAY, Input::Link(to, ConnectionEvent::Down));
                        self.post(to, DELAY, Input::Link(from, ConnectionEvent::Down));
                    }
                }
                Output::Close(to) => {
                    if !self.pins.contains(&(from, to)) && self.links.remove(&(from.min(to), from.max(to))) {
                        self.post(from, DELAY, Input::Link(to, ConnectionEvent::Down));
                        self.post(to, DELAY, Input::Link(from, ConnectionEvent::Down));
                    }
                }
                Output::Send { to, category, message, .. } => {
                    assert!(to != from, "a node must not send to itself");
                    self.sent_by_category[category.index()] += 1;
                    let mut bytes = Vec::new();
                    assert_eq!(message.encode(&mut bytes), message.sizes());
                    if self.connect(from, to) {
                        self.post(to, DELAY, Input::Message(from, bytes));
                    }
                }
                Output::Event(event) => self.record_event(from, event),
                Output::SetAddress { .. } => {}
            }
        }
    }

    fn record_event(&mut self, node: NodeId, event: Event) {
        if let Event::Applied(dot) = event {
            let generation = self.generations.get(&node).copied().unwrap_or(0);
            assert!(self.applied.insert((node, generation, dot)), "{node} applied {dot:?} twice");
        }
        self.events.push((self.now, node, event));
    }

    /// Connects two nodes if necessary and possible. Returns whether they are connected.
    fn connect(&mut self, from: NodeId, to: NodeId) -> bool {
        let link = (from.min(to), from.max(to));
        if self.links.contains(&link) {
            return true;
        }

        let is_gone = self.nodes.get(to.index()).is_none_or(Option::is_none);
        if is_gone || self.are_partitioned(from, to) {
            self.post(from, DIAL_TIMEOUT, Input::Link(to, ConnectionEvent::DialFailed));
            return false;
        }

        self.links.insert(link);
        self.post(from, DELAY, Input::Link(to, ConnectionEvent::Up));
        self.post(to, DELAY, Input::Link(from, ConnectionEvent::Up));
        true
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        loop {
            let timers = (0u32..).zip(&self.nodes);
            let timers =
                timers.filter_map(|(number, node)| Some((node.as_ref()?.poll_timeout()?, NodeId(number))));
            let timer = timers.min();
            let input = self.in_flight.keys().next().map(|(at, _)| *at);
            let next = timer.map(|(at, _)| at).into_iter().chain(input).min().filter(|at| *at <= end);
            let Some(next) = next else { break };
            self.now = self.now.max(next);

            let woken = match timer {
                Some((at, woken)) if input.is_none_or(|input| at < input) => {
                    let now = self.now;
                    if let Some(node) = &mut self.nodes[woken.index()] {
                        node.handle_timeout(now);
                    }
                    woken
                }
                _ => {
                    let (_, (to, input)) = self.in_flight.pop_first().expect("an input is due");
                    self.deliver(to, input);
                    to
                }
            };
            self.drain(woken);
        }

        self.now = end;
    }

    fn deliver(&mut self, to: NodeId, input: Input) {
        let now = self.now;
        let Some(node) = &mut self.nodes[to.index()] else { return };
        match input {
            // The peer has connected in the meantime.
            Input::Link(peer, ConnectionEvent::DialFailed)
                if self.links.contains(&(to.min(peer), to.max(peer))) => {}
            Input::Link(peer, link) => {
                node.handle_connection_event(now, peer, link);
                // Pinned connections are redialed.
                self.drain(to);
                if link != ConnectionEvent::Up && self.pins.contains(&(to, peer)) {
                    self.connect(to, peer);
                }
            }
            Input::Message(from, bytes) => {
                if let Ok(message) = P::Message::decode(&bytes) {
                    node.handle_message(now, from, message);
                }
            }
        }
    }

    /// Runs the cluster for this time, and returns the number of messages with these categories.
    pub(crate) fn count(&mut self, duration: Duration, categories: &[MessageCategory]) -> usize {
        let before = self.sent_by_category;
        self.run(duration);
        categories
            .iter()
            .map(|category| self.sent_by_category[category.index()] - before[category.index()])
            .sum()
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = (u32, &P)> {
        (0..).zip(&self.nodes).filter_map(|(number, node)| Some((number, node.as_ref()?)))
    }

    /// The statuses of `member` at all other live nodes.
    pub(crate) fn statuses(&self, member: u32) -> BTreeSet<Status> {
        let others = self.live().filter(|(number, _)| *number != member);
        others.map(|(_, node)| node.view().status(NodeId(member))).collect()
    }

    /// The distinct versions of `writer` across all live nodes.
    pub(crate) fn versions(&self, writer: u32) -> BTreeSet<u64> {
        self.live().map(|(_, node)| node.view().version(NodeId(writer))).collect()
    }

    /// The times at which nodes reported this event.
    pub(crate) fn times(&self, wanted: Event) -> BTreeMap<NodeId, Time> {
        let seen = self.events.iter().filter(|(.., event)| *event == wanted);
        seen.map(|(at, observer, _)| (*observer, *at)).collect()
    }

    /// Total number of `Suspected` and `DeclaredDead` events.
    pub(crate) fn failure_event_count(&self) -> usize {
        let alarm = |event: &Event| matches!(event, Event::Suspected(_) | Event::DeclaredDead(_));
        self.events.iter().filter(|(.., event)| alarm(event)).count()
    }
}

pub(crate) fn contact(number: u32) -> Contact {
    let [_, _, high, low] = number.to_be_bytes();
    Contact { id: NodeId(number), address: ([127, 0, high, low], 7_946).into() }
}

fn entry(writer: u32, counter: u64) -> Entry {
    let key = Arc::from(format!("k{counter}"));
    Entry {
        dot: Dot { writer: NodeId(writer), counter },
        key,
        value: Arc::from([writer as u8; 100]),
        metadata: WriteMetadata::default(),
    }
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a set's only element, or panics.
pub(crate) fn only<T: Copy + std::fmt::Debug + Ord>(all: &BTreeSet<T>) -> T {
    assert_eq!(all.len(), 1, "{all:?}");
    *all.first().expect("the set has one element")
}
