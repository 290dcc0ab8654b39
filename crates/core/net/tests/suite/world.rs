//! A minimal simulator that connects `QuicNode`s through a packet queue.

mod scripted;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use quinn_proto::EndpointConfig;
use rumormill_net::{
    Credentials, Generation, Identify, NodeGeneration, QuicNode, QuicTemplate,
    tls::null,
    tls::real::{Authority, ClusterKey},
    transport,
};
use rumormill_protocol::{
    Channel, Command, Configs, ConnectionEvent, Contact, MessageCategory, NodeId, Output, PoolConfig, Time,
    make_nodes, mix,
};
pub(crate) use scripted::{Input, Note, Script, Scripted};

pub(crate) const LATENCY: Duration = Duration::from_millis(10);
pub(crate) const IDLE: Duration = Duration::from_secs(30);

/// The crypto provider under test.
pub(crate) struct Crypto {
    credentials: Box<dyn Fn(NodeId) -> Credentials + Send + Sync>,
    endpoint: EndpointConfig,
    identify: Identify,
}

impl Crypto {
    pub(crate) fn real() -> Self {
        let authority = Authority::from_key(&ClusterKey([1; 32])).expect("key generation succeeds");
        let endpoint = authority.endpoint_config(NodeId(0));
        let credentials = move |node| authority.credentials(node).expect("key generation succeeds");
        Self { credentials: Box::new(credentials), endpoint, identify: rumormill_net::tls::real::identify }
    }

    pub(crate) fn null() -> Self {
        Self {
            credentials: Box::new(null::credentials),
            endpoint: null::endpoint_config(),
            identify: null::identify,
        }
    }
}

pub(crate) struct World {
    pub(crate) now: Time,
    pub(crate) hosts: Vec<QuicNode>,
    pub(crate) scripts: Vec<Script>,
    /// The time, sender, destination and UDP payload bytes of each packet that a host has sent.
    pub(crate) packets: Vec<(Time, usize, SocketAddr, usize)>,
    /// Hosts that lose all incoming and outgoing packets.
    pub(crate) isolated: BTreeSet<usize>,
    loss_percent: u64,
    template: QuicTemplate,
    restarts: u32,
    in_flight: BTreeMap<(Time, usize), Packet>,
    buffer: Vec<u8>,
}

struct Packet {
    from: SocketAddr,
    to: usize,
    data: BytesMut,
}

pub(crate) fn at(seconds: f64) -> Time {
    Time::ZERO + Duration::from_secs_f64(seconds)
}

pub(crate) fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 1_000 + node as u16))
}

impl World {
    /// Creates hosts that know each other's addresses.
    pub(crate) fn new(nodes: usize) -> Self {
        Self::with(nodes, &PoolConfig::default())
    }

    /// Like [`new`](Self::new), with custom connection pool limits.
    pub(crate) fn with(nodes: usize, links: &PoolConfig) -> Self {
        let mut world = Self::idle(nodes, links, Crypto::real(), 1, 0);
        (0..nodes).for_each(|node| world.start(node));
        world
    }

    /// Creates hosts without starting them.
    pub(crate) fn idle(
        nodes: usize,
        links: &PoolConfig,
        crypto: Crypto,
        seed: u64,
        loss_percent: u64,
    ) -> Self {
        let scripts: Vec<Script> = (0..nodes).map(|_| Script::default()).collect();
        let groups = (0..nodes as u32).map(|node| [NodeId(node)].into_iter().collect());
        let configs = Configs::new(Script::default(), groups.zip(scripts.iter().cloned()).collect());

        #[expect(clippy::disallowed_methods, reason = "only used as an arbitrary epoch")]
        let template = QuicTemplate {
            seed,
            make: make_nodes::<Scripted>(configs),
            links: links.clone(),
            transport: transport(IDLE, &PoolConfig::default()),
            epoch: Instant::now(),
            endpoint: crypto.endpoint,
            credentials: crypto.credentials,
            identify: crypto.identify,
            address_book: (0..nodes).map(address).collect(),
            is_exposed: false,
        };

        let ids = (0..nodes as u32).map(NodeId);
        let hosts = ids.map(|id| QuicNode::new(&template, Generation::first(id), Time::ZERO)).collect();
        Self {
            now: Time::ZERO,
            hosts,
            scripts,
            packets: Vec::new(),
            isolated: BTreeSet::new(),
            loss_percent,
            template,
            restarts: 0,
            in_flight: BTreeMap::new(),
            buffer: Vec::new(),
        }
    }

    /// Starts a node and gives it the addresses of all nodes.
    pub(crate) fn start(&mut self, node: usize) {
        let ids = 0..self.hosts.len();
        let seeds = ids.map(|node| Contact { id: NodeId(node as u32), address: address(node) }).collect();
        self.command(node, Command::Join { seeds });
    }

