//! Per-connection state of the QUIC model: acknowledgments, reordering and retransmission.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_net::MAX_PACKETS_IN_FLIGHT;
use rumormill_protocol::{BoxedMessage, Channel, MessageCategory, MessageSizes, NodeId, Time};
use smart_default::SmartDefault;

use super::cost::{self, QuicTimeouts};
use crate::packet::FlightSize;

/// Maximum number of out-of-order stream flights to buffer before closing the connection. Real nodes
/// never have more packets than this in flight.
const MAX_OUT_OF_ORDER: usize = MAX_PACKETS_IN_FLIGHT;

/// The modeled state of one end of a connection.
#[derive(Debug, SmartDefault)]
pub(crate) struct ConnectionState<M> {
    #[default(NodeId(0))]
    pub(super) peer: NodeId,
    #[default(HandshakeState::Up)]
    pub(super) stage: HandshakeState,
    /// Start of the idle timer: the last packet received, or the first one sent after it (RFC 9000,
    /// section 10.1).
    pub(super) idle_since: Time,
    /// Whether this end has sent anything since the peer's last packet.
    pub(super) sent_since: bool,
    /// Whether the next packet also contains the server's HANDSHAKE_DONE.
    pub(super) confirms_handshake: bool,
    /// Messages that are sent at the end of the current step.
    pub(super) outgoing: Vec<OutgoingMessage>,
    /// Number of sent data flights. `sequence` is the number of sent stream flights.
    pub(super) number: u32,
    pub(super) sequence: u32,
    /// Bytes sent on the stream.
    pub(super) offset: u64,
    /// Lost data on the stream, with everything that follows it.
    pub(super) stall: Option<Box<Retransmission<M>>>,
    /// Bytes dropped at the peer's downlink and awaiting retransmission.
    pub(super) lost_bytes: usize,
    received_flights: Dedup,
    /// The sequence number of the next stream flight.
    expected: u32,
    out_of_order: BTreeMap<u32, Vec<M>>,
    acks: Acks,
}

/// The state of acknowledgments at one end.
#[derive(Debug, Default)]
struct Acks {
    /// Number of received packets.
    arrived: u64,
    /// Number of unacknowledged packets. The first of them arrived at `pending_since`.
    pending: u32,
    pending_since: Time,
    /// Time of the last received packet.
    received_at: Time,
    /// When the last ack-eliciting packet was sent.
    sent_at: Time,
    /// Time of the last sent acknowledgment.
    acked_at: Time,
    /// Time of the last [`FlightContent::Ack`](super::flight::FlightContent::Ack).
    keep_alive_at: Time,
}

/// A stream that waits for the retransmission of lost data.
#[derive(Debug)]
pub(super) struct Retransmission<M> {
    pub(super) retransmit_at: Time,
    /// Whether the sender will have detected the loss by `retransmit_at`. If not, it only sends probes.
    pub(super) is_detected: bool,
    /// Number of failed retransmissions and probes.
    pub(super) failures: u32,
    /// Number and size of the packets to send again.
    pub(super) lost: FlightSize,
    /// The messages of the lost flight.
    pub(super) messages: Vec<M>,
    pub(super) packets: u32,
    /// Messages that follow the lost flight.
    pub(super) queued: VecDeque<OutgoingMessage>,
    pub(super) queued_bytes: usize,
}

/// The result of an incoming flight.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReorderOutcome<M> {
    /// Messages that the protocol can receive now.
    Messages(Vec<M>),
    /// The flight is a duplicate.
    Duplicate,
    /// The reorder buffer is full.
    Overflow,
}

impl<M> ConnectionState<M> {
    pub(super) fn new(peer: NodeId, stage: HandshakeState, now: Time) -> Self {
        let acks = Acks {
            pending_since: now,
            received_at: now,
            sent_at: now,
            acked_at: now,
            keep_alive_at: now,
            ..Acks::default()
        };
        Self { peer, stage, idle_since: now, expected: 1, acks, ..Self::default() }
    }

    /// Notes that a packet arrived from the peer.
    pub(super) fn record_activity(&mut self, now: Time) {
        self.idle_since = now;
        self.sent_since = false;
        self.acks.received_at = now;
    }

