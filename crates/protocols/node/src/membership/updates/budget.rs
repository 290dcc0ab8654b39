use std::time::Duration;

use rumormill_protocol::Time;

/// Messages that may leave immediately after a quiet time. If each node informs two others, four of five learn of a failure at once
/// (the share s of s = 1 − e^(−2s)). The rest learn it from their next probes.
const BURST: u32 = 2;

/// A token bucket for messages that carry only membership updates: a short burst, and then one message in a protocol period.
///
/// Further updates wait for probes and acks, which carry them for free. So a single failure spreads at once, and many failures
/// together cost no more messages than a few.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Budget {
    /// The time at which the bucket is full again.
    full_at: Time,
}

/// The cost of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cost {
    /// To one partner.
    Partner,
    /// Along all eager links of the tree. It counts as half a message, because it brings something new to every receiver.
    Tree,
}

impl Budget {
    /// Pays for a message. Returns false if the budget does not suffice.
    pub(crate) fn try_spend(&mut self, now: Time, period: Duration, cost: Cost) -> bool {
        if self.next(period, cost) > now {
            return false;
        }
        self.full_at = self.full_at.max(now) + cost.refill_time(period);
        true
    }

    /// Allows one message to a partner immediately.
    pub(crate) fn allow(&mut self, now: Time, period: Duration) {
        self.full_at = self.full_at.min(now + period * (BURST - 1));
    }

    /// The time from which the budget suffices for a message.
    pub(crate) fn next(&self, period: Duration, cost: Cost) -> Time {
        let rest = (period * BURST - cost.refill_time(period)).as_nanos() as u64;
        Time(self.full_at.nanos().saturating_sub(rest))
    }
}

impl Cost {
    /// The time in which the bucket regains this cost.
    fn refill_time(self, period: Duration) -> Duration {
        match self {
            Self::Partner => period,
            Self::Tree => period / 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(1);

    #[test]
    fn after_a_burst_there_is_one_message_in_a_period_or_two_along_a_tree() {
        for (cost, in_a_period) in [(Cost::Partner, 1), (Cost::Tree, 2)] {
            let mut budget = Budget::default();
            let mut now = Time::ZERO + Duration::from_secs(100);
            let taken = |budget: &mut Budget, now| {
                (0..99).filter(|_| budget.try_spend(now, PERIOD, cost)).count() as u32
            };
            assert_eq!(taken(&mut budget, now), BURST * in_a_period);
            assert_eq!(budget.next(PERIOD, cost), now + PERIOD / in_a_period);
            for _ in 0..3 {
                now += PERIOD;
                assert_eq!(taken(&mut budget, now), in_a_period);
            }
            now += PERIOD * BURST;
            assert_eq!(taken(&mut budget, now), BURST * in_a_period);
        }
    }
}
