//! The versions in a digest. They refer to the state of the sender in memory, without a copy.
//! The length is known without encoding the list.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, PoisonError},
};

use rumormill_protocol::{NodeId, WarmBoot, varint_len};

use super::Snapshot;
use crate::{
    util::{limits::COUNTER_BITS, mix2},
    wire::{Names, writer_numbers},
};

/// Random states whose mean compressed length estimates that of similar states.
const DRAWS: u64 = 8;

/// A digest with at most this number of writers is compressed so fast that it needs no estimate.
const EXACT_WRITERS_MAX: usize = 1_024;

/// A digest gets no estimate if more than one in this number of writers has changed.
/// Reading the changes then takes about as long as zstd.
const EXACT_FROM_ONE_IN: usize = 4;

/// Versions by writer, ascending. A list from the network has the order that its sender chose.
#[derive(Clone)]
pub struct VersionList(Source);

#[derive(Clone)]
enum Source {
    /// The versions of all writers in a state.
    Shared(Snapshot),
    Listed(Vec<(NodeId, u64)>),
}

impl VersionList {
    /// The versions of all writers in a state.
    pub(crate) const fn all_of(state: Snapshot) -> Self {
        Self(Source::Shared(state))
    }

    /// Writers and their versions.
    pub fn iter(&self) -> Box<dyn Iterator<Item = (NodeId, u64)> + '_> {
        match &self.0 {
            Source::Shared(state) => Box::new(state.versions()),
            Source::Listed(versions) => Box::new(versions.iter().copied()),
        }
    }

    /// The state of the sender, if it and `other` began with the same warm boot.
    pub(crate) fn began_as(&self, other: &Snapshot) -> Option<&Snapshot> {
        self.shared().filter(|state| state.has_boot_of(other))
    }

    const fn shared(&self) -> Option<&Snapshot> {
        match &self.0 {
            Source::Shared(state) => Some(state),
            Source::Listed(_) => None,
        }
    }

    /// The length of the list on the wire, computed from the changes. Returns `None` if the changes do not determine it.
    pub(crate) fn bytes(&self, names: Names) -> Option<usize> {
        let (start, changes) = self.changes(names)?;
        let grown: usize = changes.iter().map(|change| varint_len(change.now)).sum();
        let shrunk: usize = changes.iter().map(|change| varint_len(change.before)).sum();
        Some(start.bytes + grown - shrunk)
    }

    /// The approximate compressed length of the message. It is the mean over some random states with the same [`Activity`].
    /// Returns `None` if the list is short, much changed or very regular, or if a writer has restarted.
    pub(crate) fn compressed_bytes(
        &self,
        names: Names,
        compressed_length: impl Fn(Self) -> usize,
    ) -> Option<usize> {
        let (start, changes) = self.changes(names)?;
        if start.versions.len() <= EXACT_WRITERS_MAX
            || changes.len() > start.versions.len() / EXACT_FROM_ONE_IN
        {
            return None;
        }
        if changes.iter().any(|change| change.now >> COUNTER_BITS > change.before >> COUNTER_BITS) {
            return None;
        }
        let more: u64 = changes.iter().map(|change| change.now - change.before).sum();
        let activity = Activity {
            writers: rounded(changes.len() as u64),
            writes: rounded(more),
            has_idle_writers: changes.iter().any(|change| change.before == start.lowest_version),
        };
        // The warm boot then does not show which nodes write, and they may follow a pattern that random writers lack.
        if activity.has_idle_writers && changes.len() > start.unequal_neighbors {
            return None;
        }
        let mut known = start.compressed_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        Some(*known.entry(activity).or_insert_with(|| {
            let similar = (0..DRAWS).map(|draw| start.with_changes(activity, draw));
            similar.map(|versions| compressed_length(versions.into())).sum::<usize>() / DRAWS as usize
        }))
    }

    /// The versions of the warm boot, and the changes since. Returns `None` if these do not determine the list on the wire.
    fn changes(&self, names: Names) -> Option<(&BootVersions, Vec<VersionChange>)> {
        let state = self.shared()?;
        let boot = state.boot()?;
        let start = boot.digest();
        if names != Names::Roster(start.roster) || !start.in_roster {
            return None;
        }
        let logs = state.changed_logs(NodeId(0), NodeId(u32::MAX));
        let mut changes = Vec::with_capacity(logs.len());
        for (writer, log) in logs {
            let change = VersionChange {
                before: start.by_writer.get(writer.index()).copied().unwrap_or(0),
                now: log.version(),
            };
            if change.before == 0 || change.now < change.before {
                return None;
            }
            changes.push(change);
        }
        Some((start, changes))
    }
}

