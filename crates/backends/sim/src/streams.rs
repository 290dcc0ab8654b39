//! Transport for protocols that keep TCP connections to their peers.

use std::{collections::VecDeque, time::Duration};

use rumormill_harness::TransitTimes;
use rumormill_net::{CloseReason, Generation};
use rumormill_protocol::{DelayQueue, Event, NodeId, Time};

use crate::{
    connection_id::ConnectionId,
    connections::{ConnectedNode, ConnectionModel, Control, OutgoingMessage, Stage},
    message::Template,
    shortcut::{Shortcut, ShortcutCounters},
    simulated::{FlightSize, Outbox, Simulated, Volume},
    tcp::{self, TcpTimeouts},
};

mod end;
mod flow;
mod sending;

use end::{End, QueuedMessage, SentMessage};

/// Round trips after TCP's handshake until both ends can send: they choose Noise, exchange keys, and choose Yamux.
const SECURITY_ROUND_TRIPS: u32 = 3;
/// Segments and bytes that each end sends in that time.
const SECURITY_HANDSHAKE: FlightSize = FlightSize { packets: 5, bytes: 700 };

/// Sends messages over permanent TCP connections, which Noise encrypts and Yamux multiplexes. It models
/// handshakes, congestion control, acknowledgements and retransmissions. A message leaves in bursts, each as
/// long as the window allows.
pub(crate) type StreamNode = ConnectedNode<TcpStreams>;

/// Connections and segments that wait for their time.
pub(crate) struct TcpStreams {
    /// Connections that may have something to send, in the order of their turns.
    ready: VecDeque<ConnectionId>,
    /// When the sender's rate allows the next burst of a ready connection.
    next_turn: Option<Time>,
    /// Segments by the time at which they leave.
    delayed_departures: DelayQueue<Departure>,
}

/// The segments of a message, or a single segment.
#[derive(Clone, Debug)]
pub(crate) struct StreamFlight {
    connection_id: ConnectionId,
    packets: u32,
    /// Their size as UDP payload.
    bytes: u32,
    content: Content,
}

impl StreamFlight {
    const fn close(connection_id: ConnectionId) -> Self {
        Self { connection_id, packets: 1, bytes: tcp::SEGMENT_OVERHEAD_BYTES as u32, content: Content::Close }
    }
}

#[derive(Clone, Debug)]
enum Content {
    /// The client opens a connection.
    Hello,
    /// The server accepts it, and the client confirms.
    Welcome,
    Confirm,
    /// The last burst of a message has the message.
    Data {
        /// The number of the burst.
        number: u32,
        /// Whether some of its packets were lost before.
        is_repeated: bool,
        message: Option<SentMessage>,
    },
    /// The number of segments that have arrived so far, and the number of equal acknowledgements that could replace this one.
    Acknowledgement(u64, u32),
    /// The receiver's downlink or CPU had no room for these segments.
    Lost(Box<StreamFlight>),
    /// The sender has closed the connection, or does not know it.
    Close,
}

struct Departure {
    to: NodeId,
    segments: StreamFlight,
    /// Packets to send now, and their size as UDP payload. A retransmission has only those that were lost.
    packets: usize,
    bytes: usize,
    /// The part of `bytes` that belongs to a message and is sent for the first time.
    message_bytes: usize,
    /// Number of earlier attempts.
    tries: u32,
}

impl ConnectionModel for TcpStreams {
    type End = End;
    type Queued = QueuedMessage;

    fn new(_generation: Generation, _port: u16) -> Self {
        Self { ready: VecDeque::new(), next_turn: None, delayed_departures: DelayQueue::new() }
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.delayed_departures.next_at().into_iter().chain(self.next_turn).min()
    }

    fn queue(node: &mut StreamNode, now: Time, sent: OutgoingMessage) -> QueuedMessage {
        let OutgoingMessage { cause, sizes, message, .. } = sent;
        let is_urgent = node.protocol.is_urgent(&message);
        QueuedMessage { cause, sizes, message, is_urgent, since: now, turns: Duration::ZERO }
    }

    fn hand_over(node: &mut StreamNode, now: Time, connection_id: ConnectionId, queued: QueuedMessage) {
        node.hand_over(now, connection_id, queued);
    }

    fn control(node: &mut StreamNode, now: Time, to: NodeId, connection_id: ConnectionId, control: Control) {
        let (at, content, size) = match control {
            Control::Hello => (now, Content::Hello, FlightSize::one_packet(tcp::HELLO_BYTES)),
            Control::Welcome => {
                let round_trip = TcpTimeouts::for_path(node.model.network.path(node.me, to)).round_trip;
                (now + round_trip * SECURITY_ROUND_TRIPS, Content::Welcome, SECURITY_HANDSHAKE)
            }
            Control::Confirm => (now, Content::Confirm, SECURITY_HANDSHAKE),
            Control::Refusal | Control::Close | Control::Unknown => {
                (now, Content::Close, FlightSize::one_packet(0))
            }
        };
        node.send_segments(at, to, connection_id, content, size);
    }

    /// Ends connections whose peer does not answer.
    fn expire(node: &mut StreamNode, now: Time) {
        node.expire(now);
    }
}

impl Simulated for StreamNode {
    type Packet = StreamFlight;

    const SIMULATES_EVERY_PACKET: bool = false;

    fn shortcut_counters(template: &Template) -> Option<&ShortcutCounters> {
        Some(&template.model.shortcut_counters)
    }

