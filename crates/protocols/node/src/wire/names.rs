//! How messages name members and keys. The length of a message follows from it.

use rumormill_protocol::{Entry, MAX_KEY_BYTES, NodeId, WIRE_ID_BYTES, varint_len};

/// How messages on one connection name members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// By their 16-byte identities.
    Full,
    /// The first members by their numbers, and others by their identities. Both ends have agreed on a list of this length.
    Roster(u32),
}

/// The length of a full name.
pub(crate) const FULL_NAME_BYTES: usize = 1 + WIRE_ID_BYTES;

/// The length of a member's name.
pub(crate) fn name_bytes(names: Names, member: NodeId) -> usize {
    match names {
        Names::Roster(length) if member.0 < length => varint_len(u64::from(member.0) + 1),
        _ => FULL_NAME_BYTES,
    }
}

/// The length of a key takes these bits. The bits above them are flags, so a plain write needs no byte for them.
pub(super) const KEY_LENGTH_BITS: u32 = 9;
const _: () = assert!(MAX_KEY_BYTES < 1 << KEY_LENGTH_BITS);

/// The write deletes its key. No value follows.
pub(super) const DELETES: u64 = 1;

/// A context follows.
pub(super) const HAS_CONTEXT: u64 = 2;

/// The length of a key with its flags.
pub(crate) fn key_field(entry: &Entry) -> u64 {
    let deletes = if entry.tag.deletes() { DELETES } else { 0 };
    let has_context = if entry.tag.context().is_empty() { 0 } else { HAS_CONTEXT };
    entry.key.len() as u64 | ((deletes | has_context) << KEY_LENGTH_BITS)
}

/// The numbers that name the writers of a digest, which ascend from `first`.
/// A range of consecutive writers is encoded as twice the number of writers skipped before it.
/// A range of several writers adds 1 to that number, and its length follows.
pub(crate) fn writer_numbers(first: u32, versions: &[(NodeId, u64)]) -> impl Iterator<Item = u64> {
    let mut next = u64::from(first);
    versions.chunk_by(|(previous, _), (writer, _)| previous.0 + 1 == writer.0).flat_map(move |range| {
        let skipped = u64::from(range[0].0.0) - next;
        let length = range.len() as u64;
        next += skipped + length;
        std::iter::once(2 * skipped + u64::from(length > 1)).chain((length > 1).then_some(length))
    })
}
