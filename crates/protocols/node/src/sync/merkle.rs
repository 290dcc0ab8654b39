//! Anti-entropy with a hash tree over the keys (DeCandia et al., "Dynamo", SOSP 2007).
//!
//! The peers take turns to descend one level wherever their hashes differ. Each message is self-contained, so
//! neither keeps a session.

use std::collections::BTreeMap;

use rumormill_protocol::{ClusterShape, Dot, NodeId, Time};

use super::{
    CostEstimate, StrategyDefinition, SyncMessage,
    digest::{self, EXCHANGE_BYTES},
    periodic::{self, Exchange, SyncPayload},
};
use crate::{
    context::{Config, Context},
    replication::Replica,
    store::{ItemPrefix, KeyIndex},
    wire::{Body, Branch, Reconcile},
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "merkle",
    description: "In each round, a node and its peer compare hash trees, then exchange the missing values.",
    messages: &[SyncMessage::SyncRequest, SyncMessage::Hashes],
    cost,
    start: periodic::start::<HashTree>,
    ..digest::DEFINITION
};

#[derive(Debug, Default)]
struct HashTree {
    index: KeyIndex,
    /// When each peer's root last started a descent.
    descended_at: BTreeMap<NodeId, Time>,
}

impl SyncPayload for HashTree {
    const EXCHANGE: Exchange = Exchange::Comparison;

    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        replica.update_index(&mut self.index);
        replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::Root(self.index.root_hash())));
    }

    fn receive(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId, step: &Reconcile) {
        replica.update_index(&mut self.index);

        // After an outage, the roots of many rounds arrive together, and one descent answers them all.
        if matches!(step, Reconcile::Root(hash) if *hash != self.index.root_hash()) {
            if self.descended_at.get(&peer).is_some_and(|at| cx.now.since(*at) < cx.config.sync_interval / 2)
            {
                return;
            }
            self.descended_at.insert(peer, cx.now);
        }
        compare(&self.index, step).send(replica, cx, peer);
    }

    fn forget(&mut self, peer: NodeId) {
        self.descended_at.remove(&peer);
    }
}

/// What one step of a comparison has found.
#[derive(Default)]
pub(super) struct Difference {
    /// Our side of the subtrees whose hashes differ.
    branches: Vec<Branch>,
    /// The writes that only we have. Hashes don't tell which of two writes is newer, so some are outdated.
    pub(super) ours: Vec<Dot>,
    /// The items that only the peer has.
    pub(super) theirs: Vec<u64>,
}

impl Difference {
    pub(super) fn send(mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.ours.sort_unstable();
        for dots in self.ours.chunks(Reconcile::MAX_ITEMS) {
            replica.queue_comparison(cx, peer, Body::IHave(dots.to_vec()));
        }
        for items in self.theirs.chunks(Reconcile::MAX_ITEMS) {
            replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::Unknown(items.to_vec())));
        }
        while !self.branches.is_empty() {
            let count = self.branches.len().min(Reconcile::MAX_BRANCHES);
            let branches = self.branches.drain(..count).collect();
            replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::Branches(branches)));
        }
    }

    fn add_branch(&mut self, index: &KeyIndex, Branch { prefix, is_leaf, hashes }: &Branch) {
        if *is_leaf {
            let mut unmatched = hashes.clone();
            for (item, dot) in index.items(*prefix) {
                match unmatched.iter().position(|theirs| *theirs == item) {
                    Some(position) => _ = unmatched.remove(position),
                    None => self.ours.push(*dot),
                }
            }
            return self.theirs.extend(unmatched);
        }

        for (digit, (ours, theirs)) in index.child_hashes(*prefix).iter().zip(hashes).enumerate() {
            if ours != theirs {
                self.branches.extend(prefix.child(digit).map(|child| describe(index, child)));
            }
        }
    }
}

/// Compares a part of the peer's tree with ours.
pub(super) fn compare(index: &KeyIndex, step: &Reconcile) -> Difference {
    let mut difference = Difference::default();
    match step {
        Reconcile::Root(hash) if *hash != index.root_hash() => {
            difference.branches.push(describe(index, ItemPrefix::ROOT));
        }
        Reconcile::Branches(branches) => {
            for branch in branches {
                difference.add_branch(index, branch);
            }
        }
        Reconcile::Unknown(items) => {
            for &item in items {
                match index.get(item) {
                    Some(dot) => difference.ours.push(dot),
                    // A key that changes more than once per round trip would otherwise never be announced.
                    None => difference.ours.extend(index.with_key_of(item)),
                }
            }
        }
        _ => {}
    }
    difference
}

/// Lists a subtree's items, or the hashes of its children if those are fewer.
fn describe(index: &KeyIndex, prefix: ItemPrefix) -> Branch {
    let mut hashes = Vec::with_capacity(ItemPrefix::CHILDREN + 1);
    hashes.extend(index.items(prefix).map(|(item, _)| item).take(ItemPrefix::CHILDREN + 1));
    let is_leaf = hashes.len() <= ItemPrefix::CHILDREN;
    if !is_leaf {
        hashes.clear();
        hashes.extend(index.child_hashes(prefix));
    }
    Branch { prefix, is_leaf, hashes }
}

fn cost(config: &Config, cluster: &ClusterShape) -> CostEstimate {
    /// The hashes on the path to a changed key.
    const WRITE_BYTES: f64 = 400.0;

    // A comparison takes about twice as many packets as an exchange of digests.
    let round_bytes = 2 * EXCHANGE_BYTES * config.exchanges_per_round(cluster.nodes);
    let node_bytes_per_second =
        round_bytes as f64 / config.sync_interval.as_secs_f64() + cluster.writes_per_second * WRITE_BYTES;
    CostEstimate {
        state_bytes_per_second: cluster.nodes as f64 * node_bytes_per_second,
        changed_key_bytes: KeyIndex::ITEM_BYTES,
        ..CostEstimate::default()
    }
}
