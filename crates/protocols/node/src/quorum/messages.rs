//! The messages of elections and of consensus.

use rumormill_protocol::{NodeId, Value};

use super::echo::Tally;

/// A wave, or an answer to it. A wave is a message of a candidate or leader that each node passes on to all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionMessage {
    /// The wave.
    pub candidacy: Candidacy,
    /// The content of the wave or of the answer.
    pub content: ElectionBody,
}

/// Identifies a wave. Epoch 0 asks for votes. Later epochs renew them for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidacy {
    /// The number of the term: each candidate starts a new one. 0 for a poll.
    pub term: u64,
    /// The number of the wave in its term.
    pub epoch: u64,
    /// The candidate or leader.
    pub by: NodeId,
}

impl Candidacy {
    /// The wave of a poll. The terms of candidates start at 1.
    pub(super) const fn poll(number: u64, by: NodeId) -> Self {
        Self { term: 0, epoch: number, by }
    }

    /// Whether the wave only asks who would vote.
    pub(super) const fn is_poll(self) -> bool {
        self.term == 0
    }
}

/// The content of an [`ElectionMessage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionBody {
    /// Asks the receiver to vote for the candidate, and to pass this on.
    Wave {
        /// The number of voters that the candidate knows.
        electorate: u32,
    },
    /// The votes of the sender and of all nodes that received the wave through it.
    Echo(Votes),
}

/// The votes of some nodes for a wave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    /// The number of votes.
    pub count: u32,
    /// The greatest term that any of these nodes knows, or demands from a leader. Nodes that did not vote count too.
    pub term: u64,
}

impl Tally for Votes {
    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.term = self.term.max(other.term);
    }
}

/// A message about one slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The slot. Nodes agree on one value for each.
    pub slot: u64,
    /// The ballot.
    pub ballot: Ballot,
    /// The content.
    pub content: ProposalBody,
}

/// An attempt of a node to settle a slot. The greater ballot wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    /// Counts from 1 in each slot.
    pub number: u64,
    /// The proposer.
    pub by: NodeId,
}

impl Default for Ballot {
    /// Lower than all others.
    fn default() -> Self {
        Self { number: 0, by: NodeId(0) }
    }
}

/// The content of a [`Proposal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProposalBody {
    /// Take part in no earlier ballot, report the value that you accepted, and pass this on (phase 1a).
    Prepare {
        /// The number of voters that the proposer knows.
        electorate: u32,
        /// A hash of the generations of all members that the proposer knows.
        generations: u32,
    },
    /// Accept this value, unless you take part in a later ballot, and pass this on (phase 2a).
    Accept {
        /// The hash of the generations that [`Self::Prepare`] contained in this ballot.
        generations: u32,
        /// The value.
        value: Value,
    },
    /// The answer of the sender and of all nodes that received the wave through it (phases 1b and 2b).
    Echo {
        /// Whether it answers [`Self::Accept`].
        accept: bool,
        /// The answer.
        tally: Promises,
    },
    /// The slot has this value.
    Decided(Value),
}

/// The answers of some nodes in a ballot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promises {
    /// The number of promises, or of nodes that accepted.
    pub count: u32,
    /// The greatest ballot number that any of these nodes knows, including those that refused.
    pub number: u64,
    /// The value that any of these nodes accepted in the latest ballot.
    pub accepted: Option<(Ballot, Value)>,
}

impl Tally for Promises {
    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.number = self.number.max(other.number);
        let accepted = [&*self, other].map(|promises| promises.accepted.as_ref().map(|(ballot, _)| *ballot));
        if accepted[1] > accepted[0] {
            self.accepted.clone_from(&other.accepted);
        }
    }
}
