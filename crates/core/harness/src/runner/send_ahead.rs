//! Sends the schedule to a remote cluster far ahead, so that an outage of a connection delays no action.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_scenario::Scenario;

use super::Run;
use crate::{
    OUTAGE_MAX,
    dispatch::{Dispatch, RecorderNote},
    stop::Abort,
};

/// Memory limit for the writes that wait in all agents.
const WAITING_BYTES_MAX: f64 = 256e6;
/// Memory of a waiting write, without its value.
const BYTES_PER_WRITE: usize = 200;

/// Actions leave at least this far ahead, even if that needs more memory.
const LEAD_MIN: Duration = Duration::from_secs(6);

/// A batch of actions ends when it has this many steps and covers this time. So the first actions do not wait for all others.
const BATCH_STEPS: usize = 2_048;
const BATCH_TIME: Duration = Duration::from_secs(1);

/// The reports are up to date if they are at most this old, besides the latency.
const REPORT_AGE_MAX: Duration = Duration::from_secs(2);

impl Run<'_, '_> {
    /// Waits for the reports of a remote cluster until `stop`.
    /// Meanwhile the actions keep leaving, so a slow agent delays no other one.
    pub(super) fn send_ahead_until_reported(&mut self, stop: Time) -> Result<(), Abort> {
        let lead = lead(self.scenario);
        // The distance to the reports limits the queues of a connection that is too slow.
        let last =
            (stop + 2 * lead).min(self.measurement_schedule.measured.end + self.scenario.phases.cool_down);
        loop {
            let horizon = (self.cluster.earliest_action() + lead).min(last);
            self.send_batch(horizon)?;
            if self.cluster.remote().is_none_or(|remote| remote.poll_reports(stop)) {
                return Ok(());
            }
            self.ticker.check_interruption()?;
        }
    }

    /// Waits for the end of an outage, and records its time. Actions that depend on the reports can follow.
    pub(super) fn catch_up(&mut self) -> Result<(), Abort> {
        self.cluster.await_connections();
        let now = self.cluster.now();
        let Some(remote) = self.cluster.remote() else { return Ok(()) };
        let clock = remote.clock();
        if clock > now + REPORT_AGE_MAX + 2 * remote.latency() {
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

/// How far ahead the actions leave.
fn lead(scenario: &Scenario) -> Duration {
    let bytes_per_second =
        scenario.peak_writes_per_second() * (scenario.workload.write_bytes + BYTES_PER_WRITE) as f64;
    Duration::from_secs_f64(WAITING_BYTES_MAX / bytes_per_second.max(1.0)).clamp(LEAD_MIN, OUTAGE_MAX)
}
