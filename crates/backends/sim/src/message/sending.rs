use std::{collections::VecDeque, time::Duration};

use rumormill_net::CloseReason;
use rumormill_protocol::{BACKLOG_BYTES, NodeId, Time};

use super::{
    connection_state::Retransmission,
    connections::{Control, OutgoingMessage, Stage},
    cost,
    flight::{FlightContent, LostFlight, MessageFlight},
    node::MessageNode,
};
use crate::{
    connection_id::ConnectionId,
    simulated::{FlightSize, Outbox, Undelivered, Volume},
};

/// Messages that are sent together. Datagrams are first.
struct Flush {
    /// The messages, with datagrams first.
    messages: Vec<OutgoingMessage>,
    /// Number of datagrams.
    datagrams: usize,
}

impl MessageNode {
    /// Sends everything that waits.
    pub(super) fn send_all(&mut self, now: Time, outbox: &mut Outbox<'_, MessageFlight>) {
        // Handshake packets are first, because the peer must know the connection before its messages arrive.
        for (to, connection_id, answer) in std::mem::take(&mut self.answers) {
            self.send_control(to, connection_id, answer, outbox);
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
            if outbox.occupy(to, bytes) {
                self.traffic_counters.packets += 1;
                self.traffic_counters.quic_bytes += bytes as u64;
                self.traffic_counters.ack_bytes += bytes as u64;
                self.elided.receive(to, 1, bytes as u64);
            }
        }
        outbox.interleave();
    }

    /// Sends a flight that was lost at its receiver again after `wait`. Closes the connection if too many wait.
    pub(super) fn retransmit_after(
        &mut self,
        now: Time,
        wait: Duration,
        connection_id: ConnectionId,
        mut flight: LostFlight,
    ) {
        flight.delayed += wait;
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        end.lost_bytes += flight.volume.bytes as usize;
        if end.lost_bytes > BACKLOG_BYTES {
            self.abort(now, connection_id, CloseReason::Overflow);
        } else {
            self.lost.push(now + wait, (connection_id, flight));
        }
    }

    /// Sends a flight again that was lost at its receiver.
    fn retransmit(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        flight: LostFlight,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let LostFlight { volume, sequence, messages, failures, delayed } = flight;
        let Volume { packets, bytes } = volume;
        end.lost_bytes -= bytes as usize;
        end.number += 1;
        end.record_sent(now);
        self.traffic_counters.packets += u64::from(packets);
        self.traffic_counters.quic_bytes += u64::from(bytes);
        let number = end.number;
        let content =
            FlightContent::Data { number, packets, datagrams: 0, sequence, failures, delayed, messages };
        let sent =
            outbox.send(end.peer, packets as usize, bytes as usize, MessageFlight { connection_id, content });
        if let Err(Undelivered { flight, .. }) = sent
            && let FlightContent::Data { messages, .. } = flight.content
        {
            let wait = self.model.timeouts(self.me, end.peer).backed_off(failures);
            let failures = failures + 1;
            let flight = LostFlight { volume, sequence, messages, failures, delayed };
            self.retransmit_after(now, wait, connection_id, flight);
        }
    }

    fn send_control(
        &mut self,
        to: NodeId,
        connection_id: ConnectionId,
        answer: Control,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let mut is_handshake = true;
        let (FlightSize { packets, bytes }, content) = match answer {
            Control::Hello => {
                let Some(address) = self.directory.address(to) else { return };
                (cost::CLIENT_INITIAL, FlightContent::Hello { port: address.port() })
            }
            Control::Welcome => (cost::SERVER_HANDSHAKE, FlightContent::Welcome),
            Control::Refusal => (cost::CONNECTION_REFUSED, FlightContent::Refusal),
            Control::Confirm => {
                let Some(end) = self.ends.get_mut(&connection_id) else { return };
                end.number += 1;
                let number = end.number;
                let messages = Vec::new();
                (
                    cost::CLIENT_HANDSHAKE,
                    FlightContent::Data {
                        number,
                        packets: 0,
                        datagrams: 0,
                        sequence: 0,
                        failures: 0,
                        delayed: Duration::ZERO,
                        messages,
                    },
                )
            }
            Control::Close => {
                is_handshake = false;
                (FlightSize::one_packet(cost::CLOSE_PACKET_BYTES), FlightContent::Close)
            }
            Control::Unknown => {
                is_handshake = false;
                (FlightSize::one_packet(cost::RESET_PACKET_BYTES), FlightContent::Unknown)
            }
        };
        let sent = bytes as u64;
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += sent;
        if is_handshake {
            self.traffic_counters.handshake_bytes += if answer == Control::Confirm {
                cost::CLIENT_HANDSHAKE_FIRST_PACKET_BYTES as u64
            } else {
                sent
            };
        } else {
            self.traffic_counters.close_bytes += sent;
        }
        // The client repeats lost handshake packets after a timeout.
        let _ = outbox.send(to, packets, bytes, MessageFlight { connection_id, content });
    }

