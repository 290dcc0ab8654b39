//! Sending: messages wait for their turn, leave in bursts, and leave again if packets are lost.

use std::{collections::VecDeque, time::Duration};

use rumormill_net::{Carrier, CloseReason};
use rumormill_protocol::{NodeId, Time, varint_len};

use super::{
    Content, Departure, StreamFlight, StreamNode,
    end::{Partial, QueuedMessage, SentMessage},
};
use crate::{
    connection_id::ConnectionId,
    connections::Stage,
    simulated::{FlightSize, Outbox, Undelivered},
    tcp::{self, TcpTimeouts},
};

/// A node probes a silent peer after this time, and again whenever the silence has doubled. A restarted peer does not
/// know the connection, and closes it.
const SILENCE_PROBE_DELAY: Duration = Duration::from_secs(1);

/// Noise and Yamux add a tag, a length and a header to each frame. Yamux splits messages into frames of at most 16 KiB.
const FRAME_OVERHEAD_BYTES: usize = 16 + 2 + 12;
const FRAME_BYTES: usize = 16 * 1_024;

/// Connections take turns to send this many segments, if the sender has a rate limit.
const SEGMENTS_PER_TURN: usize = 16;

/// Maximum number of attempts to tell a peer that a connection has ended (`tcp_orphan_retries`).
const CLOSE_TRIES_MAX: u32 = 8;

impl StreamNode {
    pub(super) fn hand_over(&mut self, now: Time, connection_id: ConnectionId, queued: QueuedMessage) {
        let queue_length = self.protocol.stream_limits().queue_length;
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let is_queued = end.try_enqueue(queued, queue_length);
        if !is_queued {
            self.dropped += 1;
        }
        if end.waiting_bytes > self.model.links.backlog_bytes() {
            self.abort(now, connection_id, CloseReason::Overflow);
        } else {
            self.write(now, connection_id);
        }
    }

    /// Writes messages from the node's queue to a connection, as long as its buffers have room.
    pub(super) fn write(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        while let Some(queued) = end.queued() {
            if !self.protocol.still_sends(end.peer, &queued.message, now - queued.since) {
                // Count the message as dropped only if its age is the reason, and not because the peer does not want it.
                let has_expired = self.protocol.still_sends(end.peer, &queued.message, Duration::ZERO);
                if has_expired {
                    self.dropped += 1;
                }
                end.drop_queued();
            } else if end.has_room() {
                end.write();
            } else {
                break;
            }
        }
        self.queue(connection_id);
    }

    /// Lets a connection take its turn to send.
    pub(super) fn queue(&mut self, connection_id: ConnectionId) {
        if let Some(end) = self.ends.get_mut(&connection_id).filter(|end| !end.is_queued) {
            end.is_queued = true;
            self.transport.ready.push_back(connection_id);
        }
    }

    /// Sends the next bursts of all connections, as far as the sender's rate allows. Returns whether anything was sent.
    pub(super) fn take_turns(&mut self, now: Time, outbox: &mut Outbox<'_, StreamFlight>) -> bool {
        let mut waiting = VecDeque::new();
        let mut any = false;
        self.transport.next_turn = None;
        while let Some(connection_id) = self.transport.ready.pop_front() {
            let Some(end) = self.ends.get_mut(&connection_id) else { continue };
            let busy_for = outbox.busy_for(end.peer);
            if let Some(wait) = busy_for.filter(|wait| !wait.is_zero()) {
                end.turn_since.get_or_insert(now);
                let turn = now + wait;
                self.transport.next_turn = Some(self.transport.next_turn.map_or(turn, |next| next.min(turn)));
                waiting.push_back(connection_id);
                continue;
            }
            end.is_queued = false;
            end.turns += end.turn_since.take().map_or(Duration::ZERO, |since| now - since);
            let segments_max = if busy_for.is_some() { SEGMENTS_PER_TURN } else { usize::MAX };
            if let Some(burst) = self.next_burst(now, connection_id, segments_max) {
                self.depart(now, burst, outbox);
                self.queue(connection_id);
                any = true;
            }
        }
        self.transport.ready = waiting;
        any
    }

