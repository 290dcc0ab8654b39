//! Splits an agent's packet counts into rounds, one per measurement.
//!
//! The nodes never stop sending, so a round counts arrivals over a window that begins earlier and ends later
//! than the window for sends. A packet in flight can thus hide a loss, and only a very late one counts as lost.

use rumormill_coordinator::{PacketCounts, SocketCounts};

/// The counts at the start of both windows. A round ends with [`end_sending`](Self::end_sending) on all
/// agents, followed by [`end_receiving`](Self::end_receiving).
#[derive(Default)]
pub(super) struct PacketRound {
    start: PacketCounts,
    /// The start of the next round's receive window.
    next_sockets: Vec<SocketCounts>,
}

impl PacketRound {
    /// Returns the packets sent to each node in the cluster.
    pub(super) fn end_sending(&mut self, now: PacketCounts) -> Vec<u64> {
        self.next_sockets = now.sockets;
        since(now.sent, &self.start.sent)
    }

    /// Returns the packets that each local node received from each agent. A node that was paused or too slow
    /// to read them all has no counts, because that is not the network's fault.
    pub(super) fn end_receiving(&mut self, now: PacketCounts) -> Vec<Vec<u64>> {
        self.start.sockets.resize(now.sockets.len(), SocketCounts::default());
        let mut received = Vec::new();
        for (socket, start) in now.sockets.into_iter().zip(&self.start.sockets) {
            let has_read_all = !socket.has_unread && socket.drops == start.drops;
            received.push(if has_read_all { since(socket.received, &start.received) } else { Vec::new() });
        }

        self.start = PacketCounts { sent: now.sent, sockets: std::mem::take(&mut self.next_sockets) };
        received
    }
}

fn since(mut counts: Vec<u64>, earlier: &[u64]) -> Vec<u64> {
    for (count, earlier) in counts.iter_mut().zip(earlier) {
        *count -= earlier;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The counts of a node that sends to itself.
    fn counts(sent: u64, received: u64, drops: u64) -> PacketCounts {
        let socket = SocketCounts { received: vec![received], drops, has_unread: false };
        PacketCounts { sent: vec![sent], sockets: vec![socket] }
    }

    #[test]
    fn neither_packets_in_flight_nor_earlier_losses_are_missing() {
        let mut round = PacketRound::default();
        // 20 packets are lost, and 5 are in flight whenever sending ends.
        assert_eq!(round.end_sending(counts(100, 75, 0)), [100]);
        assert_eq!(round.end_receiving(counts(110, 80, 0)), [[80]]);

        let sent = round.end_sending(counts(200, 175, 0))[0];
        assert!(round.end_receiving(counts(200, 180, 0))[0][0] >= sent);
    }

    #[test]
    fn a_socket_that_overflowed_is_skipped_for_one_round() {
        let mut round = PacketRound::default();
        round.end_sending(counts(100, 70, 30));
        assert!(round.end_receiving(counts(100, 70, 30))[0].is_empty());

        assert_eq!(round.end_sending(counts(150, 120, 30)), [50]);
        assert_eq!(round.end_receiving(counts(150, 120, 30)), [[50]]);
    }
}
