//! Value patches, for writes that change a small part of a value.
//!
//! The writer keeps a key's last whole value, the *base*, and writes a patch to a second key. Each patch has all
//! changes since the base, so it supersedes the one before, and gossip may skip it like any other write.
//! A new base or a delete supersedes it too. Replication treats both keys as ordinary data, and only a reader
//! combines them.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rumormill_protocol::{
    Entry, Key, MAX_KEY_BYTES, MAX_VALUE_BYTES, Reader, Value, is_multi_writer, put_varint,
};
use zstd::zstd_safe::{CCtx, DCtx, compress_bound, get_frame_content_size};

use crate::dictionary;

/// A patch's key is that of its base, followed by this character.
const SUFFIX: char = '\0';

/// A patch must be this many times smaller than the compressed value. Otherwise it gains too little over
/// compressing whole values in batches.
const MIN_GAIN: usize = 3;

/// A patch may at most double its base, so that a small one can't make a reader allocate much.
const MAX_GROWTH: usize = 2;

/// Level 1 misses the short matches between changed fields.
const LEVEL: i32 = 3;

/// Every zstd frame starts with these bytes, so a patch omits them.
const FRAME_MAGIC: [u8; 4] = 0xFD2F_B528_u32.to_le_bytes();

thread_local! {
    static ENCODER: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECODER: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// What the patches to one base have cost so far.
#[derive(Debug, Default)]
pub struct CostSinceBase {
    patches: usize,
    bytes: usize,
    largest_bytes: usize,
    last_round: Option<u64>,
}

impl CostSinceBase {
    /// Counts one patch per gossip round, since the others are superseded before they are sent. Each counts as
    /// much as the largest so far, or patches that merely vary in size would seem to grow.
    pub(crate) fn add(&mut self, patch_bytes: usize, round: u64) {
        self.largest_bytes = self.largest_bytes.max(patch_bytes);
        if self.last_round.replace(round) != Some(round) {
            self.patches += 1;
            self.bytes += self.largest_bytes;
        }
    }
}

/// Returns the key and content of a patch from `base` to `value`, unless the value should become the new base.
///
/// Patches grow as the changes add up. The mean cost per write, counting the base, falls until a patch exceeds
/// it, so that is the best time to start over.
pub fn encode(base: &Entry, value: &[u8], cost: &CostSinceBase) -> Option<(Key, Value)> {
    if !can_patch(base, value.len()) {
        return None;
    }

    let mut patch = Vec::new();
    put_varint(&mut patch, base.dot.counter);
    patch.extend(compress(value, &base.value)?.strip_prefix(&FRAME_MAGIC)?);

    let bytes_min_for_mean = (patch.len() * (1 + cost.patches)).saturating_sub(cost.bytes);
    let whole_bytes_min = bytes_min_for_mean.max(MIN_GAIN * patch.len());
    let pays_off = value.len() >= whole_bytes_min && compress(value, &[])?.len() >= whole_bytes_min;
    pays_off.then(|| (format!("{}{SUFFIX}", base.key).into(), patch.into()))
}

/// Applies an untrusted patch. Returns `None` if it is malformed or has another base.
pub fn decode(base: &Entry, patch: &[u8]) -> Option<Value> {
    let (frame, length) = parse(base, patch)?;
    let mut value = vec![0; length];
    let decoded =
        DECODER.with_borrow_mut(|zstd| zstd.decompress_using_dict(&mut value[..], &frame, &base.value));
    (decoded == Ok(length)).then(|| value.into())
}

fn compress(value: &[u8], base: &[u8]) -> Option<Vec<u8>> {
    let mut frame = Vec::with_capacity(compress_bound(value.len()));
    ENCODER.with_borrow_mut(|zstd| zstd.compress_using_dict(&mut frame, value, base, LEVEL)).ok()?;
    Some(frame)
}

fn can_patch(base: &Entry, value_bytes: usize) -> bool {
    (1..MAX_KEY_BYTES).contains(&base.key.len())
        && !is_multi_writer(&base.key)
        && (1..=MAX_VALUE_BYTES.min(MAX_GROWTH * base.value.len())).contains(&value_bytes)
        // zstd would parse such a base instead of using it as it is.
        && !base.value.starts_with(&dictionary::MAGIC)
}

/// Returns the zstd frame of a patch and the length of its value, if it applies to `base`.
fn parse(base: &Entry, patch: &[u8]) -> Option<(Vec<u8>, usize)> {
    let mut reader = Reader::new(patch);
    let counter = reader.varint().ok()?;
    let mut frame = Vec::with_capacity(FRAME_MAGIC.len() + reader.remaining());
    frame.extend_from_slice(&FRAME_MAGIC);
    frame.extend_from_slice(reader.take(reader.remaining()).ok()?);
    let length = get_frame_content_size(&frame).ok()??.try_into().ok()?;
    (counter == base.dot.counter && can_patch(base, length)).then_some((frame, length))
}

pub(crate) fn is_patch(key: &str) -> bool {
    key.ends_with(SUFFIX)
}

/// The key of the base, if this is the key of a patch.
pub(crate) fn base_key(key: &str) -> Option<&str> {
    key.strip_suffix(SUFFIX)
}

/// Drops the patches that are older than their key's whole value or tombstone. Such a patch would otherwise
/// spread without its base, and replace one that a peer can still use.
pub(crate) fn drop_superseded(log: &mut Vec<Entry>) {
    let older =
        with_patches(log.iter()).filter_map(|(base, patch)| Some(patch?.dot).filter(|dot| *dot < base.dot));
    let superseded: BTreeSet<_> = older.collect();
    log.retain(|entry| !superseded.contains(&entry.dot));
}

/// Pairs each whole value or tombstone of a log with its patch, if it has one.
pub(crate) fn with_patches<'a>(
    log: impl Iterator<Item = &'a Entry> + Clone,
) -> impl Iterator<Item = (&'a Entry, Option<&'a Entry>)> {
    let patches: BTreeMap<_, _> =
        log.clone().filter_map(|entry| Some((base_key(&entry.key)?, entry))).collect();
    log.filter(|entry| !is_patch(&entry.key)).map(move |base| (base, patches.get(&*base.key).copied()))
}

