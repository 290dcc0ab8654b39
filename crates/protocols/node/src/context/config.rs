//! Node configuration. [`NodeSettings`](crate::NodeSettings) is its counterpart in scenario files.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::NodeId;

use super::{overlay::RingIndexes, shared_cache::SharedCache};
use crate::{store::StoreCache, wire::Compression};

/// Replaces log10 n in the suspicion timeout once neighbors have confirmed the suspicion. With the default
/// settings, a node survives a 7 s pause.
const CONFIRMED_SCALE: f64 = 1.55;

/// Parameters for a [`Node`](crate::Node).
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Probe interval (SWIM's T'). With `peers = "sticky"`, a node only probes every other period as long as
    /// none of its neighbors is suspected.
    pub protocol_period: Duration,
    /// How long to wait for an ack before probing indirectly. Must be shorter than `protocol_period`.
    pub probe_timeout: Duration,
    /// Number of members asked to probe an unresponsive target on our behalf (SWIM's k).
    pub indirect_probes: usize,
    /// Scales the suspicion timeout, which is `suspicion_mult` · max(1, log10 n) · `protocol_period`.
    ///
    /// Once the suspect's neighbors have confirmed the suspicion, 1.55 replaces the logarithmic term.
    pub suspicion_mult: f64,
    /// Which Lifeguard extensions are enabled.
    pub lifeguard: Lifeguard,
    /// Timeout multiplier for unconfirmed suspicions (Lifeguard's β, memberlist's `SuspicionMaxTimeoutMult`).
    pub suspicion_max_mult: f64,
    /// Limits each node to `retransmit_mult` · ⌈log10(n + 1)⌉ transmissions per update (SWIM's λ log n).
    pub retransmit_mult: usize,
    /// Interval between gossip rounds, which only run while there is something to send.
    pub gossip_interval: Duration,
    /// Number of peers per gossip round.
    pub gossip_fanout: usize,
    /// Number of overlay neighbors. Must be even, because each ring contributes two.
    pub neighbors: usize,
    /// Average interval at which a node dials a new neighbor.
    pub rotate_every: Duration,
    /// Maximum number of children in the broadcast tree. The root has no parent, so it accepts one more.
    pub children: usize,
    /// Mean interval between write batches on a tree link, after a short initial burst.
    pub batch_interval: Duration,
    /// How long nodes retain a member and its keys after it leaves gracefully.
    pub expire_after: Duration,
    /// Peer selection policy, which `sync` must support.
    pub peers: Peers,
    /// How writes are disseminated.
    pub sync: SyncStrategy,
    /// Interval between anti-entropy rounds, for the periodic strategies.
    pub sync_interval: Duration,
    /// Number of peers per anti-entropy round.
    pub fanout: usize,
    /// Interval between additional full-state exchanges, if there are any.
    pub full_sync_interval: Option<Duration>,
    /// Whether messages are compressed.
    pub compression: Compression,
    /// Whether this node writes [patches](crate::patch). It reads them either way.
    pub patches: bool,
    /// Whether the nodes elect a leader.
    pub election: ElectionMode,
    /// Each member's zone, indexed by node ID. If set, nodes prefer neighbors in their own zone.
    pub zones: Option<Arc<[u8]>>,
    /// Varies the overlay between the runs of a benchmark. All members must have the same value.
    pub ring_salt: u64,
    /// The cluster's seed nodes. A node never gives up reconnecting to these, or to those it joined through.
    pub seed_nodes: Vec<NodeId>,
    /// Lets nodes in the same process share data, which saves memory and CPU time without affecting their
    /// behavior. If `None`, each node keeps its own copy, as it would in production.
    pub shared_cache: Option<Arc<SharedCache>>,
    /// Whether a single message may represent several pages of full state. Only valid in simulations that
    /// never encode their messages.
    pub bundles_pages: bool,
}

impl Config {
    /// Returns SWIM's suspicion timeout for a cluster of `members` nodes, which is long enough for a
    /// suspicion and its refutation to cross the cluster.
    pub fn suspicion_timeout(&self, members: usize) -> Duration {
        let scale = (members.max(1) as f64).log10().max(1.0);
        self.protocol_period.mul_f64(self.suspicion_mult * scale)
    }

    /// Returns the minimum time from suspecting a member to declaring it dead.
    ///
    /// With sticky peers and LHA-Suspicion this is independent of the cluster size, because the suspect can
    /// refute over its direct connection to each neighbor.
    pub fn min_suspicion_timeout(&self, members: usize) -> Duration {
        if self.only_neighbors_confirm() {
            self.protocol_period.mul_f64(self.suspicion_mult * CONFIRMED_SCALE)
        } else {
            self.suspicion_timeout(members)
        }
    }

    /// Whether a suspicion can only be confirmed by the suspect's neighbors.
    pub(crate) fn only_neighbors_confirm(&self) -> bool {
        self.has_persistent_neighbors() && self.lifeguard.suspicion
    }

    /// Returns how many times a node transmits each update in a cluster of `members` nodes.
    pub fn retransmissions(&self, members: usize) -> usize {
        // The number of decimal digits of n is ⌈log10(n + 1)⌉.
        self.retransmit_mult * (members.max(1).ilog10() as usize + 1)
    }

    /// Number of exchanges each node initiates per round in a healthy cluster of this size.
    pub(crate) fn exchanges_per_round(&self, nodes: usize) -> usize {
        self.fanout.min(nodes.saturating_sub(1)).max(1)
    }

    pub(crate) fn store_cache(&self) -> Option<&Arc<StoreCache>> {
        Some(&self.shared_cache.as_ref()?.store)
    }

    pub(crate) fn ring_indexes(&self) -> Option<&RingIndexes> {
        Some(&self.shared_cache.as_ref()?.ring_indexes)
    }

    pub(crate) fn has_persistent_neighbors(&self) -> bool {
        self.peers == Peers::Sticky
    }
}

/// How a node selects the peers it probes and gossips with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peers {
    /// A small, slowly rotating set of neighbors with persistent connections.
    Sticky,
    /// Uniformly random members. Connections are opened on demand and cached, up to a limit.
    Uniform,
}

/// Identifies a sync strategy. [`SyncStrategy::all`] lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub struct SyncStrategy(pub(crate) &'static str);

/// Switches for the Lifeguard extensions. With all of them off, the failure detector is plain SWIM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifeguard {
    /// LHA-Probe: a node with poor local health probes less often and uses longer timeouts. Also enables
    /// nacks for indirect probes, and makes a node discount any time it spent suspended.
    pub probe: bool,
    /// LHA-Suspicion: the suspicion timeout starts high and shrinks with each independent confirmation.
    pub suspicion: bool,
    /// Buddy system: probes and gossip sent to a suspect always carry the suspicion, so it can refute sooner.
    pub buddy: bool,
}

impl Lifeguard {
    /// Enables every extension.
    pub const ALL: Self = Self { probe: true, suspicion: true, buddy: true };
    /// Plain SWIM.
    pub const OFF: Self = Self { probe: false, suspicion: false, buddy: false };
}

/// Whether the nodes elect a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionMode {
    /// No elections.
    Off,
    /// A leader needs votes from a majority of all members, counting those declared dead.
    Majority {
        /// How long a vote is valid. The leader renews its votes every quarter lease. If there is no leader,
        /// the first candidate campaigns after an eighth of a lease.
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
