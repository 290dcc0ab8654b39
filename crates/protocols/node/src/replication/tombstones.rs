//! Decides when a writer collects its tombstones, and which ones.
//!
//! A restarted writer keeps the tombstones that may hide a value of an earlier generation. It can't know all such
//! values, since some may be behind a partition, so it also remembers what it has collected. If an old value of
//! such a key turns up, it deletes the key again.

use std::collections::{BTreeSet, VecDeque};

use rumormill_protocol::{Entry, Key, NodeId, is_multi_writer};

use super::Replication;
use crate::{
    context::{Context, NodeLifecycle},
    store::{MAX_LISTED_KEYS, NodeStore, Scope, is_compaction, log::MAX_KEYS},
    util::mix_bytes,
};

/// A writer waits until a compaction would drop more tombstones than this, and more than the marker lists keys.
/// Each delete then pays for one hash at most, however many keys there are.
const MAX_COLLECTABLE: usize = 64;

/// With more tombstones for earlier generations than this, a writer may compact those generations too. That drops any
/// of their writes that it hasn't recovered, so it waits while a member is unreachable.
const MAX_KEPT: usize = 4096;

/// How many collected tombstones a restarted writer remembers.
const MAX_REMEMBERED: usize = 1 << 18;

/// What a writer knows about its tombstones, beyond what is in its log.
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    /// The keys that we have written since the restart, and that may have had a value before.
    inherited: BTreeSet<Key>,
    /// The hashes of the keys whose tombstones we have collected, oldest first.
    collected: VecDeque<u64>,
    /// How many more deletes can't make a compaction due.
    unchecked_deletes: usize,
}

impl Replication {
    /// Notes whether the write that we are about to make hides one of an earlier generation.
    pub(super) fn note_inheritance(&mut self, cx: &Context, key: &Key, deletes: bool) {
        if cx.start.generation == 0 {
            return;
        }
        let latest = self.replica.store.state().latest(cx.start.me, key);
        let may_be_unrecovered = deletes && self.replica.store.key_count(cx.start.me) < MAX_KEYS;
        if latest.map_or(may_be_unrecovered, |latest| latest.dot.counter <= cx.counter_floor()) {
            self.replica.tombstones.inherited.insert(key.clone());
        }
    }

    /// Writes a compaction marker if enough tombstones have accumulated.
    pub(super) fn collect_tombstones(&mut self, cx: &mut Context) {
        let store = &mut self.replica.store;
        let Tombstones { inherited, collected, unchecked_deletes } = &mut self.replica.tombstones;
        if *unchecked_deletes > 0 {
            *unchecked_deletes -= 1;
            return;
        }

        let me = cx.start.me;
        let floor = cx.counter_floor();

        let is_recent = |entry: &Entry| entry.dot.counter > floor;
        let is_collectable =
            |entry: &Entry| is_tombstone(entry) && is_recent(entry) && !inherited.contains(&entry.key);
        let tombstones = store.state().view(me).iter().filter(|entry| is_tombstone(entry));
        let (collectable, kept): (Vec<_>, Vec<_>) = tombstones.partition(|entry| is_collectable(entry));

        let live = store.key_count(me) - collectable.len() - kept.len();
        let free_keys = MAX_KEYS.saturating_sub(store.key_count(me));
        // Counting scans the whole log, so we don't do it for every delete. Each one adds at most one collectable
        // tombstone, so we can skip ahead to `MAX_COLLECTABLE`. Beyond that, we check at fixed intervals.
        *unchecked_deletes = MAX_COLLECTABLE.checked_sub(collectable.len()).unwrap_or(MAX_COLLECTABLE);

        // A node that hasn't found its cluster has recovered nothing.
        let is_lost = floor > 0 && !has_found_cluster(store, cx);

        // Wait until the marker drops more keys than it lists. Tombstones count toward `MAX_KEYS`, though, so
        // compact sooner as the free keys run out.
        let listed = if are_bulky(&collectable, store, me) { 0 } else { live + kept.len() };
        let limit = listed.max(if is_lost { MAX_KEPT } else { 0 });
        let is_due = collectable.len() > limit.min(free_keys).max(MAX_COLLECTABLE);

        let outweighs_marker = collectable.len() + kept.len() > live && live <= MAX_LISTED_KEYS;
        let has_kept_enough =
            kept.len() > MAX_KEPT && !is_lost && cx.reconnect.is_empty() && outweighs_marker;
        // A writer that has never restarted knows all of its keys, so it can safely cover everything.
        if is_due && floor == 0 || has_kept_enough {
            self.compact_all_generations(cx, 0);
        } else if is_due {
            let hashes: Vec<u64> = collectable.into_iter().map(key_hash).collect();
            // This marker doesn't apply to earlier generations, so their entries survive without being listed.
            let keeps = |entry: &Entry| is_recent(entry) && !is_collectable(entry);
            let Some(marker) = store.compact(me, floor, Scope::OwnGeneration, keeps) else { return };

            collected.extend(hashes);
            collected.drain(..collected.len().saturating_sub(MAX_REMEMBERED));
            self.record_local_write(cx, marker.dot);
        }
    }

