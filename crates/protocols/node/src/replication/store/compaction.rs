//! Tombstone compaction.
//!
//! A delete leaves a tombstone, so that nodes holding the old value learn of it. Once enough have
//! accumulated, the writer writes a *compaction marker* listing its live keys, and nodes that apply it drop
//! earlier entries for all other keys. The marker is replicated like any other write and stays until the next
//! one replaces it. This needs no clocks, and works however long a node has been offline.
//!
//! Multi-writer keys are never compacted, because the values they overwrote are in other writers' logs. A
//! restarted writer can't be sure that it knows all its keys, so it only compacts if the keys of its earlier
//! generations have expired.

use rumormill_protocol::{Entry, MAX_VALUE_BYTES, Value, is_multi_writer};

use crate::util::mix_bytes;

/// A writer compacts its log once it has more tombstones than this, not counting shared keys.
pub(crate) const MAX_DELETES: usize = 64;

/// The key reserved for compaction markers.
pub(crate) const KEY: &str = "";

/// A short hash of a key.
type KeyHash = [u8; 4];

pub(crate) fn is_compaction(entry: &Entry) -> bool {
    entry.key.is_empty()
}

/// Whether a log has too many tombstones.
pub(crate) fn is_due<'a>(log: impl Iterator<Item = &'a Entry>) -> bool {
    log.filter(|entry| entry.metadata.deletes() && !is_multi_writer(&entry.key)).count() > MAX_DELETES
}

/// Builds a marker's value: the sorted hashes of the live keys in `log`.
///
/// Returns `None` if that exceeds the value size limit. The tombstones then remain, bounded only by the
/// per-writer key limit.
pub(crate) fn value(log: &[Entry]) -> Option<Value> {
    let live = log
        .iter()
        .filter(|entry| !entry.metadata.deletes() && !is_multi_writer(&entry.key) && !is_compaction(entry));
    let mut hashes: Vec<KeyHash> = live.map(|entry| key_hash(&entry.key)).collect();
    hashes.sort_unstable();
    let value = hashes.as_flattened();
    (value.len() <= MAX_VALUE_BYTES).then(|| value.into())
}

/// Whether `entry` survives a compaction marker from the same writer.
pub(crate) fn keeps(compaction: &Entry, entry: &Entry) -> bool {
    if entry.dot.counter >= compaction.dot.counter || is_multi_writer(&entry.key) {
        return true;
    }
    let (hashes, _) = compaction.value.as_chunks();
    hashes.binary_search(&key_hash(&entry.key)).is_ok()
}

fn key_hash(key: &str) -> KeyHash {
    ((mix_bytes(key.as_bytes()) >> 32) as u32).to_le_bytes()
}
