use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Dot, Time, TopicSet};

/// How long a node remembers that a peer does not want a message, as in rust-libp2p.
const UNWANTED_FOR: Duration = Duration::from_secs(3);

/// Maximum number of messages that a peer can refuse.
const UNWANTED_MAX: usize = 10_000;

/// A connected peer.
#[derive(Debug, Default)]
pub(super) struct Peer {
    /// Whether this node has dialled the peer.
    pub(super) is_outbound: bool,
    /// The topics to which the peer has subscribed.
    pub(super) topics: TopicSet,
    /// The topics in whose mesh the peer is.
    pub(super) mesh: TopicSet,
    /// Number of IHAVEs since the last heartbeat, and of the ids that this node has asked for since then.
    pub(super) ihaves: usize,
    pub(super) requested_ids: usize,
    /// The messages that the peer has refused with IDONTWANT, and when.
    unwanted: VecDeque<(Dot, Time)>,
}

impl Peer {
    pub(super) fn new(is_outbound: bool) -> Self {
        Self { is_outbound, ..Self::default() }
    }

    /// Whether the peer has subscribed to a topic, but is not in its mesh.
    pub(super) const fn is_outside(&self, topic: u8) -> bool {
        self.topics.contains(topic) && !self.mesh.contains(topic)
    }

    pub(super) fn refuse(&mut self, now: Time, ids: Vec<Dot>) {
        for id in ids {
            if self.unwanted.len() == UNWANTED_MAX {
                self.unwanted.pop_front();
            }
            self.unwanted.push_back((id, now));
        }
    }

    pub(super) fn wants(&self, id: Dot) -> bool {
        !self.unwanted.iter().any(|(unwanted, _)| *unwanted == id)
    }

    pub(super) fn shift(&mut self, now: Time) {
        self.ihaves = 0;
        self.requested_ids = 0;
        while self.unwanted.front().is_some_and(|(_, since)| now.since(*since) > UNWANTED_FOR) {
            self.unwanted.pop_front();
        }
    }
}
