//! Tracks which keys exist, so that the workload deletes only those.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};
use rumormill_results::{Problem, Severity::Warning, problem_if, units::count};

use super::{
    Writers,
    keys::{KeyIndex, Keys},
};

/// Warn if more than this fraction of the deletes found no key.
const REPLACED_WARNING_FRACTION: f64 = 0.1;

/// The keys that a writer is sure to have, however slowly the cluster replicates.
///
/// Private keys exist from the start. Apart from those, a node is only sure to have what it wrote since it
/// last came up.
#[derive(Default)]
pub(super) struct DeletableKeys {
    /// The private keys that were ever deleted, with the time at which they were written again, if they were.
    deleted: BTreeMap<(NodeId, u32), Option<Time>>,
    /// The shared keys that have a value, with their last writer and the time of that write.
    shared: BTreeMap<u32, (NodeId, Time)>,
    due: u64,
    /// The deletes that found no key.
    replaced: u64,
}

impl DeletableKeys {
    pub(super) fn record_put(&mut self, writer: NodeId, key: KeyIndex, at: Time) {
        match key {
            KeyIndex::Private(number) => {
                self.deleted.entry((writer, number)).and_modify(|written_at| *written_at = Some(at));
            }
            KeyIndex::Shared(number) => {
                self.shared.insert(number, (writer, at));
            }
        }
    }

    /// Takes the first existing key from `drawn` onward, and returns it with the node that deletes it. A shared
    /// key is deleted by its last writer.
    pub(super) fn take(
        &mut self,
        writer: NodeId,
        drawn: KeyIndex,
        at: Time,
        keys: &Keys,
        writers: &Writers,
    ) -> Option<(NodeId, KeyIndex)> {
        let taken = match drawn {
            KeyIndex::Private(first) => self.take_private(writer, first, keys.private_count, at, writers),
            KeyIndex::Shared(first) => self.take_shared(first, at, writers),
        };
        self.due += 1;
        self.replaced += u64::from(taken.is_none());
        taken
    }

    fn take_private(
        &mut self,
        writer: NodeId,
        first: u32,
        count: u32,
        at: Time,
        writers: &Writers,
    ) -> Option<(NodeId, KeyIndex)> {
        let number =
            (first..count).chain(0..first).find(|number| match self.deleted.get(&(writer, *number)) {
                None => true,
                Some(None) => false,
                Some(Some(written_at)) => writers.stays_up(writer, *written_at..=at),
            })?;

        self.deleted.insert((writer, number), None);
        Some((writer, KeyIndex::Private(number)))
    }

    fn take_shared(&mut self, first: u32, at: Time, writers: &Writers) -> Option<(NodeId, KeyIndex)> {
        let mut candidates = self.shared.range(first..).chain(self.shared.range(..first));
        let (&number, &(writer, _)) =
            candidates.find(|(_, (writer, written_at))| writers.stays_up(*writer, *written_at..=at))?;

        self.shared.remove(&number);
        Some((writer, KeyIndex::Shared(number)))
    }

    /// A warning if the run had noticeably fewer deletes than the scenario asks for.
    pub(super) fn problem(&self) -> Option<Problem> {
        let Self { replaced, due, .. } = *self;
        problem_if!(
            replaced as f64 > REPLACED_WARNING_FRACTION * due as f64,
            Warning,
            "too-few-keys",
            "{} of {} deletes were issued as writes, because no key was left to delete. Lower \
             workload.delete_fraction, or give the nodes more keys.",
            count(replaced),
            count(due)
        )
    }
}
