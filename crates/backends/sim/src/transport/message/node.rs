//! A node whose QUIC transport is modeled at the level of whole messages.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rumormill_net::{
    CloseReason, ConnectionPool, Generation, NetworkConfig, NodeGeneration, PeerAddresses, PoolCounts,
    TrafficCounters,
};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Command, DelayQueue, Event, MakeNode, NodeId, Output, PoolConfig, Time, View,
};

use super::{
    connection_state::{ConnectionState, HandshakeState, OutgoingMessage, ReorderOutcome},
    cost::{self, MAX_BACK_OFF, QuicTimeouts},
    flight::{ControlPacket, FlightContent, LostFlight, MessageFlight},
};
use crate::{
    burst::pop_or_free,
    host::{CompressionSampler, ElidedCounters, ElidedPackets, MAX_EXACT_NODES, Outbox, SimTransport},
    packet::TrafficVolume,
    transport::connection_id::ConnectionId,
};

/// Default maximum queueing delay of a downlink.
const MAX_QUEUE: Duration = Duration::from_secs(1);

/// Shared configuration from which simulated nodes are created.
pub struct Template {
    pub(crate) seed: u64,
    pub(crate) make: MakeNode,
    pub(crate) address_book: Arc<[SocketAddr]>,
    pub(crate) model: Arc<QuicModel>,
}

impl Template {
    /// Creates a template. `address_book` is indexed by node ID, and `idle_timeout` is QUIC's idle
    /// timeout.
    pub fn new(
        seed: u64,
        make: MakeNode,
        address_book: Arc<[SocketAddr]>,
        links: PoolConfig,
        idle_timeout: Duration,
        network: NetworkConfig,
    ) -> Self {
        let for_path = |path| QuicTimeouts::for_path(path, links.ack_delay);
        let timeouts = match &network.zones {
            Some(zones) => zones.paths().iter().copied().map(for_path).collect(),
            None => vec![for_path(network.path(NodeId(0), NodeId(0)))],
        };

        let links = Arc::new(links);
        let network = Arc::new(network);
        let elided_counters = Arc::new(ElidedCounters::new(Arc::clone(&network), address_book.len()));
        let compression = (address_book.len() > MAX_EXACT_NODES).then(CompressionSampler::new);
        let model = QuicModel { links, idle_timeout, network, elided_counters, compression, timeouts };
        Self { seed, make, address_book, model: Arc::new(model) }
    }
}

/// Connection parameters shared by all nodes.
pub(crate) struct QuicModel {
    pub(crate) links: Arc<PoolConfig>,
    pub(super) idle_timeout: Duration,
    pub(crate) network: Arc<NetworkConfig>,
    pub(crate) elided_counters: Arc<ElidedCounters>,
    /// `None` if every message is compressed.
    pub(super) compression: Option<CompressionSampler>,
    /// A matrix indexed by source and destination zone, or a single entry if there are no zones.
    timeouts: Vec<QuicTimeouts>,
}

impl QuicModel {
    /// QUIC's timeouts between two nodes.
    pub(super) fn timeouts(&self, from: NodeId, to: NodeId) -> &QuicTimeouts {
        let zones = self.network.zones.as_ref();
        &self.timeouts[zones.map_or(0, |zones| zones.zone(from) * zones.count() + zones.zone(to))]
    }

    /// Counts an ACK-only packet. It is elided, so it counts as received immediately.
    fn count_ack(&self, traffic_counters: &mut TrafficCounters, to: NodeId, bytes: usize) {
        self.network.count(traffic_counters, to, 1, bytes as u64);
        traffic_counters.packets_received += 1;
        traffic_counters.ack_bytes += bytes as u64;
    }
}

