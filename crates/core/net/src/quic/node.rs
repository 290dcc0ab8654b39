//! Runs a gossip protocol on top of a `quinn-proto` endpoint.

mod events;
mod outgoing;

use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use outgoing::QueuedMessage;
use quinn_proto::{
    ClientConfig, ConnectionHandle, DatagramEvent, EcnCodepoint, Endpoint, EndpointConfig, Incoming,
    TransportConfig,
};
use rumormill_protocol::{
    AnyNode, Command, Event, IpVersion, MakeNode, NodeId, PoolConfig, RandomStream, Time, View,
};

use crate::{
    Generation, NodeGeneration, TrafficCounters,
    pool::{ConnectionPool, PoolCounts, directory::PeerAddresses},
    quic::{
        accounting::{ConnectionPhase, PacketClass, has_messages},
        clock::Epoch,
        connection::{Connection, QuicState},
        table::ConnectionTable,
        transport,
    },
    tls::{Credentials, real::is_incompatible},
};

/// Maximum number of queued stateless responses. Any more are dropped. In virtual time, the dials of a whole cluster can
/// reach a seed in the same instant, and each one that isn't refused waits for its timeout.
const MAX_RESPONSES: usize = 16_384;

/// Maximum capacity retained by an empty event queue, so that a burst doesn't pin memory.
const RETAINED_EVENT_CAPACITY: usize = 16;

/// Identifies the peer of an established connection. If it returns `None`, the connection is closed.
pub type Identify = fn(&quinn_proto::Connection) -> Option<NodeId>;

/// The shared configuration from which every [`QuicNode`] is created.
pub struct QuicTemplate {
    /// The run's seed, from which all per-node seeds are derived.
    pub seed: u64,
    /// Creates each node's protocol instance.
    pub make: MakeNode,
    /// Connection pool limits.
    pub links: PoolConfig,
    /// QUIC transport settings, from [`transport`](crate::transport()).
    pub transport: Arc<TransportConfig>,
    /// The instant that corresponds to time zero.
    pub epoch: Instant,
    /// Supplies the stateless reset key. Payload size, connection IDs and the RNG seed are overridden.
    pub endpoint: EndpointConfig,
    /// Returns a node's TLS credentials.
    pub credentials: Box<dyn Fn(NodeId) -> Credentials + Send + Sync>,
    /// Identifies the peer of a connection.
    pub identify: Identify,
    /// Initial addresses, indexed by node ID.
    pub address_book: Arc<[SocketAddr]>,
    /// Whether strangers' packets can reach the node. If so, its connection IDs and tokens don't derive from
    /// `seed`, and under load it validates a client's address before it starts a handshake.
    pub is_exposed: bool,
}

/// A UDP datagram to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The address to send it to.
    pub destination: SocketAddr,
    /// The ECN codepoint to set, if the socket supports it.
    pub ecn: Option<EcnCodepoint>,
    /// The number of bytes written to the buffer.
    pub size: usize,
}

/// A gossip protocol and its QUIC endpoint, combined into one sans-I/O state machine.
///
/// # Driving a node
/// 1. Make one or more `handle_*` calls with the current time. Pass in all pending datagrams at once, so that
///    a single ACK can cover them.
/// 2. Drain [`poll_transmit`](Self::poll_transmit), which also delivers received messages to the protocol.
/// 3. Drain [`poll_event`](Self::poll_event).
/// 4. Wait for the next input or the [`poll_timeout`](Self::poll_timeout) deadline.
///
/// Internally, the protocol's outputs are drained first so that messages to the same peer share packets. As
/// in quinn's own driver, each connection transmits before its timers and events are handled.
pub struct QuicNode {
    me: NodeId,
    address: SocketAddr,
    clock: Epoch,
    protocol: Box<dyn AnyNode>,
    endpoint: Endpoint,
    client: ClientConfig,
    identify: Identify,
    /// Timeout for incoming handshakes.
    accept_timeout: Duration,
    /// Maximum number of connections, including closing ones.
    connections_max: usize,
    /// The node refuses connections until it has been started.
    is_started: bool,
    is_exposed: bool,
    incompatible_peer: Option<SocketAddr>,
    links: ConnectionPool<ConnectionHandle, QueuedMessage<Box<[u8]>>>,
    directory: PeerAddresses,
    connections: ConnectionTable,
    responses: VecDeque<Response>,
    events: VecDeque<Event>,
    traffic_counters: TrafficCounters,
}

