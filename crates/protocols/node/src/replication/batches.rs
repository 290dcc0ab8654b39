//! Helpers for splitting digests into messages.

use std::ops::Range;

use rumormill_protocol::NodeId;

use crate::{
    store::{NodeStore, VersionList, split_versions},
    wire::Digest,
};

/// Returns the store's digest, split into message-sized parts.
pub(super) fn digests(store: &NodeStore) -> Vec<Digest> {
    let versions = store.state().version_vector(NodeId(0), NodeId(u32::MAX));
    split_versions(&versions).map(|(writers, part)| digest((writers, part.to_vec().into()))).collect()
}

fn digest((writers, versions): (Range<NodeId>, VersionList)) -> Digest {
    Digest { first: writers.start.0, end: writers.end.0, versions }
}

/// Like [`digests`], but shares the in-memory state instead of copying it if possible.
pub(crate) fn shared_digests(store: &NodeStore) -> Vec<Digest> {
    match VersionList::shared_parts(store.state()) {
        Some(parts) => parts.into_iter().map(digest).collect(),
        None => digests(store),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rumormill_protocol::{Contact, Dot, Entry, WarmBoot, Wire, WriteMetadata, mix};

    use super::*;
    use crate::{
        id_encoding::IdEncoding,
        store::WarmBootState,
        wire::{Body, Compression, Message},
    };

    /// Writer 5 is absent from the warm boot, so its first write doesn't fit in the first part.
    #[test]
    fn the_shared_parts_of_a_large_digest_equal_the_copied_ones() {
        let ids = (0..17_000).map(NodeId);
        let contacts = ids.clone().map(|id| Contact { id, address: ([127, 0, 0, 1], 1).into() });
        let entries = ids.filter(|writer| writer.0 != 5).map(|writer| Entry {
            dot: Dot { writer, counter: 1 + mix(writer.0.into()) % 200 },
            key: "k".into(),
            value: [].into(),
            metadata: WriteMetadata::default(),
        });
        let mut store = NodeStore::default();
        store.load(Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(
            contacts.collect(),
            entries.collect(),
        )))));

        for writer in [0, 16_384, 16_385, 16_999, 20_000, 5] {
            store.write(NodeId(writer), 0, "k".into(), [].into());
            assert_eq!(VersionList::shared_parts(store.state()).is_some(), writer != 5);
            assert_eq!(shared_digests(&store), digests(&store));

            for body in shared_digests(&store).into_iter().map(Body::Versions) {
                let message = Message {
                    id_encoding: IdEncoding::Indexed(17_000),
                    compression: Compression::Zstd,
                    body,
                };
                assert_eq!(message.sizes(), message.encode(&mut Vec::new()));
            }
        }
    }
}
