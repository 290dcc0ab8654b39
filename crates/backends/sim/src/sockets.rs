//! Transport for protocols that use UDP and TCP.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rumormill_net::{Generation, NetworkConfig, NodeGeneration, PacketProtocol, TrafficCounters};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Channel, Command, ConnectionEvent, DelayQueue, Event, ExternalRuntime,
    MessageCategory, MessageSizes, NodeId, Output, Status, Time, Transport, View,
};

use crate::{
    Template,
    connection_id::ConnectionId,
    elided::{ElidedCounters, ElidedPackets},
    fragments::{Fragments, fragments, full_fragment_bytes},
    packet::{FlightSize, TrafficVolume, UndeliveredFlight},
    simulated::{Outbox, SimTransport},
    tcp::{self, TcpTimeouts},
};

mod open;

use open::{Connection, PeerConnection};

/// How long an exchange waits for its response (memberlist's `TCPTimeout`).
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of accepted connections per node. Further ones are refused.
const MAX_EXCHANGES: usize = 4_096;

/// Maximum UDP payload over IPv4. The kernel rejects larger datagrams with `EMSGSIZE`.
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// Runs a protocol over modeled UDP and TCP sockets.
///
/// By default, each stream message opens its own TCP connection and is charged for the whole exchange:
/// handshake, request, response, close and all ACKs. With [`Transport::Tcp`], connections are
/// persistent.
pub(crate) struct SocketNode {
    /// Whether connections are persistent ([`Transport::Tcp`]).
    stays_connected: bool,
    generation: Generation,
    address_book: Arc<[SocketAddr]>,
    /// For peers that have changed address, the number of changes that the protocol knows about.
    address_changes: BTreeMap<NodeId, u16>,
    protocol: Box<dyn AnyNode>,
    /// The node only listens once it has been started.
    started: bool,
    /// Exchanges that this node started.
    dialed: BTreeMap<ConnectionId, TcpExchange>,
    /// Deadlines of accepted connections that are still waiting for a request.
    accepted: BTreeMap<ConnectionId, Time>,
    /// Persistent connections ([`Transport::Tcp`]). The initial connection to each member is implicit.
    open: BTreeMap<NodeId, PeerConnection>,
    /// Requests that the protocol hasn't responded to yet.
    unanswered: Vec<(NodeId, ConnectionId)>,
    /// TCP data that the kernel received since the process was blocked. `None` if the process is not blocked.
    unread: Option<Vec<(NodeId, FlightContent)>>,
    ready: Vec<Transmit>,
    /// Segments that are sent later: retransmissions, and messages that wait for the TCP window.
    delayed_transmits: DelayQueue<Transmit>,
    /// Protocol outputs deferred until the next `transmit`.
    requests: VecDeque<Output<BoxedMessage>>,
    events: VecDeque<Event>,
    traffic_counters: TrafficCounters,
    dials: u64,
    network: Arc<NetworkConfig>,
    elided: ElidedPackets,
}

/// The client side of a request-response exchange.
struct TcpExchange {
    peer: NodeId,
    deadline: Time,
    /// The message to send after the handshake, with its category.
    request: Option<(MessageCategory, BoxedMessage)>,
}

/// The packets of a message, or a single segment.
#[derive(Clone, Debug)]
pub(crate) struct SocketFlight {
    packets: u32,
    /// The destination address of a datagram or SYN, expressed as the receiver's number of address
    /// changes.
    address_changes: u16,
    /// Number of earlier transmission attempts.
    tries: u32,
    content: FlightContent,
}

impl SocketFlight {
    /// A single segment on a connection.
    const fn segment(content: FlightContent) -> Self {
        Self { packets: 1, address_changes: 0, tries: 0, content }
    }
}

#[derive(Clone, Debug)]
enum FlightContent {
    Datagram(BoxedMessage),
    Syn(ConnectionId),
    /// Carries the server's generation.
    SynAck(ConnectionId, u32),
    /// Connection refused.
    Refusal(ConnectionId),
    /// A message on a persistent connection.
    Message(Connection, BoxedMessage),
    /// The first segment of a `Message`, retransmitted alone because none of its segments arrived.
    FirstSegment,
    /// The response to a `Message` on an unknown connection.
    Reset,
    Request(ConnectionId, BoxedMessage),
    /// Closes the connection, with or without a message.
    Response(ConnectionId, Option<BoxedMessage>),
    /// The receiver's downlink or CPU queue dropped these segments.
    Lost(Box<FlightContent>, TrafficVolume),
}

