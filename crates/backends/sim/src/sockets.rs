//! Transport for protocols that use UDP and TCP.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rumormill_net::{Generation, NetworkConfig, NodeGeneration, PacketProtocol, TrafficCounters};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Cause, Channel, Command, DelayQueue, Event, ExternalDriver, LinkEvent, NodeId,
    Output, Sizes, Status, Time, Transport, View,
};

use crate::{
    Template,
    connection_id::ConnectionId,
    elided::{ElidedCounters, ElidedPackets},
    fragments::{Fragments, fragments, full_fragment_bytes},
    simulated::{FlightSize, Outbox, Simulated, Undelivered, Volume},
    tcp::{self, TcpTimeouts},
};

mod open;

use open::{Connection, Open};

/// Timeout of an exchange without an answer, which is memberlist's `TCPTimeout`.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of accepted connections per node. Further ones are refused.
const EXCHANGES_MAX: usize = 4_096;

/// The longest payload of a UDP datagram over IPv4. The kernel refuses longer ones (`EMSGSIZE`).
const DATAGRAM_BYTES_MAX: usize = 65_507;

/// Runs a protocol with a UDP and a TCP socket. A datagram costs its payload and its headers. A stream
/// message is a complete exchange over TCP: handshake, request, answer and close. Its cost includes all
/// segments and acknowledgements. With [`Transport::Tcp`], it is a message on a connection that stays open.
pub(crate) struct SocketNode {
    /// Whether connections stay open ([`Transport::Tcp`]).
    stays_connected: bool,
    generation: Generation,
    address_book: Arc<[SocketAddr]>,
    /// How often members have moved, if the protocol sends to a later address than their first one.
    moves: BTreeMap<NodeId, u16>,
    protocol: Box<dyn AnyNode>,
    /// Whether the node was started. Before that it does not listen.
    started: bool,
    /// Exchanges that this node started.
    dialed: BTreeMap<ConnectionId, TcpExchange>,
    /// Accepted connections without a request, and their timeouts.
    accepted: BTreeMap<ConnectionId, Time>,
    /// The connections that stay open ([`Transport::Tcp`]), except the first one to each member.
    open: BTreeMap<NodeId, Open>,
    /// Senders and connections of requests that the protocol has not answered.
    unanswered: Vec<(NodeId, ConnectionId)>,
    /// TCP data that the kernel received since the process was blocked. `None` if the process is not blocked.
    unread: Option<Vec<(NodeId, FlightContent)>>,
    ready: Vec<Departure>,
    /// Segments that are sent later: retransmissions, and messages that wait for the TCP window.
    delayed_departures: DelayQueue<Departure>,
    /// Requests of the protocol that `transmit` carries out.
    requests: VecDeque<Output<BoxedMessage>>,
    events: VecDeque<Event>,
    traffic_counters: TrafficCounters,
    dials: u64,
    network: Arc<NetworkConfig>,
    elided: ElidedPackets,
}

/// An exchange at its client.
struct TcpExchange {
    peer: NodeId,
    deadline: Time,
    /// The message to send after the handshake, with its cause.
    request: Option<(Cause, BoxedMessage)>,
}

/// The packets of a message, or a single segment.
#[derive(Clone, Debug)]
pub(crate) struct SocketFlight {
    packets: u32,
    /// Selects the address that a datagram or a new connection goes to: how often the receiver has moved.
    moves: u16,
    /// Number of earlier attempts to send it, and how long their losses have delayed it.
    tries: u32,
    delayed: Duration,
    content: FlightContent,
}

impl SocketFlight {
    /// A single segment on a connection.
    const fn segment(content: FlightContent) -> Self {
        Self { packets: 1, moves: 0, tries: 0, delayed: Duration::ZERO, content }
    }
}

#[derive(Clone, Debug)]
enum FlightContent {
    Datagram(BoxedMessage),
    /// The client's first segment. `Welcome` is the answer, with the generation of the server.
    Hello(ConnectionId),
    Welcome(ConnectionId, u32),
    /// The node does not listen.
    Refusal(ConnectionId),
    /// A message on an open connection, and the answer if the receiver does not know the connection.
    Message(Connection, BoxedMessage),
    Reset,
    Request(ConnectionId, BoxedMessage),
    /// Closes the connection, with or without a message.
    Answer(ConnectionId, Option<BoxedMessage>),
    /// The receiver's downlink or CPU had no room for these segments.
    Lost(Box<FlightContent>, Volume),
}

