//! Schedules for recurring faults.

use std::{ops::Range, time::Duration};

use rand::RngExt;
use rumormill_protocol::Random;

use crate::{FaultSettings, RecurrenceTiming};

/// When a recurring fault is active on each of its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recurrence {
    /// The interval between consecutive starts on one node.
    every: Duration,
    /// The total duration. An occurrence still in progress at the end is cut short.
    pub repeat_for: Duration,
    /// Each node's offset from the start of the fault, indexed like the fault's nodes. Always less than
    /// `every`.
    phases: Vec<Duration>,
}

impl Recurrence {
    /// Chooses a phase for each node.
    pub(crate) fn draw(settings: &FaultSettings, nodes: usize, random: &mut Random) -> Self {
        let &FaultSettings { every, repeat_for, timing, .. } = settings;
        let mut phases = vec![Duration::ZERO; nodes];
        if timing == RecurrenceTiming::Staggered {
            phases.fill_with(|| every.mul_f64(random.random_range(0.0..1.0)));
        }
        Self { every, repeat_for, phases }
    }

    /// The periods of length `duration` in which the node at `index` is affected, relative to the start of
    /// the fault.
    pub fn periods(&self, index: usize, duration: Duration) -> impl Iterator<Item = Range<Duration>> {
        let &Self { every, repeat_for, .. } = self;
        let begins = std::iter::successors(Some(self.phases[index]), move |begin| Some(*begin + every));
        begins
            .take_while(move |begin| *begin < repeat_for)
            .map(move |begin| begin..(begin + duration).min(repeat_for))
    }

    /// The last period that began at or before `at`.
    #[inline]
    pub fn period_before(&self, index: usize, duration: Duration, at: Duration) -> Option<Range<Duration>> {
        let &Self { every, repeat_for, .. } = self;
        let phase = self.phases[index];
        let last = at.min(repeat_for.saturating_sub(Duration::from_nanos(1))).checked_sub(phase)?;
        let turns = last.as_nanos() / every.as_nanos();
        let begin = phase + every.saturating_mul(u32::try_from(turns).unwrap_or(u32::MAX));
        Some(begin..(begin + duration).min(repeat_for))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::seeded_rng;

    use super::*;

    fn recurring(every: Duration, repeat_for: Duration, timing: RecurrenceTiming) -> FaultSettings {
        FaultSettings { every, repeat_for, timing, ..FaultSettings::default() }
    }

    #[test]
    fn periods_begin_at_the_phase_of_the_node_and_end_with_the_fault() {
        let every = Duration::from_secs(30);
        let repeat_for = Duration::from_secs(180);
        let duration = Duration::from_secs(20);
        let recurrence = Recurrence::draw(
            &recurring(every, repeat_for, RecurrenceTiming::Staggered),
            50,
            &mut seeded_rng(3),
        );

        let firsts: Vec<_> = (0..50).filter_map(|index| recurrence.periods(index, duration).next()).collect();
        let early = firsts.iter().filter(|period| period.start < Duration::from_secs(10)).count();
        assert!(
            (8..26).contains(&early),
            "expected a third of the phases within three standard deviations, got {early}"
        );

        for index in 0..50 {
            let periods: Vec<_> = recurrence.periods(index, duration).collect();
            assert_eq!(periods.len(), 6);
            assert!(
                periods
                    .iter()
                    .all(|period| period.end <= repeat_for && period.end - period.start <= duration)
            );
            assert!(periods.windows(2).all(|pair| pair[1].start == pair[0].start + every));

            // The closed form must agree with a linear search.
            for second in 0..200 {
                let at = Duration::from_secs(second);
                let last = periods.iter().rfind(|period| period.start <= at).cloned();
                assert_eq!(recurrence.period_before(index, duration, at), last, "{second} s");
            }
        }
    }

    #[test]
    fn synchronized_timing_targets_all_nodes_at_the_same_time() {
        let every = Duration::from_secs(3);
        let repeat_for = Duration::from_secs(9);
        let recurrence = Recurrence::draw(
            &recurring(every, repeat_for, RecurrenceTiming::Synchronized),
            5,
            &mut seeded_rng(3),
        );
        let begins = |index| -> Vec<u64> {
            recurrence.periods(index, Duration::from_secs(1)).map(|period| period.start.as_secs()).collect()
        };
        assert!((0..5).all(|index| begins(index) == [0, 3, 6]));
    }
}
