//! The scenario of `compare` without a file or a preset: first writes without faults, and then crashes without writes.

use rumormill_harness::Error;
use rumormill_load::LoadThresholds;
use rumormill_metrics::Family;
use rumormill_report::summary::P99_SAMPLES_MIN;
use rumormill_scenario::{Scenario, ScenarioBuilder};

pub(super) const SCENARIO: &str = "\
name = \"compare\"
phases.cool_down = \"1m\"
workload.writes_per_second = 10.0";

/// The range of the length of the first phase. It should be several times the convergence time.
const SECONDS_MIN: f64 = 30.0;
const SECONDS_MAX: f64 = 100.0;

/// Limit for nodes × measured seconds. It shortens the phase of a large cluster, down to [`LARGE_SECONDS_MIN`].
const NODE_SECONDS_MAX: f64 = 30_000.0;
const LARGE_SECONDS_MIN: f64 = 10.0;

/// Sets the length of both phases, unless the user has set them. All cells of a sweep have the same length.
/// The cells have crashes only if a threshold needs them.
pub(super) fn fit_phases(builder: &mut ScenarioBuilder) -> Result<(), Error> {
    let thresholds = LoadThresholds::parse(&builder.thresholds())?.step;
    let cells = builder.clone().into_matrix()?.cells;
    let first = &cells[0];
    let is_unset = |key| builder.get(key).is_none() && first.values.iter().all(|(other, _)| other != key);
    let is_calm = cells.iter().all(|cell| cell.scenario.is_calm() && cell.scenario.epidemic.is_none());
    let has_rounds = is_calm
        && is_unset("phases.crash_rounds")
        && (first.values.is_empty()
            || thresholds.iter().any(|threshold| threshold.metric().family == Family::Detection));
    // The times of faults, stages and fixed writes were checked against the usual length.
    if is_calm && ["phases.measure", "stage", "write"].into_iter().all(is_unset) {
        let seconds = cells.iter().map(|cell| measured_seconds(&cell.scenario)).fold(SECONDS_MAX, f64::min);
        builder.set(&format!("phases.measure={seconds}s"))?;
    }
    if has_rounds {
        builder.set("phases.crash_rounds=3")?;
    }
    Ok(())
}

/// The whole seconds in which a scenario makes enough writes for a 99th percentile, as far as its size and its rate allow.
fn measured_seconds(scenario: &Scenario) -> f64 {
    let rate = scenario.workload.writes_per_second;
    let for_writes = if rate > 0.0 { P99_SAMPLES_MIN as f64 / rate } else { 0.0 };
    let for_size = (NODE_SECONDS_MAX / scenario.cluster.nodes as f64).max(LARGE_SECONDS_MIN);
    for_writes.max(SECONDS_MIN).min(for_size).ceil()
}