/// A datagram or a run of segments that is waiting to be sent.
struct Transmit {
    to: NodeId,
    address_changes: u16,
    content: FlightContent,
    /// Accounting data for the message. `None` for retransmissions and control segments.
    message: Option<(MessageCategory, MessageSizes)>,
    /// Number of packets in the whole message.
    total_packets: usize,
    /// Number of packets to send now. Only lost packets are retransmitted.
    packets: usize,
    /// Total size of `packets`, excluding an IP and a UDP header for each.
    bytes: usize,
    /// Number of earlier transmission attempts.
    tries: u32,
}

impl Transmit {
    /// Whether this retransmits all of several segments on a persistent connection.
    const fn has_lost_whole_message(&self) -> bool {
        let is_whole = self.packets > 1 && self.packets == self.total_packets;
        matches!(self.content, FlightContent::Message(..)) && self.tries > 0 && is_whole
    }
}

impl NodeGeneration for SocketNode {
    type Template = Template;

    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self {
        let start = generation.start(template.seed, &template.address_book);
        Self {
            stays_connected: template.make.transport() == Transport::Tcp,
            generation,
            address_book: Arc::clone(&template.address_book),
            address_changes: BTreeMap::new(),
            protocol: template.make.node(&start, now),
            started: false,
            dialed: BTreeMap::new(),
            accepted: BTreeMap::new(),
            open: BTreeMap::new(),
            unanswered: Vec::new(),
            unread: None,
            ready: Vec::new(),
            delayed_transmits: DelayQueue::default(),
            requests: VecDeque::new(),
            events: VecDeque::new(),
            traffic_counters: TrafficCounters::default(),
            dials: 0,
            network: Arc::clone(&template.model.network),
            elided: ElidedPackets::new(&template.model.elided_counters),
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.protocol.poll_timeout().is_some_and(|timeout| timeout <= now) {
            self.protocol.handle_timeout(now);
        }
        while let Some((&connection_id, _)) =
            self.dialed.iter().find(|(_, exchange)| exchange.deadline <= now)
        {
            self.fail(now, connection_id);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.started |= matches!(command, Command::WarmBoot(_) | Command::Join { .. });
        self.protocol.handle_command(now, command);
    }

    fn handle_paused(&mut self, now: Time, paused: bool) {
        self.protocol.handle_paused(now, paused);
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.protocol.handle_blocked(now, blocked);
        if blocked {
            self.unread.get_or_insert_default();
        } else {
            let unread = self.unread.take().into_iter().flatten();
            for (from, content) in unread {
                self.read(now, from, content);
            }
        }
    }

    fn poll_timeout(&self) -> Option<Time> {
        let deadline = self.dialed.values().map(|exchange| exchange.deadline).min();
        [self.protocol.poll_timeout(), self.delayed_transmits.next_at(), deadline].into_iter().flatten().min()
    }

    fn add_traffic_to(&self, _now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
    }

    fn open_connections(&self) -> usize {
        0
    }

    fn pending_connections(&self) -> usize {
        0
    }

    fn messages_dropped(&self) -> u64 {
        0
    }

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }
}

impl SimTransport for SocketNode {
    type Packet = SocketFlight;

    const SIMULATES_EVERY_PACKET: bool = false;

    fn elided_counters(template: &Template) -> Option<&ElidedCounters> {
        Some(&template.model.elided_counters)
    }

    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        Some(&mut self.elided)
    }

    fn volume(flight: &Self::Packet) -> Option<TrafficVolume> {
        matches!(flight.content, FlightContent::Lost(..)).then_some(TrafficVolume::NONE)
    }

    fn loss_notification(flight: Self::Packet, volume: TrafficVolume) -> Option<Self::Packet> {
        if matches!(flight.content, FlightContent::Datagram(_)) {
            return None;
        }
        Some(SocketFlight { content: FlightContent::Lost(Box::new(flight.content), volume), ..flight })
    }

