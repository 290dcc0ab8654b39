use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use quinn_proto::{
    ClientConfig, ConnectionHandle, DatagramEvent, EcnCodepoint, Endpoint, EndpointConfig, Incoming,
    ServerConfig, TransportConfig, crypto,
};
use rumormill_protocol::{
    AnyNode, Command, Event, IpVersion, LinkConfig, MakeNode, NodeId, Purpose, Time, View,
};

use crate::{
    Generation, NodeGeneration, TrafficCounters,
    accounting::{ConnectionPhase, PacketClass, has_messages},
    clock::Epoch,
    connection::{Connection, Stage},
    directory::Directory,
    links::Links,
    table::ConnectionTable,
    transport,
};

mod events;
mod outgoing;

use outgoing::QueuedMessage;

/// Maximum number of waiting responses that belong to no connection. Further ones are dropped.
const RESPONSES_MAX: usize = 64;

/// Identifies the peer of an established connection. If it returns `None`, the connection is closed.
pub type Identify = fn(&quinn_proto::Connection) -> Option<NodeId>;

/// The data to create the [`QuicNode`] of any node.
pub struct QuicTemplate {
    /// Seed of the run. All seeds of the nodes are derived from it.
    pub seed: u64,
    /// Creates the node's protocol.
    pub make: MakeNode,
    /// The connection policy.
    pub links: LinkConfig,
    /// The settings of [`transport`](crate::transport()).
    pub transport: Arc<TransportConfig>,
    /// The instant that corresponds to time zero.
    pub epoch: Instant,
    /// Has the key for stateless resets. The other settings are overwritten.
    pub endpoint: EndpointConfig,
    /// Returns the credentials of a node.
    pub credentials: Box<dyn Fn(NodeId) -> Credentials + Send + Sync>,
    /// Identifies the peer of a connection.
    pub identify: Identify,
    /// The first address of each node, by node number.
    pub address_book: Arc<[SocketAddr]>,
}

/// The credentials of a node for its endpoint.
#[derive(Clone)]
pub struct Credentials {
    /// For accepted connections. Also has the key for tokens. The transport settings are overwritten.
    pub server: ServerConfig,
    /// For dialled connections.
    pub client: Arc<dyn crypto::ClientConfig>,
}

/// A UDP datagram to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The destination.
    pub destination: SocketAddr,
    /// The ECN mark, if the socket supports it.
    pub ecn: Option<EcnCodepoint>,
    /// Its length in the buffer.
    pub size: usize,
}

/// A gossip node with its QUIC endpoint as one state machine. It does no I/O and reads no clock.
///
/// # Driving it
/// Make one or several `handle_*` calls for the same time. Pass all waiting datagrams first, so that one
/// acknowledgement covers them. Then call [`poll_transmit`](Self::poll_transmit) until it returns `None`.
/// This also delivers incoming messages to the protocol. Then read the events, and wait until
/// [`poll_timeout`](Self::poll_timeout) or the next input.
///
/// The order inside is important. The protocol produces all its outputs first, so that messages to the same
/// peer share packets. A connection sends its packets before its timers and events are handled, like in
/// quinn's own driver.
pub struct QuicNode {
    me: NodeId,
    address: SocketAddr,
    clock: Epoch,
    protocol: Box<dyn AnyNode>,
    endpoint: Endpoint,
    client: ClientConfig,
    identify: Identify,
    /// Time limit for accepted handshakes.
    accept_timeout: Duration,
    /// Maximum number of connections, including closing ones.
    connections_max: usize,
    /// Whether the node was started. Before that it refuses connections.
    is_started: bool,
    links: Links<ConnectionHandle, QueuedMessage<Box<[u8]>>>,
    directory: Directory,
    connections: ConnectionTable,
    responses: VecDeque<Response>,
    events: VecDeque<Event>,
    traffic_counters: TrafficCounters,
    scratch: Vec<u8>,
}

/// A response of the endpoint that belongs to no connection.
struct Response {
    transmit: Transmit,
    class: PacketClass,
    bytes: Vec<u8>,
}

