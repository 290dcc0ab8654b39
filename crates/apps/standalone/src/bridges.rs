//! Replication with peers that use another sync strategy.
//!
//! A Hello has no room for the strategy, but its messages give it away to at least one end of a connection. That end
//! then exchanges digests in both directions, which every strategy understands.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_node::{Body, Config, SyncStrategy};
use rumormill_protocol::{NodeId, Time};

/// Digests don't reveal gaps in the writes of ended generations, so every so many exchanges list those too.
const EXCHANGES_PER_INVENTORY: u32 = 16;

/// What to ask a peer for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fetch {
    NewWrites,
    AllWrites,
}

pub(crate) struct Bridges {
    ours: SyncStrategy,
    interval: Duration,
    connected: BTreeMap<NodeId, Bridge>,
    next_round: Time,
    logged: BTreeSet<NodeId>,
}

#[derive(Default)]
struct Bridge {
    exchanges: u32,
    /// Whether we have asked for the peer's digest, which we answer with ours.
    is_waiting: bool,
}

impl Bridges {
    pub(crate) const fn new(config: &Config) -> Self {
        Self {
            ours: config.sync,
            interval: config.sync_interval,
            connected: BTreeMap::new(),
            next_round: Time::ZERO,
            logged: BTreeSet::new(),
        }
    }

    pub(crate) fn handle_message(&mut self, now: Time, from: NodeId, body: &Body) -> Option<Fetch> {
        if self.ours.is_foreign(body) {
            self.next_round = self.next_round.max(now);
            self.connected.entry(from).or_default();
            if self.logged.insert(from) {
                tracing::warn!(
                    "node {} doesn't use this node's sync strategy `{}`, so the two exchange whole digests, which takes \
                     more bandwidth; start all nodes with the same `--sync`",
                    from.0,
                    self.ours
                );
            }
        }

        let bridge = self.connected.get_mut(&from).filter(|bridge| bridge.is_waiting)?;
        let Body::Digest(_) = body else { return None };
        bridge.is_waiting = false;
        bridge.exchanges = (bridge.exchanges + 1) % EXCHANGES_PER_INVENTORY;
        Some(if bridge.exchanges == 1 { Fetch::AllWrites } else { Fetch::NewWrites })
    }

    pub(crate) fn disconnect(&mut self, peer: NodeId) {
        self.connected.remove(&peer);
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.connected.values().any(|bridge| !bridge.is_waiting).then_some(self.next_round)
    }

    /// Returns the peers to ask for their digests now.
    pub(crate) fn poll_round(&mut self, now: Time) -> Vec<NodeId> {
        if self.deadline().is_none_or(|at| at > now) {
            return Vec::new();
        }

        self.next_round = now + self.interval;
        let starts = |(peer, bridge): (&NodeId, &mut Bridge)| {
            (!std::mem::replace(&mut bridge.is_waiting, true)).then_some(*peer)
        };
        self.connected.iter_mut().filter_map(starts).collect()
    }
}
