//! Replication with peers that use another sync strategy.
//!
//! A Hello has no room for the strategy, but its messages give it away to at least one end of a connection. That end
//! then exchanges digests in both directions, which every strategy understands.
//!
//! A peer may not bridge at its end, and ignore our hashes. A node that compares hashes therefore also bridges to each peer
//! that doesn't send any.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_node::{Body, Config, Reconcile, SyncStrategy};
use rumormill_protocol::{NodeId, Time};

/// Digests don't reveal gaps in the writes of ended generations, so every so many exchanges list those too.
const EXCHANGES_PER_INVENTORY: u32 = 16;

/// A peer with our strategy nearly always compares hashes with us within this many sync intervals.
const INTERVALS_WITHOUT_HASHES: u32 = 30;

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
    /// When to start, as long as the peer hasn't shown its strategy.
    unproven_until: Option<Time>,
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

    pub(crate) fn connect(&mut self, now: Time, peer: NodeId) {
        let compares_hashes = !self.ours.is_foreign(&Body::Reconcile(Reconcile::Done));
        if compares_hashes {
            let unproven_until = Some(now + self.interval * INTERVALS_WITHOUT_HASHES);
            self.connected.insert(peer, Bridge { unproven_until, ..Bridge::default() });
        }
    }

    pub(crate) fn handle_message(&mut self, now: Time, from: NodeId, body: &Body) -> Option<Fetch> {
        if self.ours.is_foreign(body) {
            self.next_round = self.next_round.max(now);
            self.connected.entry(from).or_default().unproven_until = None;
            if self.logged.insert(from) {
                tracing::warn!(
                    "node {} doesn't use this node's sync strategy `{}`, so the two exchange whole digests, which takes \
                     more bandwidth; start all nodes with the same `--sync`",
                    from.0,
                    self.ours
                );
            }
        }

        let bridge = self.connected.get_mut(&from)?;
        if matches!(body, Body::Reconcile(_)) && bridge.unproven_until.is_some() {
            self.disconnect(from);
            return None;
        }
        if !bridge.is_waiting || !matches!(body, Body::Digest(_)) {
            return None;
        }

        bridge.is_waiting = false;
        bridge.exchanges = (bridge.exchanges + 1) % EXCHANGES_PER_INVENTORY;
        Some(if bridge.exchanges == 1 { Fetch::AllWrites } else { Fetch::NewWrites })
    }

    pub(crate) fn disconnect(&mut self, peer: NodeId) {
        self.connected.remove(&peer);
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        let first_due = self.connected.values().filter_map(Bridge::due_at).min()?;
        Some(first_due.max(self.next_round))
    }

    /// Returns the peers to ask for their digests now.
    pub(crate) fn poll_round(&mut self, now: Time) -> Vec<NodeId> {
        if self.deadline().is_none_or(|at| at > now) {
            return Vec::new();
        }

        self.next_round = now + self.interval;
        let mut peers = Vec::new();
        for (peer, bridge) in &mut self.connected {
            if bridge.due_at().is_some_and(|at| at <= now) {
                bridge.is_waiting = true;
                peers.push(*peer);
            }
        }
        peers
    }
}

impl Bridge {
    /// From when it can take part in a round.
    fn due_at(&self) -> Option<Time> {
        (!self.is_waiting).then(|| self.unproven_until.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_strategies_bridge_to_the_peers_that_send_no_hashes() {
        for (name, expected) in [("merkle", vec![NodeId(2)]), ("iblt", vec![NodeId(2)]), ("delta", vec![])] {
            let sync = SyncStrategy::named(name).expect("a strategy");
            let mut bridges = Bridges::new(&Config { sync, ..Config::default() });
            bridges.connect(Time::ZERO, NodeId(2));
            if name != "delta" {
                bridges.connect(Time::ZERO, NodeId(1));
                bridges.handle_message(Time::ZERO, NodeId(1), &Body::Reconcile(Reconcile::Root(7)));
            }

            assert_eq!(bridges.poll_round(Time::ZERO + Duration::from_secs(5)), []);
            assert_eq!(bridges.poll_round(Time::ZERO + Duration::from_secs(60)), expected);
        }
    }
}
