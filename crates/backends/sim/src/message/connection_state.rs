use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_net::PACKETS_IN_FLIGHT_MAX;
use rumormill_protocol::{Channel, NodeId, Time};

use super::{
    connections::{OutgoingMessage, Stage},
    cost::{self, QuicTimeouts},
    dedup::Dedup,
};
use crate::simulated::FlightSize;

/// Maximum number of stream flights that arrived too early on one connection. With more, the connection is
/// closed. Real nodes have no more packets in flight.
const EARLY_MAX: usize = PACKETS_IN_FLIGHT_MAX;

/// The modelled state of one end of a connection.
#[derive(Debug)]
pub(crate) struct ConnectionState<M> {
    pub(super) peer: NodeId,
    pub(super) stage: Stage,
    /// When a client without an answer repeats its first flight, unless the connection policy has given up.
    pub(super) hello_at: Time,
    /// Start of the idle time: the last packet from the peer, or the first packet that was sent after it (RFC
    /// 9000, section 10.1).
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
    /// Bytes that were lost at the peer's downlink, and wait to be sent again.
    pub(super) lost_bytes: usize,
    received_flights: Dedup,
    /// The sequence number of the next stream flight.
    expected: u32,
    early: BTreeMap<u32, Vec<M>>,
    acks: Acks,
}

/// The state of acknowledgements at one end.
#[derive(Debug)]
struct Acks {
    /// Number of received packets.
    arrived: u64,
    /// Number of received packets that still need an acknowledgement. `owed_since` is the arrival of the
    /// first.
    owed: u32,
    owed_since: Time,
    /// Time of the last received packet.
    heard_at: Time,
    /// Time of the last sent packet that needs an acknowledgement.
    sent_at: Time,
    /// Time of the last sent acknowledgement.
    acked_at: Time,
    /// Time of the last [`FlightContent::Ack`](super::flight::FlightContent::Ack).
    keep_alive_at: Time,
}

/// A stream that waits for the retransmission of lost data.
#[derive(Debug)]
pub(super) struct Retransmission<M> {
    pub(super) retransmit_at: Time,
    /// When the data was sent first.
    pub(super) since: Time,
    /// Whether the sender knows of the loss at `retransmit_at`, and sends the data. Otherwise it only sends probes then.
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
pub(super) enum Arrived<M> {
    /// Messages that the protocol can receive now.
    Messages(Vec<M>),
    /// The flight is a duplicate.
    Duplicate,
    /// Too many flights arrived too early.
    Overflow,
}

impl<M> ConnectionState<M> {
    pub(super) fn new(peer: NodeId, stage: Stage, now: Time) -> Self {
        Self {
            peer,
            stage,
            hello_at: now + cost::INITIAL_TIMEOUT,
            idle_since: now,
            sent_since: false,
            confirms_handshake: false,
            outgoing: Vec::new(),
            number: 0,
            sequence: 0,
            offset: 0,
            stall: None,
            lost_bytes: 0,
            received_flights: Dedup::default(),
            expected: 1,
            early: BTreeMap::new(),
            acks: Acks {
                arrived: 0,
                owed: 0,
                owed_since: now,
                heard_at: now,
                sent_at: now,
                acked_at: now,
                keep_alive_at: now,
            },
        }
    }

    /// Notes that a packet arrived from the peer.
    pub(super) fn record_activity(&mut self, now: Time) {
        self.idle_since = now;
        self.sent_since = false;
        self.acks.heard_at = now;
    }

    /// Records a sent packet that needs an acknowledgement.
    pub(super) const fn record_sent(&mut self, now: Time) {
        if !self.sent_since {
            self.sent_since = true;
            self.idle_since = now;
        }
        self.acks.sent_at = now;
    }

    /// Records received packets that need an acknowledgement. If earlier ones have been acknowledged by a
    /// separate packet in the meantime, returns its size.
    pub(super) fn record_received(&mut self, now: Time, packets: u32, ack_delay: Duration) -> Option<usize> {
        let before = self.overdue_ack_bytes(now, ack_delay);
        if before.is_some() {
            self.record_separate_ack(ack_delay);
        }
        if self.acks.owed == 0 {
            self.acks.owed_since = now;
        }
        self.acks.owed += packets;
        self.acks.arrived += u64::from(packets);
        before
    }

    /// Whether an acknowledgement must be sent immediately. This is the case for every second packet.
    pub(super) const fn acknowledges_now(&self) -> bool {
        self.acks.owed >= 2
    }

