//! Transport for protocols that use UDP and TCP.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rumormill_net::{Generation, NetworkConfig, NodeGeneration, TrafficCounters};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Command, DelayQueue, Event, ExternalRuntime, MessageCategory, NodeId, Output,
    Time, Transport, View,
};

use self::tcp::CongestionWindow;
use crate::{
    Template,
    burst::pop_or_free,
    host::{ElidedCounters, ElidedPackets, Outbox, SimTransport},
    packet::TrafficVolume,
    transport::connection_id::ConnectionId,
};

mod exchange;
pub(crate) mod fragments;
mod open;
mod receive;
mod send;
pub(crate) mod tcp;
mod transfer;

use open::{Connection, PeerConnection};
use transfer::Transfer;

/// The deadlines of a protocol that has no [`tcp_timeout`](rumormill_protocol::PoolConfig::tcp_timeout): for a dial,
/// and for the next progress of a transfer.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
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
    /// See [`PoolConfig::tcp_timeout`](rumormill_protocol::PoolConfig::tcp_timeout).
    tcp_timeout: Option<Duration>,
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
    /// The windows of the persistent connections that have lost segments.
    windows: BTreeMap<NodeId, CongestionWindow>,
    /// The datagrams for the next `transmit`.
    datagrams: Vec<(NodeId, u16, MessageCategory, BoxedMessage)>,
    /// The transfers that wait to send their next segments.
    transfers: DelayQueue<Box<Transfer>>,
    /// The unfinished transfers of peers, to return with the next `transmit`.
    acknowledgments: Vec<(NodeId, Box<Transfer>)>,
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

impl TcpExchange {
    const fn is_probe(&self) -> bool {
        matches!(self.request, Some((MessageCategory::Probe | MessageCategory::Indirect, _)))
    }
}

/// Packets that arrive together, or what the sender of TCP segments learns about them.
#[derive(Clone, Debug)]
pub(crate) enum SocketFlight {
    /// A datagram, or a segment that is never retransmitted.
    Whole {
        packets: u32,
        /// The destination address of a datagram or SYN, expressed as the receiver's number of address changes.
        address_changes: u16,
        content: FlightContent,
    },
    Segments(Box<Transfer>),
    /// The segments arrived, and the transfer can continue.
    Acknowledged(Box<Transfer>),
    /// The receiver's downlink or CPU queue dropped the segments.
    Dropped(Box<Transfer>),
}

impl SocketFlight {
    /// A segment from a host without a process.
    const fn segment(content: FlightContent) -> Self {
        Self::Whole { packets: 1, address_changes: 0, content }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum FlightContent {
    Datagram(BoxedMessage),
    Syn(ConnectionId),
    /// Carries the server's generation.
    SynAck(ConnectionId, u32),
    /// Connection refused.
    Refusal(ConnectionId),
    /// A message on a persistent connection.
    Message(Connection, BoxedMessage),
    /// The response to a `Message` on an unknown connection.
    Reset,
    Request(ConnectionId, BoxedMessage),
    /// Closes the connection, with or without a message.
    Response(ConnectionId, Option<BoxedMessage>),
}

impl NodeGeneration for SocketNode {
    type Template = Template;

    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self {
        let start = generation.start(template.seed, &template.address_book);
        Self {
            stays_connected: template.make.transport() == Transport::Tcp,
            tcp_timeout: template.model.links.tcp_timeout,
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
            windows: BTreeMap::new(),
            datagrams: Vec::new(),
            transfers: DelayQueue::default(),
            acknowledgments: Vec::new(),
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
        [self.protocol.poll_timeout(), self.transfers.next_at(), deadline].into_iter().flatten().min()
    }

    fn add_traffic_to(&self, _now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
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
        matches!(flight, SocketFlight::Acknowledged(_) | SocketFlight::Dropped(_))
            .then_some(TrafficVolume::NONE)
    }

    fn loss_notification(flight: Self::Packet, _: TrafficVolume) -> Option<Self::Packet> {
        match flight {
            SocketFlight::Segments(transfer) => Some(SocketFlight::Dropped(transfer)),
            _ => None,
        }
    }

    fn external_runtime(template: &Self::Template) -> Option<Arc<dyn ExternalRuntime>> {
        template.make.external_runtime()
    }

    fn is_for_kernel(flight: &Self::Packet) -> bool {
        !matches!(flight, SocketFlight::Whole { content: FlightContent::Datagram(_), .. })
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
        let SocketFlight::Segments(transfer) = flight else { return None };
        Some(SocketFlight::segment(match transfer.content {
            FlightContent::Syn(connection_id) if transfer.address_changes == address_changes => {
                FlightContent::Refusal(connection_id)
            }
            FlightContent::Request(connection_id, _) => FlightContent::Response(connection_id, None),
            FlightContent::Message(..) => FlightContent::Reset,
            _ => return None,
        }))
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, flight: Self::Packet) {
        match flight {
            SocketFlight::Whole { packets, address_changes, content } => {
                self.receive(now, from, packets, address_changes, content);
            }
            SocketFlight::Segments(transfer) if transfer.is_complete() => {
                self.receive(
                    now,
                    from,
                    transfer.segments_in_flight(),
                    transfer.address_changes,
                    transfer.content,
                );
            }
            SocketFlight::Segments(transfer) => self.receive_part(now, from, transfer),
            SocketFlight::Acknowledged(transfer) => self.handle_acknowledgment(now, transfer),
            SocketFlight::Dropped(transfer) => self.retransmit(now, transfer),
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
        pop_or_free(&mut self.events)
    }

    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Self::Packet>) {
        self.handle_protocol_outputs(now);
        for (peer, connection_id) in std::mem::take(&mut self.unanswered) {
            self.respond(now, peer, connection_id, None);
        }

        for (to, transfer) in self.acknowledgments.drain(..) {
            outbox.notify(to, SocketFlight::Acknowledged(transfer));
        }
        for (to, address_changes, category, message) in std::mem::take(&mut self.datagrams) {
            self.send_datagram(to, address_changes, category, message, outbox);
        }
        while let Some(transfer) = self.transfers.pop_due(now) {
            match transfer.content {
                FlightContent::SynAck(..) | FlightContent::Refusal(_) | FlightContent::Reset => {
                    outbox.as_kernel(|outbox| self.send_window(now, transfer, outbox));
                }
                _ => self.send_window(now, transfer, outbox),
            }
        }
        outbox.interleave();
    }
}

impl SocketNode {}
