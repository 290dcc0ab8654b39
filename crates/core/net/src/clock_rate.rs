use std::num::NonZeroU32;

use rumormill_protocol::Time;
use serde::{Deserialize, Serialize};

/// The speed of a clock, in millionths of the correct speed. At least one millionth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRate(NonZeroU32);

impl ClockRate {
    const NORMAL: Self = Self(NonZeroU32::new(1_000_000).expect("not zero"));

    /// Converts a factor, where 1.0 is the correct speed. Values below one millionth become one millionth.
    pub fn from_fraction(fraction: f64) -> Self {
        Self(NonZeroU32::new((fraction * 1e6).round() as u32).unwrap_or(NonZeroU32::MIN))
    }
}

/// A node's own clock, which can run faster or slower than the time of the run. The arithmetic is exact, so
/// runs are repeatable.
#[derive(Clone, Copy, Debug)]
pub struct NodeClock {
    /// The time of the last change of speed. `since` is the time of the run, and `local_time` that of this clock.
    since: Time,
    local_time: Time,
    clock_rate: ClockRate,
}

impl Default for NodeClock {
    /// A clock with the correct speed.
    fn default() -> Self {
        Self { since: Time::ZERO, local_time: Time::ZERO, clock_rate: ClockRate::NORMAL }
    }
}

impl NodeClock {
    /// Sets the speed. The clock keeps its current offset.
    pub fn run_at(&mut self, now: Time, clock_rate: ClockRate) {
        *self = Self { since: now, local_time: self.read(now), clock_rate };
    }

    /// The time of this clock at the run's time `now`, which must not be before the last change of speed.
    pub fn read(&self, now: Time) -> Time {
        if self.clock_rate == ClockRate::NORMAL {
            return self.local_time + (now - self.since);
        }
        let passed = u128::from(now.nanos().saturating_sub(self.since.nanos()));
        let local_passed =
            passed * u128::from(self.clock_rate.0.get()) / u128::from(ClockRate::NORMAL.0.get());
        Time(self.local_time.nanos().saturating_add(u64::try_from(local_passed).unwrap_or(u64::MAX)))
    }

    /// Converts a time of this clock to the time of the run. The result is never before the last change of speed.
    pub fn when(&self, local_time: Time) -> Time {
        let left = local_time - self.local_time;
        if self.clock_rate == ClockRate::NORMAL {
            return self.since + left;
        }
        let passed = (left.as_nanos() * u128::from(ClockRate::NORMAL.0.get()))
            .div_ceil(u128::from(self.clock_rate.0.get()));
        Time(self.since.nanos().saturating_add(u64::try_from(passed).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn clock_rate(millionths: u32) -> ClockRate {
        ClockRate(NonZeroU32::new(millionths).expect("not zero"))
    }

    #[test]
    fn a_fast_clock_gains_time_and_keeps_the_offset() {
        let mut clock = NodeClock::default();
        let s = |seconds: u64| Time::ZERO + Duration::from_secs(seconds);
        clock.run_at(s(10), clock_rate(1_250_000));
        assert_eq!([clock.read(s(10)), clock.read(s(18))], [s(10), s(20)]);
        clock.run_at(s(18), clock_rate(500_000));
        assert_eq!(clock.read(s(22)), s(22));
        clock.run_at(s(22), clock_rate(1_000_000));
        assert_eq!((clock.read(s(30)), clock.when(s(30))), (s(30), s(30)));
    }

    #[test]
    fn the_inverse_of_a_clock_is_exact() {
        for millionths in [1, 3, 100_000, 333_333, 999_999, 1_000_000, 1_000_001, 1_300_007, 2_000_000] {
            let mut clock = NodeClock::default();
            clock.run_at(Time(7_000_000_003), clock_rate(millionths));
            for ahead in [0, 1, 2, 17, 999, 1_000_000_007] {
                let own = Time(7_000_000_003 + ahead);
                let when = clock.when(own);
                assert!(clock.read(when) >= own, "{millionths}: {own:?} at {when:?}");
                let before = Time(when.nanos() - 1);
                assert!(ahead == 0 || clock.read(before) < own, "{millionths}: {own:?} before {when:?}");
            }
        }
    }
}