    fn external_runtime(template: &Self::Template) -> Option<Arc<dyn ExternalRuntime>> {
        template.make.external_runtime()
    }

    fn is_for_kernel(flight: &Self::Packet) -> bool {
        !matches!(flight.content, FlightContent::Datagram(_))
    }

    fn resets(&self) -> Vec<(NodeId, Self::Packet)> {
        if !self.stays_connected || !self.started {
            return Vec::new();
        }
        // The first connection to each member is open from the start.
        let peers =
            (0..self.address_book.len() as u32).map(NodeId).filter(|peer| *peer != self.generation.node);
        peers.map(|peer| (peer, SocketFlight::segment(FlightContent::Reset))).collect()
    }

    fn refusal(flight: &Self::Packet, address_changes: u16) -> Option<Self::Packet> {
        Some(SocketFlight::segment(match flight.content {
            FlightContent::Syn(connection_id) if flight.address_changes == address_changes => {
                FlightContent::Refusal(connection_id)
            }
            FlightContent::Request(connection_id, _) => FlightContent::Response(connection_id, None),
            FlightContent::Message(..) => FlightContent::Reset,
            _ => return None,
        }))
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, flight: Self::Packet) {
        if let FlightContent::Lost(content, volume) = flight.content {
            self.retransmit(now, from, SocketFlight { content: *content, ..flight }, volume);
            return;
        }

        let has_address = matches!(flight.content, FlightContent::Datagram(_) | FlightContent::Syn(_));
        // Nothing listens at a node's previous address.
        if has_address && flight.address_changes != self.generation.address_changes {
            return;
        }

        // It is counted along with the rest of its message.
        if matches!(flight.content, FlightContent::FirstSegment) {
            return;
        }

        // A duplicate is a single packet, even if its message has several.
        self.traffic_counters.packets_received += 1;
        let is_new = match &flight.content {
            FlightContent::Datagram(_)
            | FlightContent::SynAck(..)
            | FlightContent::FirstSegment
            | FlightContent::Lost(..) => true,
            FlightContent::Syn(connection_id) => return self.accept(now, from, *connection_id),
            FlightContent::Reset => {
                return self.protocol.handle_connection_event(now, from, ConnectionEvent::Down);
            }
            FlightContent::Message(connection, _) if connection.receiver != self.generation.number => {
                return self.push_segments(now, from, FlightContent::Reset, 1, 0);
            }
            FlightContent::Message(..) => true,
            FlightContent::Refusal(connection_id) if self.stays_connected => {
                return self.handle_dial_result(now, from, *connection_id, None);
            }
            FlightContent::Refusal(connection_id) | FlightContent::Response(connection_id, None) => {
                return self.fail(now, *connection_id);
            }
            // Handling the original removes the connection, so duplicates are ignored.
            FlightContent::Request(connection_id, _) => self.accepted.remove(connection_id).is_some(),
            FlightContent::Response(connection_id, Some(_)) => self.dialed.remove(connection_id).is_some(),
        };
        if !is_new {
            return;
        }

        self.traffic_counters.packets_received += u64::from(flight.packets) - 1;
        if matches!(
            flight.content,
            FlightContent::Request(..) | FlightContent::Response(..) | FlightContent::Message(..)
        ) {
            // The last ACK of a response also closes the connection.
            self.acknowledge(from, flight.packets.div_ceil(2));
        }

        match &mut self.unread {
            Some(unread) if Self::is_for_kernel(&flight) => unread.push((from, flight.content)),
            _ => self.read(now, from, flight.content),
        }
    }

    fn buffer_outputs(&mut self) {
        while let Some(output) = self.protocol.poll_output() {
            match output {
                Output::Event(event) => self.events.push_back(event),
                request => self.requests.push_back(request),
            }
        }
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Self::Packet>) {
        self.handle_protocol_outputs(now);
        for (peer, connection_id) in std::mem::take(&mut self.unanswered) {
            self.respond(now, peer, connection_id, None);
        }

        while let Some(transmit) = self.delayed_transmits.pop_due(now) {
            self.ready.push(transmit);
        }
        for transmit in std::mem::take(&mut self.ready) {
            if transmit.has_lost_whole_message() {
                self.send_first_segment(now, transmit, outbox);
            } else {
                self.send_transmit(now, transmit, outbox);
            }
        }
        outbox.interleave();
    }
}

