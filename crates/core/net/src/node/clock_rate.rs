//! Simulated clock drift.

use std::num::NonZeroU32;

use rumormill_protocol::Time;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// A clock's speed in parts per million of the nominal rate. It is never zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRate(NonZeroU32);

impl ClockRate {
    const NORMAL: Self = Self(NonZeroU32::new(1_000_000).expect("not zero"));

    /// Converts a speed factor, where 1.0 is nominal, clamping it to at least 1 ppm.
    pub fn from_fraction(fraction: f64) -> Self {
        Self(NonZeroU32::new((fraction * 1e6).round() as u32).unwrap_or(NonZeroU32::MIN))
    }
}

/// A node's local clock, which may drift relative to run time. It uses integer arithmetic to keep runs
/// reproducible.
#[derive(Clone, Copy, Debug, SmartDefault)]
pub struct NodeClock {
    /// The run time at the last rate change. `local_time` is this clock's reading at that moment.
    since: Time,
    local_time: Time,
    #[default(ClockRate::NORMAL)]
    clock_rate: ClockRate,
}

impl NodeClock {
    /// Changes the rate from `now` on, keeping the offset accumulated so far.
    pub fn set_rate(&mut self, now: Time, clock_rate: ClockRate) {
        *self = Self { since: now, local_time: self.read(now), clock_rate };
    }

    /// Returns the local time at run time `now`, which must not precede the last rate change.
    pub fn read(&self, now: Time) -> Time {
        if self.clock_rate == ClockRate::NORMAL {
            return self.local_time + (now - self.since);
        }

        let elapsed = u128::from(now.nanos().saturating_sub(self.since.nanos()));
        let local_elapsed =
            elapsed * u128::from(self.clock_rate.0.get()) / u128::from(ClockRate::NORMAL.0.get());
        Time(self.local_time.nanos().saturating_add(u64::try_from(local_elapsed).unwrap_or(u64::MAX)))
    }

    /// Returns the run time at which this clock reaches `local_time`, but no earlier than the last rate
    /// change.
    pub fn to_run_time(&self, local_time: Time) -> Time {
        let remaining = local_time - self.local_time;
        if self.clock_rate == ClockRate::NORMAL {
            return self.since + remaining;
        }

        let elapsed = (remaining.as_nanos() * u128::from(ClockRate::NORMAL.0.get()))
            .div_ceil(u128::from(self.clock_rate.0.get()));
        Time(self.since.nanos().saturating_add(u64::try_from(elapsed).unwrap_or(u64::MAX)))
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
        clock.set_rate(s(10), clock_rate(1_250_000));
        assert_eq!([clock.read(s(10)), clock.read(s(18))], [s(10), s(20)]);

        clock.set_rate(s(18), clock_rate(500_000));
        assert_eq!(clock.read(s(22)), s(22));

        clock.set_rate(s(22), clock_rate(1_000_000));
        assert_eq!((clock.read(s(30)), clock.to_run_time(s(30))), (s(30), s(30)));
    }

    #[test]
    fn the_inverse_of_a_clock_is_exact() {
        for millionths in [1, 3, 100_000, 333_333, 999_999, 1_000_000, 1_000_001, 1_300_007, 2_000_000] {
            let mut clock = NodeClock::default();
            clock.set_rate(Time(7_000_000_003), clock_rate(millionths));
            for ahead in [0, 1, 2, 17, 999, 1_000_000_007] {
                let own = Time(7_000_000_003 + ahead);
                let when = clock.to_run_time(own);
                assert!(clock.read(when) >= own, "{millionths}: {own:?} at {when:?}");
                let before = Time(when.nanos() - 1);
                assert!(ahead == 0 || clock.read(before) < own, "{millionths}: {own:?} before {when:?}");
            }
        }
    }
}
