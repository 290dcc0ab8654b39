//! The send path of a [`MessageNode`]: packetization, loss detection and retransmission.
//!
//! A flight is a group of packets to one peer that is simulated as a single event.

use std::{collections::VecDeque, time::Duration};

use rumormill_net::CloseReason;
use rumormill_protocol::{BACKLOG_BYTES, NodeId, Time};

use super::{
    connection_state::{HandshakeState, OutgoingMessage, Retransmission},
    cost,
    flight::{ControlPacket, FlightContent, LostFlight, MessageFlight},
    node::MessageNode,
};
use crate::{
    host::Outbox,
    packet::{FlightSize, TrafficVolume, UndeliveredFlight},
    transport::connection_id::ConnectionId,
};

/// A batch of messages to send on one connection.
struct Flush {
    /// The messages, with datagrams first.
    messages: Vec<OutgoingMessage>,
    /// Number of datagrams.
    datagrams: usize,
}

impl MessageNode {
    /// Sends everything that is pending.
    pub(super) fn send_all(&mut self, now: Time, outbox: &mut Outbox<'_, MessageFlight>) {
        // Handshake packets go first, so that the peer knows a connection before its messages arrive.
        for (to, connection_id, control) in std::mem::take(&mut self.pending_control) {
            self.send_control(to, connection_id, control, outbox);
        }

        while let Some((connection_id, flight)) = self.lost.pop_due(now) {
            self.retransmit(now, connection_id, flight, outbox);
        }

        let mut dirty = std::mem::take(&mut self.dirty);
        for connection_id in dirty.drain(..) {
            self.flush(now, connection_id, outbox);
        }
        self.dirty = dirty;

        for (to, bytes) in self.acks.drain(..) {
            if outbox.consume_capacity(to, bytes) {
                self.traffic_counters.packets += 1;
                self.traffic_counters.quic_bytes += bytes as u64;
                self.traffic_counters.ack_bytes += bytes as u64;
                self.elided.receive(to, 1, bytes as u64);
            }
        }

        outbox.interleave();
    }

    /// Schedules a dropped flight for retransmission, or closes the connection if its backlog overflows.
    pub(super) fn retransmit_after(
        &mut self,
        now: Time,
        wait: Duration,
        connection_id: ConnectionId,
        flight: LostFlight,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        conn.lost_bytes += flight.volume.bytes as usize;
        if conn.lost_bytes > BACKLOG_BYTES {
            self.abort(now, connection_id, CloseReason::Overflow);
        } else {
            self.lost.push(now + wait, (connection_id, flight));
        }
    }

    /// Retransmits a flight that its receiver dropped.
    fn retransmit(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        flight: LostFlight,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        let LostFlight { volume, sequence, messages, failures } = flight;
        let TrafficVolume { packets, bytes } = volume;

        conn.lost_bytes -= bytes as usize;
        conn.number += 1;
        conn.record_sent(now);
        self.traffic_counters.packets += u64::from(packets);
        self.traffic_counters.quic_bytes += u64::from(bytes);

        let number = conn.number;
        let content = FlightContent::Data { number, packets, datagrams: 0, sequence, failures, messages };
        let sent = outbox.send(
            conn.peer,
            packets as usize,
            bytes as usize,
            MessageFlight { connection_id, content },
        );
        if let Err(UndeliveredFlight { flight, .. }) = sent
            && let FlightContent::Data { messages, .. } = flight.content
        {
            let wait = self.model.timeouts(self.me, conn.peer).backed_off(failures);
            let failures = failures + 1;
            let flight = LostFlight { volume, sequence, messages, failures };
            self.retransmit_after(now, wait, connection_id, flight);
        }
    }

