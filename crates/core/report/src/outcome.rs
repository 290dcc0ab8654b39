//! The effect of a fault on several runs with the same settings.

use rumormill_metrics::{
    RunResult,
    statistics::{Interval, median},
};
use rumormill_protocol::units;

/// The metrics of all runs of an incident with the same settings.
#[derive(Clone, Debug, Default)]
pub struct IncidentOutcome {
    /// Number of runs.
    pub runs: usize,
    /// Number of runs in which nodes in reach declared live nodes dead.
    pub runs_with_deaths: usize,
    /// Number of these live nodes, per run.
    pub deaths: Option<Interval>,
    /// Number of crashed nodes.
    pub crashes: u64,
    /// Number of crashed nodes that some node missed. The times below are then lower bounds.
    pub undetected: u64,
    /// Time until all nodes know of a crash, in seconds: the median of the runs.
    pub detection_seconds: f64,
    /// The same for the slowest crash of all runs.
    pub slowest_detection: f64,
    /// Bytes per node and second while no fault has an effect.
    pub quiet: Option<Interval>,
}

impl IncidentOutcome {
    /// The metrics of these results. Only the first variant of each counts.
    pub fn from_results(results: &[RunResult]) -> Self {
        let mut deaths = Vec::new();
        let mut quiet = Vec::new();
        let mut detections = Vec::new();
        let mut outcome = Self { runs: results.len(), ..Self::default() };
        for variant in results.iter().filter_map(|result| result.variants.first()) {
            let dead = variant.detection.deaths_in_reach.unwrap_or_default().nodes;
            if dead > 0 {
                outcome.runs_with_deaths += 1;
            }
            deaths.push(dead as f64);
            quiet.extend(variant.bandwidth.undisturbed_wire_bytes_per_node_per_second);
            outcome.crashes += variant.detection.failures;
            outcome.undetected += variant.detection.undetected;
            if variant.detection.failures > 0 {
                let times = variant.detection.all_dead_us.including_missing();
                detections.push(times.p50 as f64 / 1e6);
                outcome.slowest_detection = outcome.slowest_detection.max(times.max as f64 / 1e6);
            }
        }
        outcome.detection_seconds = median(&detections).unwrap_or_default();
        outcome.deaths = Interval::from_values(&deaths);
        outcome.quiet = Interval::from_values(&quiet);
        outcome
    }

    /// Whether there were crashes, and all nodes noticed each of them. Only then are the detection times exact.
    pub(crate) const fn has_detected_all(&self) -> bool {
        self.crashes > 0 && self.undetected == 0
    }

    /// The bytes per node and second without faults as text, with the half-width of the 95 % confidence interval.
    pub fn quiet_rate(&self) -> String {
        let Some(Interval { mean, high, .. }) = self.quiet else { return "–".to_owned() };
        format!("{} ±{:.0} %", units::bytes_per_second(mean), (high / mean - 1.0) * 100.0)
    }

    /// The mean number of live nodes that were declared dead in a run.
    pub fn deaths_per_run(&self) -> f64 {
        self.deaths.map_or(0.0, |deaths| deaths.mean)
    }
}

/// A mean number of false deaths with few digits, because it depends on chance.
pub fn deaths(number: f64) -> String {
    let text = if number < 1.0 { format!("{number:.2}") } else { format!("{number:.1}") };
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
