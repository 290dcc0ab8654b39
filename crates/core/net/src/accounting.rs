use quinn_proto::FrameStats;

use crate::TrafficCounters;

/// The class of a packet in the traffic counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PacketClass {
    /// Part of a handshake, or the refusal of a connection. It may carry other data too.
    Handshake,
    /// Contains only acknowledgements.
    Ack,
    /// Closes a connection.
    Close,
    /// Contains messages, or other data of an established connection.
    Data,
}

/// The state of the sending connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionPhase {
    Handshaking,
    Open,
    Closed,
}

impl ConnectionPhase {
    pub(crate) fn from_connection(connection: &quinn_proto::Connection) -> Self {
        match () {
            () if connection.is_handshaking() => Self::Handshaking,
            () if connection.is_closed() => Self::Closed,
            () => Self::Open,
        }
    }
}

impl PacketClass {
    /// Determines the class by the state of the connection and by the frames that the packet added to its
    /// statistics.
    pub(crate) fn from_frames(state: ConnectionPhase, before: &FrameStats, after: &FrameStats) -> Self {
        // A closed connection sends only close packets, and quinn-proto does not count their frame.
        if state == ConnectionPhase::Closed {
            Self::Close
        } else if state == ConnectionPhase::Handshaking
            || after.crypto != before.crypto
            || after.handshake_done != before.handshake_done
        {
            Self::Handshake
        } else if after.acks != before.acks && beside_acks(after) == beside_acks(before) {
            Self::Ack
        } else {
            Self::Data
        }
    }

    /// Counts a packet of this class and size. `message_bytes` is the part that has counted as messages.
    pub(crate) const fn count(
        self,
        size: usize,
        message_bytes: usize,
        traffic_counters: &mut TrafficCounters,
    ) {
        traffic_counters.packets += 1;
        traffic_counters.quic_bytes += size as u64;
        let rest = (size - message_bytes) as u64;
        match self {
            Self::Handshake => traffic_counters.handshake_bytes += rest,
            Self::Ack => traffic_counters.ack_bytes += rest,
            Self::Close => traffic_counters.close_bytes += rest,
            Self::Data => {}
        }
    }
}

/// Whether messages are among the frames that a packet added.
pub(crate) const fn has_messages(before: &FrameStats, after: &FrameStats) -> bool {
    after.datagram != before.datagram || after.stream != before.stream
}

fn beside_acks(frames: &FrameStats) -> u64 {
    frames.ack_frequency
        + frames.crypto
        + frames.data_blocked
        + frames.datagram
        + u64::from(frames.handshake_done)
        + frames.immediate_ack
        + frames.max_data
        + frames.max_stream_data
        + frames.max_streams_bidi
        + frames.max_streams_uni
        + frames.new_connection_id
        + frames.new_token
        + frames.path_challenge
        + frames.path_response
        + frames.ping
        + frames.reset_stream
        + frames.retire_connection_id
        + frames.stream_data_blocked
        + frames.streams_blocked_bidi
        + frames.streams_blocked_uni
        + frames.stop_sending
        + frames.stream
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_class_of_a_packet_depends_on_its_frames() {
        let before = FrameStats::default();
        let sent = |add: fn(&mut FrameStats)| {
            let mut after = before;
            add(&mut after);
            PacketClass::from_frames(ConnectionPhase::Open, &before, &after)
        };
        assert_eq!(sent(|frames| frames.acks = 1), PacketClass::Ack);
        assert_eq!(sent(|frames| (frames.acks, frames.stream) = (1, 1)), PacketClass::Data);
        assert_eq!(sent(|frames| frames.ping = 1), PacketClass::Data);
        assert_eq!(sent(|frames| (frames.acks, frames.crypto) = (1, 1)), PacketClass::Handshake);
        let mut after = before;
        after.acks = 1;
        assert_eq!(
            PacketClass::from_frames(ConnectionPhase::Handshaking, &before, &after),
            PacketClass::Handshake
        );
        assert_eq!(PacketClass::from_frames(ConnectionPhase::Closed, &before, &after), PacketClass::Close);
    }
}
