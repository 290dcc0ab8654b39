//! The version vector in a digest.
//!
//! It shares the sender's state instead of copying it, and can usually be sized without being encoded.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    fmt,
    ops::Range,
    sync::{Mutex, PoisonError},
};

use rumormill_protocol::{NodeId, WarmBoot};

use super::{Snapshot, totals::DigestPart, writer_table::ALL_WRITERS};
use crate::{
    util::{
        limits::{COUNTER_BITS, MAX_DIGEST_ENTRIES},
        mix2,
    },
    wire::IdEncoding,
};

/// Number of random states averaged to estimate a compressed size.
const DRAWS: u64 = 8;

/// Digests with up to this many writers are cheap enough to compress exactly.
const MAX_EXACT_WRITERS: usize = 1_024;

/// Digests are also compressed exactly if more than one in this many writers has changed, because scanning
/// the changes would take about as long as zstd.
const EXACT_FROM_ONE_IN: usize = 4;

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

    /// Estimates the compressed message size by averaging over random states with the same [`Activity`].
    ///
    /// Returns `None` if the list is short, heavily changed or very regular, or if a writer has restarted.
    pub(crate) fn compressed_bytes(
        &self,
        id_encoding: IdEncoding,
        compressed_length: impl Fn(Self) -> usize,
    ) -> Option<usize> {
        let (start, changes) = self.changes(id_encoding)?;
        if start.totals.writers == ALL_WRITERS && start.versions.len() <= MAX_EXACT_WRITERS
            || changes.len() > start.versions.len() / EXACT_FROM_ONE_IN
        {
            return None;
        }
        if changes.iter().any(|change| change.now >> COUNTER_BITS > change.before >> COUNTER_BITS) {
            return None;
        }

        let writes: u64 = changes.iter().map(|change| change.now - change.before).sum();
        let activity = Activity {
            writers: rounded(changes.len() as u64),
            writes: rounded(writes),
            has_idle_writers: changes.iter().any(|change| change.before == start.lowest_version),
        };
        // Here the warm boot doesn't reveal which nodes write, and they may form a pattern that compresses
        // differently from a random selection.
        if activity.has_idle_writers && changes.len() > start.version_transitions {
            return None;
        }

        let mut known = start.compressed_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        Some(*known.entry(activity).or_insert_with(|| {
            let similar = (0..DRAWS).map(|draw| start.with_changes(activity, draw));
            similar.map(|versions| compressed_length(versions.into())).sum::<usize>() / DRAWS as usize
        }))
    }

    /// Returns the warm boot's versions and the changes since, if those fully determine the encoding.
    fn changes(&self, id_encoding: IdEncoding) -> Option<(&WarmBootVersions, Vec<VersionChange>)> {
        let Source::Shared(state, part) = &self.0 else { return None };
        let start = &state.boot()?.digest()[*part as usize];
        if id_encoding != IdEncoding::Indexed(start.initial_count) || !start.are_initial_members {
            return None;
        }

        let logs = state.changed_logs(start.totals.writers.start, start.totals.writers.end);
        let mut changes = Vec::with_capacity(logs.size_hint().1.unwrap_or(0));
        for (writer, log) in logs {
            let change = VersionChange { before: state.boot_summary(writer).version, now: log.version() };
            if change.before == 0 || change.now < change.before {
                return None;
            }
            changes.push(change);
        }

        Some((start, changes))
    }
}

fn totals_of(state: &Snapshot, part: u32) -> &DigestPart {
    &state.digest_totals().parts[part as usize]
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

/// Write activity since the warm boot, rounded to within 1/64 so that it works as a cache key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Activity {
    writers: u64,
    writes: u64,
    /// Whether any of the writers had the lowest version at warm boot, which is that of idle nodes.
    has_idle_writers: bool,
}

