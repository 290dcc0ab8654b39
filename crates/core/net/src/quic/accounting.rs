//! Classifies outgoing QUIC packets for bandwidth accounting.

use quinn_proto::FrameStats;

use crate::TrafficCounters;

/// The category under which a packet's overhead is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PacketClass {
    /// Part of a handshake or a connection refusal, possibly coalesced with other data.
    Handshake,
    /// An ACK-only packet.
    Ack,
    /// Closes a connection.
    Close,
    /// Any other packet on an established connection.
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
    /// Classifies a packet from the connection's frame statistics before and after it was sent.
    pub(crate) fn from_frames(state: ConnectionPhase, before: &FrameStats, after: &FrameStats) -> Self {
        // A closed connection sends only close packets, and quinn-proto does not count their frame.
        if state == ConnectionPhase::Closed {
            Self::Close
        } else if state == ConnectionPhase::Handshaking
            || after.crypto != before.crypto
            || after.handshake_done != before.handshake_done
        {
            Self::Handshake
        } else if after.acks != before.acks && non_ack_frames(after) == non_ack_frames(before) {
            Self::Ack
        } else {
            Self::Data
        }
    }

    /// Counts a packet of `size` bytes, of which `message_bytes` were already attributed to messages.
    pub(crate) const fn count(
        self,
        size: usize,
        message_bytes: usize,
        traffic_counters: &mut TrafficCounters,
    ) {
        traffic_counters.packets += 1;
        traffic_counters.quic_bytes += size as u64;

        let overhead = (size - message_bytes) as u64;
        match self {
            Self::Handshake => traffic_counters.handshake_bytes += overhead,
            Self::Ack => traffic_counters.ack_bytes += overhead,
            Self::Close => traffic_counters.close_bytes += overhead,
            Self::Data => {}
        }
    }
}

/// Whether the packet sent between the two snapshots carried application data.
pub(crate) const fn has_messages(before: &FrameStats, after: &FrameStats) -> bool {
    after.datagram != before.datagram || after.stream != before.stream
}

fn non_ack_frames(frames: &FrameStats) -> u64 {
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
    fn packets_are_classified_by_their_frames() {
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
