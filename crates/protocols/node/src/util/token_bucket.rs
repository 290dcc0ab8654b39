//! Rate limiting.

use std::time::Duration;

use rumormill_protocol::Time;

/// A token bucket that starts out full. Tokens are measured by the time they take to refill.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TokenBucket {
    full_at: Time,
}

impl TokenBucket {
    /// Returns when a bucket of this `capacity` will have `cost` available.
    pub(crate) fn ready_at(self, capacity: Duration, cost: Duration) -> Time {
        Time(self.full_at.nanos().saturating_sub(capacity.saturating_sub(cost).as_nanos() as u64))
    }

    pub(crate) fn spend(&mut self, now: Time, cost: Duration) {
        self.full_at = self.full_at.max(now) + cost;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_allows_a_burst_and_then_a_steady_rate() {
        let cost = Duration::from_millis(500);
        let mut bucket = TokenBucket::default();
        let mut take_all = |now| {
            let mut taken = 0;
            while bucket.ready_at(6 * cost, cost) <= now {
                bucket.spend(now, cost);
                taken += 1;
            }
            taken
        };

        let taken = [100, 101, 102, 200].map(|seconds| take_all(Time::ZERO + Duration::from_secs(seconds)));
        assert_eq!(taken, [6, 2, 2, 6]);
    }
}