/// The writes since the warm boot. The numbers are rounded to one part in 64, so many states have the same activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Activity {
    writers: u64,
    writes: u64,
    /// Whether any of the writers had the lowest version in the warm boot.
    /// If only some nodes write, all others have this version.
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
        self.iter().eq(other.iter())
    }
}

impl Eq for VersionList {}

impl fmt::Debug for VersionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The versions of a warm boot.
#[derive(Debug)]
pub(crate) struct BootVersions {
    versions: Vec<(NodeId, u64)>,
    /// The same by writer number. Unlike the entries of the warm boot, this table fits in the CPU cache.
    by_writer: Vec<u64>,
    lowest_version: u64,
    /// The number of writers whose version differs from that of the previous writer.
    unequal_neighbors: usize,
    roster: u32,
    /// Whether all writers belong to the roster.
    in_roster: bool,
    /// The length of the list on the wire, if each writer is named by its number in the roster.
    bytes: usize,
    /// A cache of the compressed lengths of lists. It has at most some thousand entries.
    compressed_bytes: Mutex<BTreeMap<Activity, usize>>,
}

impl BootVersions {
    pub(crate) fn from_warm_boot(warm: &WarmBoot) -> Self {
        let logs = warm.entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer);
        let versions: Vec<_> =
            logs.map(|log| log[log.len() - 1].dot).map(|dot| (dot.writer, dot.counter)).collect();
        let roster = u32::try_from(warm.roster.len()).unwrap_or(u32::MAX);
        let numbers = writer_numbers(0, &versions).chain(versions.iter().map(|(_, version)| *version));
        let bytes = varint_len(versions.len() as u64) + numbers.map(varint_len).sum::<usize>();
        let lowest_version = versions.iter().map(|(_, version)| *version).min().unwrap_or(0);
        let unequal_neighbors = versions.windows(2).filter(|pair| pair[0].1 != pair[1].1).count();
        Self {
            by_writer: (0..roster).map(|writer| warm.version(NodeId(writer))).collect(),
            unequal_neighbors,
            in_roster: versions.last().is_none_or(|(writer, _)| writer.0 < roster),
            versions,
            lowest_version,
            roster,
            bytes,
            compressed_bytes: Mutex::default(),
        }
    }

    /// Ascending by writer.
    pub(crate) fn versions(&self) -> &[(NodeId, u64)] {
        &self.versions
    }

    /// The versions after the writes of random writers.
    fn with_changes(&self, activity: Activity, draw: u64) -> Vec<(NodeId, u64)> {
        let Activity { writers, writes, has_idle_writers } = activity;
        let mut drawn: Vec<usize> = (0..self.versions.len()).collect();
        drawn.retain(|at| has_idle_writers || self.versions[*at].1 > self.lowest_version);
        drawn.sort_unstable_by_key(|at| mix2(draw, *at as u64));
        drawn.truncate(writers as usize);
        let mut versions = self.versions.clone();
        for write in 0..writes {
            // Each of them writes once, and then some write again.
            let writer_index = if write < writers { write } else { mix2(draw, write) % writers.max(1) };
            if let Some(at) = drawn.get(writer_index as usize) {
                versions[*at].1 += 1;
            }
        }
        versions
    }
}

/// A number rounded down to its first seven bits.
const fn rounded(number: u64) -> u64 {
    let spare = (u64::BITS - number.leading_zeros()).saturating_sub(7);
    number >> spare << spare
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::RngExt;
    use rumormill_protocol::{Contact, Dot, Entry, Tag, Wire, generator};

    use super::*;
    use crate::{
        config::Compression,
        replication::store::{BootState, NodeStore},
        wire::{Body, Digest, Message},
    };

    #[test]
    fn the_length_of_a_digest_is_known_without_encoding_it() {
        let address = ([127, 0, 0, 1], 1).into();
        let roster = (0..2_000).map(|number| Contact { id: NodeId(number), address }).collect();
        let entry = |writer, counter| Entry {
            tag: Tag::default(),
            dot: Dot { writer: NodeId(writer), counter },
            key: Arc::from(format!("k{}", counter % 8)),
            value: Arc::from([1]),
        };
        let entries =
            (0..2_000).flat_map(|writer| (1..=8).map(move |counter| entry(writer, counter))).collect();
        let mut store = NodeStore::default();
        store.load(Arc::new(BootState::new(&Arc::new(WarmBoot::new(roster, entries)))));
        let mut random = generator(5);
        let mut all_estimated = 0;
        let mut all_written = 0;
        for writes in 0..6_000 {
            let names = Names::Roster(2_000);
            let compression = Compression::Zstd;
            let versions = VersionList::all_of(store.state().clone());
            let body = Body::Digest(Digest { first: 0, end: u32::MAX, versions });
            let message = Message { names, compression, body };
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
