//! What `run` and `compare` measure without a file or a preset: steady writes, followed by a few crashes to
//! measure detection latency (the crash round).

use rumormill_harness::Error;
use rumormill_results::MetricGroup;
use rumormill_scenario::ScenarioBuilder;

use crate::options::RunOptions;

const SCENARIO: &str = "\
phases = { measure = \"auto\", cool_down = \"1m\" }
workload.writes_per_second = 10.0";

/// Uses the default experiment as the base scenario, unless the user passed a file or preset.
pub(crate) fn select(command: &str, options: &mut RunOptions, has_programs: bool) {
    options.source.built_in = Some(format!("name = \"{command}\"\n{SCENARIO}"));

    // Not every recipe can pass JSON to its program.
    if !options.source.is_given() && !has_programs {
        options.scenario.workload.get_or_insert_with(|| "services".to_owned());
    }
}

/// Adds the crash round, unless the user set `phases.crash_rounds` or injects other faults. A parameter sweep
/// gets it only if a threshold needs it. Call this after lists of strategies have become variants.
pub(crate) fn add_crash_round(options: &RunOptions, builder: &mut ScenarioBuilder) -> Result<(), Error> {
    const KEY: &str = "phases.crash_rounds";
    if options.source.is_given() || builder.get(KEY).is_some() {
        return Ok(());
    }

    let points = builder.clone().into_matrix()?.points;
    let thresholds = crate::options::thresholds(&builder.thresholds(), false)?;
    let is_swept = points[0].values.iter().any(|(key, _)| key == KEY);
    let is_needed = points.len() == 1
        || thresholds.iter().any(|threshold| threshold.metric().group == MetricGroup::Detection);
    if is_needed && !is_swept && points.iter().any(|point| point.scenario.is_stable()) {
        builder.set(&format!("{KEY}=1"))?;
    }
    Ok(())
}
