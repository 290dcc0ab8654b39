//! The writes that a cluster is assumed to have seen before a warm boot.

use std::time::Duration;

use rumormill_protocol::subject::History;

use crate::{Boot, Case};

impl Case {
    /// How long the workload is assumed to have run before the boot, or `None` if nodes start without a history.
    pub fn assumed_age(&self) -> Option<Duration> {
        let has_history = match self.subject().state.history.as_ref()? {
            History::Versions => true,
            History::LastValues | History::Log(_) => self.steady_rate() > 0.0,
        };
        let recorded = self.traced_workload().and_then(|trace| trace.outline.age);
        (has_history && self.cluster.boot == Boot::Warm)
            .then(|| self.cluster.age.min(recorded.unwrap_or(Duration::MAX)))
    }

    /// The expected number of writes before the boot.
    pub fn past_write_count(&self) -> f64 {
        self.steady_rate() * self.assumed_age().unwrap_or_default().as_secs_f64()
    }

    /// The expected number of writes until this long after the warm-up began, including those before the boot.
    pub fn writes_until(&self, elapsed: Duration) -> f64 {
        self.past_write_count() + self.steady_rate() * elapsed.as_secs_f64()
    }

    /// The write rate up to the measured phase. For a trace we take its mean, which says nothing about its keys.
    pub fn steady_rate(&self) -> f64 {
        match (self.traced_workload(), &self.subject().state.history) {
            (None, _) => self.workload.writes_per_second,
            (Some(trace), Some(History::Log(_))) => {
                trace.outline.writes as f64 / trace.duration().as_secs_f64()
            }
            (Some(_), _) => 0.0,
        }
    }

    /// How many writes the nodes' log holds this long after the warm-up began, if they resend a log.
    pub fn logged_writes(&self, elapsed: Duration) -> Option<usize> {
        let capacity = self.log_capacity(self.steady_rate())?;
        Some(capacity.min(self.writes_until(elapsed) as usize))
    }

    /// How many writes the nodes' log holds in the end at this positive rate, if they resend a log.
    pub fn log_capacity(&self, writes_per_second: f64) -> Option<usize> {
        let Some(History::Log(log)) = &self.subject().state.history else { return None };
        let burst_writes = writes_per_second * self.workload.burst_interval.as_secs_f64();
        (writes_per_second > 0.0).then(|| log.capacity(self.writers().len(), writes_per_second, burst_writes))
    }
}
