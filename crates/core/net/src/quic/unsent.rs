//! Attributes the bytes of outgoing packets to the messages they carry.

use std::collections::VecDeque;

use rumormill_protocol::MessageCategory;

use crate::{TrafficCounters, quic::transport::DATAGRAM_BUFFER_BYTES};

/// Size of a packet without frames: flags, connection ID, packet number and authentication tag.
const PACKET_OVERHEAD_BYTES: usize = 1 + 8 + 1 + 16;

/// What quinn charges for each datagram in its buffer, on top of the payload.
const DATAGRAM_OVERHEAD_BYTES: usize = size_of::<bytes::Bytes>();

/// Mirrors a connection's send queues. quinn doesn't report which messages went into a packet, so we assume
/// that each one is filled in order, datagrams first.
#[derive(Debug, Default)]
pub(crate) struct UnsentMessages {
    /// The category and unsent bytes of each datagram.
    datagrams: VecDeque<(MessageCategory, usize)>,
    datagram_bytes: usize,
    /// The category and unsent bytes of each stream message.
    stream: VecDeque<(MessageCategory, usize)>,
}

impl UnsentMessages {
    /// Adds a datagram, dropping the oldest on overflow as quinn does.
    pub(crate) fn push_datagram(&mut self, category: MessageCategory, bytes: usize) {
        while self.datagram_bytes + bytes + (self.datagrams.len() + 1) * DATAGRAM_OVERHEAD_BYTES
            > DATAGRAM_BUFFER_BYTES
            && let Some((_, dropped)) = self.datagrams.pop_front()
        {
            self.datagram_bytes -= dropped;
        }
        self.datagram_bytes += bytes;
        self.datagrams.push_back((category, bytes));
    }

    /// Adds a message on the stream.
    pub(crate) fn push(&mut self, category: MessageCategory, bytes: usize) {
        self.stream.push_back((category, bytes));
    }

    /// The total queued bytes. This takes time linear in the number of messages.
    pub(crate) fn bytes(&self) -> usize {
        self.datagram_bytes + self.stream.iter().map(|(_, bytes)| bytes).sum::<usize>()
    }

    /// Attributes a packet's payload to queued messages, and returns the number of bytes attributed.
    pub(crate) fn count_packet(
        &mut self,
        packet_bytes: usize,
        traffic_counters: &mut TrafficCounters,
    ) -> usize {
        let capacity = packet_bytes.saturating_sub(PACKET_OVERHEAD_BYTES);
        let datagrams = fill(&mut self.datagrams, capacity, traffic_counters);
        self.datagram_bytes -= datagrams;
        datagrams + fill(&mut self.stream, capacity - datagrams, traffic_counters)
    }
}

fn fill(
    messages: &mut VecDeque<(MessageCategory, usize)>,
    capacity: usize,
    traffic_counters: &mut TrafficCounters,
) -> usize {
    let mut filled = 0;
    while let Some((category, remaining)) = messages.front_mut() {
        let bytes = (*remaining).min(capacity - filled);
        traffic_counters.record_message_bytes(*category, bytes);
        filled += bytes;
        *remaining -= bytes;
        if *remaining > 0 {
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
    fn message_bytes_are_counted_as_packets_are_sent() {
        let mut unsent = UnsentMessages::default();
        let mut traffic_counters = TrafficCounters::default();
        unsent.push(MessageCategory::Delta, 2_000);
        unsent.push_datagram(MessageCategory::Probe, 40);

        assert_eq!(unsent.count_packet(1_200, &mut traffic_counters), 1_174);
        assert_eq!(
            [MessageCategory::Probe, MessageCategory::Delta]
                .map(|category| traffic_counters.compressed[category.index()]),
            [40, 1_134]
        );

        assert_eq!(unsent.count_packet(1_000, &mut traffic_counters), 2_000 - 1_134);
        assert_eq!(unsent.count_packet(1_000, &mut traffic_counters), 0, "a retransmission is overhead");
        assert_eq!(traffic_counters.compressed.iter().sum::<u64>(), 2_040);
    }

    #[test]
    fn datagrams_dropped_on_overflow_are_not_counted() {
        let mut unsent = UnsentMessages::default();
        let mut traffic_counters = TrafficCounters::default();
        (0..100).for_each(|_| unsent.push_datagram(MessageCategory::Probe, 1_000));
        while unsent.count_packet(1_200, &mut traffic_counters) > 0 {}
        // 16 KiB hold 15 datagrams with quinn's 32 B for each.
        assert_eq!(traffic_counters.compressed[MessageCategory::Probe.index()], 15_000);
    }
}