    fn shortcut(&mut self) -> Option<&mut Shortcut> {
        Some(&mut self.shortcut)
    }

    fn volume(segments: &Self::Packet) -> Option<Volume> {
        Some(Volume { packets: segments.packets, bytes: segments.bytes })
    }

    fn notice_of_loss(segments: Self::Packet, _volume: Volume) -> Option<Self::Packet> {
        let connection_id = segments.connection_id;
        Some(StreamFlight { connection_id, packets: 0, bytes: 0, content: Content::Lost(Box::new(segments)) })
    }

    fn resets(&self) -> Vec<(NodeId, Self::Packet)> {
        self.ends.iter().map(|(connection_id, end)| (end.peer, StreamFlight::close(*connection_id))).collect()
    }

    fn refusal(segments: &Self::Packet, _moves: u16) -> Option<Self::Packet> {
        let has_answer = !matches!(segments.content, Content::Close | Content::Lost(_));
        has_answer.then(|| StreamFlight::close(segments.connection_id))
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, segments: Self::Packet) {
        if let Content::Lost(segments) = segments.content {
            let lost = FlightSize { packets: segments.packets as usize, bytes: segments.bytes as usize };
            return self.repeat(now, from, *segments, lost, lost.packets, 0);
        }
        // A duplicate is a single packet, even if its message has several.
        self.traffic_counters.packets_received += 1;
        let connection_id = segments.connection_id;
        match segments.content {
            // The connection exists already, so this Hello is a duplicate.
            Content::Hello if self.ends.contains_key(&connection_id) => {}
            Content::Hello => self.accept(now, from, connection_id),
            Content::Welcome => {
                if self.handle_welcome(now, connection_id) {
                    self.traffic_counters.packets_received += u64::from(segments.packets) - 1;
                }
            }
            Content::Close => self.end_lost(now, connection_id),
            Content::Confirm => {
                self.traffic_counters.packets_received += u64::from(segments.packets) - 1;
                self.establish(now, from, connection_id);
            }
            Content::Acknowledgement(segments, _) => self.acknowledged(now, connection_id, segments),
            Content::Lost(_) => {}
            Content::Data { number, is_repeated, message } => {
                if self.establish(now, from, connection_id) {
                    self.receive_data(now, connection_id, (number, segments.packets, is_repeated), message);
                }
            }
        }
        self.serve_links(now);
        // The node answers each packet before it reads the next one, even if both arrive at the same time.
        self.serve_protocol(now);
    }

    fn buffer_outputs(&mut self) {
        self.take_requests();
    }

    fn poll_event(&mut self) -> Option<(Event, Option<TransitTimes>)> {
        self.next_event()
    }

    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Self::Packet>) {
        loop {
            self.serve_protocol(now);
            let mut is_done = !self.serve_links(now) && !self.take_turns(now, outbox);
            while let Some(departure) = self.transport.delayed_departures.pop_due(now) {
                self.depart(now, departure, outbox);
                is_done = false;
            }
            if is_done {
                break;
            }
        }
    }
}

impl StreamNode {
    /// Acknowledges every second segment. Only the last acknowledgement is simulated as an event.
    fn acknowledge(&mut self, now: Time, to: NodeId, connection_id: ConnectionId, segments: u32, total: u64) {
        let others = segments.div_ceil(2) - 1;
        tcp::count_segments(&mut self.shortcut, &mut self.traffic_counters, to, others);
        self.send_segments(
            now,
            to,
            connection_id,
            Content::Acknowledgement(total, others),
            FlightSize::one_packet(0),
        );
    }

    fn receive_data(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        (number, packets, is_repeated): (u32, u32, bool),
        message: Option<SentMessage>,
    ) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let peer = end.peer;
        let is_new = end.is_new(number);
        if !is_new {
            return;
        }
        self.traffic_counters.packets_received += u64::from(packets) - 1;
        end.segments_received += u64::from(packets);
        let total = end.segments_received;
        let Some(messages) = end.reorder(number, message) else {
            return self.abort(now, connection_id, CloseReason::Violation);
        };
        self.acknowledge(now, peer, connection_id, packets, total);
        self.links.received(now, peer);
        let path = self.model.network.path(peer, self.me);
        for message in messages {
            self.times = Some(message.times(now, path.latency + path.jitter, is_repeated));
            self.protocol.handle_message(now, peer, message.message);
            self.take_requests();
        }
        self.times = None;
    }

    /// Ends connections whose peer does not answer.
    fn expire(&mut self, now: Time) {
        let answered_within = self.protocol.stream_limits().answered_within;
        let mut expired = Vec::new();
        let mut probed = Vec::new();
        let mut next = None::<Time>;
        for (connection_id, end) in &mut self.ends {
            let until = match end.stage {
                Stage::Accepted(until) => Some(until),
                _ => end.unanswered_since.map(|since| since + answered_within),
            };
            if until.is_some_and(|until| until <= now) {
                expired.push(*connection_id);
                continue;
            }
            if let Some(since) = end.unanswered_since
                && end.probe_at.is_some_and(|at| at <= now)
            {
                end.probe_at = Some(now + (now - since));
                probed.push((end.peer, *connection_id));
            }
            next = [next, until, end.probe_at].into_iter().flatten().min();
        }
        for (peer, connection_id) in probed {
            // A peer that does not know the connection closes it.
            self.send_segments(now, peer, connection_id, Content::Confirm, FlightSize::one_packet(0));
        }
        self.wake = next;
        for connection_id in expired {
            self.end_lost(now, connection_id);
        }
    }
}
