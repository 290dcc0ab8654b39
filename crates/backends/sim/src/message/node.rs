use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rumormill_net::{
    CloseReason, Directory, Generation, Links, NetworkConfig, NodeGeneration, TrafficCounters,
};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Command, DelayQueue, Event, LinkConfig, MakeNode, NodeId, Output, Time, View,
};

use super::{
    connection_state::{Arrived, ConnectionState},
    connections::{Control, OutgoingMessage, Stage},
    cost::{self, BACK_OFF_MAX, QuicTimeouts},
    flight::{FlightContent, LostFlight, MessageFlight},
};
use crate::{
    connection_id::ConnectionId,
    elided::{ElidedCounters, ElidedPackets},
    simulated::{Outbox, Simulated, Volume},
};

/// The usual longest queue of a downlink.
const QUEUE_MAX: Duration = Duration::from_secs(1);

/// The data to create simulated nodes. All nodes share it.
pub struct Template {
    pub(crate) seed: u64,
    pub(crate) make: MakeNode,
    pub(crate) address_book: Arc<[SocketAddr]>,
    pub(crate) model: Arc<QuicModel>,
}

impl Template {
    /// Needs the seed of the run, the nodes' settings, the addresses of all nodes by number, the connection
    /// policy with QUIC's idle timeout, and the network.
    pub fn new(
        seed: u64,
        make: MakeNode,
        address_book: Arc<[SocketAddr]>,
        links: LinkConfig,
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
        let model = QuicModel { links, idle_timeout, network, elided_counters, timeouts };
        Self { seed, make, address_book, model: Arc::new(model) }
    }
}

/// Properties of connections between simulated nodes. All nodes share them.
pub(crate) struct QuicModel {
    pub(crate) links: Arc<LinkConfig>,
    pub(super) idle_timeout: Duration,
    pub(crate) network: Arc<NetworkConfig>,
    pub(crate) elided_counters: Arc<ElidedCounters>,
    /// By zone of this node and of the peer. One entry without zones.
    timeouts: Vec<QuicTimeouts>,
}

impl QuicModel {
    /// QUIC's timeouts between two nodes.
    pub(super) fn timeouts(&self, from: NodeId, to: NodeId) -> &QuicTimeouts {
        let zones = self.network.zones.as_ref();
        &self.timeouts[zones.map_or(0, |zones| zones.zone(from) * zones.count() + zones.zone(to))]
    }

    /// Counts a packet that contains only acknowledgements. It is not simulated, so it counts as received
    /// immediately.
    fn count_ack(&self, traffic_counters: &mut TrafficCounters, to: NodeId, bytes: usize) {
        self.network.count(traffic_counters, to, 1, bytes as u64);
        traffic_counters.packets_received += 1;
        traffic_counters.ack_bytes += bytes as u64;
    }
}

/// Transfers whole messages. It models QUIC's handshakes, packets, acknowledgements and retransmissions. It does not
/// model congestion control and flow control.
pub(crate) struct MessageNode {
    pub(super) me: NodeId,
    pub(super) generation: u32,
    pub(super) protocol: Box<dyn AnyNode>,
    /// Whether the node was started. Before that it refuses connections.
    pub(super) started: bool,
    pub(super) links: Links<ConnectionId, OutgoingMessage>,
    pub(super) directory: Directory,
    pub(super) ends: BTreeMap<ConnectionId, ConnectionState<BoxedMessage>>,
    /// Requests of the protocol that are carried out after the current packet.
    pub(super) requests: VecDeque<Output<BoxedMessage>>,
    pub(super) events: VecDeque<Event>,
    pub(super) traffic_counters: TrafficCounters,
    pub(super) dials: u64,
    /// The next timeout of any end, or an earlier time.
    pub(super) wake: Option<Time>,
    pub(super) model: Arc<QuicModel>,
    pub(super) elided: ElidedPackets,
    /// The UDP port of the node, and whether it had another one in an earlier generation.
    port: u16,
    pub(super) has_moved: bool,
    /// Connections with something to send, such as messages or acknowledgements. A connection can be listed several times.
    pub(super) dirty: Vec<ConnectionId>,
    /// Handshake and closing packets to send.
    pub(super) answers: Vec<(NodeId, ConnectionId, Control)>,
    /// Separate acknowledgement packets to send: the receiver and the size of each packet.
    pub(super) acks: Vec<(NodeId, usize)>,
    /// Flights that were lost at their receiver, by the time of their retransmission.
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
            links: Links::new(me, Arc::clone(&template.model.links)),
            directory: Directory::new(template.address_book.clone()),
            ends: BTreeMap::new(),
            requests: VecDeque::new(),
            events: VecDeque::new(),
            traffic_counters: TrafficCounters::default(),
            dials: 0,
            wake: None,
            model: Arc::clone(&template.model),
            elided: ElidedPackets::new(&template.model.elided_counters),
            port: start.address.port(),
            has_moved: generation.moves > 0,
            dirty: Vec::new(),
            answers: Vec::new(),
            acks: Vec::new(),
            lost: DelayQueue::new(),
            messages: 0,
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.protocol.poll_timeout().is_some_and(|timeout| timeout <= now) {
            self.protocol.handle_timeout(now);
        }
        self.links.handle_timeout(now);
        if self.wake.take_if(|wake| *wake <= now).is_some() {
            let connection_ids: Vec<ConnectionId> = self.ends.keys().copied().collect();
            for connection_id in connection_ids {
                self.expire_end(now, connection_id);
            }
            self.serve_links(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.started |= matches!(command, Command::Warm(_) | Command::Join { .. });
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
        for end in self.ends.values() {
            if let Some(bytes) = end.overdue_ack_bytes(now, self.model.links.ack_delay) {
                self.model.count_ack(sent, end.peer, bytes);
            }
        }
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

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }
}

impl Simulated for MessageNode {
    type Packet = MessageFlight;