    fn send_control(
        &mut self,
        to: NodeId,
        connection_id: ConnectionId,
        control: ControlPacket,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let mut is_handshake = true;
        let (FlightSize { packets, bytes }, content) = match control {
            ControlPacket::Initial => {
                let Some(address) = self.directory.address(to) else { return };
                (cost::CLIENT_INITIAL, FlightContent::Initial { port: address.port() })
            }
            ControlPacket::ServerHandshake => (cost::SERVER_HANDSHAKE, FlightContent::ServerHandshake),
            ControlPacket::Refusal => (cost::CONNECTION_REFUSED, FlightContent::Refusal),
            ControlPacket::ClientHandshake => {
                let Some(conn) = self.connections.get_mut(&connection_id) else { return };
                conn.number += 1;
                let number = conn.number;
                let messages = Vec::new();
                (
                    cost::CLIENT_HANDSHAKE,
                    FlightContent::Data {
                        number,
                        packets: 0,
                        datagrams: 0,
                        sequence: 0,
                        failures: 0,
                        messages,
                    },
                )
            }
            ControlPacket::Close => {
                is_handshake = false;
                (FlightSize::one_packet(cost::CLOSE_PACKET_BYTES), FlightContent::Close)
            }
            ControlPacket::StatelessReset => {
                is_handshake = false;
                (FlightSize::one_packet(cost::RESET_PACKET_BYTES), FlightContent::StatelessReset)
            }
        };

        let sent = bytes as u64;
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += sent;
        if is_handshake {
            self.traffic_counters.handshake_bytes += if control == ControlPacket::ClientHandshake {
                cost::CLIENT_HANDSHAKE_FIRST_PACKET_BYTES as u64
            } else {
                sent
            };
        } else {
            self.traffic_counters.close_bytes += sent;
        }

        // The client retransmits lost handshake packets after a timeout.
        let _ = outbox.send(to, packets, bytes, MessageFlight { connection_id, content });
    }

    /// Sends a connection's pending ACKs, datagrams and stream messages.
    fn flush(&mut self, now: Time, connection_id: ConnectionId, outbox: &mut Outbox<'_, MessageFlight>) {
        let Some(conn) =
            self.connections.get_mut(&connection_id).filter(|conn| conn.stage == HandshakeState::Up)
        else {
            return;
        };

        let mut flush = Flush::from_messages(std::mem::take(&mut conn.outgoing));
        let ack_delay = self.model.links.ack_delay;
        if let Some(bytes) = conn.overdue_ack_bytes(now, ack_delay) {
            conn.record_separate_ack(ack_delay);
            self.acks.push((conn.peer, bytes));
        }

        if conn.stall.is_some() {
            self.detect_loss(now, connection_id, !flush.is_empty(), outbox);
            let mut stream = flush.messages.split_off(flush.datagrams);
            if !self.continue_stall(now, connection_id, &mut stream, outbox) {
                return self.abort(now, connection_id, CloseReason::Overflow);
            }
            flush.messages.append(&mut stream);
        }

        self.send_now(now, connection_id, flush, outbox);
    }

    fn send_now(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        flush: Flush,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        if flush.is_empty() {
            if conn.needs_keep_alive(now, self.model.idle_timeout) {
                let bytes = conn.send_keep_alive(now);
                self.traffic_counters.packets += 1;
                self.traffic_counters.quic_bytes += bytes as u64;
                self.traffic_counters.ack_bytes += bytes as u64;
                // ACKs are never retransmitted.
                let _ = outbox.send(
                    conn.peer,
                    1,
                    bytes,
                    MessageFlight { connection_id, content: FlightContent::Ack },
                );
            } else if conn.acknowledges_now() {
                self.acks.push((conn.peer, conn.send_separate_ack(now)));
            }
            return;
        }

        let mut ack_frame = conn.take_ack_frame(now, self.model.timeouts(self.me, conn.peer));
        conn.record_sent(now);
        let frames = ack_frame + flush.frames(conn.offset);
        if frames <= cost::FRAME_CAPACITY_BYTES {
            self.send_flight(
                now,
                connection_id,
                flush,
                FlightSize::one_packet(frames + cost::PACKET_OVERHEAD_BYTES),
                outbox,
            );
            return;
        }

        // The batch needs several packets, so datagrams and stream data travel separately.
        let mut datagrams = flush.messages;
        let stream = Flush { messages: datagrams.split_off(flush.datagrams), datagrams: 0 };
        for messages in pack_datagrams(datagrams, ack_frame) {
            let packet = Flush { datagrams: messages.len(), messages };
            let bytes =
                cost::PACKET_OVERHEAD_BYTES + packet.datagram_frames() + std::mem::take(&mut ack_frame);
            self.send_flight(now, connection_id, packet, FlightSize::one_packet(bytes), outbox);
        }
        if stream.is_empty() {
            return;
        }

        let Some(conn) = self.connections.get(&connection_id) else { return };
        let size = cost::stream_packets(conn.offset, stream.stream_bytes(), ack_frame);
        self.send_flight(now, connection_id, stream, size, outbox);
    }

