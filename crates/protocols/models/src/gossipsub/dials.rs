//! The members that a node dials. Real nodes find them with a discovery service, such as discv5.
//! Here the backend names some members from time to time, and the node draws from them.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{NodeId, Random, Time, Topics};

/// How long a node tries to reach a member again after it has lost the connection. So connections across a partition return.
const TRIED_FOR: Duration = Duration::from_secs(600);

/// How long a node waits for a member before it dials another one instead. This is the time limit of a dial.
const AWAITED_FOR: Duration = Duration::from_secs(10);

/// Maximum number of draws for one peer. Most members do not have the wanted topic.
const DRAWS_MAX: usize = 2 * Topics::MAX;

#[derive(Debug)]
pub(super) struct Dials {
    /// The members that the node has found last.
    contacts: Vec<NodeId>,
    wanted: usize,
    topics: Topics,
    /// Number of attempts to find a peer. Each wants the next topic.
    turns: usize,
    /// The dialled members in the order of their draws.
    dialled: Vec<Dialled>,
}

#[derive(Debug)]
struct Dialled {
    peer: NodeId,
    /// Since when the node waits for the member. `None` while it is a peer.
    missing_since: Option<Time>,
}

impl Default for Dials {
    fn default() -> Self {
        Self::new(0, Topics::ONE)
    }
}

impl Dials {
    pub(super) const fn new(wanted: usize, topics: Topics) -> Self {
        Self { contacts: Vec::new(), wanted, topics, turns: 0, dialled: Vec::new() }
    }

    /// Replaces the members from which the node draws its peers.
    pub(super) fn set_contacts(&mut self, contacts: Vec<NodeId>) {
        self.contacts = contacts;
    }

    /// All dialled members.
    pub(super) fn into_dialled(self) -> impl Iterator<Item = NodeId> {
        self.dialled.into_iter().map(|dialled| dialled.peer)
    }

    pub(super) fn includes(&self, peer: NodeId) -> bool {
        self.dialled.iter().any(|dialled| dialled.peer == peer)
    }

    /// Draws another member to dial, if the node has too few peers and does not wait for enough others.
    pub(super) fn draw(&mut self, now: Time, me: NodeId, random: &mut Random) -> Option<NodeId> {
        let mut expected = 0;
        for dialled in &self.dialled {
            if dialled.missing_since.is_none_or(|since| now.since(since) < AWAITED_FOR) {
                expected += 1;
            }
        }
        if expected >= self.wanted.min(self.contacts.len()) {
            return None;
        }
        let topic = self.topics.next_of(me, self.turns);
        self.turns += 1;
        for _ in 0..DRAWS_MAX {
            let drawn = self.contacts[random.random_range(0..self.contacts.len())];
            if self.topics.node_topics(drawn).contains(topic) && drawn != me && !self.includes(drawn) {
                self.dialled.push(Dialled { peer: drawn, missing_since: Some(now) });
                return Some(drawn);
            }
        }
        // The node already dials all subscribers of this topic.
        None
    }

    pub(super) fn record_connected(&mut self, peer: NodeId) {
        for dialled in &mut self.dialled {
            if dialled.peer == peer {
                dialled.missing_since = None;
            }
        }
    }

    pub(super) fn record_disconnected(&mut self, now: Time, peer: NodeId) {
        for dialled in &mut self.dialled {
            if dialled.peer == peer {
                dialled.missing_since.get_or_insert(now);
            }
        }
    }

    pub(super) fn forget(&mut self, peer: NodeId) {
        self.dialled.retain(|dialled| dialled.peer != peer);
    }

    /// Removes and returns a dialled member that has been unreachable for too long, or that is surplus.
    /// Peers become surplus when lost peers return. The member that was drawn last goes first.
    pub(super) fn evict_one(&mut self, now: Time) -> Option<NodeId> {
        let peers = self.dialled.iter().filter(|dialled| dialled.missing_since.is_none()).count();
        let index = self.dialled.iter().rposition(|dialled| match dialled.missing_since {
            Some(since) => now.since(since) > TRIED_FOR,
            None => peers > self.wanted,
        })?;
        Some(self.dialled.remove(index).peer)
    }
}
