//! Detects periods in which a thread didn't get to run.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_recorder::Stall;

/// The shortest stall worth recording. It must exceed [`StallMonitor::HEARTBEAT_INTERVAL`].
const MIN_STALL: Duration = Duration::from_millis(100);

/// Caps the stalls recorded per thread. A run that reaches it is saturated anyway.
const MAX_STALLS: usize = 8_192;

/// Detects stalls as gaps in a thread's heartbeat. Typical causes are a stopped process, a suspended machine
/// or too few cores.
#[derive(Debug, Default)]
pub struct StallMonitor {
    last: Option<Time>,
    stalls: Vec<Stall>,
}

impl StallMonitor {
    /// The interval at which to call [`beat`](Self::beat).
    pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

    /// Records a heartbeat.
    pub fn beat(&mut self, now: Time) {
        let Some(began) = self.last.replace(now) else { return };
        self.record(Stall { began, lasted: now - began });
    }

    /// Records a stall found by other means, if it is long enough.
    pub fn record(&mut self, stall: Stall) {
        if stall.lasted >= MIN_STALL && self.stalls.len() < MAX_STALLS {
            self.stalls.push(stall);
        }
    }

    /// The recorded stalls.
    pub fn stalls(&self) -> &[Stall] {
        &self.stalls
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(ms: u64) -> Time {
        Time(ms * 1_000_000)
    }

    #[test]
    fn only_late_heartbeats_are_recorded_as_stalls() {
        let mut stall_monitor = StallMonitor::default();
        for ms in [1_000, 1_050, 1_149, 6_200, 6_250] {
            stall_monitor.beat(at(ms));
        }
        assert_eq!(
            stall_monitor.stalls(),
            [Stall { began: at(1_149), lasted: Duration::from_millis(5_051) }]
        );
    }

    #[test]
    fn consecutive_late_heartbeats_are_separate_stalls() {
        let mut stall_monitor = StallMonitor::default();
        (0..20).for_each(|beat| stall_monitor.beat(at(110 * beat)));
        assert_eq!(stall_monitor.stalls().len(), 19);
        assert!(stall_monitor.stalls().iter().all(|stall| stall.lasted == Duration::from_millis(110)));
    }
}