/// A node that transfers whole messages. It models QUIC's handshakes, framing, acknowledgments and
/// retransmissions, but not congestion control or flow control.
pub(crate) struct MessageNode {
    pub(super) me: NodeId,
    pub(super) generation: u32,
    pub(super) protocol: Box<dyn AnyNode>,
    /// Whether the node was started. Before that it refuses connections.
    pub(super) started: bool,
    pub(super) links: ConnectionPool<ConnectionId, OutgoingMessage>,
    pub(super) directory: PeerAddresses,
    pub(super) connections: BTreeMap<ConnectionId, ConnectionState<BoxedMessage>>,
    /// Protocol outputs deferred until the next `transmit`.
    pub(super) requests: VecDeque<Output<BoxedMessage>>,
    pub(super) events: VecDeque<Event>,
    pub(super) traffic_counters: TrafficCounters,
    pub(super) dials: u64,
    /// A lower bound on the next timeout of any connection.
    pub(super) wake: Option<Time>,
    pub(super) model: Arc<QuicModel>,
    pub(super) elided: ElidedPackets,
    port: u16,
    /// Whether an earlier generation used a different port.
    pub(super) has_changed_port: bool,
    /// Connections with messages or ACKs to send. May contain duplicates.
    pub(super) dirty: Vec<ConnectionId>,
    /// Handshake and closing packets to send.
    pub(super) pending_control: Vec<(NodeId, ConnectionId, ControlPacket)>,
    /// Pending ACK-only packets, as receiver and size.
    pub(super) acks: Vec<(NodeId, usize)>,
    /// Flights dropped at their receiver, ordered by retransmission time.
    pub(super) lost: DelayQueue<(ConnectionId, LostFlight)>,
    /// Number of messages so far.
    pub(super) messages: u64,
}

impl NodeGeneration for MessageNode {
    type Template = Template;

    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self {
        let me = generation.node;
        let start = generation.start(template.seed, &template.address_book);
        Self {
            me,
            generation: generation.number,
            protocol: template.make.node(&start, now),
            started: false,
            links: ConnectionPool::new(me, Arc::clone(&template.model.links)),
            directory: PeerAddresses::new(template.address_book.clone()),
            connections: BTreeMap::new(),
            requests: VecDeque::new(),
            events: VecDeque::new(),
            traffic_counters: TrafficCounters::default(),
            dials: 0,
            wake: None,
            model: Arc::clone(&template.model),
            elided: ElidedPackets::new(&template.model.elided_counters),
            port: start.address.port(),
            has_changed_port: generation.address_changes > 0,
            dirty: Vec::new(),
            pending_control: Vec::new(),
            acks: Vec::new(),
            lost: DelayQueue::default(),
            messages: 0,
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.protocol.poll_timeout().is_some_and(|timeout| timeout <= now) {
            self.protocol.handle_timeout(now);
        }
        self.links.handle_timeout(now);

        if self.wake.take_if(|wake| *wake <= now).is_some() {
            let connection_ids: Vec<ConnectionId> = self.connections.keys().copied().collect();
            for connection_id in connection_ids {
                self.handle_connection_timeout(now, connection_id);
            }
            self.handle_link_actions(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.started |= matches!(command, Command::WarmBoot(_) | Command::Join { .. });
        self.directory.learn(&command);
        self.protocol.handle_command(now, command);
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.protocol.handle_blocked(now, blocked);
    }

    fn poll_timeout(&self) -> Option<Time> {
        let timeouts =
            [self.protocol.poll_timeout(), self.links.poll_timeout(), self.lost.next_at(), self.wake];
        timeouts.into_iter().flatten().min()
    }

    fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
        for conn in self.connections.values() {
            // On a limited link, an acknowledgment only counts once it has passed through the queue.
            if let Some(bytes) = conn.overdue_ack_bytes(now, self.model.links.ack_delay)
                && !self.model.network.limits_rate(self.me, conn.peer)
            {
                self.model.count_ack(sent, conn.peer, bytes);
            }
        }
    }

    fn pool_counts(&self) -> PoolCounts {
        self.links.counts()
    }

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }
}

impl SimTransport for MessageNode {
    type Packet = MessageFlight;

    const SIMULATES_EVERY_PACKET: bool = false;

    fn elided_counters(template: &Template) -> Option<&ElidedCounters> {
        Some(&template.model.elided_counters)
    }

    fn compression_sampler(template: &Template) -> Option<&CompressionSampler> {
        template.model.compression.as_ref()
    }

    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        Some(&mut self.elided)
    }

    fn volume(flight: &Self::Packet) -> Option<TrafficVolume> {
        matches!(flight.content, FlightContent::Lost(_)).then_some(TrafficVolume::NONE)
    }