    /// Writes a compaction marker that retains only the values with a counter above `after`.
    pub(super) fn compact_all_generations(&mut self, cx: &mut Context, after: u64) {
        let store = &mut self.replica.store;
        let keeps = |entry: &Entry| entry.dot.counter > after && !entry.metadata.deletes();
        if let Some(marker) = store.compact(cx.start.me, cx.counter_floor(), Scope::AllGenerations, keeps) {
            let live: BTreeSet<&Key> =
                store.contiguous_log(cx.start.me).iter().map(|entry| &entry.key).collect();
            self.replica.tombstones.inherited.retain(|key| live.contains(key));
            self.record_local_write(cx, marker.dot);
        }
    }

    /// Deletes the values of earlier generations that arrived after we had collected their keys' tombstones.
    pub(super) fn delete_revived_keys(&mut self, cx: &mut Context) {
        let collected: BTreeSet<_> = self.replica.tombstones.collected.iter().collect();
        let [old, _] = self.replica.store.state().view(cx.start.me).split_at(cx.counter_floor());
        let revived = old.filter(|entry| !entry.metadata.deletes() && collected.contains(&key_hash(entry)));

        for key in revived.map(|entry| entry.key.clone()).collect::<Vec<_>>() {
            self.note_inheritance(cx, &key, true);
            if let Some(tombstone) = self.replica.store.delete(cx.start.me, cx.counter_floor(), key) {
                self.record_local_write(cx, tombstone.dot);
            }
        }
    }
}

/// Whether a restarted node has reached more than other nodes that have also forgotten everything.
fn has_found_cluster(store: &NodeStore, cx: &Context) -> bool {
    let [mut recovered, _] = store.state().view(cx.start.me).split_at(cx.counter_floor());
    let has_witness = recovered.next().is_some()
        || cx.members.iter().any(|member| cx.members.state(member).generation() == 0);
    has_witness && cx.lifecycle == NodeLifecycle::Running && !cx.reconnect.has_unknown_seed(&cx.members)
}

fn is_tombstone(entry: &Entry) -> bool {
    entry.metadata.deletes() && !is_multi_writer(&entry.key)
}

fn key_hash(entry: &Entry) -> u64 {
    mix_bytes(entry.key.as_bytes())
}

/// Whether these tombstones are half as large as the rest of the log, as happens with long keys and short values.
/// They would then inflate every transfer of the full state.
fn are_bulky(tombstones: &[&Entry], store: &NodeStore, me: NodeId) -> bool {
    let bytes = |entry: &Entry| entry.key.len() + entry.value.len();
    let dead_bytes: usize = tombstones.iter().copied().map(bytes).sum();
    3 * dead_bytes > store.state().view(me).iter().filter(|entry| !is_compaction(entry)).map(bytes).sum()
}
