//! Convergence over time, in equal windows of the measured phase.

use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;

use super::{ConvergenceWindow, hops::MeanHops};
use crate::{time::micros, write_sample::WriteSample};

const WINDOWS: usize = 50;

/// The most writes sampled across all windows to compute their medians.
const SAMPLED_MAX: usize = 20_000;

#[derive(Clone, Debug)]
pub(super) struct OverTime {
    start: Time,
    length: Duration,
    windows: Vec<Window>,
}

#[derive(Clone, Debug, Default)]
struct Window {
    writes: u64,
    /// Sum of the fractions of live nodes that the writes reached.
    fractions: f64,
    /// The time until a write reached 95% of the live nodes. [`Duration::MAX`] if it never did.
    reach_95: WriteSample<Duration>,
    hops: MeanHops,
}

impl OverTime {
    pub(super) fn new(measured: &Range<Time>) -> Self {
        let length = (measured.end - measured.start) / WINDOWS as u32;
        Self { start: measured.start, length, windows: vec![Window::default(); WINDOWS] }
    }

    /// Adds a write scheduled for `at`. `awaited` is the number of expected receivers, and `times` holds the
    /// arrivals, with the one that completes 95% of them in its sorted position.
    pub(super) fn add(&mut self, number: u64, at: Time, times: &[Time], awaited: usize, hops: Option<u32>) {
        if awaited == 0 {
            return;
        }

        let index = (at - self.start).as_nanos() / self.length.as_nanos().max(1);
        let window = &mut self.windows[(index as usize).min(WINDOWS - 1)];
        window.writes += 1;
        window.fractions += times.len() as f64 / awaited as f64;
        let reach_95 = times.get((awaited * 95).div_ceil(100) - 1);
        window.reach_95.add(number, reach_95.map_or(Duration::MAX, |&arrival| arrival - at));
        if let Some(hops) = hops {
            window.hops.add(hops);
        }

        // Bound memory by thinning the largest sample.
        if self.windows.iter().map(|window| window.reach_95.len()).sum::<usize>() > SAMPLED_MAX
            && let Some(largest) = self.windows.iter_mut().max_by_key(|window| window.reach_95.len())
        {
            largest.reach_95.limit(largest.reach_95.len() - 1);
        }
    }

    /// The mean fraction of live nodes that a write reached. `None` without writes.
    pub(super) fn reliability(&self) -> Option<f64> {
        let writes: u64 = self.windows.iter().map(|window| window.writes).sum();
        let fractions: f64 = self.windows.iter().map(|window| window.fractions).sum();
        (writes > 0).then(|| fractions / writes as f64)
    }

    /// Returns the windows that contain writes.
    pub(super) fn report(self) -> Vec<ConvergenceWindow> {
        let mut report = Vec::new();
        for (index, window) in self.windows.into_iter().enumerate().filter(|(_, window)| window.writes > 0) {
            let mut reach_95: Vec<_> = window.reach_95.values().copied().collect();
            reach_95.sort_unstable();
            report.push(ConvergenceWindow {
                from_us: micros(self.length * index as u32),
                writes: window.writes,
                reliability: window.fractions / window.writes as f64,
                reach_95_us: reach_95
                    .get(reach_95.len() / 2)
                    .copied()
                    .filter(|&time| time < Duration::MAX)
                    .map(micros),
                hops_to_last_node: window.hops.get(),
                ..ConvergenceWindow::default()
            });
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_shows_in_its_own_window() {
        let second = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut over_time = OverTime::new(&(second(10)..second(60)));
        let time = Duration::from_millis(7);
        // All 4 nodes get the first write, and half of them the write of the 31st second.
        over_time.add(1, second(10), &[second(10) + time; 4], 4, Some(3));
        over_time.add(2, second(40), &[second(40) + time; 2], 4, None);

        assert_eq!(over_time.reliability(), Some(0.75));
        let [before, outage] = &over_time.report()[..] else { panic!("two windows have writes") };
        assert_eq!(
            (before.from_us, before.reliability, before.reach_95_us, before.hops_to_last_node),
            (0, 1.0, Some(7_000), Some(3.0))
        );
        assert_eq!((outage.from_us, outage.reliability, outage.reach_95_us), (30_000_000, 0.5, None));
    }
}
