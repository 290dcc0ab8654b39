//! Helpers for splitting digests and writes into messages.

use rumormill_protocol::Entry;

use super::store::{NodeStore, VersionList};
use crate::{util::limits::MAX_DIGEST_ENTRIES, wire::Digest};

/// Approximate encoded size of a write, excluding its key, value and causal context.
pub(super) const ENTRY_OVERHEAD_BYTES: usize = 24;
/// Approximate encoded size of one dot in a causal context.
const CONTEXT_DOT_BYTES: usize = 24;

/// Returns the store's digest, split into message-sized parts.
pub(super) fn digests(store: &NodeStore) -> Vec<Digest> {
    let versions = store.state().version_vector();
    let mut parts = Vec::new();
    let mut first = 0;
    let mut rest = versions.as_slice();

    loop {
        let (part, more) = rest.split_at(rest.len().min(MAX_DIGEST_ENTRIES as usize));
        let end = more.first().map_or(u32::MAX, |(writer, _)| writer.0);
        parts.push(Digest { first, end, versions: part.to_vec().into() });
        if more.is_empty() {
            return parts;
        }

        first = end;
        rest = more;
    }
}

/// Like [`digests`], but shares the in-memory state instead of copying it if a single part is enough.
pub(crate) fn shared_digests(store: &NodeStore) -> Vec<Digest> {
    let state = store.state();
    let boot = state.boot().map_or(0, |boot| boot.writer_id_limit());
    // This may overestimate the number of writers, which only costs an unnecessary copy.
    if boot + state.all_changed_logs().count() > MAX_DIGEST_ENTRIES as usize {
        return digests(store);
    }
    vec![Digest { first: 0, end: u32::MAX, versions: VersionList::all_of(state.clone()) }]
}

/// Approximate encoded size of a write, in bytes.
pub(super) fn approximate_bytes(entry: &Entry) -> usize {
    entry.key.len()
        + entry.value.len()
        + ENTRY_OVERHEAD_BYTES
        + CONTEXT_DOT_BYTES * entry.metadata.context().len()
}