    /// Crashes a node and creates its next generation without starting it.
    pub(crate) fn restart(&mut self, node: usize) {
        self.restarts += 1;
        let generation = Generation { number: self.restarts, ..Generation::first(NodeId(node as u32)) };
        self.hosts[node] = QuicNode::new(&self.template, generation, self.now);
    }

    /// Makes a node's protocol emit `outputs` as one batch, and sends the resulting packets.
    pub(crate) fn emit(&mut self, node: usize, outputs: impl IntoIterator<Item = Output<Note>>) {
        self.scripts[node].push_outputs(outputs);
        self.command(node, Command::Leave);
    }

    pub(crate) fn command(&mut self, node: usize, command: Command) {
        self.hosts[node].handle_command(self.now, command);
        self.transmit(node);
    }

    pub(crate) fn run_for(&mut self, seconds: f64) {
        self.run_until(self.now + Duration::from_secs_f64(seconds));
    }

    pub(crate) fn run_until(&mut self, until: Time) {
        loop {
            let arrival = self.in_flight.keys().next().map(|&(time, _)| time);
            let timeouts =
                self.hosts.iter().enumerate().filter_map(|(node, host)| Some((host.poll_timeout()?, node)));
            let timeout = timeouts.min();
            let next = arrival.into_iter().chain(timeout.map(|(time, _)| time)).min();
            let Some(next) = next.filter(|&next| next <= until) else { break };

            self.now = self.now.max(next);
            if arrival == Some(next) {
                self.deliver();
            } else if let Some((_, node)) = timeout {
                self.hosts[node].handle_timeout(self.now);
                self.transmit(node);
            }
        }

        self.now = until;
    }

    /// Delivers a packet from outside the cluster.
    pub(crate) fn inject(&mut self, node: usize, data: &[u8]) {
        let from = SocketAddr::from(([10, 9, 9, 9], 9));
        self.hosts[node].handle_datagram(self.now, from, None, BytesMut::from(data));
        self.transmit(node);
    }

    /// The UDP payload bytes and packets sent by a host.
    pub(crate) fn sent(&self, node: usize) -> (u64, u64) {
        let from_node = self.packets.iter().filter(|(_, from, ..)| *from == node);
        from_node.fold((0, 0), |(bytes, packets), (.., size)| (bytes + *size as u64, packets + 1))
    }

    /// How many times `node` saw this event for `peer`.
    pub(crate) fn link_events(&self, node: usize, peer: usize, link: ConnectionEvent) -> usize {
        let input = Input::Link(NodeId(peer as u32), link);
        self.scripts[node].inputs().iter().filter(|(_, other)| *other == input).count()
    }

    /// The messages that `node` received from `peer`.
    pub(crate) fn received_notes(&self, node: usize, peer: usize) -> Vec<Vec<u8>> {
        let from = NodeId(peer as u32);
        let notes = self.scripts[node].inputs().into_iter().filter_map(|(_, input)| match input {
            Input::Note(sender, note) if sender == from => Some(note.0),
            _ => None,
        });
        notes.collect()
    }

    /// Delivers all packets for one host at this time, before the host sends anything.
    fn deliver(&mut self) {
        let Some(first) = self.in_flight.first_entry() else { return };
        let time = first.key().0;
        let node = first.get().to;
        let batch: Vec<_> = self
            .in_flight
            .range((time, 0)..=(time, usize::MAX))
            .filter(|(_, packet)| packet.to == node)
            .map(|(&key, _)| key)
            .collect();

        for key in batch {
            let packet = self.in_flight.remove(&key).expect("the key exists");
            self.hosts[node].handle_datagram(self.now, packet.from, None, packet.data);
        }
        self.transmit(node);
    }

    fn transmit(&mut self, node: usize) {
        while let Some(transmit) = self.hosts[node].poll_transmit(self.now, &mut self.buffer) {
            assert_eq!(transmit.size, self.buffer.len());
            assert!(transmit.size <= usize::from(rumormill_net::MAX_PACKET_BYTES));
            let number = self.packets.len();
            self.packets.push((self.now, node, transmit.destination, transmit.size));

            let to = usize::from(transmit.destination.port()).wrapping_sub(1_000);
            let is_lost = mix(self.template.seed ^ mix(number as u64)) % 100 < self.loss_percent;
            if is_lost
                || self.isolated.contains(&node)
                || self.isolated.contains(&to)
                || to >= self.hosts.len()
            {
                continue;
            }

            let packet = Packet { from: address(node), to, data: BytesMut::from(&self.buffer[..]) };
            self.in_flight.insert((self.now + LATENCY, number), packet);
        }
    }
}

pub(crate) fn connect(to: u32) -> Output<Note> {
    Output::Pin(NodeId(to))
}

pub(crate) fn send(to: u32, channel: Channel, bytes: Vec<u8>) -> Output<Note> {
    Output::Send { to: NodeId(to), channel, category: MessageCategory::Other, message: Note(bytes) }
}