    /// Takes the next segments of a connection, as many as its window allows.
    pub(super) fn next_burst(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        segments_max: usize,
    ) -> Option<Departure> {
        let end = self.ends.get_mut(&connection_id).filter(|end| end.stage == Stage::Up)?;
        let to = end.peer;
        if end.partial.is_none() {
            let queued = end.pop_message()?;
            let framed = varint_len(queued.sizes.compressed as u64) + queued.sizes.compressed;
            let bytes = framed + framed.div_ceil(FRAME_BYTES) * FRAME_OVERHEAD_BYTES;
            self.traffic_counters.begin_message(queued.cause, queued.sizes);
            let segments = bytes.div_ceil(tcp::SEGMENT_BYTES);
            let uncounted = queued.sizes.compressed;
            end.partial = Some(Partial { queued, segments, bytes, uncounted });
        }
        let timeouts = TcpTimeouts::for_path(self.model.network.path(self.me, to));
        let packets = end.flow.update_sendable_segments(now, timeouts.retransmission()).min(segments_max);
        if packets == 0 {
            return None;
        }
        let partial = end.partial.as_mut()?;
        let payload = partial.bytes.min(packets * tcp::SEGMENT_BYTES);
        let message_bytes = partial.uncounted.min(payload);
        partial.uncounted -= message_bytes;
        self.traffic_counters.message_part(partial.queued.cause, message_bytes);
        let (packets, message) = if packets < partial.segments {
            partial.segments -= packets;
            partial.bytes -= payload;
            (packets, None)
        } else {
            let Partial { queued, segments, .. } = end.partial.take()?;
            let turns = end.turns - queued.turns;
            let message = queued.message;
            let is_throttled = end.flow.has_lost();
            let message = SentMessage { message, since: queued.since, left: now, turns, is_throttled };
            (segments, Some(message))
        };
        end.flow.record_sent(now, packets);
        end.sent += 1;
        let since = *end.unanswered_since.get_or_insert(now);
        let probe_at = *end.probe_at.get_or_insert(now + SILENCE_PROBE_DELAY);
        let bytes = payload + packets * tcp::SEGMENT_OVERHEAD_BYTES;
        let segments = StreamFlight {
            connection_id,
            packets: packets as u32,
            bytes: bytes as u32,
            content: Content::Data { number: end.sent, is_repeated: false, message },
        };
        self.wake_by(probe_at.min(since + self.protocol.stream_limits().answered_within));
        Some(Departure { to, segments, packets, bytes, message_bytes, tries: 0 })
    }

    /// Sends segments without a message.
    pub(super) fn send_segments(
        &mut self,
        at: Time,
        to: NodeId,
        connection_id: ConnectionId,
        content: Content,
        FlightSize { packets, bytes: payload }: FlightSize,
    ) {
        let bytes = payload + packets * tcp::SEGMENT_OVERHEAD_BYTES;
        let segments = StreamFlight { connection_id, packets: packets as u32, bytes: bytes as u32, content };
        let departure = Departure { to, segments, packets, bytes, message_bytes: 0, tries: 0 };
        self.transport.delayed_departures.push(at, departure);
    }

    pub(super) fn depart(&mut self, now: Time, departure: Departure, outbox: &mut Outbox<'_, StreamFlight>) {
        let Departure { to, segments, packets, bytes, message_bytes, tries } = departure;
        // The connection has ended in the meantime.
        if !matches!(segments.content, Content::Close) && !self.ends.contains_key(&segments.connection_id) {
            return;
        }
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        self.traffic_counters.tcp_packets += packets as u64;
        self.traffic_counters.tcp_bytes += bytes as u64;
        self.traffic_counters.tcp_overhead_bytes += (bytes - message_bytes) as u64;
        let sent = outbox.send_over(Carrier::Tcp, to, packets, bytes, segments);
        if let Err(Undelivered { lost, flight, .. }) = sent {
            self.repeat(
                now,
                to,
                flight,
                FlightSize { packets: lost, bytes: lost * (bytes / packets) },
                packets,
                tries,
            );
        }
    }

    /// Sends lost segments again after TCP has noticed the loss. `lost` has their number and size, and `packets` is
    /// the number of all segments that were sent together.
    pub(super) fn repeat(
        &mut self,
        now: Time,
        to: NodeId,
        mut flight: StreamFlight,
        lost: FlightSize,
        packets: usize,
        tries: u32,
    ) {
        let connection_id = flight.connection_id;
        let is_data = matches!(flight.content, Content::Data { .. });
        if tries > CLOSE_TRIES_MAX && !self.ends.contains_key(&connection_id) {
            return;
        }
        let timeouts = TcpTimeouts::for_path(self.model.network.path(self.me, to));
        let is_handshake = matches!(flight.content, Content::Hello | Content::Welcome | Content::Confirm);
        // TCP notices a loss sooner if enough segments follow it (fast retransmit), so count them.
        let mut followed_by = packets;
        let mut again = None;
        if let Content::Acknowledgement(_, others) = &mut flight.content
            && *others > 0
        {
            *others -= 1;
            again = Some(now);
        } else if is_data && let Some(end) = self.ends.get_mut(&connection_id) {
            followed_by += end.waiting_segments();
            if tries == 0 {
                end.flow.lose(TcpTimeouts::is_revealed(followed_by));
            }
        }
        let again = again.unwrap_or_else(|| now + timeouts.repeats_after(is_handshake, followed_by, tries));
        if let Content::Data { is_repeated, .. } = &mut flight.content {
            *is_repeated = true;
        }
        let rest = Departure {
            to,
            segments: flight,
            packets: lost.packets,
            bytes: lost.bytes,
            message_bytes: 0,
            tries: tries + 1,
        };
        self.transport.delayed_departures.push(again, rest);
    }

    pub(super) fn acknowledged(&mut self, now: Time, connection_id: ConnectionId, total: u64) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        end.flow.acknowledge(total);
        end.unanswered_since = end.flow.is_waiting().then_some(now);
        end.probe_at = end.unanswered_since.map(|since| since + SILENCE_PROBE_DELAY);
        self.write(now, connection_id);
    }
}
