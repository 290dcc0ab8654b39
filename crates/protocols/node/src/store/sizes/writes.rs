//! The sizes of writes and logs: an approximate one, by which writes are split into messages, and the exact ones.

use std::hash::{DefaultHasher, Hash, Hasher};

use rumormill_protocol::{Entry, NodeId, varint_len};

use crate::{
    id_encoding::{FULL_ID_BYTES, IdEncoding, key_header, member_id_bytes},
    util::writes_hash,
};

/// Approximate encoded size of a write, excluding its key, value and causal context.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 24;
/// Approximate encoded size of one dot in a causal context.
const CONTEXT_DOT_BYTES: usize = 24;

/// Approximate encoded size of a write, in bytes.
pub(crate) fn approximate_bytes(entry: &Entry) -> usize {
    entry.key.len()
        + entry.value.len()
        + ENTRY_OVERHEAD_BYTES
        + CONTEXT_DOT_BYTES * entry.metadata.context().len()
}

/// What a node needs to know about a log to keep its totals, without reading the writes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogSummary {
    /// The counter of the last write, or 0 for an empty log.
    pub(crate) version: u64,
    pub(crate) state_hash: u64,
    /// Maximum encoded size, excluding the writer's ID.
    pub(crate) bytes_max: usize,
    /// Whether any write has a causal context. Otherwise, `bytes_max` is exact.
    pub(crate) has_contexts: bool,
}

impl LogSummary {
    pub(crate) fn of(log: &[Entry]) -> Self {
        Self {
            version: log.last().map_or(0, |entry| entry.dot.counter),
            state_hash: writes_hash(log),
            bytes_max: writes_bytes_max(log),
            has_contexts: mentions(log) > 0,
        }
    }
}

pub(crate) fn mentions(writer_entries: &[Entry]) -> usize {
    writer_entries.iter().map(|entry| entry.metadata.context().len()).sum()
}

/// Encoded size of the member IDs in the writes' causal contexts.
pub(crate) fn context_id_bytes(id_encoding: IdEncoding, writer_entries: &[Entry]) -> usize {
    writer_entries
        .iter()
        .flat_map(|entry| entry.metadata.context())
        .map(|dot| member_id_bytes(id_encoding, dot.writer))
        .sum()
}

/// Maximum encoded size of one writer's writes, excluding the writer's ID.
pub(crate) fn writes_bytes_max(writer_entries: &[Entry]) -> usize {
    writes_bytes(writer_entries) + mentions(writer_entries) * FULL_ID_BYTES
}

/// Encoded size of a sequence of writes by one writer, excluding member IDs.
pub(crate) fn writes_bytes(writer_entries: &[Entry]) -> usize {
    match writer_entries.len() {
        0 => 0,
        length => varint_len(length as u64) + writer_entries.iter().map(entry_bytes).sum::<usize>(),
    }
}

#[inline(always)]
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    let key = entry.key.len();
    let value = entry.value.len();
    let context = entry.metadata.context();

    let mut bytes = varint_len(entry.dot.counter) + varint_len(key_header(entry)) + key;
    if !entry.metadata.deletes() {
        bytes += varint_len(value as u64) + value;
    }
    if !context.is_empty() {
        bytes += varint_len(context.len() as u64);
        bytes += context.iter().map(|dot| varint_len(dot.counter)).sum::<usize>();
    }
    bytes
}

/// Hashes writes including their keys and values. Not stable across builds, so only use it as a cache key.
pub(crate) fn content_hash(entries: &[Entry]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for Entry { dot, key, value, metadata } in entries {
        (dot, key, value, metadata.deletes(), metadata.context()).hash(&mut hasher);
    }
    hasher.finish()
}

/// The replacement of one writer's log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogChange {
    pub(crate) writer: NodeId,
    pub(crate) old: LogSummary,
    pub(crate) new: LogSummary,
    /// Whether the old and the new log count as changed since the warm boot.
    pub(crate) was_changed: bool,
    pub(crate) is_changed: bool,
}