    /// Whether the next acknowledgement must be delivered, and not only counted. The idle timeout would otherwise end
    /// a connection that is used in only one direction. The peer survives the loss of two such acknowledgements.
    pub(super) fn needs_keep_alive(&self, now: Time, idle_timeout: Duration) -> bool {
        self.acks.owed > 0 && now.since(self.acks.sent_at.max(self.acks.keep_alive_at)) > idle_timeout / 4
    }

    /// Like [`send_separate_ack`](Self::send_separate_ack), for an acknowledgement that travels.
    pub(super) fn send_keep_alive(&mut self, now: Time) -> usize {
        self.acks.keep_alive_at = now;
        self.send_separate_ack(now)
    }

    /// The size of the separate acknowledgement packet that was due by `now`, because nothing else was sent
    /// in time.
    pub(super) fn overdue_ack_bytes(&self, now: Time, ack_delay: Duration) -> Option<usize> {
        let is_overdue = self.acks.owed > 0 && now.since(self.acks.owed_since) > ack_delay;
        is_overdue.then(|| cost::ack_packet(self.acks.arrived, ack_delay))
    }

    /// Records that the overdue acknowledgement was sent separately.
    pub(super) fn record_separate_ack(&mut self, ack_delay: Duration) {
        self.acks.owed = 0;
        self.acks.acked_at = self.acks.owed_since + ack_delay;
    }

    /// Acknowledges all received packets in a separate packet. Returns its size.
    pub(super) fn send_separate_ack(&mut self, now: Time) -> usize {
        let bytes = cost::ack_packet(self.acks.arrived, now.since(self.acks.heard_at));
        self.acks.owed = 0;
        self.acks.acked_at = now;
        bytes
    }

    /// Returns the size of the ACK frame in a packet that is sent now, and clears the owed acknowledgements. Like
    /// quinn, an endpoint acknowledges all received packets, including pure acknowledgements. It skips this if it
    /// owes none, and its last ACK frame is too recent to have been acknowledged itself.
    pub(super) fn take_ack_frame(&mut self, now: Time, timeouts: &QuicTimeouts) -> usize {
        // The first message of a server leaves with the end of the handshake, and crosses the first message of the client.
        let crosses = self.confirms_handshake && !self.acknowledges_now();
        let acks = &mut self.acks;
        if (acks.owed == 0 || crosses) && now < acks.acked_at + timeouts.bundling {
            return 0;
        }
        // A packet from the peer within one round trip cannot acknowledge our last packet. The peer
        // acknowledges it separately.
        let peer_ack_at = acks.sent_at + timeouts.ack_round_trip;
        let has_peer_ack = acks.heard_at < acks.sent_at + timeouts.round_trip && peer_ack_at <= now;
        let newest = if has_peer_ack { acks.heard_at.max(peer_ack_at) } else { acks.heard_at };
        acks.owed = 0;
        acks.acked_at = now;
        cost::ack_frame(acks.arrived, now.since(newest))
    }

    /// Sorts an incoming flight. Duplicates are ignored, and stream flights are delivered in order.
    pub(super) fn reorder(
        &mut self,
        number: u32,
        datagrams: usize,
        sequence: u32,
        mut messages: Vec<M>,
    ) -> Arrived<M> {
        let is_new = self.received_flights.insert(number);
        if messages.len() == datagrams {
            return if is_new { Arrived::Messages(messages) } else { Arrived::Duplicate };
        }
        // Stream data is accepted however late it is.
        if sequence < self.expected || self.early.contains_key(&sequence) {
            return Arrived::Duplicate;
        }
        let mut ordered = messages.split_off(datagrams);
        if !is_new {
            messages.clear();
        }
        if sequence != self.expected {
            if self.early.len() >= EARLY_MAX {
                return Arrived::Overflow;
            }
            self.early.insert(sequence, ordered);
            return Arrived::Messages(messages);
        }
        messages.append(&mut ordered);
        self.expected += 1;
        while let Some(mut next) = self.early.remove(&self.expected) {
            messages.append(&mut next);
            self.expected += 1;
        }
        Arrived::Messages(messages)
    }
}

impl OutgoingMessage {
    /// Whether the message is sent as a datagram. It must be intended as one and fit into a packet.
    pub(super) const fn is_datagram(&self) -> bool {
        matches!(self.channel, Channel::Datagram)
            && cost::datagram_frame(self.sizes.compressed) <= cost::FRAME_CAPACITY_BYTES - cost::ACK_FRAME_MAX
    }
}

#[cfg(test)]
mod tests {
    use rumormill_net::NetworkConfig;

    use super::*;

    const ACK_DELAY: Duration = rumormill_protocol::LinkConfig::DEFAULT_ACK_DELAY;

