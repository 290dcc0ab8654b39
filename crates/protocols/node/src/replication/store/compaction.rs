//! How nodes forget deletes.
//!
//! A delete is a write without a value. It must stay, because a node with earlier writes has to learn of it.
//! After a number of deletes, the writer writes a *sweep*: a list of its keys that have a value.
//! A node that applies the sweep drops the earlier deletes and writes of all other keys. The sweep itself stays
//! until the next one, like any other write. So no node needs a clock,
//! and a node that returns after years receives the sweep.
//!
//! A sweep drops no writes of shared keys, because the writes that they superseded are in other logs.
//! A restarted writer cannot be sure that it knows all its keys.
//! So it writes a sweep only if its earlier keys have expired.

use rumormill_protocol::{Entry, MAX_VALUE_BYTES, Value, is_shared};

use crate::util::mix_bytes;

/// Deletes in a log, except those of shared keys. After one more, the writer writes a sweep.
pub(crate) const MAX_DELETES: usize = 64;

/// The key of all sweeps. No other write has it.
pub(crate) const KEY: &str = "";

/// A short hash of a key.
type KeyName = [u8; 4];

pub(crate) fn is_compaction(entry: &Entry) -> bool {
    entry.key.is_empty()
}

/// Whether a log has too many deletes.
pub(crate) fn is_due<'a>(log: impl Iterator<Item = &'a Entry>) -> bool {
    log.filter(|entry| entry.tag.deletes() && !is_shared(&entry.key)).count() > MAX_DELETES
}

/// The value of a sweep of this log: the names of the keys that stay, ascending.
/// Returns `None` if this is too long for a value.
/// The deletes then stay, and only the number of keys limits the log.
pub(crate) fn value(log: &[Entry]) -> Option<Value> {
    let stays =
        log.iter().filter(|entry| !entry.tag.deletes() && !is_shared(&entry.key) && !is_compaction(entry));
    let mut names: Vec<KeyName> = stays.map(|entry| name(&entry.key)).collect();
    names.sort_unstable();
    let value = names.as_flattened();
    (value.len() <= MAX_VALUE_BYTES).then(|| value.into())
}

/// Whether a write stays after a sweep of its writer.
pub(crate) fn keeps(compaction: &Entry, entry: &Entry) -> bool {
    if entry.dot.counter >= compaction.dot.counter || is_shared(&entry.key) {
        return true;
    }
    let (names, _) = compaction.value.as_chunks();
    names.binary_search(&name(&entry.key)).is_ok()
}

fn name(key: &str) -> KeyName {
    ((mix_bytes(key.as_bytes()) >> 32) as u32).to_le_bytes()
}
