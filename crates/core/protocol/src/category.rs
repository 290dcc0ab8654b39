//! Message categories for bandwidth accounting.

use crate::choices;

choices! {
    /// Why a message was sent. Results break traffic down by category in the `bandwidth-for-*` metrics.
    #[derive(Hash, PartialOrd, Ord)]
    #[repr(u8)]
    pub enum MessageCategory {
        /// A direct liveness probe.
        Probe = "probe",
        /// A probe acknowledgment.
        Ack = "ack",
        /// An indirect probe (SWIM's ping-req), including the relayed probe and ack.
        Indirect = "indirect",
        /// Membership updates that could not be piggybacked on a probe or ack.
        Updates = "updates",
        /// The first exchange on a new connection.
        Hello = "hello",
        /// The membership table, sent when the `Hello` exchange reveals a mismatch.
        Members = "members",
        /// A summary of state versions, which lets the peer work out what is missing.
        Digest = "digest",
        /// State that the receiver is missing.
        Delta = "delta",
        /// A lazy push, which advertises writes without their values, and the requests it triggers.
        Announce = "announce",
        /// A request for missing state.
        Pull = "pull",
        /// The full state, regardless of what the receiver already has.
        FullState = "full-state",
        /// An attempt to reach a member that was declared dead, in case it was only partitioned.
        Reconnect = "reconnect",
        /// A graceful leave.
        Leave = "leave",
        /// Heartbeat counters.
        Heartbeat = "heartbeat",
        /// Leader election traffic.
        Election = "election",
        /// Consensus traffic.
        Consensus = "consensus",
        /// All other messages.
        Other = "other",
    }
}

impl MessageCategory {
    /// The position in [`MessageCategory::ALL`].
    pub const fn index(self) -> usize {
        self as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_matches_position_in_all() {
        for (index, category) in MessageCategory::ALL.iter().copied().enumerate() {
            assert_eq!(category.index(), index);
        }
    }
}
