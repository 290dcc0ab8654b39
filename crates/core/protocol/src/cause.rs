/// The purpose of a message. The traffic counters count bytes by cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum Cause {
    /// A direct liveness probe.
    Probe,
    /// The answer to a probe.
    Ack,
    /// A request to probe another node, and the resulting probe and answer (indirect probe).
    Indirect,
    /// Membership updates that did not fit into a probe or an answer.
    Updates,
    /// The first exchange on a new connection.
    Hello,
    /// The membership table, sent if two nodes find a difference on a new connection.
    Members,
    /// State versions, sent if two nodes find a difference on a new connection.
    Digest,
    /// State that the receiver lacks.
    Delta,
    /// A list of available writes without their values, and the following requests.
    Announce,
    /// A request for missing state.
    Pull,
    /// The complete state, whatever the receiver already has.
    FullState,
    /// An attempt to reach a dead member, because it may only have been cut off.
    Reconnect,
    /// A leave message.
    Leave,
    /// Heartbeat counters of members.
    Heartbeat,
    /// Messages for the election of a leader.
    Election,
    /// Messages for consensus on a value.
    Consensus,
    /// All other messages.
    Other,
}

impl Cause {
    /// Every cause, in the order of its index.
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

    /// The position in [`Cause::ALL`].
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The name in results.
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
    fn the_index_of_a_cause_is_its_position_in_the_list() {
        for (index, cause) in Cause::ALL.into_iter().enumerate() {
            assert_eq!(cause.index(), index);
        }
    }
}