    fn send_flight(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        flush: Flush,
        FlightSize { packets, bytes }: FlightSize,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        conn.number += 1;
        conn.offset += flush.stream_bytes() as u64;
        for queued in &flush.messages {
            self.traffic_counters.message(queued.category, queued.sizes);
            // That counted one message, but a bundle stands for several.
            self.traffic_counters.messages[queued.category.index()] +=
                queued.message.message_count() as u64 - 1;
        }

        let datagrams = flush.datagrams;
        let has_stream = datagrams < flush.messages.len();
        conn.sequence = conn.sequence.wrapping_add(u32::from(has_stream));
        let content = FlightContent::Data {
            number: conn.number,
            // HANDSHAKE_DONE has no flight of its own, but the peer has to acknowledge it too.
            packets: packets as u32 + u32::from(std::mem::take(&mut conn.confirms_handshake)),
            datagrams: datagrams as u32,
            sequence: conn.sequence,
            failures: 0,
            messages: flush.messages.into_iter().map(|queued| queued.message).collect(),
        };

        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        let sent = outbox.send(conn.peer, packets, bytes, MessageFlight { connection_id, content });
        let Err(UndeliveredFlight { lost, uplink_drops, flight }) = sent else { return };

        let timeouts = self.model.timeouts(self.me, conn.peer);
        // If part of the flight arrived, its ACK reveals the loss.
        let is_revealed = uplink_drops == 0 && lost < packets;
        let retransmit_at = now + if is_revealed { timeouts.ack_round_trip } else { timeouts.probe_timeout };
        let is_detected = is_revealed || uplink_drops > 0;

        // If the rate limit dropped the packets, it would also drop probes. `detect_loss` sends some of them.
        let simulated_probes = if has_stream && !is_detected { cost::PROBES } else { 0 };
        let probes = ((lost - uplink_drops) * cost::PACKETS_PER_LOSS - simulated_probes) as u64;
        let probe_bytes = probes * cost::PROBE_PACKET_BYTES as u64;
        self.elided.send(&mut self.traffic_counters, conn.peer, probes, probe_bytes);

        // QUIC only retransmits stream data. A flight arrives whole or not at all, so we hold back all of its
        // stream messages, but only charge for resending the lost packets. There is no earlier stall to overwrite,
        // because `continue_stall` keeps stream messages from getting here during one.
        let FlightContent::Data { mut messages, .. } = flight.content else { return };
        if !has_stream {
            return;
        }
        let messages = messages.split_off(datagrams);
        conn.stall = Some(Box::new(Retransmission {
            retransmit_at,
            is_detected,
            failures: 0,
            lost: FlightSize { packets: lost, bytes: bytes / packets * lost },
            messages,
            packets: packets as u32,
            queued: VecDeque::new(),
            queued_bytes: 0,
        }));
        self.wake_by(retransmit_at);
    }

    /// Sends probes for a stalled stream.
    ///
    /// quinn only retransmits data once a later packet has been acknowledged (RFC 9002, section 6.1).
    /// That packet is either a timeout probe or carries new messages that fit in the congestion window.
    fn detect_loss(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        has_messages: bool,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        let Some(stall) = conn.stall.as_mut().filter(|stall| !stall.is_detected) else { return };

        let is_timeout = stall.retransmit_at <= now;
        let in_flight_bytes =
            stall.lost.bytes + stall.queued_bytes + stall.queued.len() * cost::PROBE_PACKET_BYTES;
        let sends_messages = has_messages && in_flight_bytes < cost::INITIAL_WINDOW_BYTES;
        if !is_timeout && !sends_messages {
            return;
        }

        for _ in 0..if is_timeout { cost::PROBES } else { 1 } {
            self.traffic_counters.packets += 1;
            self.traffic_counters.quic_bytes += cost::PROBE_PACKET_BYTES as u64;
            let probe = MessageFlight { connection_id, content: FlightContent::Probe };
            stall.is_detected |= outbox.send(conn.peer, 1, cost::PROBE_PACKET_BYTES, probe).is_ok();
        }

        stall.failures = if stall.is_detected { 0 } else { stall.failures + u32::from(is_timeout) };
        let timeouts = self.model.timeouts(self.me, conn.peer);
        let retransmit_at =
            now + if stall.is_detected { timeouts.round_trip } else { timeouts.until_probes(stall.failures) };
        stall.retransmit_at = retransmit_at;
        conn.record_sent(now);
        self.wake_by(retransmit_at);
    }

