//! Small data structures, hashes and limits used throughout the crate.

mod hash;
mod latest_counters;
pub(crate) mod limits;
mod peer_map;
mod shared_values;
mod token_bucket;

use rumormill_protocol::Time;

pub(crate) use hash::{dot_hash, mix_bytes, mix2, write_hash, writes_hash};
pub(crate) use latest_counters::LatestCounters;
pub(crate) use peer_map::PeerMap;
pub(crate) use shared_values::SharedValues;
pub(crate) use token_bucket::TokenBucket;

/// Returns the earliest of `times`. Runs after every input, so it avoids the overhead of `flatten`.
#[inline]
pub(crate) fn earliest<const N: usize>(times: [Option<Time>; N]) -> Option<Time> {
    const NEVER: Time = Time(u64::MAX);
    let first = times.into_iter().fold(NEVER, |first, time| first.min(time.unwrap_or(NEVER)));
    (first != NEVER).then_some(first)
}
