//! Periods in which the OS didn't schedule the nodes' threads, and their effect on the metrics.

use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;
use rumormill_results::{
    Histogram, Phase,
    units::{count, duration_us},
};
use serde::{Deserialize, Serialize};

/// The shortest stall that makes a run saturated. It equals the default probe timeout, so peers suspect a
/// node that stalls for longer.
const MIN_LONG_STALL: Duration = Duration::from_millis(500);

/// A time in which a thread should have run but did not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// The last time at which the thread ran before the stall.
    pub began: Time,
    /// The duration of the stall.
    pub lasted: Duration,
}

/// Joins overlapping stalls of several threads, and sorts them by time.
pub(crate) fn merge_overlapping(mut stalls: Vec<Stall>) -> Vec<Stall> {
    stalls.sort_unstable_by_key(|stall| stall.began);
    let mut merged: Vec<Stall> = Vec::new();
    for stall in stalls {
        match merged.last_mut().filter(|last| stall.began <= last.began + last.lasted) {
            Some(last) => last.lasted = last.lasted.max(stall.began + stall.lasted - last.began),
            None => merged.push(stall),
        }
    }
    merged
}

/// The time from `began` to `end`, minus `stalls`, which must not overlap.
fn time_without(stalls: &[Stall], began: Time, end: Time) -> Duration {
    let mut time = end - began;
    for stall in stalls {
        let from = stall.began.max(began);
        let until = (stall.began + stall.lasted).min(end);
        time -= until - from;
    }
    time
}

/// Finds the longest stall of at least [`MIN_LONG_STALL`] that ended in a phase selected by `among`. `phases`
/// lists all phases in order, with their start times. Consecutive short stalls don't add up.
pub(crate) fn longest_stall(
    stalls: &[Stall],
    phases: &[(Phase, Time)],
    among: impl Fn(Phase) -> bool,
) -> Option<LongestStall> {
    let mut stalls =
        merge_overlapping(stalls.iter().copied().filter(|stall| stall.lasted >= MIN_LONG_STALL).collect());
    stalls
        .retain(|stall| phase_at(phases, stall.began + stall.lasted).is_some_and(|(phase, _)| among(phase)));

    let longest = stalls.iter().max_by_key(|stall| stall.lasted)?;
    let (phase, phase_began) = phase_at(phases, longest.began).or(phases.first().copied())?;
    Some(LongestStall {
        lasted_us: longest.lasted.as_micros() as u64,
        phase: phase.name(),
        into_phase_us: (longest.began - phase_began).as_micros() as u64,
        others: stalls.len() as u64 - 1,
    })
}

fn phase_at(phases: &[(Phase, Time)], time: Time) -> Option<(Phase, Time)> {
    phases.iter().rev().find(|(_, began)| *began <= time).copied()
}

/// Compares the p99 duration of `events` with and without `stalls`, which must not overlap. Returns `None` if
/// either is empty.
pub(crate) fn effect(latency: &'static str, events: &[Range<Time>], stalls: &[Stall]) -> Option<StallEffect> {
    if stalls.is_empty() || events.is_empty() {
        return None;
    }

    let mut measured = Histogram::default();
    let mut without = Histogram::default();
    for event in events {
        measured.record(event.end - event.start);
        without.record(time_without(stalls, event.start, event.end));
    }
    Some(StallEffect { latency, p99_us: measured.quantile(0.99), without_us: without.quantile(0.99) })
}

/// How stalls affected the latency of one kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StallEffect {
    /// The name of the latency.
    pub(crate) latency: &'static str,
    /// The 99th percentile of the measured times.
    pub(crate) p99_us: u64,
    /// The same percentile after the stalls are subtracted from each time.
    pub(crate) without_us: u64,
}

/// The longest time in which a process or a node thread did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LongestStall {
    /// Its duration.
    pub(crate) lasted_us: u64,
    /// The phase in which it began.
    pub(crate) phase: &'static str,
    /// The time from the beginning of that phase to the beginning of the stall.
    pub(crate) into_phase_us: u64,
    /// The number of shorter stalls.
    pub(crate) others: u64,
}

