//! Running totals, from which a node gets the size of its digest without scanning the writers.

use std::ops::Range;

use rumormill_protocol::{NodeId, WIRE_ID_BYTES, varint_len};

use super::writes::LogChange;
use crate::{
    id_encoding::{IdEncoding, encode_writer_ranges, writer_ranges},
    util::limits::{ALL_WRITERS, MAX_DIGEST_ENTRIES},
};

/// The totals of a digest, which is split where that of the warm boot is.
#[derive(Clone, Debug)]
pub(crate) struct DigestTotals {
    pub(crate) parts: Vec<DigestPart>,
}

impl DigestTotals {
    /// Takes the nonzero versions, sorted by writer.
    pub(crate) fn new(versions: &[(NodeId, u64)]) -> Self {
        Self {
            parts: split_versions(versions).map(|(writers, part)| DigestPart::new(writers, part)).collect(),
        }
    }

    #[inline]
    pub(crate) fn record(&mut self, LogChange { writer, old, new, .. }: LogChange) {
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

#[derive(Clone, Debug)]
pub(crate) struct DigestPart {
    /// The writers that this part covers.
    pub(crate) writers: Range<NodeId>,
    /// How many of them have a version.
    pub(crate) count: usize,
    /// Where each run of writers with a version starts and ends, in order.
    boundaries: Vec<u32>,
    /// Encoded size of the versions.
    version_bytes: usize,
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
    pub(crate) fn bytes(&self, id_encoding: IdEncoding) -> usize {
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

/// Splits sorted versions into at least one message-sized part, each with the writers that it covers.
pub(crate) fn split_versions(
    versions: &[(NodeId, u64)],
) -> impl Iterator<Item = (Range<NodeId>, &[(NodeId, u64)])> {
    const SIZE: usize = MAX_DIGEST_ENTRIES as usize;
    (0..versions.len().max(1)).step_by(SIZE).map(|at| {
        let start = if at == 0 { ALL_WRITERS.start } else { versions[at].0 };
        let end = versions.get(at + SIZE).map_or(ALL_WRITERS.end, |(writer, _)| *writer);
        (start..end, &versions[at..versions.len().min(at + SIZE)])
    })
}
