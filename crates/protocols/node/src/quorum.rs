//! Majority-based leader election and consensus.

mod echo;
mod election;
mod paxos;
mod recovery;
#[cfg(test)]
mod tests;

use rumormill_protocol::{NodeId, Status, Time, Value};

use self::{election::ElectionState, paxos::Consensus};
use crate::{
    context::{Context, ElectionMode, Subsystem},
    wire::{ElectionMessage, Proposal},
};

/// A node's election and consensus subsystem.
#[derive(Debug)]
pub(crate) struct Quorum {
    election: Option<Box<ElectionState>>,
    /// Allocated on the first proposal.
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

    /// Stops treating `member` as the leader, because it left or restarted.
    pub(crate) fn forget_leader(&mut self, cx: &mut Context, member: NodeId) {
        if let Some(election) = &mut self.election {
            election.release_vote_for(cx, member);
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

    /// Sends all decided values to a peer that may have missed some.
    pub(crate) fn send_decisions(&self, cx: &mut Context, peer: NodeId) {
        if let Some(consensus) = &self.consensus {
            consensus.send_decisions(cx, peer);
        }
    }

    fn consensus_mut(&mut self, cx: &Context) -> &mut Consensus {
        self.consensus.get_or_insert_with(|| Box::new(Consensus::new(cx.start.generation)))
    }
}

/// Returns the peers to forward a wave to, and whether to wait for each one's reply.
///
/// With sticky peers, this is every connected peer but `parent`. With uniform peers, it is a random sample
/// large enough that, on average, fewer than one node misses the wave.
fn receivers(cx: &mut Context, parent: Option<NodeId>) -> Vec<(NodeId, bool)> {
    let mut peers: Vec<NodeId> = cx.links.peers().collect();
    if !cx.config.has_persistent_neighbors() {
        // If n nodes each forward to k others, about n·e⁻ᵏ are missed.
        let count = (cx.members.count().max(1) as f64).ln().ceil() as usize + 2;
        // Members remain marked dead for a while after a partition heals, so include connected ones.
        peers.retain(|peer| cx.members.status(*peer) == Status::Dead);
        peers = [cx.random_members(Subsystem::Quorum, count), peers].concat();
    }

    let others = peers.into_iter().filter(|peer| Some(*peer) != parent);
    others.map(|peer| (peer, cx.members.status(peer) == Status::Alive)).collect()
}

/// Number of voting members, as sent on the wire.
fn electorate(cx: &Context) -> u32 {
    u32::try_from(cx.members.electorate()).unwrap_or(u32::MAX)
}
