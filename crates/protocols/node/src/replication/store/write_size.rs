//! A quick estimate of a write's size, by which writes are split into messages.

use rumormill_protocol::Entry;

/// Approximate encoded size of a write, excluding its key, value and causal context.
pub(in crate::replication) const ENTRY_OVERHEAD_BYTES: usize = 24;
/// Approximate encoded size of one dot in a causal context.
const CONTEXT_DOT_BYTES: usize = 24;

/// Approximate encoded size of a write, in bytes.
pub(in crate::replication) fn approximate_bytes(entry: &Entry) -> usize {
    entry.key.len()
        + entry.value.len()
        + ENTRY_OVERHEAD_BYTES
        + CONTEXT_DOT_BYTES * entry.metadata.context().len()
}