    const SIMULATES_EVERY_PACKET: bool = false;

    fn elided_counters(template: &Template) -> Option<&ElidedCounters> {
        Some(&template.model.elided_counters)
    }

    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        Some(&mut self.elided)
    }

    fn volume(flight: &Self::Packet) -> Option<Volume> {
        matches!(flight.content, FlightContent::Lost(_)).then_some(Volume::NONE)
    }

    fn delayed_by_losses(flight: &Self::Packet) -> Duration {
        match &flight.content {
            FlightContent::Data { delayed, .. } => *delayed,
            _ => Duration::ZERO,
        }
    }

    fn loss_notification(flight: Self::Packet, volume: Volume) -> Option<Self::Packet> {
        let FlightContent::Data { datagrams, sequence, failures, delayed, mut messages, .. } = flight.content
        else {
            return None;
        };
        let messages = messages.split_off(datagrams as usize);
        let lost = LostFlight { volume, sequence, messages, failures: failures + 1, delayed };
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
            FlightContent::Hello { port } if port != self.port => {}
            FlightContent::Hello { .. } => self.accept(now, from, connection_id),
            FlightContent::Welcome => {
                if self.handle_welcome(now, connection_id) {
                    self.wake_by(now + self.model.idle_timeout);
                }
            }
            FlightContent::Ack | FlightContent::Probe => {
                if let Some(end) = self.ends.get_mut(&connection_id) {
                    end.record_activity(now);
                }
            }
            FlightContent::Lost(mut flight) => {
                flight.delayed += self.model.timeouts(self.me, from).round_trip;
                // QUIC sends less after each loss. So the flight waits for 0, 1, 3, 7, … times the longest queue.
                let wait = QUEUE_MAX * ((1 << (flight.failures - 1).min(BACK_OFF_MAX)) - 1);
                self.retransmit_after(now, wait, connection_id, flight);
            }
            FlightContent::Refusal | FlightContent::Close | FlightContent::Unknown => {
                self.end_lost(now, connection_id);
            }
            FlightContent::Data { number, packets, datagrams, sequence, messages, .. } => {
                if self.establish(now, from, connection_id) {
                    self.receive_flight(now, connection_id, packets, |end| {
                        end.reorder(number, datagrams as usize, sequence, messages)
                    });
                }
            }
        }
        self.serve_links(now);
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
        loop {
            self.serve_protocol(now);
            if !self.serve_links(now) {
                break;
            }
        }
        self.send_all(now, outbox);
        // A stream may have overflowed during sending, which closed its connection.
        if self.serve_links(now) {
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
        sort: impl FnOnce(&mut ConnectionState<BoxedMessage>) -> Arrived<BoxedMessage>,
    ) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let peer = end.peer;
        let messages = match sort(end) {
            Arrived::Duplicate => return,
            Arrived::Overflow => {
                return self.abort(now, connection_id, CloseReason::Violation);
            }
            Arrived::Messages(messages) => messages,
        };
        self.acks
            .extend(end.record_received(now, packets, self.model.links.ack_delay).map(|bytes| (peer, bytes)));
        if end.acknowledges_now() || end.needs_keep_alive(now, self.model.idle_timeout) {
            self.dirty.push(connection_id);
        }
        if !messages.is_empty() {
            self.links.received(now, peer);
        }
        for message in messages {
            self.protocol.handle_message(now, peer, message);
        }
    }

    fn expire_end(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let peer = end.peer;
        match end.stage {
            Stage::Dialing => {
                if end.hello_at <= now {
                    end.hello_at = now + 2 * cost::INITIAL_TIMEOUT;
                    // A client without an answer sends two packets (RFC 9002, section 6.2.4).
                    self.answers.extend([(peer, connection_id, Control::Hello); 2]);
                }
                let next = end.hello_at;
                self.wake_by(next);
            }
            Stage::Accepted(deadline) if deadline <= now => self.end_lost(now, connection_id),
            Stage::Accepted(deadline) => self.wake_by(deadline),
            Stage::Up => {
                let idle_at = end.idle_since + self.model.idle_timeout;
                if idle_at <= now {
                    self.end_lost(now, connection_id);
                    return;
                }
                let retransmit_at = end.stall.as_ref().map(|stall| stall.retransmit_at);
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
