//! Sends actions to a remote cluster well in advance, so that a control connection outage can't delay them.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_scenario::Case;

use super::Runner;
use crate::{
    MAX_OUTAGE,
    dispatch::{Dispatch, RecorderNote},
    stop::Abort,
};

/// The memory budget for writes queued across all agents.
const MAX_WAITING_BYTES: f64 = 256e6;
/// The memory overhead of a queued write, excluding its value.
const BYTES_PER_WRITE: usize = 200;

/// The minimum lead time, which takes precedence over the memory budget.
const MIN_LEAD: Duration = Duration::from_secs(6);

/// A batch is flushed once it reaches both limits, so that early actions aren't held up by later ones.
const BATCH_STEPS: usize = 2_048;
const BATCH_TIME: Duration = Duration::from_secs(1);

/// Reports older than this, plus the round-trip time, indicate an outage.
const MAX_REPORT_AGE: Duration = Duration::from_secs(2);

impl Runner<'_, '_> {
    /// Waits for all reports up to `stop` while continuing to send actions, so that one slow agent doesn't
    /// starve the others.
    pub(super) fn send_ahead_until_reported(&mut self, stop: Time) -> Result<(), Abort> {
        let lead = lead(self.case);
        // Limit how far we run ahead of the reports, which bounds the queues on a slow connection.
        let end = self.measurement_schedule.measured.end
            + self.case.phases.cool_down
            + self.case.drain_duration_max();
        let last = (stop + 2 * lead).min(end);

        loop {
            let horizon = (self.cluster.earliest_action() + lead).min(last);
            self.send_batch(horizon)?;
            if self.cluster.remote().is_none_or(|remote| remote.poll_reports(stop)) {
                return Ok(());
            }
            self.ticker.check_interruption()?;
        }
    }

    /// Waits out any outage and processes its backlog, so that the next actions can rely on current reports.
    pub(super) fn catch_up(&mut self) -> Result<(), Abort> {
        self.cluster.await_connections();
        let now = self.cluster.now();
        let Some(remote) = self.cluster.remote() else { return Ok(()) };
        let clock = remote.clock();
        if clock > now + MAX_REPORT_AGE + 2 * remote.latency() {
            self.advance(clock)?;
            self.cluster.await_connections();
        }
        Ok(())
    }

    fn send_batch(&mut self, horizon: Time) -> Result<(), Abort> {
        let batch_end =
            self.dispatcher.next_at().unwrap_or(horizon).max(self.cluster.earliest_action()) + BATCH_TIME;
        let mut steps = 0;
        while let Some(due) =
            self.dispatcher.next_at().filter(|&at| at < horizon && (at < batch_end || steps < BATCH_STEPS))
        {
            steps += 1;
            let clock = self.cluster.remote().map_or(due, |remote| remote.clock());
            let Some(Dispatch { at, actions, note }) = self.dispatcher.pop(due, clock, self.values) else {
                continue;
            };

            match note {
                RecorderNote::Request(request) => self.sent_requests.push_back((at, request)),
                RecorderNote::Transition(transition) => self.sent_transitions.push_back((at, transition)),
                RecorderNote::Nothing => {}
            }
            self.act_on_all(at, actions)?;
        }

        Ok(())
    }
}

/// How far in advance to send actions.
fn lead(case: &Case) -> Duration {
    let bytes_per_second =
        case.peak_writes_per_second() * (case.workload.write_bytes + BYTES_PER_WRITE) as f64;
    Duration::from_secs_f64(MAX_WAITING_BYTES / bytes_per_second.max(1.0)).clamp(MIN_LEAD, MAX_OUTAGE)
}
