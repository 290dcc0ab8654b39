//! Encodings for member IDs and key headers, shared by the codec and size calculations.

use std::ops::Range;

use rumormill_protocol::{DecodeError, Entry, MAX_KEY_BYTES, NodeId, Reader, WIRE_ID_BYTES, varint_len};

/// How references to members are encoded on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdEncoding {
    /// As 16-byte identities.
    FullId,
    /// As indexes into an agreed member list of this length, falling back to identities for other members.
    Indexed(u32),
}

/// Encoded size of a full identity, including its tag byte.
pub(crate) const FULL_ID_BYTES: usize = 1 + WIRE_ID_BYTES;

/// Encoded size of a reference to `member`.
pub(crate) fn member_id_bytes(id_encoding: IdEncoding, member: NodeId) -> usize {
    match id_encoding {
        IdEncoding::Indexed(length) if member.0 < length => varint_len(u64::from(member.0) + 1),
        _ => FULL_ID_BYTES,
    }
}

/// Width of the key length. Flags go in the bits above it, so they cost a plain write nothing.
pub(crate) const KEY_LENGTH_BITS: u32 = 9;
const _: () = assert!(MAX_KEY_BYTES < 1 << KEY_LENGTH_BITS);

/// Flag for a tombstone, which has no value.
pub(crate) const IS_TOMBSTONE: u64 = 1;

/// Flag for a write with a causal context.
pub(crate) const HAS_CONTEXT: u64 = 2;

/// Packs a write's key length and flags.
pub(crate) fn key_header(entry: &Entry) -> u64 {
    let deletes = if entry.metadata.deletes() { IS_TOMBSTONE } else { 0 };
    let has_context = if entry.metadata.context().is_empty() { 0 } else { HAS_CONTEXT };
    entry.key.len() as u64 | ((deletes | has_context) << KEY_LENGTH_BITS)
}

/// Groups a digest's writers, which must be sorted, into ranges of consecutive IDs.
pub(crate) fn writer_ranges(versions: &[(NodeId, u64)]) -> impl Iterator<Item = Range<u32>> {
    let runs = versions.chunk_by(|(previous, _), (writer, _)| previous.0 + 1 == writer.0);
    runs.map(|run| run[0].0.0..run[0].0.0 + run.len() as u32)
}

/// Run-length encodes [`writer_ranges`] that start at or after `first`.
///
/// Each range yields the number of IDs skipped before it, shifted left by one. If the range has several writers, the
/// low bit is set and its length follows.
pub(crate) fn encode_writer_ranges(
    first: u32,
    ranges: impl Iterator<Item = Range<u32>>,
) -> impl Iterator<Item = u64> {
    let mut next = u64::from(first);
    ranges.flat_map(move |range| {
        let skipped = u64::from(range.start) - next;
        let length = range.len() as u64;
        next += skipped + length;
        std::iter::once(2 * skipped + u64::from(length > 1)).chain((length > 1).then_some(length))
    })
}

pub(crate) fn member_id(reader: &mut Reader<'_>) -> Result<NodeId, DecodeError> {
    match reader.varint_u32()? {
        0 => reader.identity(),
        index => Ok(NodeId(index - 1)),
    }
}