struct VersionChange {
    before: u64,
    now: u64,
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

/// One part of a warm boot's digest.
#[derive(Debug)]
pub(crate) struct WarmBootVersions {
    pub(super) totals: DigestPart,
    versions: Vec<(NodeId, u64)>,
    lowest_version: u64,
    /// The number of writers whose version differs from that of the previous writer.
    version_transitions: usize,
    initial_count: u32,
    /// Whether all writers belong to the initial member list.
    are_initial_members: bool,
    /// Cached estimates, of which there are at most a few thousand.
    compressed_bytes: Mutex<BTreeMap<Activity, usize>>,
}

impl WarmBootVersions {
    pub(crate) fn from_warm_boot(warm: &WarmBoot) -> Vec<Self> {
        let logs = warm.entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer);
        let versions: Vec<_> =
            logs.map(|log| log[log.len() - 1].dot).map(|dot| (dot.writer, dot.counter)).collect();

        let initial_count = u32::try_from(warm.members.len()).unwrap_or(u32::MAX);
        split_versions(&versions)
            .map(|(writers, part)| Self::new(writers, part.to_vec(), initial_count))
            .collect()
    }

    fn new(writers: Range<NodeId>, versions: Vec<(NodeId, u64)>, initial_count: u32) -> Self {
        let lowest_version = versions.iter().map(|(_, version)| *version).min().unwrap_or(0);
        let version_transitions = versions.windows(2).filter(|pair| pair[0].1 != pair[1].1).count();

        Self {
            totals: DigestPart::new(writers, &versions),
            version_transitions,
            are_initial_members: versions.last().is_none_or(|(writer, _)| writer.0 < initial_count),
            versions,
            lowest_version,
            initial_count,
            compressed_bytes: Mutex::default(),
        }
    }

    /// Returns the versions after applying `activity` to randomly chosen writers.
    fn with_changes(&self, activity: Activity, draw: u64) -> Vec<(NodeId, u64)> {
        let Activity { writers, writes, has_idle_writers } = activity;
        let mut drawn: Vec<usize> = (0..self.versions.len()).collect();
        drawn.retain(|at| has_idle_writers || self.versions[*at].1 > self.lowest_version);
        drawn.sort_unstable_by_key(|at| mix2(draw, *at as u64));
        drawn.truncate(writers as usize);

        let mut versions = self.versions.clone();
        for write in 0..writes {
            // Every chosen writer writes once, and the remaining writes are distributed at random.
            let writer_index = if write < writers { write } else { mix2(draw, write) % writers.max(1) };
            if let Some(at) = drawn.get(writer_index as usize) {
                versions[*at].1 += 1;
            }
        }
        versions
    }
}

/// Rounds down to seven significant bits.
const fn rounded(number: u64) -> u64 {
    let spare = (u64::BITS - number.leading_zeros()).saturating_sub(7);
    number >> spare << spare
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::RngExt;
    use rumormill_protocol::{Contact, Dot, Entry, Wire, WriteMetadata, seeded_rng};

    use super::*;
    use crate::{
        config::Compression,
        replication::{
            shared_digests,
            store::{NodeStore, WarmBootState},
        },
        wire::{Body, Message},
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
        let mut all_estimated = 0;
        let mut all_written = 0;
        for writes in 0..6_000 {
            let id_encoding = IdEncoding::Indexed(2_000);
            let compression = Compression::Zstd;
            let body = Body::Digest(shared_digests(&store).remove(0));
            let message = Message { id_encoding, compression, body };

            if writes % 37 == 0 {
                let estimated = message.sizes();
                let written = message.encode(&mut Vec::new());
                assert_eq!(estimated.payload, written.payload);
                let off = estimated.compressed.abs_diff(written.compressed);
                assert!(off <= 8 + written.compressed / 5, "{estimated:?} {written:?} after {writes}");
                all_estimated += estimated.compressed;
                all_written += written.compressed;
            }

            let writer = random.random_range(0..2_000);
            let next = store.version(NodeId(writer)) + 1;
            assert_eq!(store.apply(&[entry(writer, next)]), [true]);
        }

        assert!(all_estimated.abs_diff(all_written) <= all_written / 50, "{all_estimated} {all_written}");
    }
}
