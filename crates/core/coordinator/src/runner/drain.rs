//! Waits for writes that are still in flight when the cool-down times out or the user interrupts the run.

use std::time::{Duration, Instant};

use rumormill_protocol::Error;
use rumormill_recorder::Ending;

use super::{CONSISTENCY_CHECK_INTERVAL, Runner, ending_of};
use crate::stop::Abort;

/// How long an interrupted run may keep the user waiting, in wall-clock time.
const MAX_INTERRUPTED_DRAIN: Duration = Duration::from_secs(20);

/// A cluster is falling apart once this fraction of its views is wrong, and twice as many as when the drain began.
const COLLAPSED_FRACTION: f64 = 0.1;
/// How long it then has to recover. Without that limit, its last links would keep the drain going for an hour.
const COLLAPSE_TIME: Duration = Duration::from_secs(120);

impl Runner<'_, '_> {
    /// Extends the cool-down until the missing writes have arrived or are evidently stuck, or the cluster has
    /// fallen apart.
    pub(super) fn drain_writes(&mut self) -> Result<(), Abort> {
        if self.recorder.has_failed_boot(&self.formed.boot) {
            return Ok(());
        }

        let duration = self.case.phases.cool_down + self.case.drain_duration_max();
        let end = self.measurement_schedule.measured.end + duration;
        self.ticker.extend_phase(duration);

        let collapsed_fraction = COLLAPSED_FRACTION.max(2.0 * self.recorder.false_positive_fraction());
        let mut intact_at = self.cluster.now();
        while self.cluster.now() < end {
            let now = self.cluster.now();
            if self.recorder.false_positive_fraction() < collapsed_fraction {
                intact_at = now;
            }
            if !self.recorder.has_writes_in_flight(now) {
                let state = self.read_state()?;
                if !self.recorder.may_still_converge(now, &state) {
                    break;
                }
            }
            if now.since(intact_at) >= COLLAPSE_TIME {
                self.has_collapsed = true;
                break;
            }
            self.advance((now + CONSISTENCY_CHECK_INTERVAL).min(end))?;
        }
        Ok(())
    }

    /// Ends the measured phase now, and cools down without any further writes or faults.
    pub(super) fn drain_after_interruption(&mut self) -> Result<Ending, Error> {
        // Agents already have their next writes, which only a shutdown stops. And since the schedule no longer
        // runs, an active fault would last longer than the scenario says.
        if self.cluster.remote().is_some()
            || self.recorder.has_temporary_fault()
            || self.ticker.memory.is_exhausted()
            || !self.ticker.progress().reports_interrupted_runs()
        {
            return Ok(Ending::CutOff);
        }

        self.dispatcher.stop();
        self.record_events();
        self.end_usage();
        let snapshot = self.take_snapshot()?;
        let measured = &mut self.measurement_schedule.measured;
        measured.end = measured.end.min(snapshot.at);
        self.recorder.end_measured_phase_early(snapshot);

        self.ticker.defer_interruption(Instant::now() + MAX_INTERRUPTED_DRAIN);
        let ending = ending_of(self.cool_down().and_then(|state| self.inspect(state)))?;
        Ok(if ending == Ending::Finished { Ending::Drained } else { ending })
    }
}
