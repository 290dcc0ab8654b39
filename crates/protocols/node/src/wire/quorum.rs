//! Election and consensus messages.

use rumormill_protocol::{NodeId, Value};
use smart_default::SmartDefault;

/// A vote request or its reply. Requests spread as a *wave*, which every node forwards once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionMessage {
    /// The wave that this message belongs to.
    pub candidacy: Candidacy,
    /// The request or reply.
    pub content: ElectionBody,
}

/// Identifies an election wave. Epoch 0 requests votes, and later epochs renew the leader's lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidacy {
    /// The election term, or 0 for a nonbinding pre-vote. Each campaign starts a new term.
    pub term: u64,
    /// Sequence number of the wave within its term.
    pub epoch: u64,
    /// The candidate or leader.
    pub candidate: NodeId,
}

impl Candidacy {
    /// Pre-votes use term 0, since real terms start at 1.
    pub(crate) const fn pre_vote(number: u64, candidate: NodeId) -> Self {
        Self { term: 0, epoch: number, candidate }
    }

    pub(crate) const fn is_pre_vote(self) -> bool {
        self.term == 0
    }
}

/// The payload of an [`ElectionMessage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionBody {
    /// Asks the receiver to vote for the candidate and forward the request.
    Wave {
        /// Number of voting members known to the sender.
        electorate: u32,
    },
    /// The combined votes of the sender and every node that received the wave through it.
    Echo(Votes),
}

/// An aggregate of replies to an election wave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    /// Number of votes granted.
    pub count: u32,
    /// The highest term that any of the nodes has seen or requires of a leader, whether or not it voted.
    pub term: u64,
}

/// A Paxos message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The consensus instance. Each slot decides one value.
    pub slot: u64,
    /// The ballot that this message belongs to.
    pub ballot: Ballot,
    /// The request, reply or decision.
    pub content: ProposalBody,
}

/// One proposer's attempt to decide a slot. Higher ballots preempt lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, SmartDefault)]
pub struct Ballot {
    /// The ballot number, starting at 1 in each slot.
    pub number: u64,
    /// The proposer.
    #[default(NodeId(0))]
    pub proposer: NodeId,
}

/// The payload of a [`Proposal`]. Requests spread as a *wave*, which every node forwards once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProposalBody {
    /// Phase 1a: asks the receiver to reject lower ballots and report the value it last accepted.
    Prepare {
        /// Number of voting members known to the proposer.
        electorate: u32,
        /// Hash of every member's generation, as known to the proposer.
        generations: u32,
    },
    /// Phase 2a: asks the receiver to accept a value, unless it has promised a higher ballot.
    Accept {
        /// The generation hash from this ballot's [`Self::Prepare`].
        generations: u32,
        /// The proposed value.
        value: Value,
    },
    /// Phase 1b or 2b: the reply of the sender and every node that received the wave through it.
    Echo {
        /// Whether this replies to [`Self::Accept`] rather than [`Self::Prepare`].
        accept: bool,
        /// The aggregated replies.
        tally: Promises,
    },
    /// Announces the slot's decided value.
    Decided(Value),
}

/// An aggregate of acceptors' replies to a ballot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promises {
    /// Number of nodes that promised (phase 1) or accepted (phase 2).
    pub count: u32,
    /// The highest ballot number promised by any of the nodes, including those that rejected this ballot.
    pub number: u64,
    /// The accepted value with the highest ballot, if any.
    pub accepted: Option<(Ballot, Value)>,
}
