//! Tombstone compaction.
//!
//! A delete leaves a tombstone, so that nodes holding the old value learn of it. Once enough have
//! accumulated, the writer writes a *compaction marker* listing its live keys, and nodes that apply it drop
//! earlier entries for all other keys. The marker is replicated like any other write and stays until the next
//! one replaces it. This needs no clocks, and works however long a node has been offline.
//!
//! A restarted writer can't be sure that it knows all of its earlier keys, so its markers normally cover only
//! their own generation. Multi-writer keys are never compacted, because the values they overwrote are in other
//! writers' logs.

use std::collections::BTreeMap;

use rumormill_protocol::{Entry, Key, Value, is_multi_writer};

use super::log::generation_of;
use crate::util::mix_bytes;

/// A collision would let a node that missed a delete keep the key. With 32 bits, that would happen to about one
/// in 16 nodes that missed the replacement of 16,384 keys.
type KeyHash = [u8; 8];

/// How many keys a marker can list: 16,384 live ones, and the tombstones that a restarted writer keeps.
pub(crate) const MAX_LISTED_KEYS: usize = 20_480;

/// Maximum length of a marker's value, which is more than a user can write.
pub(crate) const MAX_MARKER_BYTES: usize = MAX_LISTED_KEYS * size_of::<KeyHash>();

/// The writes that a marker applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    AllGenerations,
    OwnGeneration,
}

impl Scope {
    /// Each generation's marker has its own key, because it must outlive that generation.
    pub(super) fn key(self, generation: u64) -> Key {
        match self {
            Self::AllGenerations => "".into(),
            Self::OwnGeneration => format!("{generation}{}", Entry::INTERNAL_SUFFIX).into(),
        }
    }
}

pub(crate) fn is_compaction(entry: &Entry) -> bool {
    Entry::is_internal_key(&entry.key)
}

/// Builds a marker's value: the sorted hashes of the keys to keep.
///
/// Returns `None` beyond [`MAX_LISTED_KEYS`]. The tombstones then remain, bounded only by the per-writer key
/// limit.
pub(super) fn value<'a>(kept: impl Iterator<Item = &'a Entry>) -> Option<Value> {
    let listed = kept.filter(|entry| !is_multi_writer(&entry.key) && !is_compaction(entry));
    let mut hashes: Vec<KeyHash> =
        listed.take(MAX_LISTED_KEYS + 1).map(|entry| key_hash(&entry.key)).collect();
    if hashes.len() > MAX_LISTED_KEYS {
        return None;
    }
    hashes.sort_unstable();
    Some(hashes.as_flattened().into())
}

/// Drops the entries of a log that its markers cover but don't list.
pub(super) fn apply_markers(log: &mut Vec<Entry>) {
    let mut by_generation = BTreeMap::new();
    for marker in log.iter().filter(|entry| is_compaction(entry)) {
        by_generation.insert((!marker.key.is_empty()).then(|| generation_of(marker.dot)), marker.clone());
    }

    log.retain(|entry| {
        let markers = [None, Some(generation_of(entry.dot))].map(|generation| by_generation.get(&generation));
        markers.into_iter().flatten().all(|marker| keeps(marker, entry))
    });
}

fn keeps(marker: &Entry, entry: &Entry) -> bool {
    // Only a marker for all generations can take the place of another one.
    if entry.dot >= marker.dot || is_multi_writer(&entry.key) || entry.key.is_empty() {
        return true;
    }
    let (hashes, _) = marker.value.as_chunks();
    hashes.binary_search(&key_hash(&entry.key)).is_ok()
}

fn key_hash(key: &str) -> KeyHash {
    mix_bytes(key.as_bytes()).to_le_bytes()
}