    /// Records that an ack-eliciting packet was sent.
    pub(super) const fn record_sent(&mut self, now: Time) {
        if !self.sent_since {
            self.sent_since = true;
            self.idle_since = now;
        }
        self.acks.sent_at = now;
    }

    /// Records the arrival of ack-eliciting packets. If a delayed ACK for earlier packets fell due in
    /// the meantime, returns its size.
    pub(super) fn record_received(&mut self, now: Time, packets: u32, ack_delay: Duration) -> Option<usize> {
        let before = self.overdue_ack_bytes(now, ack_delay);
        if before.is_some() {
            self.record_separate_ack(ack_delay);
        }

        if self.acks.pending == 0 {
            self.acks.pending_since = now;
        }
        self.acks.pending += packets;
        self.acks.arrived += u64::from(packets);
        before
    }

    /// Whether an ACK is due immediately, as it is after every second packet.
    pub(super) const fn acknowledges_now(&self) -> bool {
        self.acks.pending >= 2
    }

    /// Whether the next ACK must be delivered rather than elided, so that a connection with one-way
    /// traffic doesn't time out. The interval tolerates the loss of two such ACKs.
    pub(super) fn needs_keep_alive(&self, now: Time, idle_timeout: Duration) -> bool {
        self.acks.pending > 0 && now.since(self.acks.sent_at.max(self.acks.keep_alive_at)) > idle_timeout / 4
    }

    /// Like [`send_separate_ack`](Self::send_separate_ack), for an ACK that is actually delivered.
    pub(super) fn send_keep_alive(&mut self, now: Time) -> usize {
        self.acks.keep_alive_at = now;
        self.send_separate_ack(now)
    }

    /// The size of the ACK-only packet that fell due by `now` because there was nothing to piggyback on.
    pub(super) fn overdue_ack_bytes(&self, now: Time, ack_delay: Duration) -> Option<usize> {
        let is_overdue = self.acks.pending > 0 && now.since(self.acks.pending_since) > ack_delay;
        is_overdue.then(|| cost::ack_packet(self.acks.arrived, ack_delay))
    }

    /// Records that the overdue acknowledgment was sent separately.
    pub(super) fn record_separate_ack(&mut self, ack_delay: Duration) {
        self.acks.pending = 0;
        self.acks.acked_at = self.acks.pending_since + ack_delay;
    }

    /// Acknowledges all received packets in a separate packet. Returns its size.
    pub(super) fn send_separate_ack(&mut self, now: Time) -> usize {
        let bytes = cost::ack_packet(self.acks.arrived, now.since(self.acks.received_at));
        self.acks.pending = 0;
        self.acks.acked_at = now;
        bytes
    }

    /// Returns the size of the ACK frame for a packet sent now, and clears the pending acknowledgments.
    ///
    /// Like quinn, we acknowledge even ACK-only packets, unless nothing is pending and our last ACK
    /// frame is too recent to have been acknowledged itself.
    pub(super) fn take_ack_frame(&mut self, now: Time, timeouts: &QuicTimeouts) -> usize {
        // The server's first message leaves as the handshake completes, so it crosses the client's in
        // flight.
        let crosses = self.confirms_handshake && !self.acknowledges_now();
        let acks = &mut self.acks;
        if (acks.pending == 0 || crosses) && now < acks.acked_at + timeouts.ack_bundling_delay {
            return 0;
        }

        // A packet from the peer within one round trip cannot acknowledge our last packet. The peer
        // acknowledges it separately.
        let peer_ack_at = acks.sent_at + timeouts.ack_round_trip;
        let has_peer_ack = acks.received_at < acks.sent_at + timeouts.round_trip && peer_ack_at <= now;
        let newest = if has_peer_ack { acks.received_at.max(peer_ack_at) } else { acks.received_at };

        acks.pending = 0;
        acks.acked_at = now;
        cost::ack_frame(acks.arrived, now.since(newest))
    }