    /// Queues messages behind a stalled stream and retransmits the lost data when due. Returns `false`
    /// if the backlog overflows.
    fn continue_stall(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        messages: &mut Vec<OutgoingMessage>,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) -> bool {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return true };
        let Some(mut stall) = conn.stall.take() else { return true };

        stall.queued_bytes += messages.iter().map(|queued| queued.sizes.compressed).sum::<usize>();
        stall.queued.extend(messages.drain(..));
        if stall.queued_bytes > BACKLOG_BYTES {
            return false;
        }

        if stall.retransmit_at > now {
            conn.stall = Some(stall);
            return true;
        }

        // The loss has been detected by now. Otherwise, `detect_loss` would have just postponed `retransmit_at`.
        let FlightSize { packets, bytes } = stall.lost;
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        conn.number += 1;
        conn.record_sent(now);

        // The new number gets the flight past the peer's duplicate check. `sequence` is still that of the lost
        // flight, because no stream data has been sent since.
        let content = FlightContent::Data {
            number: conn.number,
            packets: stall.packets,
            datagrams: 0,
            sequence: conn.sequence,
            failures: 0,
            messages: std::mem::take(&mut stall.messages),
        };

        match outbox.send(conn.peer, packets, bytes, MessageFlight { connection_id, content }) {
            // Release the messages that were queued behind the lost flight.
            Ok(()) => messages.extend(stall.queued),
            Err(UndeliveredFlight { lost, uplink_drops, flight }) => {
                let FlightContent::Data { messages, .. } = flight.content else { return true };
                // As in `send_flight`, we skip the probes if our own queue dropped packets, and just back off.
                // After a loss in the network, `detect_loss` takes over again and counts the failures itself.
                stall.is_detected = uplink_drops > 0;
                stall.failures += u32::from(stall.is_detected);
                stall.retransmit_at =
                    now + self.model.timeouts(self.me, conn.peer).backed_off(stall.failures);
                stall.lost = FlightSize { packets: lost, bytes: bytes / packets * lost };
                stall.messages = messages;
                let retransmit_at = stall.retransmit_at;
                conn.stall = Some(stall);
                self.wake_by(retransmit_at);
            }
        }
        true
    }
}

impl Flush {
    fn from_messages(mut messages: Vec<OutgoingMessage>) -> Self {
        messages.sort_by_key(|queued| !queued.is_datagram());
        let datagrams = messages.partition_point(OutgoingMessage::is_datagram);
        Self { messages, datagrams }
    }

    const fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    fn datagram_frames(&self) -> usize {
        let datagrams = self.messages[..self.datagrams].iter();
        datagrams.map(|queued| cost::datagram_frame(queued.sizes.compressed)).sum()
    }

    fn stream_bytes(&self) -> usize {
        self.messages[self.datagrams..].iter().map(|queued| cost::framed(queued.sizes.compressed)).sum()
    }

    /// The size of all frames in a single packet.
    fn frames(&self, offset: u64) -> usize {
        let bytes = self.stream_bytes();
        let stream = if bytes == 0 { 0 } else { cost::stream_header(offset, bytes) + bytes };
        self.datagram_frames() + stream
    }
}

/// Packs datagrams into packets in order, leaving space for an ACK frame in the first.
fn pack_datagrams(messages: Vec<OutgoingMessage>, ack_frame: usize) -> Vec<Vec<OutgoingMessage>> {
    let mut packets: Vec<Vec<OutgoingMessage>> = Vec::new();
    let mut remaining = 0;
    for queued in messages {
        let size = cost::datagram_frame(queued.sizes.compressed);
        if size > remaining {
            remaining = cost::FRAME_CAPACITY_BYTES - if packets.is_empty() { ack_frame } else { 0 };
            packets.push(Vec::new());
        }
        remaining -= size;
        if let Some(packet) = packets.last_mut() {
            packet.push(queued);
        }
    }
    packets
}
