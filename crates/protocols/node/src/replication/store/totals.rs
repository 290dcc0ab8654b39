//! Running totals, from which a node gets the sizes of its digest and its full state without scanning the writers.

use std::ops::Range;

use rumormill_protocol::{NodeId, WIRE_ID_BYTES, varint_len};

use super::{WarmBootState, split_versions, writer_log::LogSummary};
use crate::wire::{IdEncoding, encode_writer_ranges, writer_ranges};

/// The replacement of one writer's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogChange {
    pub(super) writer: NodeId,
    pub(super) old: LogSummary,
    pub(super) new: LogSummary,
    /// Whether the old and the new log count as changed since the warm boot.
    pub(super) was_changed: bool,
    pub(super) is_changed: bool,
}

/// The totals of a digest, which is split where that of the warm boot is.
#[derive(Clone, Debug)]
pub(super) struct DigestTotals {
    pub(super) parts: Vec<DigestPart>,
}

#[derive(Clone, Debug)]
pub(super) struct DigestPart {
    /// The writers that this part covers.
    pub(super) writers: Range<NodeId>,
    /// How many of them have a version.
    pub(super) count: usize,
    /// Where each run of writers with a version starts and ends, in order.
    boundaries: Vec<u32>,
    /// Encoded size of the versions.
    version_bytes: usize,
}

impl DigestTotals {
    /// Takes the nonzero versions, sorted by writer.
    pub(super) fn new(versions: &[(NodeId, u64)]) -> Self {
        Self {
            parts: split_versions(versions).map(|(writers, part)| DigestPart::new(writers, part)).collect(),
        }
    }

    #[inline]
    pub(super) fn record(&mut self, LogChange { writer, old, new, .. }: LogChange) {
        let [old_bytes, new_bytes] =
            [old, new].map(|log| if log.version > 0 { varint_len(log.version) } else { 0 });
        // Only the encoded size matters, and most writes don't change it. A size of 0 means that the digest omits
        // the writer.
        if old_bytes == new_bytes {
            return;
        }

        let Some(part) = self.parts.iter_mut().find(|part| part.writers.contains(&writer)) else { return };
        part.version_bytes = part.version_bytes + new_bytes - old_bytes;
        if old_bytes == 0 || new_bytes == 0 {
            part.count = part.count + usize::from(old_bytes == 0) - usize::from(new_bytes == 0);
            // A boundary lies wherever exactly one of two adjacent writers has a version. Adding or removing a
            // writer flips that on both of its sides, which covers extending, merging and splitting runs.
            part.toggle_boundary(writer.0);
            part.toggle_boundary(writer.0 + 1);
        }
    }
}

impl DigestPart {
    fn new(writers: Range<NodeId>, versions: &[(NodeId, u64)]) -> Self {
        Self {
            writers,
            count: versions.len(),
            boundaries: writer_ranges(versions).flat_map(|range| [range.start, range.end]).collect(),
            version_bytes: versions.iter().map(|(_, version)| varint_len(*version)).sum(),
        }
    }

    /// Encoded size of the version vector.
    pub(super) fn bytes(&self, id_encoding: IdEncoding) -> usize {
        let index_limit = match id_encoding {
            IdEncoding::Indexed(length) => length,
            IdEncoding::FullId => 0,
        };
        let runs = self.boundaries.as_chunks().0.iter().map(|&[start, end]| start..end.min(index_limit));
        let runs = runs.take_while(|run| !run.is_empty());

        let by_index: usize = runs.clone().map(|run| run.len()).sum();
        let run_bytes: usize = encode_writer_ranges(self.writers.start.0, runs).map(varint_len).sum();
        varint_len(by_index as u64) + run_bytes + (self.count - by_index) * WIRE_ID_BYTES + self.version_bytes
    }

    fn toggle_boundary(&mut self, boundary: u32) {
        match self.boundaries.binary_search(&boundary) {
            Ok(index) => drop(self.boundaries.remove(index)),
            Err(index) => self.boundaries.insert(index, boundary),
        }
    }
}

/// The changes to each of the warm boot's pages.
#[derive(Clone, Debug)]
pub(super) struct PageTotals {
    pub(super) pages: Vec<PageChanges>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PageChanges {
    pub(super) changed_logs: u32,
    /// The changed logs whose size in a message depends on the ID encoding in a different way than before, because
    /// they have causal contexts, or have appeared or vanished.
    pub(super) irregular_logs: u32,
    /// Maximum encoded size of the changed logs, and of the warm boot's logs that they replaced.
    pub(super) added_bytes: usize,
    pub(super) removed_bytes: usize,
}

impl PageTotals {
    pub(super) fn at_boot(boot: Option<&WarmBootState>) -> Self {
        Self { pages: vec![PageChanges::default(); boot.map_or(1, |boot| boot.pages().len())] }
    }

    pub(super) fn record(&mut self, boot: Option<&WarmBootState>, change: LogChange) {
        let at_boot = boot.and_then(|boot| boot.logs.get(change.writer.index())).copied().unwrap_or_default();
        let is_irregular = |log: LogSummary| {
            u32::from(log.has_contexts || at_boot.has_contexts || log.version == 0 || at_boot.version == 0)
        };

        let page = &mut self.pages[boot.map_or(0, |boot| boot.page_of(change.writer))];
        if change.was_changed {
            page.changed_logs -= 1;
            page.irregular_logs -= is_irregular(change.old);
            page.added_bytes -= change.old.bytes_max;
            page.removed_bytes -= at_boot.bytes_max;
        }
        if change.is_changed {
            page.changed_logs += 1;
            page.irregular_logs += is_irregular(change.new);
            page.added_bytes += change.new.bytes_max;
            page.removed_bytes += at_boot.bytes_max;
        }
    }
}