    const NOW: Time = Time(1_000_000_000);

    fn end() -> ConnectionState<u32> {
        ConnectionState::new(NodeId(1), Stage::Up, NOW)
    }

    #[test]
    fn duplicates_are_ignored_and_late_parcels_are_accepted() {
        let mut end = end();
        let mut take = |number| end.reorder(number, 1, 0, vec![number]) != Arrived::Duplicate;
        let taken = [1, 3, 2, 2, 3, 1, 70, 7, 5, 200, 136, 135, 199, 199].map(&mut take);
        let new = [true, true, true, false, false, false, true, true, false, true, true, false, true, false];
        assert_eq!(taken, new);
    }

    #[test]
    fn stream_messages_arrive_in_order_and_datagrams_do_not_wait() {
        let mut end = end();
        assert_eq!(end.reorder(2, 1, 2, vec![20, 21]), Arrived::Messages(vec![20]));
        assert_eq!(end.reorder(3, 0, 3, vec![31]), Arrived::Messages(vec![]));
        assert_eq!(end.reorder(1, 0, 1, vec![11]), Arrived::Messages(vec![11, 21, 31]));
        assert_eq!(end.reorder(4, 0, 4, vec![41]), Arrived::Messages(vec![41]));
        assert_eq!(end.reorder(4, 0, 4, vec![41]), Arrived::Duplicate);
        for number in 0..EARLY_MAX as u32 {
            assert_eq!(end.reorder(10 + number, 0, 10 + number, vec![0]), Arrived::Messages(vec![]));
        }
        assert_eq!(end.reorder(99, 0, 20_000, vec![0]), Arrived::Overflow);
    }

    #[test]
    fn a_stream_parcel_arrives_however_late_it_is() {
        let mut end = end();
        for number in 2..500 {
            assert_eq!(end.reorder(number, 0, number, vec![number]), Arrived::Messages(vec![]));
        }
        assert_eq!(end.reorder(2, 0, 2, vec![2]), Arrived::Duplicate, "held already");
        assert_eq!(
            end.reorder(1, 1, 1, vec![0, 1]),
            Arrived::Messages((1..500).collect()),
            "a datagram is too late"
        );
        assert_eq!(end.reorder(1, 1, 1, vec![0, 1]), Arrived::Duplicate);
    }

    #[test]
    fn one_packet_is_acknowledged_after_the_delay_and_a_second_one_immediately() {
        let mut end = end();
        assert_eq!(end.record_received(NOW, 1, ACK_DELAY), None);
        assert!(!end.acknowledges_now());
        let later = NOW + ACK_DELAY + Duration::from_millis(1);
        assert_eq!(end.overdue_ack_bytes(NOW + ACK_DELAY, ACK_DELAY), None);
        // 26 bytes of packet overhead, and 6 bytes of ACK frame: type, packet number, 25 ms in two bytes,
        // number of ranges, first range.
        assert_eq!(
            end.record_received(later, 1, ACK_DELAY),
            Some(26 + 6),
            "the first was acknowledged separately"
        );
        assert_eq!(end.record_received(later, 1, ACK_DELAY), None);
        assert!(end.acknowledges_now());
        end.record_activity(later);
        assert_eq!(end.send_separate_ack(later), 26 + 5);
        assert_eq!(end.overdue_ack_bytes(later + 2 * ACK_DELAY, ACK_DELAY), None);
    }

    #[test]
    fn packets_include_an_ack_frame_unless_the_last_one_is_recent() {
        let ms = Duration::from_millis;
        let timeouts = QuicTimeouts::for_path(
            NetworkConfig { latency: ms(1), ..NetworkConfig::default() }.path(NodeId(0), NodeId(1)),
            ACK_DELAY,
        );
        let mut end = end();
        let mut now = NOW + ms(100);
        end.record_activity(now);
        assert_eq!(end.record_received(now, 1, ACK_DELAY), None);
        assert_eq!(end.take_ack_frame(now, &timeouts), 5, "at once");
        end.record_sent(now);
        now += ms(27);
        assert_eq!(end.take_ack_frame(now, &timeouts), 0, "the last ACK frame is 27 ms old");
        now += ms(100);
        assert_eq!(end.take_ack_frame(now, &timeouts), 6, "the peer's acknowledgement arrived 100 ms ago");
        end.record_activity(now);
        assert_eq!(end.record_received(now, 2, ACK_DELAY), None);
        assert_eq!(end.take_ack_frame(now, &timeouts), 5, "two packets are acknowledged immediately");
    }
}
