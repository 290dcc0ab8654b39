//! Small data structures, hashes and limits used throughout the crate.

mod hash;
mod latest_counters;
pub(crate) mod limits;
mod member_map;
mod peer_map;
mod token_bucket;

use rumormill_protocol::Time;

pub(crate) use hash::{mix_bytes, mix2, write_hash, writes_hash};
pub(crate) use latest_counters::LatestCounters;
pub(crate) use member_map::MemberMap;
pub(crate) use peer_map::PeerMap;
pub(crate) use token_bucket::TokenBucket;

/// Returns the earliest of `times`. Runs after every input, so it avoids the overhead of `flatten`.
#[inline]
pub(crate) fn earliest<const N: usize>(times: [Option<Time>; N]) -> Option<Time> {
    const NEVER: Time = Time(u64::MAX);
    let first = times.into_iter().fold(NEVER, |first, time| first.min(time.unwrap_or(NEVER)));
    (first != NEVER).then_some(first)
}

/// Extends `list` to `length`, overallocating by an eighth instead of doubling like [`Vec::resize`]. Every
/// node has lists with an entry per member, so spare capacity adds up.
pub(crate) fn extend_to<T: Clone + Default>(list: &mut Vec<T>, length: usize) {
    if length > list.capacity() {
        list.reserve_exact(length + length / 8 - list.len());
    }
    if length > list.len() {
        list.resize(length, T::default());
    }
}
