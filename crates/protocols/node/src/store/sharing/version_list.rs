//! The version vector in a digest.
//!
//! It shares the sender's state instead of copying it, and can be sized without being encoded.

use std::{borrow::Cow, fmt, ops::Range};

use rumormill_protocol::NodeId;

use super::snapshot::Snapshot;
use crate::{id_encoding::IdEncoding, store::sizes::DigestPart, util::limits::MAX_DIGEST_ENTRIES};

/// A version vector, sorted by writer. A decoded list keeps its wire order.
#[derive(Clone)]
pub struct VersionList(Source);

#[derive(Clone)]
enum Source {
    /// The versions in a state, for the writers that this part of its warm boot's digest covers.
    Shared(Snapshot, u32),
    Listed(Vec<(NodeId, u64)>),
}

impl VersionList {
    /// Splits a state's digest where that of its warm boot is split, unless new writers would overfill a part.
    pub(crate) fn shared_parts(state: &Snapshot) -> Option<Vec<(Range<NodeId>, Self)>> {
        let parts = (0..).zip(&state.digest_totals().parts).map(|(number, part)| {
            let fits = part.count <= MAX_DIGEST_ENTRIES as usize;
            fits.then(|| (part.writers.clone(), Self(Source::Shared(state.clone(), number))))
        });
        parts.collect()
    }

    /// Returns the `(writer, version)` pairs.
    pub fn pairs(&self) -> Cow<'_, [(NodeId, u64)]> {
        match &self.0 {
            Source::Shared(state, part) => {
                let Range { start, end } = totals_of(state, *part).writers;
                state.version_vector(start, end).into()
            }
            Source::Listed(versions) => versions.into(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match &self.0 {
            Source::Shared(state, part) => totals_of(state, *part).count == 0,
            Source::Listed(versions) => versions.is_empty(),
        }
    }

    /// Returns the sender's state if it shares a warm boot with `other`.
    pub(crate) fn state_if_same_warm_boot(&self, other: &Snapshot) -> Option<&Snapshot> {
        self.shared().filter(|state| state.shares_warm_boot_with(other))
    }

    const fn shared(&self) -> Option<&Snapshot> {
        match &self.0 {
            Source::Shared(state, _) => Some(state),
            Source::Listed(_) => None,
        }
    }

    /// Returns the encoded size, if the state's totals give it.
    pub(crate) fn bytes(&self, id_encoding: IdEncoding) -> Option<usize> {
        let Source::Shared(state, part) = &self.0 else { return None };
        Some(totals_of(state, *part).bytes(id_encoding))
    }
}

fn totals_of(state: &Snapshot, part: u32) -> &DigestPart {
    &state.digest_totals().parts[part as usize]
}

impl From<Vec<(NodeId, u64)>> for VersionList {
    fn from(versions: Vec<(NodeId, u64)>) -> Self {
        Self(Source::Listed(versions))
    }
}

impl PartialEq for VersionList {
    fn eq(&self, other: &Self) -> bool {
        self.pairs() == other.pairs()
    }
}

impl Eq for VersionList {}

impl fmt::Debug for VersionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.pairs().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::RngExt;
    use rumormill_protocol::{Contact, Dot, Entry, WarmBoot, Wire, WriteMetadata, seeded_rng};

    use super::*;
    use crate::{
        replication::shared_digests,
        store::{NodeStore, sharing::boot::WarmBootState},
        wire::{Body, Compression, Message},
    };

    #[test]
    fn the_length_of_a_digest_is_known_without_encoding_it() {
        let address = ([127, 0, 0, 1], 1).into();
        let contacts = (0..2_000).map(|number| Contact { id: NodeId(number), address }).collect();
        let entry = |writer, counter| Entry {
            metadata: WriteMetadata::default(),
            dot: Dot { writer: NodeId(writer), counter },
            key: Arc::from(format!("k{}", counter % 8)),
            value: Arc::from([1]),
        };
        let entries =
            (0..2_000).flat_map(|writer| (1..=8).map(move |counter| entry(writer, counter))).collect();
        let mut store = NodeStore::default();
        store.load(Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(contacts, entries)))));

        let mut random = seeded_rng(5);
        for writes in 0..6_000 {
            let id_encoding = IdEncoding::Indexed(2_000);
            let compression = Compression::Zstd;
            let body = Body::Digest(shared_digests(&store).remove(0));
            let message = Message { id_encoding, compression, body };

            if writes % 37 == 0 {
                assert_eq!(message.sizes(), message.encode(&mut Vec::new()), "after {writes} writes");
            }

            let writer = random.random_range(0..2_000);
            let next = store.version(NodeId(writer)) + 1;
            assert_eq!(store.apply(&[entry(writer, next)]), [true]);
        }
    }
}