/// The length of the value that a reader sees, without decoding it.
pub(crate) fn value_bytes(base: &Entry, patch: Option<&Entry>) -> usize {
    patch.and_then(|patch| parse(base, &patch.value)).map_or(base.value.len(), |(_, length)| length)
}

/// A log as a reader sees it, in counter order.
pub(crate) fn apply_all(log: &[Entry]) -> Arc<[Entry]> {
    let mut entries = Vec::new();
    for (base, patch) in with_patches(log.iter()) {
        entries.push(match patch.and_then(|patch| Some((patch.dot, decode(base, &patch.value)?))) {
            Some((dot, value)) => Entry { dot, value, ..base.clone() },
            None => base.clone(),
        });
    }
    entries.sort_unstable_by_key(|entry| entry.dot);
    entries.into()
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use rumormill_protocol::{Dot, NodeId, WriteMetadata};

    use super::*;

    fn base(counter: u64, value: &[u8]) -> Entry {
        let dot = Dot { writer: NodeId(0), counter };
        Entry { dot, key: "k".into(), value: value.into(), metadata: WriteMetadata::default() }
    }

    proptest! {
        #[test]
        fn a_small_edit_round_trips_with_its_own_base_only(
            old in vec(any::<u8>(), 1_000..3_000).no_shrink(),
            at in 0..900_usize,
            removed in 0..100_usize,
            inserted in vec(any::<u8>(), 0..50),
        ) {
            let mut new = old.clone();
            new.splice(at..at + removed, inserted);

            let (_, patch) = encode(&base(7, &old), &new, &CostSinceBase::default()).expect("a small patch");
            prop_assert_eq!(decode(&base(7, &old), &patch), Some(new.into()));
            prop_assert_eq!(decode(&base(8, &old), &patch), None);
        }
    }

    /// If patches grow by g bytes per round and the base has B bytes, the best cycle has √(2B/g) rounds.
    #[test]
    fn growing_patches_are_rebased_when_the_mean_cost_is_lowest() {
        let noise: Vec<u8> = (0..20_000).map(|index| rumormill_protocol::mix(index) as u8).collect();
        let base = base(7, &noise[..10_000]);
        for (writes_per_round, best) in [(1, 100), (16, 400)] {
            let mut cost = CostSinceBase::default();
            let mut writes = 1;
            while let Some((_, patch)) = encode(&base, &noise[..10_000 + 2 * writes], &cost) {
                cost.add(patch.len(), writes as u64 / writes_per_round);
                writes += 1;
            }
            assert!(writes.abs_diff(best) <= best / 10, "{writes}");
        }
    }

    #[test]
    fn a_forged_patch_can_at_most_double_its_base() {
        for (length, is_valid) in [(200, true), (201, false), (100 << 20, false)] {
            let frame = compress(&vec![0; length], &[]).expect("compressible");
            let patch = [&[7], &frame[FRAME_MAGIC.len()..]].concat();
            assert_eq!(decode(&base(7, &[1; 100]), &patch).is_some(), is_valid);
        }
    }
}
