//! Message categories for bandwidth accounting.

/// Why a message was sent. Results break traffic down by category in their `by_category_*` fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum MessageCategory {
    /// A direct liveness probe.
    Probe,
    /// A probe acknowledgment.
    Ack,
    /// An indirect probe (SWIM's ping-req), including the relayed probe and ack.
    Indirect,
    /// Membership updates that could not be piggybacked on a probe or ack.
    Updates,
    /// The first exchange on a new connection.
    Hello,
    /// The membership table, sent when the `Hello` exchange reveals a mismatch.
    Members,
    /// A summary of state versions, which lets the peer work out what is missing.
    Digest,
    /// State that the receiver is missing.
    Delta,
    /// A lazy push, which advertises writes without their values, and the requests it triggers.
    Announce,
    /// A request for missing state.
    Pull,
    /// The full state, regardless of what the receiver already has.
    FullState,
    /// An attempt to reach a member that was declared dead, in case it was only partitioned.
    Reconnect,
    /// A graceful leave.
    Leave,
    /// Heartbeat counters.
    Heartbeat,
    /// Leader election traffic.
    Election,
    /// Consensus traffic.
    Consensus,
    /// All other messages.
    Other,
}

impl MessageCategory {
    /// All categories, ordered by [`index`](Self::index).
    pub const ALL: [Self; 17] = [
        Self::Probe,
        Self::Ack,
        Self::Indirect,
        Self::Updates,
        Self::Hello,
        Self::Members,
        Self::Digest,
        Self::Delta,
        Self::Announce,
        Self::Pull,
        Self::FullState,
        Self::Reconnect,
        Self::Leave,
        Self::Heartbeat,
        Self::Election,
        Self::Consensus,
        Self::Other,
    ];

    /// The position in [`MessageCategory::ALL`].
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The name used in results.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Probe => "probe",
            Self::Ack => "ack",
            Self::Indirect => "indirect",
            Self::Updates => "updates",
            Self::Hello => "hello",
            Self::Members => "members",
            Self::Digest => "digest",
            Self::Delta => "delta",
            Self::Announce => "announce",
            Self::Pull => "pull",
            Self::FullState => "full-state",
            Self::Reconnect => "reconnect",
            Self::Leave => "leave",
            Self::Heartbeat => "heartbeat",
            Self::Election => "election",
            Self::Consensus => "consensus",
            Self::Other => "other",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_matches_position_in_all() {
        for (index, category) in MessageCategory::ALL.into_iter().enumerate() {
            assert_eq!(category.index(), index);
        }
    }
}
