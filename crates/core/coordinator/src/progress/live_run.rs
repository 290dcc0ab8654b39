//! The state of a run in progress, which other threads can read.

use std::time::Duration;

use rumormill_results::{FaultReport, Histogram, Metrics, TimeSeries};
use rumormill_scenario::Case;

use crate::LiveStatus;

/// What a run has recorded so far. Clusters that use it one after another continue the same series.
#[derive(Clone, Debug, Default)]
pub struct LiveRun {
    /// The time series, whose origin is the start of the first measured phase.
    pub series: TimeSeries,
    /// The scheduled faults, with times relative to that origin and no recovery metrics.
    pub faults: Vec<FaultReport>,
    /// When each stage begins, in seconds after that origin.
    pub stage_starts_seconds: Vec<f64>,
    /// The latest status, or `None` while the nodes are starting.
    pub status: Option<LiveStatus>,
    /// The latency of the writes that have converged since the warm-up. Only a watched run records it.
    pub convergence: Histogram,
    /// The detection latency of the current measurement's crashes. Only a watched run records it.
    pub detection: Histogram,
    /// The result, once the run has finished. Only a watched run records it.
    pub measured: Option<Metrics>,
    /// Whether a measured phase has begun, which fixes the origin.
    pub(crate) has_measured: bool,
}

impl LiveRun {
    /// Schedules a measurement whose warm-up begins `delay` after the end of the series.
    pub(crate) fn plan(&mut self, case: &Case, delay: Duration) {
        let start_seconds = self.series.seconds() + (delay + case.phases.warm_up).as_secs_f64();
        // An overloaded warm-up starts over, which replaces its schedule.
        if !self.has_measured {
            self.series.origin_seconds = start_seconds;
            self.faults.clear();
            self.stage_starts_seconds.clear();
        }

        let mut at_seconds = start_seconds - self.series.origin_seconds;
        let faults_from_us = ((at_seconds - case.phases.fault_lead_time.as_secs_f64()) * 1e6) as i64;
        self.faults.extend(case.plan().faults.iter().map(|fault| FaultReport {
            kind: fault.kind,
            nodes: fault.nodes.len() as u64,
            at_us: faults_from_us + fault.at.as_micros() as i64,
            until_us: fault.ends_after().map(|after| faults_from_us + (fault.at + after).as_micros() as i64),
            duration_us: fault.duration.map(|duration| duration.as_micros() as u64),
            ..FaultReport::default()
        }));

        for stage in &case.stages {
            self.stage_starts_seconds.push(at_seconds);
            at_seconds += stage.duration.as_secs_f64();
        }
    }
}