    /// Deduplicates an incoming flight and returns the messages that can be delivered in order.
    pub(super) fn reorder(
        &mut self,
        number: u32,
        datagrams: usize,
        sequence: u32,
        mut messages: Vec<M>,
    ) -> ReorderOutcome<M> {
        let is_new = self.received_flights.insert(number);
        if messages.len() == datagrams {
            return if is_new { ReorderOutcome::Messages(messages) } else { ReorderOutcome::Duplicate };
        }

        // Stream data is accepted however late it is.
        if sequence < self.expected || self.out_of_order.contains_key(&sequence) {
            return ReorderOutcome::Duplicate;
        }
        let mut ordered = messages.split_off(datagrams);
        if !is_new {
            messages.clear();
        }

        if sequence != self.expected {
            if self.out_of_order.len() >= MAX_OUT_OF_ORDER {
                return ReorderOutcome::Overflow;
            }
            self.out_of_order.insert(sequence, ordered);
            return ReorderOutcome::Messages(messages);
        }

        messages.append(&mut ordered);
        self.expected += 1;
        while let Some(mut next) = self.out_of_order.remove(&self.expected) {
            messages.append(&mut next);
            self.expected += 1;
        }
        ReorderOutcome::Messages(messages)
    }
}

impl OutgoingMessage {
    /// Whether the message goes in a DATAGRAM frame. Oversized datagrams fall back to the stream.
    pub(super) const fn is_datagram(&self) -> bool {
        matches!(self.channel, Channel::Datagram)
            && cost::datagram_frame(self.sizes.compressed) <= cost::FRAME_CAPACITY_BYTES - cost::MAX_ACK_FRAME
    }
}

/// A sliding window over the numbers of the received flights. Numbers start at 1.
///
/// Numbers more than 64 behind the highest count as duplicates, because QUIC remembers only the last packets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dedup {
    /// The highest received number, or 0.
    highest: u32,
    /// Bit `i` is set if the number `highest - 1 - i` has arrived.
    window: u64,
}