    fn loss_notification(flight: Self::Packet, volume: TrafficVolume) -> Option<Self::Packet> {
        let FlightContent::Data { datagrams, sequence, failures, mut messages, .. } = flight.content else {
            return None;
        };

        let messages = messages.split_off(datagrams as usize);
        let lost = LostFlight { volume, sequence, messages, failures: failures + 1 };
        (!lost.messages.is_empty()).then(|| MessageFlight {
            connection_id: flight.connection_id,
            content: FlightContent::Lost(lost),
        })
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, flight: Self::Packet) {
        self.traffic_counters.packets_received += flight.content.packets() as u64;
        let connection_id = flight.connection_id;
        match flight.content {
            // No node listens at the address of the previous generation.
            FlightContent::Initial { port } if port != self.port => {}
            FlightContent::Initial { .. } => self.accept(now, from, connection_id),
            FlightContent::ServerHandshake => {
                if self.handle_server_handshake(now, connection_id) {
                    self.wake_by(now + self.model.idle_timeout);
                }
            }
            FlightContent::Ack | FlightContent::Probe => {
                if let Some(conn) = self.connections.get_mut(&connection_id) {
                    conn.record_activity(now);
                }
            }
            FlightContent::Lost(flight) => {
                // Approximate congestion backoff by waiting 0, 1, 3, 7, … times the maximum queueing
                // delay.
                let wait = MAX_QUEUE * ((1 << (flight.failures - 1).min(MAX_BACK_OFF)) - 1);
                self.retransmit_after(now, wait, connection_id, flight);
            }
            FlightContent::Refusal | FlightContent::Close | FlightContent::StatelessReset => {
                self.connection_lost(now, connection_id);
            }
            FlightContent::Data { number, packets, datagrams, sequence, messages, .. } => {
                if self.establish(now, from, connection_id) {
                    self.receive_flight(now, connection_id, packets, |conn| {
                        conn.reorder(number, datagrams as usize, sequence, messages)
                    });
                }
            }
        }

        self.handle_link_actions(now);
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
        loop {
            self.handle_protocol_outputs(now);
            if !self.handle_link_actions(now) {
                break;
            }
        }

        self.send_all(now, outbox);
        // A stream may have overflowed during sending, which closed its connection.
        if self.handle_link_actions(now) {
            self.transmit(now, outbox);
        }
    }
}

impl MessageNode {
    fn receive_flight(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        packets: u32,
        reorder: impl FnOnce(&mut ConnectionState<BoxedMessage>) -> ReorderOutcome<BoxedMessage>,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        let peer = conn.peer;
        let messages = match reorder(conn) {
            ReorderOutcome::Duplicate => return,
            ReorderOutcome::Overflow => {
                return self.abort(now, connection_id, CloseReason::Violation);
            }
            ReorderOutcome::Messages(messages) => messages,
        };

        self.acks.extend(
            conn.record_received(now, packets, self.model.links.ack_delay).map(|bytes| (peer, bytes)),
        );
        if conn.acknowledges_now() || conn.needs_keep_alive(now, self.model.idle_timeout) {
            self.dirty.push(connection_id);
        }

        if !messages.is_empty() {
            self.links.mark_active(now, peer);
        }
        for message in messages {
            self.protocol.handle_message(now, peer, message);
        }
    }

    fn handle_connection_timeout(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        let peer = conn.peer;
        match conn.stage {
            HandshakeState::Dialing(retry_at) if retry_at <= now => {
                let next = now + 2 * cost::initial_timeout(&self.model.links);
                conn.stage = HandshakeState::Dialing(next);
                // A probe timeout sends two packets (RFC 9002, section 6.2.4).
                self.pending_control.extend([(peer, connection_id, ControlPacket::Initial); 2]);
                self.wake_by(next);
            }
            HandshakeState::Accepted(deadline) if deadline <= now => self.connection_lost(now, connection_id),
            HandshakeState::Dialing(at) | HandshakeState::Accepted(at) => self.wake_by(at),
            HandshakeState::Up => {
                let idle_at = conn.idle_since + self.model.idle_timeout;
                if idle_at <= now {
                    self.connection_lost(now, connection_id);
                    return;
                }

                let retransmit_at = conn.stall.as_ref().map(|stall| stall.retransmit_at);
                if retransmit_at.is_some_and(|retransmit_at| retransmit_at <= now) {
                    self.dirty.push(connection_id);
                }
                self.wake_by(
                    retransmit_at
                        .filter(|&retransmit_at| retransmit_at > now)
                        .map_or(idle_at, |at| at.min(idle_at)),
                );
            }
        }
    }
}