struct Departure {
    to: NodeId,
    moves: u16,
    content: FlightContent,
    /// The message, if it is sent for the first time.
    message: Option<(Cause, Sizes)>,
    /// Packets of the whole message.
    total_packets: usize,
    /// Packets to send now. A retransmission has only those that were lost.
    packets: usize,
    /// Bytes of the packets to send now, without an IP and a UDP header for each.
    bytes: usize,
    /// Number of earlier attempts, and how long their losses have delayed it.
    tries: u32,
    delayed: Duration,
}

impl NodeGeneration for SocketNode {
    type Template = Template;

    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self {
        let start = generation.start(template.seed, &template.address_book);
        Self {
            stays_connected: template.make.transport() == Transport::Tcp,
            generation,
            address_book: Arc::clone(&template.address_book),
            moves: BTreeMap::new(),
            protocol: template.make.node(&start, now),
            started: false,
            dialed: BTreeMap::new(),
            accepted: BTreeMap::new(),
            open: BTreeMap::new(),
            unanswered: Vec::new(),
            unread: None,
            ready: Vec::new(),
            delayed_departures: DelayQueue::new(),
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
        self.started |= matches!(command, Command::Warm(_) | Command::Join { .. });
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
        [self.protocol.poll_timeout(), self.delayed_departures.next_at(), deadline]
            .into_iter()
            .flatten()
            .min()
    }

    fn add_traffic_to(&self, _now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
    }

    fn links_up(&self) -> usize {
        0
    }

    fn links_pending(&self) -> usize {
        0
    }

    fn messages_dropped(&self) -> u64 {
        0
    }

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }
}

impl Simulated for SocketNode {
    type Packet = SocketFlight;

    const SIMULATES_EVERY_PACKET: bool = false;

