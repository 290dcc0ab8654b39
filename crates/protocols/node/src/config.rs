//! The configuration of a node. [`NodeSettings`](crate::NodeSettings) contains the same settings as scenarios name them.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, choices};

use crate::shared_cache::SharedCache;

/// Replaces log10 n in the length of a suspicion that partners have confirmed.
/// With the defaults, a node then survives a pause of 7 s.
const CONFIRMED_SCALE: f64 = 1.55;

/// The configuration of a node. All nodes of a variant have the same.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The time between two probes (SWIM's T'). While all partners answer, a node with partners probes in every second period.
    pub protocol_period: Duration,
    /// The time without an ack after which a node asks helpers. It is shorter than `protocol_period`.
    pub probe_timeout: Duration,
    /// The number of helpers, which ping a silent member for this node (SWIM's k).
    pub indirect_probes: usize,
    /// SWIM's suspicion lasts `suspicion_mult` · max(1, log10 n) · `protocol_period`.
    /// A suspicion that the partners of a member have confirmed lasts `suspicion_mult` · 1.55 · `protocol_period`.
    pub suspicion_mult: f64,
    /// The parts of Lifeguard that are in use.
    pub lifeguard: Lifeguard,
    /// A suspicion without confirmations lasts longer by this factor (Lifeguard's β, memberlist's maximum multiplier).
    pub suspicion_max_mult: f64,
    /// One node sends an update at most `retransmit_mult` · ⌈log10(n + 1)⌉ times (SWIM's λ log n).
    pub retransmit_mult: usize,
    /// The time between two gossip rounds, while there is anything to send.
    pub gossip_interval: Duration,
    /// The number of peers in one gossip round.
    pub gossip_fanout: usize,
    /// The number of partners: two for each ring, so it is even.
    pub neighbors: usize,
    /// A node dials one new partner in this time, on average.
    pub rotate_every: Duration,
    /// The number of children that a node takes in the tree of writes. The root takes one more, because it has no parent.
    pub children: usize,
    /// After a short burst, writes leave over a link of the tree at most once in this time.
    pub batch_interval: Duration,
    /// The time from the goodbye of a member until all nodes drop its name and its keys.
    pub expire_after: Duration,
    /// The choice of peers. It must be one that `sync` supports.
    pub peers: Peers,
    /// How writes spread.
    pub sync: SyncStrategy,
    /// The time between two rounds of a periodic strategy.
    pub sync_interval: Duration,
    /// The number of peers in each of those rounds.
    pub fanout: usize,
    /// Whether messages are compressed.
    pub compression: Compression,
    /// Whether the nodes elect a leader.
    pub election: ElectionMode,
    /// The zone of each member, by number, if a node prefers partners in its own.
    pub zones: Option<Arc<[u8]>>,
    /// The seed nodes of the cluster. A node never stops trying to reach them, nor those through which it has joined.
    pub seed_nodes: Vec<NodeId>,
    /// Data that the nodes of one process share, to save memory and time. Nothing else depends on it.
    /// Without a pool, each node has its own copy, as a real one does.
    pub pool: Option<Arc<SharedCache>>,
    /// Whether one message may stand for several pages of full state. Only a simulation that never encodes them can set it.
    pub bundles_pages: bool,
}

impl Config {
    /// The length of a suspicion in SWIM, among `members`. The suspicion and its refutation cross the cluster in this time.
    pub fn suspicion_timeout(&self, members: usize) -> Duration {
        let scale = (members.max(1) as f64).log10().max(1.0);
        self.protocol_period.mul_f64(self.suspicion_mult * scale)
    }

    /// The shortest time from a suspicion to a death among `members`. If the partners of a member decide, this time
    /// does not grow with the cluster: each partner has a connection over which the member can refute.
    pub fn shortest_suspicion(&self, members: usize) -> Duration {
        if self.neighbors_decide() {
            self.protocol_period.mul_f64(self.suspicion_mult * CONFIRMED_SCALE)
        } else {
            self.suspicion_timeout(members)
        }
    }

    /// Whether only the partners of a member can confirm a suspicion of it.
    pub(crate) fn neighbors_decide(&self) -> bool {
        self.is_sticky() && self.lifeguard.suspicion
    }

    /// The number of times that one node sends an update, in a cluster of `members` nodes.
    pub fn retransmissions(&self, members: usize) -> usize {
        // The number of decimal digits of n is ⌈log10(n + 1)⌉.
        self.retransmit_mult * (members.max(1).ilog10() as usize + 1)
    }

    /// The exchanges that a node begins per round in a healthy cluster of this size.
    pub(crate) fn exchanges_per_round(&self, nodes: usize) -> usize {
        let peers = if self.is_sticky() { self.neighbors } else { usize::MAX };
        self.fanout.min(peers).min(nodes.saturating_sub(1)).max(1)
    }

    pub(crate) fn is_sticky(&self) -> bool {
        self.peers == Peers::Sticky
    }
}

/// The members with which a node exchanges probes and updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peers {
    /// A few partners that stay the same for a long time, over open connections.
    Sticky,
    /// Random members. Connections open when needed, and stay open while there is room.
    Uniform,
}

choices! {
    /// Compression of large messages.
    pub enum Compression {
        /// zstd.
        Zstd = "zstd",
        /// None.
        None = "none",
    }
}

/// Identifies a sync strategy. [`SyncStrategy::all`] lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncStrategy(pub(crate) &'static str);

/// The parts of Lifeguard that are in use. Without any of them, the detector is plain SWIM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifeguard {
    /// LHA-Probe: in poor local health a node probes less often and waits longer.
    /// Helpers report missing acks, and a node that slept ignores the silence of that time.
    pub probe: bool,
    /// LHA-Suspicion: a suspicion lasts longer until others confirm it.
    pub suspicion: bool,
    /// Buddy system: each message to a suspect tells it about the suspicion.
    pub buddy: bool,
}

impl Lifeguard {
    /// All parts.
    pub const ALL: Self = Self { probe: true, suspicion: true, buddy: true };
    /// No part.
    pub const OFF: Self = Self { probe: false, suspicion: false, buddy: false };
}

/// Whether the nodes elect a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionMode {
    /// No elections.
    Off,
    /// A leader has the votes of a majority of all members, including dead ones.
    Majority {
        /// The time for which a vote lasts. A leader renews its votes at each quarter of it.
        /// Without a leader, the first node stands for election after an eighth of it.
        lease: Duration,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_follow_memberlists_formulas() {
        let config = Config::default();
        assert_eq!(config.suspicion_timeout(3), Duration::from_secs(4));
        assert_eq!(config.suspicion_timeout(100), Duration::from_secs(8));
        assert_eq!(config.suspicion_timeout(10_000), Duration::from_secs(16));
        assert_eq!(config.retransmissions(9), 4);
        assert_eq!(config.retransmissions(99), 8);
        assert_eq!(config.retransmissions(100), 12);
    }
}
