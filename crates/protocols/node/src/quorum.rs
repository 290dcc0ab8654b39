//! Decisions by a majority of all members: a leader, and agreed values.

mod echo;
mod election;
mod messages;
mod paxos;
mod recovery;
#[cfg(test)]
mod tests;

use rumormill_protocol::{NodeId, Status, Time, Value};

pub use self::messages::{
    Ballot, Candidacy, ElectionBody, ElectionMessage, Promises, Proposal, ProposalBody, Votes,
};
use self::{election::ElectionState, paxos::Consensus};
use crate::{
    config::ElectionMode,
    node::{Context, NodePart},
};

/// The part of a node that takes part in decisions.
#[derive(Debug)]
pub(crate) struct Quorum {
    election: Option<Box<ElectionState>>,
    /// Exists after the first proposal.
    consensus: Option<Box<Consensus>>,
}

impl Quorum {
    pub(crate) fn new(mode: ElectionMode) -> Self {
        let election = match mode {
            ElectionMode::Off => None,
            ElectionMode::Majority { lease } => Some(Box::new(ElectionState::new(lease))),
        };
        Self { election, consensus: None }
    }

    pub(crate) fn begin(&mut self, cx: &mut Context) {
        if let Some(election) = &mut self.election {
            election.begin(cx);
        }
    }

    #[inline]
    pub(crate) fn next_election(&self) -> Option<Time> {
        self.election.as_ref()?.deadline()
    }

    #[inline]
    pub(crate) fn next_consensus(&self) -> Option<Time> {
        self.consensus.as_ref()?.deadline()
    }

    pub(crate) fn run_election(&mut self, cx: &mut Context) {
        if let Some(election) = &mut self.election {
            election.run(cx);
        }
    }

    pub(crate) fn run_consensus(&mut self, cx: &mut Context) {
        if let Some(consensus) = &mut self.consensus {
            consensus.run(cx);
        }
    }

    /// A member left or restarted, so it does not lead.
    pub(crate) fn lose_leader(&mut self, cx: &mut Context, member: NodeId) {
        if let Some(election) = &mut self.election {
            election.lose(cx, member);
        }
    }

    pub(crate) fn handle_election(&mut self, cx: &mut Context, from: NodeId, message: ElectionMessage) {
        if let Some(election) = &mut self.election {
            election.handle(cx, from, message);
        }
    }

    pub(crate) fn handle_proposal(&mut self, cx: &mut Context, from: NodeId, proposal: Proposal) {
        self.consensus_mut(cx).handle(cx, from, proposal);
    }

    /// Proposes a value for a slot.
    pub(crate) fn propose(&mut self, cx: &mut Context, slot: u64, value: Value) {
        self.consensus_mut(cx).propose(cx, slot, value);
    }

    /// Sends all agreed values to a peer that may not know them.
    pub(crate) fn send_chosen(&self, cx: &mut Context, peer: NodeId) {
        if let Some(consensus) = &self.consensus {
            consensus.send_chosen(cx, peer);
        }
    }

    fn consensus_mut(&mut self, cx: &Context) -> &mut Consensus {
        self.consensus.get_or_insert_with(|| Box::new(Consensus::new(cx.start.generation)))
    }
}

/// The receivers of a wave that came from `parent`, and whether the node waits for their answers.
/// They are all connected peers. With uniform peers they are random members,
/// so many that on average less than one node misses the wave.
fn receivers(cx: &mut Context, parent: Option<NodeId>) -> Vec<(NodeId, bool)> {
    let mut peers: Vec<NodeId> = cx.links.peers().collect();
    if !cx.config.is_sticky() {
        // Of n nodes that each inform k others, about n·e⁻ᵏ miss the wave.
        let count = (cx.members.count().max(1) as f64).ln().ceil() as usize + 2;
        // A member that returns after a cut still counts as dead for a while.
        peers.retain(|peer| cx.members.status(*peer) == Status::Dead);
        peers = [cx.random_members(NodePart::Quorum, count), peers].concat();
    }
    let others = peers.into_iter().filter(|peer| Some(*peer) != parent);
    others.map(|peer| (peer, cx.members.status(peer) == Status::Alive)).collect()
}

/// The number of members with a vote, as messages name it.
fn electorate(cx: &Context) -> u32 {
    u32::try_from(cx.members.electorate()).unwrap_or(u32::MAX)
}