impl Dedup {
    /// Records a number. Returns whether it is new.
    pub(super) fn insert(&mut self, number: u32) -> bool {
        if number > self.highest {
            let ahead = number - self.highest;
            self.window = self.window.unbounded_shl(ahead) | 1_u64.unbounded_shl(ahead - 1);
            self.highest = number;
            return true;
        }

        let behind = self.highest - number;
        if behind == 0 || behind > u64::BITS {
            return false;
        }

        let bit = 1 << (behind - 1);
        let is_new = self.window & bit == 0;
        self.window |= bit;
        is_new
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HandshakeState {
    /// The client is waiting for the server, and retransmits its first flight at this time. The connection policy
    /// enforces the timeout.
    Dialing(Time),
    /// The server is waiting for the client to finish the handshake by this deadline.
    Accepted(Time),
    /// Established.
    Up,
}

/// A message as the protocol sends it.
#[derive(Debug)]
pub(super) struct OutgoingMessage {
    pub(super) channel: Channel,
    pub(super) category: MessageCategory,
    pub(super) sizes: MessageSizes,
    pub(super) message: BoxedMessage,
}

#[cfg(test)]
mod tests {
    use rumormill_net::NetworkConfig;

    use super::*;

    const ACK_DELAY: Duration = rumormill_protocol::PoolConfig::DEFAULT_ACK_DELAY;

    const NOW: Time = Time(1_000_000_000);

    fn conn() -> ConnectionState<u32> {
        ConnectionState::new(NodeId(1), HandshakeState::Up, NOW)
    }

    #[test]
    fn duplicates_are_ignored_and_late_flights_are_accepted() {
        let mut conn = conn();
        let mut take = |number| conn.reorder(number, 1, 0, vec![number]) != ReorderOutcome::Duplicate;
        let taken = [1, 3, 2, 2, 3, 1, 70, 7, 5, 200, 136, 135, 199, 199].map(&mut take);
        let new = [true, true, true, false, false, false, true, true, false, true, true, false, true, false];
        assert_eq!(taken, new);
    }

    #[test]
    fn stream_messages_arrive_in_order_and_datagrams_do_not_wait() {
        let mut conn = conn();
        assert_eq!(conn.reorder(2, 1, 2, vec![20, 21]), ReorderOutcome::Messages(vec![20]));
        assert_eq!(conn.reorder(3, 0, 3, vec![31]), ReorderOutcome::Messages(vec![]));
        assert_eq!(conn.reorder(1, 0, 1, vec![11]), ReorderOutcome::Messages(vec![11, 21, 31]));
        assert_eq!(conn.reorder(4, 0, 4, vec![41]), ReorderOutcome::Messages(vec![41]));
        assert_eq!(conn.reorder(4, 0, 4, vec![41]), ReorderOutcome::Duplicate);
        for number in 0..MAX_OUT_OF_ORDER as u32 {
            assert_eq!(conn.reorder(10 + number, 0, 10 + number, vec![0]), ReorderOutcome::Messages(vec![]));
        }
        assert_eq!(conn.reorder(99, 0, 20_000, vec![0]), ReorderOutcome::Overflow);
    }

    #[test]
    fn a_stream_flight_arrives_however_late_it_is() {
        let mut conn = conn();
        for number in 2..500 {
            assert_eq!(conn.reorder(number, 0, number, vec![number]), ReorderOutcome::Messages(vec![]));
        }
        assert_eq!(conn.reorder(2, 0, 2, vec![2]), ReorderOutcome::Duplicate, "already buffered");
        assert_eq!(
            conn.reorder(1, 1, 1, vec![0, 1]),
            ReorderOutcome::Messages((1..500).collect()),
            "a datagram is too late"
        );
        assert_eq!(conn.reorder(1, 1, 1, vec![0, 1]), ReorderOutcome::Duplicate);
    }

    #[test]
    fn one_packet_is_acknowledged_after_the_delay_and_a_second_one_immediately() {
        let mut conn = conn();
        assert_eq!(conn.record_received(NOW, 1, ACK_DELAY), None);
        assert!(!conn.acknowledges_now());

        let later = NOW + ACK_DELAY + Duration::from_millis(1);
        assert_eq!(conn.overdue_ack_bytes(NOW + ACK_DELAY, ACK_DELAY), None);
        // 26 bytes of packet overhead, and 6 bytes of ACK frame: type, packet number, 25 ms in two bytes,
        // number of ranges, first range.
        assert_eq!(
            conn.record_received(later, 1, ACK_DELAY),
            Some(26 + 6),
            "the first was acknowledged separately"
        );

        assert_eq!(conn.record_received(later, 1, ACK_DELAY), None);
        assert!(conn.acknowledges_now());
        conn.record_activity(later);
        assert_eq!(conn.send_separate_ack(later), 26 + 5);
        assert_eq!(conn.overdue_ack_bytes(later + 2 * ACK_DELAY, ACK_DELAY), None);
    }

    #[test]
    fn packets_include_an_ack_frame_unless_the_last_one_is_recent() {
        let ms = Duration::from_millis;
        let timeouts = QuicTimeouts::for_path(
            NetworkConfig { latency: ms(1), ..NetworkConfig::default() }.path(NodeId(0), NodeId(1)),
            ACK_DELAY,
        );

        let mut conn = conn();
        let mut now = NOW + ms(100);
        conn.record_activity(now);
        assert_eq!(conn.record_received(now, 1, ACK_DELAY), None);
        assert_eq!(conn.take_ack_frame(now, &timeouts), 5, "at once");
        conn.record_sent(now);

        now += ms(27);
        assert_eq!(conn.take_ack_frame(now, &timeouts), 0, "the last ACK frame is 27 ms old");
        now += ms(100);
        assert_eq!(conn.take_ack_frame(now, &timeouts), 6, "the peer's acknowledgment arrived 100 ms ago");

        conn.record_activity(now);
        assert_eq!(conn.record_received(now, 2, ACK_DELAY), None);
        assert_eq!(conn.take_ack_frame(now, &timeouts), 5, "two packets are acknowledged immediately");
    }

    #[test]
    fn a_duplicate_is_detected_after_a_jump_of_any_size() {
        for jump in 2..100 {
            let mut dedup = Dedup::default();
            assert!(dedup.insert(1));
            assert!(dedup.insert(1 + jump));
            assert!(!dedup.insert(1), "{jump}");
            assert!(!dedup.insert(1 + jump), "{jump}");
            assert_eq!(dedup.insert(2), jump <= 65, "a late flight counts only inside the window");
        }
    }
}