impl QuicNode {
    /// Handles a UDP datagram.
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
        let mut answer = Vec::new();
        match self.endpoint.handle(self.clock.instant(now), from, None, ecn, data, &mut answer) {
            Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                if let Some(connection) = self.connections.get_mut(handle) {
                    connection.quic.handle_event(event);
                    self.connections.mark_needs_transmit(handle);
                }
            }
            Some(DatagramEvent::NewConnection(incoming)) => self.accept(now, incoming),
            Some(DatagramEvent::Response(transmit)) if short_header => {
                self.traffic_counters.stray_packets += 1;
                self.respond(&transmit, PacketClass::Close, answer);
            }
            Some(DatagramEvent::Response(transmit)) => {
                self.respond(&transmit, PacketClass::Handshake, answer)
            }
            None => self.traffic_counters.stray_packets += 1,
        }
    }

    /// Writes the next UDP datagram to `buf`, replacing its content. Returns `None` when all work for `now`
    /// is done.
    pub fn poll_transmit(&mut self, now: Time, buf: &mut Vec<u8>) -> Option<Transmit> {
        loop {
            buf.clear();
            if let Some(transmit) = self.poll_packet(now, buf) {
                return Some(transmit);
            }
            while let Some(handle) = self.connections.pop_to_settle() {
                self.settle(now, handle);
            }
            self.drain(now);
            self.connections.next_to_transmit()?;
        }
    }

    /// The next event of the node.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// The traffic of the node so far.
    pub const fn traffic_counters(&self) -> &TrafficCounters {
        &self.traffic_counters
    }

    /// The address of the node.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Dials in progress.
    pub const fn dials(&self) -> usize {
        self.links.dials()
    }

    /// The bytes of the messages that wait in all connections. The time of this call grows with their number.
    pub fn unsent_bytes(&self) -> usize {
        self.connections.unsent_bytes()
    }

    /// Dials that wait until another dial ends, or for [`allow_dials`](Self::allow_dials).
    pub fn dials_waiting(&self) -> usize {
        self.links.dials_waiting()
    }

    /// Sets whether new dials may start. Allowed dials start with the next
    /// [`poll_transmit`](Self::poll_transmit).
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
        let mut answer = Vec::new();
        if !self.is_started || self.connections.len() >= self.connections_max {
            let transmit = self.endpoint.refuse(incoming, &mut answer);
            self.respond(&transmit, PacketClass::Handshake, answer);
            return;
        }
        match self.endpoint.accept(incoming, self.clock.instant(now), &mut answer, None) {
            Ok((handle, quic)) => {
                let stage = Stage::Accepting(now + self.accept_timeout);
                self.connections.insert(handle, Connection::new(quic, stage));
            }
            Err(error) => {
                self.traffic_counters.handshakes_failed += 1;
                if let Some(transmit) = error.response {
                    self.respond(&transmit, PacketClass::Handshake, answer);
                }
            }
        }
    }

    fn respond(&mut self, transmit: &quinn_proto::Transmit, class: PacketClass, bytes: Vec<u8>) {
        if self.responses.len() < RESPONSES_MAX {
            self.responses.push_back(Response { transmit: Transmit::new(transmit), class, bytes });
        }
    }
}

impl NodeGeneration for QuicNode {
    type Template = QuicTemplate;

    fn new(template: &QuicTemplate, generation: Generation, now: Time) -> Self {
        let start = generation.start(template.seed, &template.address_book);
        let seed = generation.seed(template.seed, Purpose::Network);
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
            links: Links::new(start.me, links),
            directory: Directory::new(template.address_book.clone()),
            connections: ConnectionTable::default(),
            responses: VecDeque::new(),
            events: VecDeque::new(),
            traffic_counters: TrafficCounters::default(),
            scratch: Vec::new(),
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
        self.is_started |= matches!(command, Command::Warm(_) | Command::Join { .. });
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

    fn links_up(&self) -> usize {
        self.links.up()
    }

    fn links_pending(&self) -> usize {
        self.links.pending()
    }

    fn messages_dropped(&self) -> u64 {
        self.links.dropped()
    }
}

impl Transmit {
    const fn new(transmit: &quinn_proto::Transmit) -> Self {
        Self { destination: transmit.destination, ecn: transmit.ecn, size: transmit.size }
    }
}