    /// Sends the waiting data of one end: acknowledgements, datagrams and stream messages.
    fn flush(&mut self, now: Time, connection_id: ConnectionId, outbox: &mut Outbox<'_, MessageFlight>) {
        let Some(end) = self.ends.get_mut(&connection_id).filter(|end| end.stage == Stage::Up) else {
            return;
        };
        let mut flush = Flush::from_messages(std::mem::take(&mut end.outgoing));
        let ack_delay = self.model.links.ack_delay;
        if let Some(bytes) = end.overdue_ack_bytes(now, ack_delay) {
            end.record_separate_ack(ack_delay);
            self.acks.push((end.peer, bytes));
        }
        if end.stall.is_some() {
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
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        if flush.is_empty() {
            if end.needs_keep_alive(now, self.model.idle_timeout) {
                let bytes = end.send_keep_alive(now);
                self.traffic_counters.packets += 1;
                self.traffic_counters.quic_bytes += bytes as u64;
                self.traffic_counters.ack_bytes += bytes as u64;
                // Nobody repeats a lost acknowledgement.
                let _ = outbox.send(
                    end.peer,
                    1,
                    bytes,
                    MessageFlight { connection_id, content: FlightContent::Ack },
                );
            } else if end.acknowledges_now() {
                self.acks.push((end.peer, end.send_separate_ack(now)));
            }
            return;
        }
        let mut ack_frame = end.take_ack_frame(now, self.model.timeouts(self.me, end.peer));
        end.record_sent(now);
        let frames = ack_frame + flush.frames(end.offset);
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
        let Some(end) = self.ends.get(&connection_id) else { return };
        let size = cost::stream_packets(end.offset, stream.stream_bytes(), ack_frame);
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
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        end.number += 1;
        end.offset += flush.stream_bytes() as u64;
        for queued in &flush.messages {
            self.traffic_counters.message(queued.cause, queued.sizes);
        }
        let datagrams = flush.datagrams;
        let has_stream = datagrams < flush.messages.len();
        end.sequence = end.sequence.wrapping_add(u32::from(has_stream));
        let content = FlightContent::Data {
            number: end.number,
            packets: packets as u32 + u32::from(std::mem::take(&mut end.confirms_handshake)),
            datagrams: datagrams as u32,
            sequence: end.sequence,
            failures: 0,
            delayed: Duration::ZERO,
            messages: flush.messages.into_iter().map(|queued| queued.message).collect(),
        };
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        let sent = outbox.send(end.peer, packets, bytes, MessageFlight { connection_id, content });
        let Err(Undelivered { lost, uplink_drops, flight }) = sent else { return };
        let timeouts = self.model.timeouts(self.me, end.peer);
        // The acknowledgement of another packet of the flight reveals the loss.
        let is_revealed = uplink_drops == 0 && lost < packets;
        let retransmit_at = now + if is_revealed { timeouts.ack_round_trip } else { timeouts.probe_timeout };
        let is_detected = is_revealed || uplink_drops > 0;
        // If the rate limit dropped the packets, it would also drop probes. `detect_loss` sends some of them.
        let simulated_probes = if has_stream && !is_detected { cost::PROBES } else { 0 };
        let probes = ((lost - uplink_drops) * cost::PACKETS_PER_LOSS - simulated_probes) as u64;
        let probe_bytes = probes * cost::PROBE_PACKET_BYTES as u64;
        self.elided.send(&mut self.traffic_counters, end.peer, probes, probe_bytes);
        let FlightContent::Data { mut messages, .. } = flight.content else { return };
        if !has_stream {
            return;
        }
        let messages = messages.split_off(datagrams);
        end.stall = Some(Box::new(Retransmission {
            retransmit_at,
            since: now,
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

    /// Sends probes for a stalled stream. quinn repeats data only after the acknowledgement of a later packet has
    /// revealed its loss (RFC 9002, section 6.1). Such a packet follows a timeout, or has new messages for which the
    /// congestion window has room.
    fn detect_loss(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        has_messages: bool,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        let Some(stall) = end.stall.as_mut().filter(|stall| !stall.is_detected) else { return };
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
            stall.is_detected |= outbox.send(end.peer, 1, cost::PROBE_PACKET_BYTES, probe).is_ok();
        }
        stall.failures = if stall.is_detected { 0 } else { stall.failures + u32::from(is_timeout) };
        let timeouts = self.model.timeouts(self.me, end.peer);
        let retransmit_at =
            now + if stall.is_detected { timeouts.round_trip } else { timeouts.until_probes(stall.failures) };
        stall.retransmit_at = retransmit_at;
        end.record_sent(now);
        self.wake_by(retransmit_at);
    }

    /// Queues messages for a stalled stream, and retransmits lost data if it is time. Returns whether there
    /// is room.
    fn continue_stall(
        &mut self,
        now: Time,
        connection_id: ConnectionId,
        messages: &mut Vec<OutgoingMessage>,
        outbox: &mut Outbox<'_, MessageFlight>,
    ) -> bool {
        let Some(end) = self.ends.get_mut(&connection_id) else { return true };
        let Some(mut stall) = end.stall.take() else { return true };
        stall.queued_bytes += messages.iter().map(|queued| queued.sizes.compressed).sum::<usize>();
        stall.queued.extend(messages.drain(..));
        if stall.queued_bytes > BACKLOG_BYTES {
            return false;
        }
        if stall.retransmit_at > now {
            end.stall = Some(stall);
            return true;
        }
        let FlightSize { packets, bytes } = stall.lost;
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        end.number += 1;
        end.record_sent(now);
        let content = FlightContent::Data {
            number: end.number,
            packets: stall.packets,
            datagrams: 0,
            sequence: end.sequence,
            failures: 0,
            delayed: now - stall.since,
            messages: std::mem::take(&mut stall.messages),
        };
        match outbox.send(end.peer, packets, bytes, MessageFlight { connection_id, content }) {
            // The messages after the lost flight are next.
            Ok(()) => messages.extend(stall.queued),
            Err(Undelivered { lost, uplink_drops, flight }) => {
                let FlightContent::Data { messages, .. } = flight.content else { return true };
                stall.is_detected = uplink_drops > 0;
                stall.failures += u32::from(stall.is_detected);
                stall.retransmit_at = now + self.model.timeouts(self.me, end.peer).backed_off(stall.failures);
                stall.lost = FlightSize { packets: lost, bytes: bytes / packets * lost };
                stall.messages = messages;
                let retransmit_at = stall.retransmit_at;
                end.stall = Some(stall);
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

/// Distributes datagrams over packets in order. The first packet also has an ACK frame.
fn pack_datagrams(messages: Vec<OutgoingMessage>, ack_frame: usize) -> Vec<Vec<OutgoingMessage>> {
    let mut packets: Vec<Vec<OutgoingMessage>> = Vec::new();
    let mut room = 0;
    for queued in messages {
        let size = cost::datagram_frame(queued.sizes.compressed);
        if size > room {
            room = cost::FRAME_CAPACITY_BYTES - if packets.is_empty() { ack_frame } else { 0 };
            packets.push(Vec::new());
        }
        room -= size;
        if let Some(packet) = packets.last_mut() {
            packet.push(queued);
        }
    }
    packets
}
