//! The writes of one message.

use std::{fmt, ops::Range, sync::Arc};

use rumormill_protocol::Entry;

use super::writer_log::WriterLog;
use crate::{
    id_encoding::{IdEncoding, member_id_bytes},
    store::sizes::{content_hash, context_id_bytes, writes_bytes},
    util::mix2,
};

/// A list of writes, in counter order for each writer.
///
/// A node that joins fetches every log, and thousands of nodes can do that at once. The list therefore refers to the
/// sender's logs instead of copying them, and a receiver in the same process can adopt such a log.
#[derive(Clone, Default)]
pub struct EntryList {
    copies: Vec<Entry>,
    parts: Vec<LogPart>,
}

#[derive(Clone)]
struct LogPart {
    log: Arc<WriterLog>,
    entries: Range<u32>,
    /// How many of the copies come before it.
    position: u32,
}

/// Consecutive writes of one writer.
#[derive(Clone, Copy)]
pub(crate) struct WriterRun<'a> {
    pub(crate) entries: &'a [Entry],
    /// The log that they come from, if the list refers to it.
    pub(crate) log: Option<&'a Arc<WriterLog>>,
}

impl<'a> WriterRun<'a> {
    /// Returns the log if the run covers all of it.
    #[inline]
    pub(crate) fn whole_log(self) -> Option<&'a Arc<WriterLog>> {
        self.log.filter(|log| log.len() == self.entries.len())
    }
}

impl<'a> From<&'a [Entry]> for WriterRun<'a> {
    fn from(entries: &'a [Entry]) -> Self {
        Self { entries, log: None }
    }
}

impl EntryList {
    /// Whether the list has no writes.
    pub const fn is_empty(&self) -> bool {
        self.copies.is_empty() && self.parts.is_empty()
    }

    /// The number of writes.
    pub fn len(&self) -> usize {
        self.copies.len() + self.parts.iter().map(|part| part.entries.len()).sum::<usize>()
    }

    /// Iterates over the writes, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.runs().flat_map(|run| run.entries)
    }

    /// Returns the only write, if there is exactly one.
    pub(crate) fn single(&self) -> Option<&Entry> {
        match (&self.copies[..], &self.parts[..]) {
            ([entry], []) => Some(entry),
            ([], [part]) if part.entries.len() == 1 => part.run().entries.first(),
            _ => None,
        }
    }

    /// Iterates over the writes of one writer at a time. No run is empty.
    #[inline]
    pub(crate) fn runs(&self) -> impl Iterator<Item = WriterRun<'_>> {
        Runs { copies: &self.copies, copies_taken: 0, parts: &self.parts }
    }

    /// Whether the list refers to any log.
    pub(crate) const fn has_parts(&self) -> bool {
        !self.parts.is_empty()
    }

    /// The encoded size.
    pub(crate) fn bytes(&self, id_encoding: IdEncoding) -> usize {
        let run_bytes = |run: WriterRun<'_>| {
            let writes = run.whole_log().map_or_else(
                || writes_bytes(run.entries) + context_id_bytes(id_encoding, run.entries),
                |log| log.bytes() + log.context_id_bytes(id_encoding),
            );
            member_id_bytes(id_encoding, run.entries[0].dot.writer) + writes
        };
        self.runs().map(run_bytes).sum()
    }

    /// Returns a cache key for the writes, if they are mostly whole logs, for which that is cheap.
    pub(crate) fn content_hash(&self) -> Option<u64> {
        let run_hash = |run: WriterRun<'_>| {
            run.whole_log().map_or_else(|| content_hash(run.entries), |log| log.content_hash())
        };
        (self.parts.len() > self.copies.len()).then(|| self.runs().map(run_hash).fold(0, mix2))
    }

    /// Makes room for this many more copies.
    pub(crate) fn reserve(&mut self, copies: usize) {
        self.copies.reserve(copies);
    }

    /// Appends a copy of a write.
    #[inline]
    pub(crate) fn push(&mut self, entry: &Entry) {
        self.copies.push(entry.clone());
    }

    /// Appends some writes of a log without copying them. A list with such parts must have one run for each writer.
    pub(crate) fn push_part(&mut self, log: &Arc<WriterLog>, entries: Range<usize>) {
        if !entries.is_empty() {
            let entries = entries.start as u32..entries.end as u32;
            self.parts.push(LogPart { log: Arc::clone(log), entries, position: self.copies.len() as u32 });
        }
    }
}

struct Runs<'a> {
    copies: &'a [Entry],
    copies_taken: usize,
    parts: &'a [LogPart],
}

impl<'a> Iterator for Runs<'a> {
    type Item = WriterRun<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<WriterRun<'a>> {
        if let [part, later @ ..] = self.parts
            && part.position as usize <= self.copies_taken
        {
            self.parts = later;
            return Some(part.run());
        }

        // A writer appears only once, so a run of copies never spans a part.
        let writer = self.copies.first()?.dot.writer;
        let length = 1 + self.copies[1..].iter().take_while(|entry| entry.dot.writer == writer).count();
        let (run, later) = self.copies.split_at(length);
        self.copies = later;
        self.copies_taken += length;
        Some(run.into())
    }
}

impl LogPart {
    fn run(&self) -> WriterRun<'_> {
        let entries = &self.log.make_contiguous()[self.entries.start as usize..self.entries.end as usize];
        WriterRun { entries, log: Some(&self.log) }
    }
}

impl From<Vec<Entry>> for EntryList {
    fn from(copies: Vec<Entry>) -> Self {
        Self { copies, parts: Vec::new() }
    }
}

impl FromIterator<Entry> for EntryList {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        Vec::from_iter(entries).into()
    }
}

impl PartialEq for EntryList {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl fmt::Debug for EntryList {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use rumormill_protocol::{Dot, NodeId, WriteMetadata};

    use super::*;

    fn log(writer: u32) -> Vec<Entry> {
        let entry = |counter: u64| Entry {
            dot: Dot { writer: NodeId(writer), counter },
            key: counter.to_string().into(),
            value: [].into(),
            metadata: WriteMetadata::default(),
        };
        (1..=4).map(entry).collect()
    }

    proptest! {
        #[test]
        fn parts_of_logs_read_like_copies(runs in vec((any::<bool>(), 0..=4_usize, 0..=4_usize), 0..6)) {
            let mut list = EntryList::default();
            let mut expected = Vec::new();
            for (writer, (is_part, first, end)) in (0..).zip(runs) {
                let log = Arc::new(WriterLog::new(log(writer)));
                let entries = first.min(end)..end;
                expected.extend((!entries.is_empty()).then(|| log.make_contiguous()[entries.clone()].to_vec()));
                if is_part {
                    list.push_part(&log, entries);
                } else {
                    log.make_contiguous()[entries].iter().for_each(|entry| list.push(entry));
                }
            }

            prop_assert!(list.runs().map(|run| run.entries).eq(&expected));
            let all = expected.concat();
            prop_assert_eq!(list.len(), all.len());
            let copied = EntryList::from(all.clone());
            prop_assert_eq!(list.bytes(IdEncoding::Indexed(3)), copied.bytes(IdEncoding::Indexed(3)));
            prop_assert_eq!(list.single(), all.first().filter(|_| all.len() == 1));
        }
    }
}