impl SocketNode {
    /// Delivers received data to the protocol.
    fn read(&mut self, now: Time, from: NodeId, content: FlightContent) {
        match content {
            // The kernel would reply "port unreachable", which has no effect on the sender.
            FlightContent::Datagram(_) if !self.started => {}
            FlightContent::Datagram(message)
            | FlightContent::Response(_, Some(message))
            | FlightContent::Message(_, message) => self.protocol.handle_message(now, from, message),
            FlightContent::SynAck(connection_id, generation) => {
                self.handle_syn_ack(now, from, connection_id, generation);
            }
            FlightContent::Request(connection_id, message) => {
                self.unanswered.push((from, connection_id));
                self.protocol.handle_message(now, from, message);
            }
            FlightContent::Syn(_)
            | FlightContent::Refusal(_)
            | FlightContent::FirstSegment
            | FlightContent::Reset
            | FlightContent::Response(_, None)
            | FlightContent::Lost(..) => {}
        }
    }

    /// Executes all requests of the protocol.
    fn handle_protocol_outputs(&mut self, now: Time) {
        while let Some(output) = self.requests.pop_front().or_else(|| self.protocol.poll_output()) {
            self.handle_output(now, output);
        }
        // Free the buffer. A burst can hold one message per member, which adds up over thousands of
        // nodes.
        self.requests = VecDeque::new();
    }

    fn handle_output(&mut self, now: Time, output: Output<BoxedMessage>) {
        match output {
            Output::Send { to, channel, category, message } => self.send(now, to, channel, category, message),
            Output::Event(event) => self.events.push_back(event),
            Output::SetAddress { id, address } => self.set_address(id, address),
            Output::Pin(peer) if self.stays_connected => self.dial(now, peer),
            Output::Close(peer) if self.stays_connected => self.close(peer),
            // There are no persistent connections.
            Output::Pin(_) | Output::Unpin(_) | Output::Close(_) => {}
        }
    }

    /// Stores the address for the next messages to a node.
    fn set_address(&mut self, id: NodeId, address: SocketAddr) {
        let Some(first) = self.address_book.get(id.index()) else { return };
        match address.port().saturating_sub(first.port()) {
            0 => self.address_changes.remove(&id),
            address_changes => self.address_changes.insert(id, address_changes),
        };
    }

    fn address_changes_of(&self, node: NodeId) -> u16 {
        self.address_changes.get(&node).copied().unwrap_or_default()
    }