/// A stateless response from the endpoint, such as a reset or a connection refusal.
struct Response {
    transmit: Transmit,
    class: PacketClass,
    bytes: Vec<u8>,
}

impl QuicNode {
    /// Handles an incoming UDP datagram.
    pub fn handle_datagram(
        &mut self,
        now: Time,
        from: SocketAddr,
        ecn: Option<EcnCodepoint>,
        data: BytesMut,
    ) {
        self.traffic_counters.packets_received += 1;
        self.traffic_counters.wire_bytes_received +=
            data.len() as u64 + IpVersion::from_address(from.ip()).header_bytes();

        // Only a datagram with a short header can cause a stateless reset.
        let short_header = data.first().is_some_and(|first| first & 0x80 == 0);
        let mut response = Vec::new();
        match self.endpoint.handle(self.clock.instant(now), from, None, ecn, data, &mut response) {
            Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                if let Some(connection) = self.connections.get_mut(handle) {
                    connection.quic.handle_event(event);
                    self.connections.mark_needs_transmit(handle);
                }
            }
            Some(DatagramEvent::NewConnection(incoming)) => self.accept(now, incoming),
            Some(DatagramEvent::Response(transmit)) if short_header => {
                self.traffic_counters.stray_packets += 1;
                self.respond(&transmit, PacketClass::Close, response);
            }
            Some(DatagramEvent::Response(transmit)) => {
                self.respond(&transmit, PacketClass::Handshake, response);
            }
            None => self.traffic_counters.stray_packets += 1,
        }
    }

    /// Takes the address of the last peer that was refused for being [incompatible](is_incompatible).
    pub const fn take_incompatible_peer(&mut self) -> Option<SocketAddr> {
        self.incompatible_peer.take()
    }

    /// Overwrites `buf` with the next UDP datagram to send, or returns `None` once all work for `now` is
    /// done.
    pub fn poll_transmit(&mut self, now: Time, buf: &mut Vec<u8>) -> Option<Transmit> {
        loop {
            buf.clear();
            if let Some(transmit) = self.poll_packet(now, buf) {
                return Some(transmit);
            }

            // Handling events can produce more packets, so loop until no connection has any.
            while let Some(handle) = self.connections.pop_to_process() {
                self.process_events(now, handle);
            }
            self.drain(now);
            self.connections.next_to_transmit()?;
        }
    }

    /// Pops the next event reported by the protocol.
    pub fn poll_event(&mut self) -> Option<Event> {
        let next = self.events.pop_front();
        if next.is_none() && self.events.capacity() > RETAINED_EVENT_CAPACITY {
            self.events = VecDeque::new();
        }
        next
    }

    /// The node's cumulative traffic.
    pub const fn traffic_counters(&self) -> &TrafficCounters {
        &self.traffic_counters
    }

    /// The node's advertised address.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The last known address of any member, including this node.
    pub fn address_of(&self, member: NodeId) -> Option<SocketAddr> {
        if member == self.me { Some(self.address) } else { self.directory.address(member) }
    }

    /// The number of dials in progress.
    pub const fn dials(&self) -> usize {
        self.links.dials()
    }

    /// Message bytes queued across all connections. This takes time linear in the number of messages.
    pub fn unsent_bytes(&self) -> usize {
        self.connections.unsent_bytes()
    }

    /// The number of dials held back by the concurrency limit or by [`allow_dials`](Self::allow_dials).
    pub fn queued_dials(&self) -> usize {
        self.links.queued_dials()
    }

    /// Enables or disables new dials. Queued dials start on the next [`poll_transmit`](Self::poll_transmit).
    pub fn allow_dials(&mut self, now: Time, may_dial: bool) {
        self.links.allow_dials(now, may_dial);
    }

    /// Returns the next packet to send, and counts it in the traffic counters.
    fn poll_packet(&mut self, now: Time, buf: &mut Vec<u8>) -> Option<Transmit> {
        if let Some(response) = self.responses.pop_front() {
            response.class.count(response.transmit.size, 0, &mut self.traffic_counters);
            buf.extend_from_slice(&response.bytes);
            return Some(response.transmit);
        }

        let instant = self.clock.instant(now);
        while let Some(handle) = self.connections.next_to_transmit() {
            if let Some(Connection { quic, unsent, .. }) = self.connections.get_mut(handle) {
                let state = ConnectionPhase::from_connection(quic);
                let before = quic.stats().frame_tx;
                if let Some(transmit) = quic.poll_transmit(instant, 1, buf) {
                    let after = quic.stats().frame_tx;
                    let message_bytes = match has_messages(&before, &after) {
                        true => unsent.count_packet(transmit.size, &mut self.traffic_counters),
                        false => 0,
                    };
                    let class = PacketClass::from_frames(state, &before, &after);
                    class.count(transmit.size, message_bytes, &mut self.traffic_counters);
                    return Some(Transmit::new(&transmit));
                }
            }
            self.connections.finish_transmit();
        }

        None
    }

    fn accept(&mut self, now: Time, incoming: Incoming) {
        let mut response = Vec::new();
        // Strangers can stall handshakes at will, so they must not be able to lock out our peers that way.
        let is_congested = self.links.is_congested();
        let is_full = self.connections.len() >= self.connections_max;
        if !self.is_started || is_full || is_congested && !self.is_exposed {
            let transmit = self.endpoint.refuse(incoming, &mut response);
            self.respond(&transmit, PacketClass::Handshake, response);
            return;
        }

        // A Retry needs no state, so handshakes from forged addresses can't take the slots that peers need.
        let is_busy = is_congested || self.connections.len() >= self.connections_max / 2;
        if self.is_exposed && is_busy && incoming.may_retry() {
            let transmit = self.endpoint.retry(incoming, &mut response).expect("`may_retry` allows it");
            self.respond(&transmit, PacketClass::Handshake, response);
            return;
        }

        let from = incoming.remote_address();
        match self.endpoint.accept(incoming, self.clock.instant(now), &mut response, None) {
            Ok((handle, quic)) => {
                let state = QuicState::Accepting(now + self.accept_timeout);
                self.connections.insert(handle, Connection::new(quic, state));
            }
            Err(error) => {
                self.traffic_counters.handshakes_failed += 1;
                if is_incompatible(&error.cause) {
                    self.incompatible_peer = Some(from);
                }
                if let Some(transmit) = error.response {
                    self.respond(&transmit, PacketClass::Handshake, response);
                }
            }
        }
    }

    fn respond(&mut self, transmit: &quinn_proto::Transmit, class: PacketClass, bytes: Vec<u8>) {
        if self.responses.len() < MAX_RESPONSES {
            self.responses.push_back(Response { transmit: Transmit::new(transmit), class, bytes });
        }
    }
}

