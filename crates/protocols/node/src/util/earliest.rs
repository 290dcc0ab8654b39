//! Combines optional deadlines.

use rumormill_protocol::Time;

/// Returns the earliest of `times`. Runs after every input, so it avoids the overhead of `flatten`.
#[inline]
pub(crate) fn earliest<const N: usize>(times: [Option<Time>; N]) -> Option<Time> {
    const NEVER: Time = Time(u64::MAX);
    let first = times.into_iter().fold(NEVER, |first, time| first.min(time.unwrap_or(NEVER)));
    (first != NEVER).then_some(first)
}
