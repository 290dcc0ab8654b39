//! How nodes forget deletes.
//!
//! A delete is a write without a value. It must stay, because a node with earlier writes has to learn of it. After a number of deletes, the
//! writer writes a *sweep*: a list of its writes that stay. A node that applies the sweep drops all earlier writes that are not in the list,
//! including the deletes. The sweep itself stays until the next one, like any other write. So no node needs a clock, equal versions still
//! mean equal logs, and a node that returns after years receives the sweep.
//!
//! A sweep drops no deletes of shared keys, because the writes that they superseded are in other logs. Of shared keys it drops only writes
//! that the writer had lost in a restart.

use rumormill_protocol::{Entry, MAX_VALUE_BYTES, Reader, Value, is_shared, put_varint};

use crate::util::mix_bytes;

/// Deletes in a log, except those of shared keys. After one more, the writer writes a sweep.
pub(crate) const MAX_DELETES: usize = 64;

/// The key of all sweeps. No other write has it.
pub(crate) const KEY: &str = "";

pub(crate) fn is_sweep(entry: &Entry) -> bool {
    entry.key.is_empty()
}

/// Whether a log has too many deletes.
pub(crate) fn is_due(log: &[Entry]) -> bool {
    log.iter().filter(|entry| is_over(entry)).count() > MAX_DELETES
}

/// The value of a sweep of this log. It begins with the number of writes to shared keys. For each of them follow the difference of its
/// counter to the previous one, and the hash of its key. Then come the counters of all other writes that stay, in the same way. Returns
/// `None` if this is too long for a value. The deletes then stay, and only the number of keys limits the log.
pub(crate) fn value(log: &[Entry]) -> Option<Value> {
    let stays = log.iter().filter(|entry| !is_over(entry) && !is_sweep(entry));
    let (shared, own): (Vec<&Entry>, Vec<&Entry>) = stays.partition(|entry| is_shared(&entry.key));
    let mut value = Vec::new();
    put_varint(&mut value, shared.len() as u64);
    let mut last = 0;
    for entry in shared {
        put_varint(&mut value, entry.dot.counter - last);
        value.extend(name(&entry.key).to_le_bytes());
        last = entry.dot.counter;
    }
    last = 0;
    for entry in own {
        put_varint(&mut value, entry.dot.counter - last);
        last = entry.dot.counter;
    }
    (value.len() <= MAX_VALUE_BYTES).then(|| value.into())
}

/// Drops all writes from a log that do not stay, and calls `gone` with each. An invalid sweep drops nothing.
pub(crate) fn apply(log: &mut Vec<Entry>, sweep: &Entry, mut gone: impl FnMut(&Entry)) {
    let Some(stays) = KeptWrites::read(&sweep.value) else { return };
    log.retain(|entry| {
        let stays = if is_shared(&entry.key) {
            stays.has_successor(entry.dot.counter, &entry.key)
        } else {
            stays.unshared_counters.binary_search(&entry.dot.counter).is_ok()
        };
        if !stays {
            gone(entry);
        }
        stays
    });
}

/// Whether a sweep dropped a write to a shared key, and no later write replaced it. Its writer had lost it in a restart.
pub(crate) fn drops(sweep: &Entry, counter: u64, key: &str) -> bool {
    KeptWrites::read(&sweep.value).is_some_and(|stays| !stays.has_successor(counter, key))
}

/// The writes that stay after a sweep.
struct KeptWrites {
    /// Writes to shared keys: the key's name and the counter, ascending.
    shared: Vec<(u32, u64)>,
    /// Counters of the writes to keys that are not shared, ascending.
    unshared_counters: Vec<u64>,
}

impl KeptWrites {
    fn read(value: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(value);
        let mut shared = Vec::new();
        let mut own = Vec::new();
        let mut last = 0u64;
        for _ in 0..reader.varint().ok()? {
            last = last.checked_add(reader.varint().ok()?)?;
            shared.push((u32::from_le_bytes(reader.array().ok()?), last));
        }
        last = 0;
        while reader.remaining() > 0 {
            last = last.checked_add(reader.varint().ok()?)?;
            own.push(last);
        }
        shared.sort_unstable();
        Some(Self { shared, unshared_counters: own })
    }

    /// Whether the sweep contains this write to a shared key, or a later one that replaced it. The later one may still be under way.
    fn has_successor(&self, counter: u64, key: &str) -> bool {
        let name = name(key);
        let later = self.shared.partition_point(|write| *write < (name, counter));
        self.shared.get(later).is_some_and(|write| write.0 == name)
    }
}

/// A short hash of a key.
fn name(key: &str) -> u32 {
    (mix_bytes(key.as_bytes()) >> 32) as u32
}

fn is_over(entry: &Entry) -> bool {
    entry.tag.deletes() && !is_shared(&entry.key)
}