impl NodeGeneration for QuicNode {
    type Template = QuicTemplate;

    fn new(template: &QuicTemplate, generation: Generation, now: Time) -> Self {
        let start = generation.start(template.seed, &template.address_book);
        let seed = (!template.is_exposed).then(|| generation.seed(template.seed, RandomStream::Network));
        let Credentials { server, client } = (template.credentials)(start.me);
        let transport = template.transport.clone();
        let links = template.links.clone();
        let endpoint = transport::endpoint(&template.endpoint, seed);

        Self {
            me: start.me,
            address: start.address,
            clock: Epoch::new(template.epoch),
            protocol: template.make.node(&start, now),
            endpoint: Endpoint::new(
                endpoint,
                Some(transport::server(server, transport.clone())),
                false,
                None,
            ),
            client: transport::client(client, transport, seed),
            identify: template.identify,
            accept_timeout: links.dial_timeout,
            connections_max: links.connections,
            is_started: false,
            is_exposed: template.is_exposed,
            incompatible_peer: None,
            links: ConnectionPool::new(start.me, links),
            directory: PeerAddresses::new(template.address_book.clone()),
            connections: ConnectionTable::default(),
            responses: VecDeque::new(),
            events: VecDeque::new(),
            traffic_counters: TrafficCounters::default(),
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.protocol.poll_timeout().is_some_and(|timeout| timeout <= now) {
            self.protocol.handle_timeout(now);
        }
        self.links.handle_timeout(now);
        self.connections.mark_due(now);
        self.drain(now);
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.protocol.handle_blocked(now, blocked);
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.is_started |= matches!(command, Command::WarmBoot(_) | Command::Join { .. });
        self.directory.learn(&command);
        self.protocol.handle_command(now, command);
        self.drain(now);
    }

    fn poll_timeout(&self) -> Option<Time> {
        let timeouts = [self.protocol.poll_timeout(), self.links.poll_timeout(), self.connections.deadline()];
        timeouts.into_iter().flatten().min()
    }

    fn add_traffic_to(&self, _now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
    }

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }

    fn pool_counts(&self) -> PoolCounts {
        self.links.counts()
    }
}

impl Transmit {
    const fn new(transmit: &quinn_proto::Transmit) -> Self {
        Self { destination: transmit.destination, ecn: transmit.ecn, size: transmit.size }
    }
}
