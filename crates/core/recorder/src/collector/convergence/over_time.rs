//! Convergence over time, in equal windows of the measured phase.

use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;
use rumormill_results::ConvergenceWindow;

use crate::time::micros;

const WINDOWS: usize = 50;

#[derive(Clone, Debug)]
pub(super) struct OverTime {
    start: Time,
    length: Duration,
    windows: Vec<Window>,
}

#[derive(Clone, Debug, Default)]
struct Window {
    writes: u64,
    undelivered_writes: u64,
    /// Sum of the fractions of live nodes that the writes reached.
    fractions: f64,
}

impl OverTime {
    pub(super) fn new(measured: &Range<Time>) -> Self {
        let length = (measured.end - measured.start) / WINDOWS as u32;
        Self { start: measured.start, length, windows: vec![Window::default(); WINDOWS] }
    }

    /// Adds a write that was scheduled for `at` and reached this fraction of its receivers.
    pub(super) fn add(&mut self, at: Time, fraction: f64) {
        let window = self.window_at(at);
        window.writes += 1;
        window.undelivered_writes += u64::from(fraction < 1.0);
        window.fractions += fraction;
    }

    pub(super) fn add_lost(&mut self, at: Time) {
        self.window_at(at).writes += 1;
    }

    fn window_at(&mut self, at: Time) -> &mut Window {
        let index = (at - self.start).as_nanos() / self.length.as_nanos().max(1);
        &mut self.windows[(index as usize).min(WINDOWS - 1)]
    }

    /// The mean fraction of live nodes that a write reached, with 0 instead of 1 for `lost_later` of them. `None`
    /// without writes.
    pub(super) fn reliability(&self, lost_later: u64) -> Option<f64> {
        let writes: u64 = self.windows.iter().map(|window| window.writes).sum();
        let fractions: f64 = self.windows.iter().map(|window| window.fractions).sum();
        (writes > 0).then(|| (fractions - lost_later as f64).max(0.0) / writes as f64)
    }

    /// Returns the windows that contain writes.
    pub(super) fn report(self) -> Vec<ConvergenceWindow> {
        let mut report = Vec::new();
        for (index, window) in self.windows.into_iter().enumerate().filter(|(_, window)| window.writes > 0) {
            report.push(ConvergenceWindow {
                from_us: micros(self.length * index as u32),
                writes: window.writes,
                undelivered_writes: window.undelivered_writes,
                reliability: window.fractions / window.writes as f64,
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
        over_time.add(second(10), 1.0);
        over_time.add(second(40), 0.5);

        assert_eq!(over_time.reliability(0), Some(0.75));
        let [before, outage] = &over_time.report()[..] else { panic!("two windows have writes") };
        assert_eq!((before.from_us, before.reliability), (0, 1.0));
        assert_eq!((outage.from_us, outage.reliability), (30_000_000, 0.5));
    }
}