    fn elided_counters(template: &Template) -> Option<&ElidedCounters> {
        Some(&template.model.elided_counters)
    }

    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        Some(&mut self.elided)
    }

    fn volume(flight: &Self::Packet) -> Option<Volume> {
        matches!(flight.content, FlightContent::Lost(..)).then_some(Volume::NONE)
    }

    fn delayed_by_losses(flight: &Self::Packet) -> Duration {
        flight.delayed
    }

    fn loss_notification(flight: Self::Packet, volume: Volume) -> Option<Self::Packet> {
        if matches!(flight.content, FlightContent::Datagram(_)) {
            return None;
        }
        Some(SocketFlight { content: FlightContent::Lost(Box::new(flight.content), volume), ..flight })
    }

    fn driver(template: &Self::Template) -> Option<Arc<dyn ExternalDriver>> {
        template.make.driver()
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

    fn refusal(flight: &Self::Packet, moves: u16) -> Option<Self::Packet> {
        Some(SocketFlight::segment(match flight.content {
            FlightContent::Hello(connection_id) if flight.moves == moves => {
                FlightContent::Refusal(connection_id)
            }
            FlightContent::Request(connection_id, _) => FlightContent::Answer(connection_id, None),
            FlightContent::Message(..) => FlightContent::Reset,
            _ => return None,
        }))
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, flight: Self::Packet) {
        if let FlightContent::Lost(content, volume) = flight.content {
            self.repeat(now, from, SocketFlight { content: *content, ..flight }, volume);
            return;
        }
        let has_address = matches!(flight.content, FlightContent::Datagram(_) | FlightContent::Hello(_));
        // Nobody has the former address of a node that has moved.
        if has_address && flight.moves != self.generation.moves {
            return;
        }
        // A duplicate is a single packet, even if its message has several.
        self.traffic_counters.packets_received += 1;
        let is_new = match &flight.content {
            FlightContent::Datagram(_) | FlightContent::Welcome(..) | FlightContent::Lost(..) => true,
            FlightContent::Hello(connection_id) => return self.accept(now, from, *connection_id),
            FlightContent::Reset => return self.protocol.handle_link(now, from, LinkEvent::Down),
            FlightContent::Message(connection, _) if connection.receiver != self.generation.number => {
                return self.push_segments(now, from, FlightContent::Reset, 1, 0);
            }
            FlightContent::Message(..) => true,
            FlightContent::Refusal(connection_id) if self.stays_connected => {
                return self.handle_answer(now, from, *connection_id, None);
            }
            FlightContent::Refusal(connection_id) | FlightContent::Answer(connection_id, None) => {
                return self.fail(now, *connection_id);
            }
            // The first copy removes the connection, so a duplicate finds none.
            FlightContent::Request(connection_id, _) => self.accepted.remove(connection_id).is_some(),
            FlightContent::Answer(connection_id, Some(_)) => self.dialed.remove(connection_id).is_some(),
        };
        if !is_new {
            return;
        }
        self.traffic_counters.packets_received += u64::from(flight.packets) - 1;
        if matches!(
            flight.content,
            FlightContent::Request(..) | FlightContent::Answer(..) | FlightContent::Message(..)
        ) {
            // The last acknowledgement of an answer also closes the connection.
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
        self.serve_protocol(now);
        for (peer, connection_id) in std::mem::take(&mut self.unanswered) {
            self.answer(now, peer, connection_id, None);
        }
        while let Some(departure) = self.delayed_departures.pop_due(now) {
            self.ready.push(departure);
        }
        for departure in std::mem::take(&mut self.ready) {
            self.depart(now, departure, outbox);
        }
        outbox.interleave();
    }
}

impl SocketNode {
    /// Delivers received data to the protocol.
    fn read(&mut self, now: Time, from: NodeId, content: FlightContent) {
        match content {
            // The kernel would answer "port unreachable", which has no effect on the sender.
            FlightContent::Datagram(_) if !self.started => {}
            FlightContent::Datagram(message)
            | FlightContent::Answer(_, Some(message))
            | FlightContent::Message(_, message) => self.protocol.handle_message(now, from, message),
            FlightContent::Welcome(connection_id, generation) => {
                self.handle_welcome(now, from, connection_id, generation);
            }
            FlightContent::Request(connection_id, message) => {
                self.unanswered.push((from, connection_id));
                self.protocol.handle_message(now, from, message);
            }
            FlightContent::Hello(_)
            | FlightContent::Refusal(_)
            | FlightContent::Reset
            | FlightContent::Answer(_, None)
            | FlightContent::Lost(..) => {}
        }
    }

    /// Executes all requests of the protocol.
    fn serve_protocol(&mut self, now: Time) {
        while let Some(output) = self.requests.pop_front().or_else(|| self.protocol.poll_output()) {
            self.handle_output(now, output);
        }
        // A burst can have a message for each member. Thousands of nodes must not keep that memory.
        self.requests = VecDeque::new();
    }

    fn handle_output(&mut self, now: Time, output: Output<BoxedMessage>) {
        match output {
            Output::Send { to, channel, cause, message } => self.send(now, to, channel, cause, message),
            Output::Event(event) => self.events.push_back(event),
            Output::Introduce { id, address } => self.introduce(id, address),
            Output::Connect(peer) if self.stays_connected => self.dial(now, peer),
            Output::Release(peer) if self.stays_connected => self.close(peer),
            // There are no permanent connections.
            Output::Connect(_) | Output::Disconnect(_) | Output::Release(_) => {}
        }
    }

    /// Stores the address for the next messages to a node.
    fn introduce(&mut self, id: NodeId, address: SocketAddr) {
        let Some(first) = self.address_book.get(id.index()) else { return };
        match address.port().saturating_sub(first.port()) {
            0 => self.moves.remove(&id),
            moves => self.moves.insert(id, moves),
        };
    }

    fn address_changes_of(&self, node: NodeId) -> u16 {
        self.moves.get(&node).copied().unwrap_or_default()
    }

    fn send(&mut self, now: Time, to: NodeId, channel: Channel, cause: Cause, message: BoxedMessage) {
        assert!(to != self.generation.node, "a protocol must not send to itself");
        if cause == Cause::Probe {
            self.traffic_counters.checks += 1;
        }
        if channel == Channel::Datagram {
            let sizes = message.sizes();
            if sizes.compressed > DATAGRAM_BYTES_MAX {
                self.traffic_counters.send_errors += 1;
                return;
            }
            let Fragments { packets, missing_header_bytes } = fragments(self.network.ip, sizes.compressed);
            self.ready.push(Departure {
                to,
                moves: self.address_changes_of(to),
                content: FlightContent::Datagram(message),
                message: Some((cause, sizes)),
                total_packets: packets,
                packets,
                bytes: sizes.compressed - missing_header_bytes,
                tries: 0,
                delayed: Duration::ZERO,
            });
            return;
        }
        if self.stays_connected {
            let connection = self.connection(to);
            let sizes = message.sizes();
            self.push_message(now, to, FlightContent::Message(connection, message), Some((cause, sizes)));
            return;
        }
        if let Some(index) = self.unanswered.iter().position(|(peer, _)| *peer == to) {
            let (peer, connection_id) = self.unanswered.remove(index);
            self.answer(now, peer, connection_id, Some((cause, message)));
            return;
        }
        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.generation.node, self.generation.number, self.dials);
        let deadline = now + EXCHANGE_TIMEOUT;
        let exchange = TcpExchange { peer: to, deadline, request: Some((cause, message)) };
        self.dialed.insert(connection_id, exchange);
        self.push_segments(now, to, FlightContent::Hello(connection_id), 1, tcp::HELLO_BYTES);
    }

    fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        self.accepted.retain(|_, deadline| *deadline > now);
        // The process of a node that has left does not run.
        let has_left = self.protocol.poll_timeout().is_none()
            && self.protocol.view().status(self.generation.node) == Status::Left;
        if !self.started || has_left || self.accepted.len() >= EXCHANGES_MAX {
            self.push_segments(now, from, FlightContent::Refusal(connection_id), 1, 0);
            return;
        }
        if self.stays_connected {
            self.open.entry(from).or_default().connection.receiver = connection_id.generation();
        } else {
            self.accepted.insert(connection_id, now + EXCHANGE_TIMEOUT);
        }
        let welcome = FlightContent::Welcome(connection_id, self.generation.number);
        self.push_segments(now, from, welcome, 1, tcp::HELLO_BYTES);
    }

    /// Sends the request after the handshake, or reports the open connection.
    fn handle_welcome(&mut self, now: Time, from: NodeId, connection_id: ConnectionId, generation: u32) {
        if self.stays_connected {
            return self.handle_answer(now, from, connection_id, Some(generation));
        }
        let Some(exchange) = self.dialed.get_mut(&connection_id) else { return };
        // For a duplicate there is no request any more.
        let Some((cause, message)) = exchange.request.take() else { return };
        let peer = exchange.peer;
        let sizes = message.sizes();
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::HANDSHAKE_ACK);
        let content = FlightContent::Request(connection_id, message);
        self.push_message(now, peer, content, Some((cause, sizes)));
    }

    fn answer(
        &mut self,
        now: Time,
        peer: NodeId,
        connection_id: ConnectionId,
        message: Option<(Cause, BoxedMessage)>,
    ) {
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::CLOSE_ACCEPTOR);
        let sizes = message.as_ref().map(|(cause, message)| (*cause, message.sizes()));
        let content = FlightContent::Answer(connection_id, message.map(|(_, message)| message));
        self.push_message(now, peer, content, sizes);
    }

    /// Ends an exchange that will get no answer.
    fn fail(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(exchange) = self.dialed.remove(&connection_id) else { return };
        if exchange.request.is_some() {
            self.traffic_counters.handshakes_failed += 1;
        }
        self.protocol.handle_link(now, exchange.peer, LinkEvent::DialFailed);
    }

    /// Sends a message on a new connection. A long message waits for acknowledgements when the TCP window is
    /// full.
    fn push_message(
        &mut self,
        now: Time,
        to: NodeId,
        content: FlightContent,
        message: Option<(Cause, Sizes)>,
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
        message: Option<(Cause, Sizes)>,
        FlightSize { packets, bytes: payload }: FlightSize,
    ) {
        let departure = Departure {
            to,
            moves: self.address_changes_of(to),
            content,
            message,
            total_packets: packets,
            packets,
            bytes: payload + packets * tcp::SEGMENT_OVERHEAD_BYTES,
            tries: 0,
            delayed: Duration::ZERO,
        };
        self.delayed_departures.push(at, departure);
    }

    fn depart(&mut self, now: Time, departure: Departure, outbox: &mut Outbox<'_, SocketFlight>) {
        let Departure { to, moves, content, message, total_packets, packets, bytes, tries, delayed } =
            departure;
        let is_datagram = matches!(content, FlightContent::Datagram(_));
        let is_dial = self.stays_connected && matches!(content, FlightContent::Hello(_));
        if is_dial && self.is_current(to, &content) != Some(true) {
            return;
        }
        if let Some((cause, sizes)) = message {
            self.traffic_counters.message(cause, sizes);
        }
        let message_bytes = message.map_or(0, |(_, sizes)| sizes.compressed);
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        if is_datagram {
            self.traffic_counters.missing_header_bytes += (message_bytes - bytes) as u64;
        } else {
            self.traffic_counters.tcp_packets += packets as u64;
            self.traffic_counters.tcp_bytes += bytes as u64;
            self.traffic_counters.tcp_overhead_bytes += (bytes - message_bytes) as u64;
        }
        let flight = SocketFlight { packets: total_packets as u32, moves, tries, delayed, content };
        // A host that is down does not answer. The kernel repeats the first segment until it is up.
        let again = is_dial.then(|| flight.clone());
        let sent = match flight.content {
            FlightContent::Welcome(..) | FlightContent::Refusal(_) | FlightContent::Reset => {
                outbox.send_by_kernel(to, packets, bytes, flight)
            }
            FlightContent::Datagram(_) if packets > 1 => {
                let full_bytes = full_fragment_bytes(self.network.ip);
                outbox.send_over(PacketProtocol::Fragments { full_bytes }, to, packets, bytes, flight)
            }
            FlightContent::Datagram(_) => outbox.send(to, packets, bytes, flight),
            _ => outbox.send_over(PacketProtocol::Tcp, to, packets, bytes, flight),
        };
        let (lost, flight) = match (sent, again) {
            (Err(Undelivered { lost, flight, .. }), _) => (lost, flight),
            (Ok(()), Some(flight)) => (packets, flight),
            (Ok(()), None) => return,
        };
        if !is_datagram {
            self.repeat(now, to, flight, Volume::new(lost, lost * (bytes / packets)));
        }
    }

    /// Sends lost segments of a flight again after TCP has noticed the loss, unless TCP gives up.
    fn repeat(&mut self, now: Time, to: NodeId, flight: SocketFlight, volume: Volume) {
        let SocketFlight { packets: total_packets, moves, tries, delayed, content } = flight;
        let total_packets = total_packets as usize;
        let mut packets = volume.packets as usize;
        let mut bytes = volume.bytes as usize;
        let has_timed_out =
            self.is_current(to, &content).map_or(tries >= tcp::TRIES_MAX, |is_current| !is_current);
        if has_timed_out {
            return;
        }
        if matches!(content, FlightContent::Message(..)) && packets == total_packets {
            // Without any answer, TCP repeats only the first segment.
            bytes /= packets;
            packets = 1;
        }
        let is_handshake = matches!(content, FlightContent::Hello(_) | FlightContent::Welcome(..));
        let wait = self.timeouts(to).repeats_after(is_handshake, total_packets, tries);
        let tries = tries + 1;
        let delayed = delayed + wait;
        let again =
            Departure { to, moves, content, message: None, total_packets, packets, bytes, tries, delayed };
        self.delayed_departures.push(now + wait, again);
    }

    /// Sends acknowledgements.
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
    use rumormill_models::{Memberlist, MemberlistConfig};
    use rumormill_net::Uplink;
    use rumormill_protocol::{LinkConfig, make_nodes};

    use super::*;
    use crate::{address, simulated::SendBuffers};

    #[test]
    fn segments_that_never_left_do_not_count() {
        let network = NetworkConfig { rate_bits_per_second: Some(1_000_000), ..NetworkConfig::default() };
        let address_book = (0..2).map(|node| address(network.ip, NodeId(node))).collect();
        let make = make_nodes::<Memberlist>(MemberlistConfig::default());
        let template =
            Template::new(1, make, address_book, LinkConfig::default(), Duration::ZERO, network.clone());
        let mut node = SocketNode::new(&template, Generation::first(NodeId(0)), Time::ZERO);
        // The sender's queue has room for 256 KiB.
        let answer = FlightContent::Answer(ConnectionId::new(NodeId(1), 0, 1), None);
        node.push_segments(Time::ZERO, NodeId(1), answer, 1_000, 1_000_000);
        let mut uplink = Uplink::new(network, NodeId(0), 1);
        let mut buffers = SendBuffers::default();
        let mut outbox = Outbox::new(Time::ZERO, None, &mut uplink, &mut buffers, None);
        node.transmit(Time::ZERO, &mut outbox);
        let mut traffic_counters = TrafficCounters::default();
        node.add_traffic_to(Time::ZERO, &mut traffic_counters);
        uplink.add_traffic_to(Time(u64::MAX), &mut traffic_counters);
        assert!(traffic_counters.uplink_drops > 0 && traffic_counters.packets < 1_000);
        let departed = traffic_counters.departed();
        assert_eq!(
            (departed.tcp_packets, departed.tcp_bytes),
            (traffic_counters.packets, traffic_counters.quic_bytes)
        );
    }
}
