//! Cuts versions into messages, and weighs writes.

use rumormill_protocol::{Entry, NodeId};

use super::store::{NodeStore, VersionList};
use crate::{util::limits::DIGEST_WRITERS, wire::Digest};

/// The approximate length of a write on the wire without its key, value and context.
const ENTRY_OVERHEAD_BYTES: usize = 24;
/// The approximate length of one dot of a context on the wire.
const CONTEXT_DOT_BYTES: usize = 24;

/// This node's digest, in parts that together cover all writers.
pub(super) fn digests(store: &NodeStore) -> Vec<Digest> {
    let versions: Vec<(NodeId, u64)> = store.versions().collect();
    let mut parts = Vec::new();
    let mut first = 0;
    let mut rest = versions.as_slice();
    loop {
        let (part, more) = rest.split_at(rest.len().min(DIGEST_WRITERS as usize));
        let end = more.first().map_or(u32::MAX, |(writer, _)| writer.0);
        parts.push(Digest { first, end, versions: part.to_vec().into() });
        if more.is_empty() {
            return parts;
        }
        first = end;
        rest = more;
    }
}

/// This node's digest, as in [`digests`]. If one part suffices, it refers to the state in memory instead of copying it.
pub(crate) fn shared_digests(store: &NodeStore) -> Vec<Digest> {
    let state = store.state();
    let boot = state.boot().map_or(0, |boot| boot.writer_numbers());
    // The sum can be too high, because it includes writer numbers without writes. Then the digest is copied without need.
    if boot + state.changed_logs(NodeId(0), NodeId(u32::MAX)).len() > DIGEST_WRITERS as usize {
        return digests(store);
    }
    vec![Digest { first: 0, end: u32::MAX, versions: VersionList::all_of(state.clone()) }]
}

/// The approximate length of a write on the wire.
pub(super) fn weight(entry: &Entry) -> usize {
    entry.key.len() + entry.value.len() + ENTRY_OVERHEAD_BYTES + CONTEXT_DOT_BYTES * entry.tag.context().len()
}
