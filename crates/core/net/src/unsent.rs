use std::collections::VecDeque;

use rumormill_protocol::Cause;

use crate::{TrafficCounters, transport::DATAGRAM_BUFFER_BYTES};

/// Size of a packet without frames: flags, connection ID, packet number and authentication tag.
const PACKET_OVERHEAD_BYTES: usize = 1 + 8 + 1 + 16;

/// The messages of a connection that have not left yet. QUIC decides when they leave, and in which packets. So their
/// bytes count with the packets that have room for them.
#[derive(Debug, Default)]
pub(crate) struct Unsent {
    /// The cause of each datagram, and its remaining bytes.
    datagrams: VecDeque<(Cause, usize)>,
    datagram_bytes: usize,
    /// The same for messages on the stream.
    stream: VecDeque<(Cause, usize)>,
}

impl Unsent {
    /// Adds a datagram. QUIC drops the oldest datagrams if too many wait.
    pub(crate) fn push_datagram(&mut self, cause: Cause, bytes: usize) {
        while self.datagram_bytes > DATAGRAM_BUFFER_BYTES {
            self.datagram_bytes -= self.datagrams.pop_front().map_or(self.datagram_bytes, |(_, bytes)| bytes);
        }
        self.datagram_bytes += bytes;
        self.datagrams.push_back((cause, bytes));
    }

    /// Adds a message on the stream.
    pub(crate) fn push(&mut self, cause: Cause, bytes: usize) {
        self.stream.push_back((cause, bytes));
    }

    /// The bytes of all waiting messages. The time of this call grows with their number.
    pub(crate) fn bytes(&self) -> usize {
        self.datagram_bytes + self.stream.iter().map(|(_, bytes)| bytes).sum::<usize>()
    }

    /// Counts the messages in a packet of this size. Returns their bytes.
    pub(crate) fn count_packet(
        &mut self,
        packet_bytes: usize,
        traffic_counters: &mut TrafficCounters,
    ) -> usize {
        let room = packet_bytes.saturating_sub(PACKET_OVERHEAD_BYTES);
        let datagrams = fill(&mut self.datagrams, room, traffic_counters);
        self.datagram_bytes -= datagrams;
        datagrams + fill(&mut self.stream, room - datagrams, traffic_counters)
    }
}

fn fill(
    messages: &mut VecDeque<(Cause, usize)>,
    room: usize,
    traffic_counters: &mut TrafficCounters,
) -> usize {
    let mut filled = 0;
    while let Some((cause, left)) = messages.front_mut() {
        let bytes = (*left).min(room - filled);
        traffic_counters.message_part(*cause, bytes);
        filled += bytes;
        *left -= bytes;
        if *left > 0 {
            break;
        }
        messages.pop_front();
    }
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_counts_with_the_packets_that_carry_it() {
        let mut unsent = Unsent::default();
        let mut traffic_counters = TrafficCounters::default();
        unsent.push(Cause::Delta, 2_000);
        unsent.push_datagram(Cause::Probe, 40);
        assert_eq!(unsent.count_packet(1_200, &mut traffic_counters), 1_174);
        assert_eq!(
            [Cause::Probe, Cause::Delta].map(|cause| traffic_counters.compressed[cause.index()]),
            [40, 1_134]
        );
        assert_eq!(unsent.count_packet(1_000, &mut traffic_counters), 2_000 - 1_134);
        assert_eq!(unsent.count_packet(1_000, &mut traffic_counters), 0, "a retransmission is overhead");
        assert_eq!(traffic_counters.compressed.iter().sum::<u64>(), 2_040);
    }

    #[test]
    fn datagrams_that_quic_drops_never_count() {
        let mut unsent = Unsent::default();
        let mut traffic_counters = TrafficCounters::default();
        (0..100).for_each(|_| unsent.push_datagram(Cause::Probe, 1_000));
        while unsent.count_packet(1_200, &mut traffic_counters) > 0 {}
        // Datagrams are dropped when more than 16 KiB wait, before the next one is added.
        assert_eq!(traffic_counters.compressed[Cause::Probe.index()], 17_000);
    }
}