    fn send(
        &mut self,
        now: Time,
        to: NodeId,
        channel: Channel,
        category: MessageCategory,
        message: BoxedMessage,
    ) {
        assert!(to != self.generation.node, "a protocol must not send to itself");

        if channel == Channel::Datagram {
            let sizes = message.sizes();
            if sizes.compressed > MAX_DATAGRAM_BYTES {
                self.traffic_counters.send_errors += 1;
                return;
            }

            let Fragments { packets, overcounted_header_bytes } =
                fragments(self.network.ip, sizes.compressed);
            self.ready.push(Transmit {
                to,
                address_changes: self.address_changes_of(to),
                content: FlightContent::Datagram(message),
                message: Some((category, sizes)),
                total_packets: packets,
                packets,
                bytes: sizes.compressed - overcounted_header_bytes,
                tries: 0,
            });
            return;
        }

        if self.stays_connected {
            let connection = self.connection(to);
            let sizes = message.sizes();
            self.push_message(now, to, FlightContent::Message(connection, message), Some((category, sizes)));
            return;
        }

        // A stream message to a peer with an open request is the response to it.
        if let Some(index) = self.unanswered.iter().position(|(peer, _)| *peer == to) {
            let (peer, connection_id) = self.unanswered.remove(index);
            self.respond(now, peer, connection_id, Some((category, message)));
            return;
        }

        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.generation.node, self.generation.number, self.dials);
        let deadline = now + EXCHANGE_TIMEOUT;
        let exchange = TcpExchange { peer: to, deadline, request: Some((category, message)) };
        self.dialed.insert(connection_id, exchange);
        self.push_segments(now, to, FlightContent::Syn(connection_id), 1, tcp::SYN_OPTIONS_BYTES);
    }

    fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        self.accepted.retain(|_, deadline| *deadline > now);

        // A node that has left has no process to accept the connection.
        let has_left = self.protocol.poll_timeout().is_none()
            && self.protocol.view().status(self.generation.node) == Status::Left;
        if !self.started || has_left || self.accepted.len() >= MAX_EXCHANGES {
            self.push_segments(now, from, FlightContent::Refusal(connection_id), 1, 0);
            return;
        }

        if self.stays_connected {
            self.open.entry(from).or_default().connection.receiver = connection_id.generation();
        } else {
            self.accepted.insert(connection_id, now + EXCHANGE_TIMEOUT);
        }
        let syn_ack = FlightContent::SynAck(connection_id, self.generation.number);
        self.push_segments(now, from, syn_ack, 1, tcp::SYN_OPTIONS_BYTES);
    }

    /// Sends the request after the handshake, or reports the open connection.
    fn handle_syn_ack(&mut self, now: Time, from: NodeId, connection_id: ConnectionId, generation: u32) {
        if self.stays_connected {
            return self.handle_dial_result(now, from, connection_id, Some(generation));
        }

        let Some(exchange) = self.dialed.get_mut(&connection_id) else { return };
        // The request is already gone if this is a duplicate.
        let Some((category, message)) = exchange.request.take() else { return };
        let peer = exchange.peer;
        let sizes = message.sizes();

        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::HANDSHAKE_ACK);
        let content = FlightContent::Request(connection_id, message);
        self.push_message(now, peer, content, Some((category, sizes)));
    }

    fn respond(
        &mut self,
        now: Time,
        peer: NodeId,
        connection_id: ConnectionId,
        message: Option<(MessageCategory, BoxedMessage)>,
    ) {
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::CLOSE_ACCEPTOR);
        let sizes = message.as_ref().map(|(category, message)| (*category, message.sizes()));
        let content = FlightContent::Response(connection_id, message.map(|(_, message)| message));
        self.push_message(now, peer, content, sizes);
    }

    /// Aborts an exchange and reports the failure to the protocol.
    fn fail(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(exchange) = self.dialed.remove(&connection_id) else { return };
        if exchange.request.is_some() {
            self.traffic_counters.handshakes_failed += 1;
        }
        self.protocol.handle_connection_event(now, exchange.peer, ConnectionEvent::DialFailed);
    }

    /// Queues a message over TCP, delayed by slow start if it exceeds the initial window.
    fn push_message(
        &mut self,
        now: Time,
        to: NodeId,
        content: FlightContent,
        message: Option<(MessageCategory, MessageSizes)>,
    ) {
        let payload = message.map_or(0, |(_, sizes)| sizes.compressed);
        let packets = payload.div_ceil(tcp::SEGMENT_BYTES).max(1);
        let at = now + self.timeouts(to).slow_start(packets);
        self.push(at, to, content, message, FlightSize { packets, bytes: payload });
    }

    /// Sends segments without a message.
    fn push_segments(
        &mut self,
        at: Time,
        to: NodeId,
        content: FlightContent,
        packets: usize,
        payload: usize,
    ) {
        self.push(at, to, content, None, FlightSize { packets, bytes: payload });
    }

    fn push(
        &mut self,
        at: Time,
        to: NodeId,
        content: FlightContent,
        message: Option<(MessageCategory, MessageSizes)>,
        FlightSize { packets, bytes: payload }: FlightSize,
    ) {
        let transmit = Transmit {
            to,
            address_changes: self.address_changes_of(to),
            content,
            message,
            total_packets: packets,
            packets,
            bytes: payload + packets * tcp::SEGMENT_OVERHEAD_BYTES,
            tries: 0,
        };
        self.delayed_transmits.push(at, transmit);
    }

    fn send_transmit(&mut self, now: Time, transmit: Transmit, outbox: &mut Outbox<'_, SocketFlight>) {
        let Transmit { to, address_changes, content, message, .. } = transmit;
        let Transmit { total_packets, packets, bytes, tries, .. } = transmit;
        let is_datagram = matches!(content, FlightContent::Datagram(_));
        let is_dial = self.stays_connected && matches!(content, FlightContent::Syn(_));
        // The dial may have completed or been replaced while this SYN was waiting.
        if is_dial && self.is_current(to, &content) != Some(true) {
            return;
        }

        if let Some((category, sizes)) = message {
            self.traffic_counters.message(category, sizes);
        }
        let message_bytes = message.map_or(0, |(_, sizes)| sizes.compressed);
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        if is_datagram {
            // `bytes` is smaller than the message by the UDP headers that its later IPv4 fragments don't carry.
            self.traffic_counters.overcounted_header_bytes += (message_bytes - bytes) as u64;
        } else {
            self.traffic_counters.tcp_packets += packets as u64;
            self.traffic_counters.tcp_bytes += bytes as u64;
            self.traffic_counters.tcp_overhead_bytes += (bytes - message_bytes) as u64;
        }

        let flight = SocketFlight { packets: total_packets as u32, address_changes, tries, content };
        // The host may be down, so keep retransmitting the SYN until the dial completes.
        let retry = is_dial.then(|| flight.clone());
        let sent = match flight.content {
            // The kernel sends these without any help from the process.
            FlightContent::SynAck(..) | FlightContent::Refusal(_) | FlightContent::Reset => {
                outbox.send_even_if_blocked(to, packets, bytes, flight)
            }
            FlightContent::Datagram(_) if packets > 1 => {
                let full_bytes = full_fragment_bytes(self.network.ip);
                outbox.send_over(PacketProtocol::Fragments { full_bytes }, to, packets, bytes, flight)
            }
            FlightContent::Datagram(_) => outbox.send(to, packets, bytes, flight),
            _ => outbox.send_over(PacketProtocol::Tcp, to, packets, bytes, flight),
        };

        let (lost, flight) = match (sent, retry) {
            (Err(UndeliveredFlight { lost, flight, .. }), _) => (lost, flight),
            // Treat even a delivered SYN as lost. If an answer arrives in time, the check above drops the retry.
            (Ok(()), Some(flight)) => (packets, flight),
            (Ok(()), None) => return,
        };
        if !is_datagram {
            self.retransmit(now, to, flight, TrafficVolume::new(lost, lost * (bytes / packets)));
        }
    }

    /// If nothing was acknowledged, TCP retransmits only the first segment (RFC 6298, section 5.4). The others
    /// follow once that is acknowledged.
    fn send_first_segment(&mut self, now: Time, transmit: Transmit, outbox: &mut Outbox<'_, SocketFlight>) {
        let Transmit { to, address_changes, packets, bytes, tries, .. } = transmit;
        let segment_bytes = bytes / packets;
        tcp::count_retransmission(&mut self.traffic_counters, segment_bytes);

        let first = SocketFlight::segment(FlightContent::FirstSegment);
        if outbox.send_over(PacketProtocol::Tcp, to, 1, segment_bytes, first).is_ok() {
            let rest = Transmit { packets: packets - 1, bytes: bytes - segment_bytes, ..transmit };
            self.delayed_transmits.push(now + self.timeouts(to).round_trip, rest);
        } else {
            let flight =
                SocketFlight { packets: packets as u32, address_changes, tries, content: transmit.content };
            self.retransmit(now, to, flight, TrafficVolume::new(packets, bytes));
        }
    }

    /// Schedules lost segments for retransmission, unless TCP gives up.
    fn retransmit(&mut self, now: Time, to: NodeId, flight: SocketFlight, volume: TrafficVolume) {
        let SocketFlight { packets: total_packets, address_changes, tries, content } = flight;
        let total_packets = total_packets as usize;
        let packets = volume.packets as usize;
        let bytes = volume.bytes as usize;

        let has_timed_out =
            self.is_current(to, &content).map_or(tries >= tcp::MAX_RETRIES, |is_current| !is_current);
        if has_timed_out {
            return;
        }

        let is_handshake = matches!(content, FlightContent::Syn(_) | FlightContent::SynAck(..));
        let wait = self.timeouts(to).retransmit_delay(is_handshake, total_packets, tries);
        let tries = tries + 1;
        let retry =
            Transmit { to, address_changes, content, message: None, total_packets, packets, bytes, tries };
        self.delayed_transmits.push(now + wait, retry);
    }

    fn acknowledge(&mut self, to: NodeId, segments: u32) {
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, to, segments);
    }

    /// TCP's timeouts between this node and another.
    fn timeouts(&self, to: NodeId) -> TcpTimeouts {
        TcpTimeouts::for_path(self.network.path(self.generation.node, to))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_alternatives::{Memberlist, MemberlistConfig};
    use rumormill_net::Uplink;
    use rumormill_protocol::{AnyMessage, Compressible, PoolConfig, make_nodes};

    use super::*;
    use crate::{address, simulated::SendBuffers};

    /// A message whose content doesn't matter.
    struct Opaque;

    impl AnyMessage for Opaque {
        fn sizes(&self) -> MessageSizes {
            MessageSizes { payload: 0, compressed: 0 }
        }

        fn message_count(&self) -> usize {
            1
        }

        fn compressible(&self) -> Option<Compressible> {
            None
        }

        fn encode(&self, _out: &mut Vec<u8>) -> MessageSizes {
            self.sizes()
        }

        fn copy(&self) -> BoxedMessage {
            Box::new(Self)
        }
    }

    fn first_node(network: &NetworkConfig) -> SocketNode {
        let address_book = (0..2).map(|node| address(network.ip, NodeId(node))).collect();
        let make = make_nodes::<Memberlist>(MemberlistConfig::default());
        let template =
            Template::new(1, make, address_book, PoolConfig::default(), Duration::ZERO, network.clone());
        SocketNode::new(&template, Generation::first(NodeId(0)), Time::ZERO)
    }

    #[test]
    fn unsent_segments_are_not_counted_as_traffic() {
        let network = NetworkConfig { rate_bits_per_second: Some(1_000_000), ..NetworkConfig::default() };
        let mut node = first_node(&network);

        // The uplink queue holds 256 KiB.
        let response = FlightContent::Response(ConnectionId::new(NodeId(1), 0, 1), None);
        node.push_segments(Time::ZERO, NodeId(1), response, 1_000, 1_000_000);
        let mut uplink = Uplink::new(network, NodeId(0), 1);
        let mut buffers = SendBuffers::default();
        let mut outbox = Outbox::new(Time::ZERO, None, &mut uplink, &mut buffers, None);
        node.transmit(Time::ZERO, &mut outbox);

        let mut traffic_counters = TrafficCounters::default();
        node.add_traffic_to(Time::ZERO, &mut traffic_counters);
        uplink.add_traffic_to(Time(u64::MAX), &mut traffic_counters);
        assert!(traffic_counters.uplink_drops > 0);
        assert!(traffic_counters.packets < 1_000);
        let departed = traffic_counters.scaled_to_transmitted();
        assert_eq!(
            (departed.tcp_packets, departed.tcp_bytes),
            (traffic_counters.packets, traffic_counters.quic_bytes)
        );
    }

    /// A receiver can't get a message unless all of its bytes have crossed the network.
    #[test]
    fn a_message_that_was_lost_in_an_outage_is_sent_again_in_full() {
        let network = NetworkConfig::default();
        let mut node = first_node(&network);
        let message = FlightContent::Message(Connection::default(), Box::new(Opaque));
        node.push_segments(Time::ZERO, NodeId(1), message, 10, 10 * tcp::SEGMENT_BYTES);

        // The original and two retransmissions are lost.
        let mut buffers = SendBuffers::default();
        let mut attempts = 0;
        while let Some(now) = node.delayed_transmits.next_at() {
            let loss = if attempts < 3 { 1.0 } else { 0.0 };
            let mut uplink = Uplink::new(NetworkConfig { loss, ..network.clone() }, NodeId(0), 1);
            node.transmit(now, &mut Outbox::new(now, None, &mut uplink, &mut buffers, None));
            attempts += 1;
        }

        let arrived: Vec<usize> = buffers.sent.iter().map(|flight| flight.packets).collect();
        assert_eq!(arrived, [1, 9]);
        assert_eq!(node.traffic_counters.tcp_packets, 10 + 2 + 10);
    }
}
