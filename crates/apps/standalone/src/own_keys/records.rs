//! What the data directory says about a node's own keys, and how that combines with the cluster's copy.
//!
//! For each key, the later write wins. The cluster's copy is usually the older one, if it differs at all. It is newer if
//! the directory is new or was restored from a backup, so only a record of a delete ever deletes a key.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use rumormill_protocol::{Dot, Entry, Key, Value};

use super::Write;

/// How many of the latest deletes are always remembered, in case a peer returns with the old value.
const KEPT_TOMBSTONES: usize = 65_536;

/// The last write to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// This write supersedes those with a counter up to here. Its own counter is only assigned once it is stored.
    pub(super) after: u64,
    /// `None` if the key was deleted.
    pub(super) value: Option<Value>,
}

impl Record {
    pub(super) fn value_bytes(&self) -> usize {
        self.value.as_deref().map_or(0, <[u8]>::len)
    }
}

/// The records to store, or with `None` to remove.
pub(super) type Changes = BTreeMap<Key, Option<Record>>;

#[derive(Debug, Default)]
pub(crate) struct Records {
    by_key: BTreeMap<Key, Record>,
    value_bytes: usize,
    tombstones: usize,
    /// The keys for which the file may differ from `by_key`.
    unsaved: BTreeSet<Key>,
}

impl Records {
    pub(super) fn get(&self, key: &str) -> Option<&Record> {
        self.by_key.get(key)
    }

    pub(super) const fn value_bytes(&self) -> usize {
        self.value_bytes
    }

    /// Adds a record that is in the file, or has been marked as unsaved.
    pub(super) fn insert(&mut self, key: Key, record: Record) {
        self.value_bytes += record.value_bytes();
        self.tombstones += usize::from(record.value.is_none());
        if let Some(old) = self.by_key.insert(key, record) {
            self.value_bytes -= old.value_bytes();
            self.tombstones -= usize::from(old.value.is_none());
        }
        if self.tombstones >= 2 * KEPT_TOMBSTONES {
            self.forget_old_tombstones();
        }
    }

    fn forget_old_tombstones(&mut self) {
        let tombstones = self.by_key.iter().filter(|(_, record)| record.value.is_none());
        let mut by_age: Vec<(u64, Key)> =
            tombstones.map(|(key, record)| (record.after, key.clone())).collect();
        by_age.sort_unstable();

        for (_, key) in by_age.into_iter().rev().skip(KEPT_TOMBSTONES) {
            self.by_key.remove(&key);
            self.unsaved.insert(key);
        }
        self.tombstones = KEPT_TOMBSTONES;
    }

    /// Makes every record win against the writes with a counter up to this one.
    pub(crate) fn supersede(&mut self, counter: u64) {
        for (key, record) in &mut self.by_key {
            record.after = counter;
            self.unsaved.insert(key.clone());
        }
    }

    pub(super) fn has_unsaved(&self) -> bool {
        !self.unsaved.is_empty()
    }

    pub(super) fn mark_unsaved(&mut self, keys: impl IntoIterator<Item = Key>) {
        self.unsaved.extend(keys);
    }

    pub(super) fn take_unsaved(&mut self) -> Changes {
        take(&mut self.unsaved).into_iter().map(|key| (key.clone(), self.get(&key).cloned())).collect()
    }

    /// Adopts the writes in our replica that are newer than their records. Returns the writes that the replica lacks,
    /// with the deletes first, because they may make room.
    pub(super) fn reconcile(&mut self, replica: Vec<Entry>) -> Vec<Write> {
        let mut held = BTreeMap::new();
        for Entry { dot: Dot { counter, .. }, key, value, metadata } in replica {
            let value = (!metadata.deletes()).then_some(value);
            if self.get(&key).is_none_or(|record| record.after < counter && record.value != value) {
                self.unsaved.insert(key.clone());
                self.insert(key.clone(), Record { after: counter.saturating_sub(1), value: value.clone() });
            }
            held.extend(value.map(|value| (key, value)));
        }

        let differing = self.by_key.iter().filter(|(key, record)| record.value.as_ref() != held.get(*key));
        let mut lacking: Vec<(&Key, &Record)> = differing.collect();
        lacking.sort_by_key(|(_, record)| (record.value.is_some(), record.after));
        lacking.into_iter().map(|(key, record)| (key.clone(), record.value.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{NodeId, WriteMetadata};

    use super::*;

    fn value(text: Option<&str>) -> Option<Value> {
        text.map(|text| text.as_bytes().into())
    }

    /// Each case is a record made after write 10, the replica's write, and then the value that must win.
    #[test]
    fn the_later_write_to_each_key_wins() {
        let cases = [
            (Some(Some("file")), None, Some("file")),
            (Some(Some("file")), Some((10, Some("older"))), Some("file")),
            (Some(Some("file")), Some((10, None)), Some("file")),
            (Some(Some("file")), Some((11, Some("file"))), Some("file")),
            (Some(Some("file")), Some((12, Some("newer"))), Some("newer")),
            (Some(Some("file")), Some((12, None)), None),
            (Some(None), None, None),
            (Some(None), Some((10, Some("older"))), None),
            (Some(None), Some((12, Some("newer"))), Some("newer")),
            (None, Some((1, Some("unknown"))), Some("unknown")),
        ];
        for (stored, written, winner) in cases {
            let mut records = Records::default();
            if let Some(stored) = stored {
                records.insert("key".into(), Record { after: 10, value: value(stored) });
            }
            let replica = written.map(|(counter, text)| Entry {
                dot: Dot { writer: NodeId(1), counter },
                key: "key".into(),
                value: value(text).unwrap_or_default(),
                metadata: WriteMetadata::new(text.is_none(), Vec::new()),
            });

            let writes = records.reconcile(replica.into_iter().collect());
            let is_held = written.and_then(|(_, text)| text) == winner;
            assert_eq!(
                writes,
                Vec::from_iter((!is_held).then(|| ("key".into(), value(winner)))),
                "{written:?}"
            );
            assert_eq!(records.get("key").expect("a record").value, value(winner));
            assert_eq!(records.has_unsaved(), stored != Some(winner));
            assert_eq!(records.value_bytes(), winner.map_or(0, str::len));
        }
    }

    #[test]
    fn only_the_oldest_tombstones_are_forgotten() {
        let mut records = Records::default();
        records.insert("live".into(), Record { after: 0, value: value(Some("old")) });
        let deletes = 3 * KEPT_TOMBSTONES - 1;
        for number in 0..deletes {
            records.insert(number.to_string().into(), Record { after: number as u64, value: None });
        }

        assert!(records.get("live").is_some() && records.by_key.len() <= 2 * KEPT_TOMBSTONES);
        assert!(
            (deletes - KEPT_TOMBSTONES..deletes).all(|number| records.get(&number.to_string()).is_some())
        );
        assert_eq!(records.take_unsaved().get("0"), Some(&None));
    }
}