impl LongestStall {
    pub(super) fn describe(&self) -> String {
        let lasted = duration_us(self.lasted_us);
        let into = duration_us(self.into_phase_us);
        let others = match self.others {
            0 => String::new(),
            1 => " (plus one shorter stall)".to_owned(),
            others => format!(" (plus {} shorter stalls)", count(others)),
        };
        format!("stalled for {lasted}, {into} into the {} phase{others}", self.phase)
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    const fn at(ms: u64) -> Time {
        Time(ms * 1_000_000)
    }

    #[test]
    fn overlapping_stalls_count_once_and_the_longest_is_reported() {
        let phases = [(Phase::Boot, at(0)), (Phase::WarmUp, at(5_000)), (Phase::Measure, at(10_000))];
        let stall = |began, lasted| Stall { began: at(began), lasted: Duration::from_millis(lasted) };
        let stalls = vec![
            stall(12_000, 1_000),
            stall(7_000, 600),
            stall(12_020, 1_010),
            stall(1_000, 3_000),
            stall(8_000, 440),
        ];

        let measured = longest_stall(&stalls, &phases, |phase| phase >= Phase::WarmUp);
        let expected =
            LongestStall { lasted_us: 1_030_000, phase: "measure", into_phase_us: 2_000_000, others: 1 };
        assert_eq!(measured, Some(expected));

        let boot = longest_stall(&stalls, &phases, |phase| phase < Phase::WarmUp);
        assert_eq!(boot.map(|stall| (stall.phase, stall.lasted_us)), Some(("boot", 3_000_000)));
        assert_eq!(longest_stall(&[], &phases, |_| true), None);
    }

    #[test]
    fn stalled_time_is_subtracted() {
        let stall = |began, lasted| Stall { began: at(began), lasted: Duration::from_millis(lasted) };
        let stalls = merge_overlapping(vec![stall(5_000, 440), stall(1_000, 440)]);
        let without = |began, end| time_without(&stalls, at(began), at(end)).as_millis();
        assert_eq!([without(1_143, 1_441), without(900, 950), without(900, 5_220)], [1, 50, 3_660]);
    }

    #[test]
    fn a_stall_counts_in_the_phase_in_which_it_ends() {
        let phases = [(Phase::Settle, at(0)), (Phase::WarmUp, at(5_000))];
        let stalls = vec![Stall { began: at(4_000), lasted: Duration::from_secs(2) }];
        let found = longest_stall(&stalls, &phases, |phase| phase >= Phase::WarmUp);
        assert_eq!(found.map(|stall| (stall.phase, stall.into_phase_us)), Some(("settle", 4_000_000)));
    }

    #[test]
    fn consecutive_short_stalls_are_not_a_long_stall() {
        let stall = |beat: u64| Stall { began: at(110 * beat), lasted: Duration::from_millis(110) };
        let stalls: Vec<_> = (0..19).map(stall).collect();
        assert_eq!(longest_stall(&stalls, &[(Phase::Measure, at(0))], |_| true), None);
    }

    #[test]
    fn a_stall_changes_the_percentile_only_if_it_hits_a_slow_write() {
        let stalls = [Stall { began: at(5_000), lasted: Duration::from_millis(440) }];
        let p99 = |events: &[Range<Time>]| {
            let effect = effect("convergence", events, &stalls).expect("there are events");
            [effect.p99_us / 1_000, effect.without_us / 1_000]
        };

        let mut writes: Vec<_> = (0..20).map(|write| at(write * 1_000)..at(write * 1_000 + 2)).collect();
        writes.remove(5);
        assert_eq!(p99(&writes), [2, 2]);
        writes.push(at(5_143)..at(5_442));
        assert_eq!(p99(&writes), [299, 2]);
    }
}
