use std::{ops::Range, time::Duration};

use rand::RngExt;
use rumormill_protocol::Random;

use crate::{FaultSettings, Timing};

/// The times at which a recurring fault hits each of its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recurrence {
    /// Time from one start of the fault to the next at the same node.
    every: Duration,
    /// Total duration of the fault. At its end, all nodes are released.
    pub during: Duration,
    /// The first start at each node, relative to the start of the fault. The order is that of the fault's
    /// nodes. All values are below `every`.
    phases: Vec<Duration>,
}

impl Recurrence {
    /// Selects the phases of this number of nodes.
    pub(crate) fn draw(settings: &FaultSettings, nodes: usize, random: &mut Random) -> Self {
        let &FaultSettings { every, during, timing, .. } = settings;
        let mut phases = vec![Duration::ZERO; nodes];
        if timing == Timing::Apart {
            phases.fill_with(|| every.mul_f64(random.random_range(0.0..1.0)));
        }
        Self { every, during, phases }
    }

    /// Forgets one of the nodes.
    pub(crate) fn remove(&mut self, index: usize) {
        self.phases.remove(index);
    }

    /// All periods in which the fault is active at one node, relative to the start of the fault. `lasts` is
    /// the duration of one period.
    pub fn periods(&self, index: usize, lasts: Duration) -> impl Iterator<Item = Range<Duration>> {
        let &Self { every, during, .. } = self;
        let begins = std::iter::successors(Some(self.phases[index]), move |begin| Some(*begin + every));
        begins.take_while(move |begin| *begin < during).map(move |begin| begin..(begin + lasts).min(during))
    }

    /// The last period that began at or before `at`.
    #[inline]
    pub fn period_before(&self, index: usize, lasts: Duration, at: Duration) -> Option<Range<Duration>> {
        let &Self { every, during, .. } = self;
        let phase = self.phases[index];
        let last = at.min(during.saturating_sub(Duration::from_nanos(1))).checked_sub(phase)?;
        let turns = last.as_nanos() / every.as_nanos();
        let begin = phase + every.saturating_mul(u32::try_from(turns).unwrap_or(u32::MAX));
        Some(begin..(begin + lasts).min(during))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::generator;

    use super::*;

    fn recurring(every: Duration, during: Duration, timing: Timing) -> FaultSettings {
        FaultSettings { every, during, timing, ..FaultSettings::default() }
    }

    #[test]
    fn periods_begin_at_the_phase_of_the_node_and_end_with_the_fault() {
        let every = Duration::from_secs(30);
        let during = Duration::from_secs(180);
        let lasts = Duration::from_secs(20);
        let recurrence = Recurrence::draw(&recurring(every, during, Timing::Apart), 50, &mut generator(3));
        let firsts: Vec<_> = (0..50).filter_map(|index| recurrence.periods(index, lasts).next()).collect();
        let early = firsts.iter().filter(|period| period.start < Duration::from_secs(10)).count();
        assert!(
            (8..26).contains(&early),
            "expected a third of the phases within three standard deviations, got {early}"
        );
        for index in 0..50 {
            let periods: Vec<_> = recurrence.periods(index, lasts).collect();
            assert_eq!(periods.len(), 6);
            assert!(periods.iter().all(|period| period.end <= during && period.end - period.start <= lasts));
            assert!(periods.windows(2).all(|pair| pair[1].start == pair[0].start + every));
            // The arithmetic search finds the same period as the list.
            for second in 0..200 {
                let at = Duration::from_secs(second);
                let last = periods.iter().rfind(|period| period.start <= at).cloned();
                assert_eq!(recurrence.period_before(index, lasts, at), last, "{second} s");
            }
        }
    }
    #[test]
    fn timing_together_hits_all_nodes_at_the_same_time() {
        let every = Duration::from_secs(3);
        let during = Duration::from_secs(9);
        let recurrence = Recurrence::draw(&recurring(every, during, Timing::Together), 5, &mut generator(3));
        let begins = |index| -> Vec<u64> {
            recurrence.periods(index, Duration::from_secs(1)).map(|period| period.start.as_secs()).collect()
        };
        assert!((0..5).all(|index| begins(index) == [0, 3, 6]));
    }
}
