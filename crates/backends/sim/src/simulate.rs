//! Short ways from a scenario to a simulated result.

use std::sync::Arc;

use rumormill_harness::{
    Error, Experiment, Interrupted, MeasuredVariant, Progress, Registry, Silent, Variant, max_parallel_runs,
    pool,
};
use rumormill_metrics::RunResult;
use rumormill_scenario::Scenario;

use crate::Sim;

/// Creates an experiment with one variant in virtual time.
///
/// # Errors
/// If the protocol of the scenario does not exist or cannot run it, or if the scenario is an epidemic.
pub fn simulated(scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
    if scenario.epidemic.is_some() {
        return Err(Error::BadInput(
            "spread makes this an epidemic, which has no cluster: use rumormill run".to_owned(),
        ));
    }
    let factory = registry.named("protocol", &scenario.protocol)?;
    let variant = Variant::new(scenario.clone(), factory, Arc::new(Sim::from_settings(&scenario.run)));
    Experiment::new(scenario, vec![variant])
}

/// Simulates a preset with changed settings, such as `cluster.nodes=100`. This is the shortest way to a result in a test.
///
/// # Errors
/// If there is no such preset or setting, or the protocol refuses the scenario.
pub fn simulate(registry: &Registry, preset: &str, settings: &[&str]) -> Result<RunResult, Error> {
    let mut builder = registry.builder();
    builder.apply_preset(preset)?;
    for setting in settings {
        builder.set(setting)?;
    }
    let experiment = simulated(builder.finish()?, registry)?;
    Ok(experiment.measure(0, registry, &mut Silent)?.0)
}

/// Simulates many variants at the same time, each on one thread. Passes each result or failure with the number of its
/// variant to `finish`, in any order. After an interruption, results are missing.
pub fn simulate_each(
    variants: &[Variant],
    interrupted: &Interrupted,
    mut finish: impl FnMut(usize, Result<MeasuredVariant, Error>),
) {
    let mut memory_bytes = 1.0f64;
    for variant in variants {
        memory_bytes = memory_bytes.max(variant.memory_bytes());
    }
    let simulate = |number: usize, tell: &dyn Fn((usize, Result<MeasuredVariant, Error>))| {
        if !interrupted() {
            tell((number, variants[number].with_threads(1).measure(&mut NoProgress(interrupted))));
        }
    };
    pool(max_parallel_runs(memory_bytes), variants.len(), simulate, |news| match news {
        Some((_, Ok(measured))) if measured.variant.verdict.unfinished => {}
        Some((number, outcome)) => finish(number, outcome),
        None => {}
    });
}

/// Passes on interruptions, and shows nothing.
struct NoProgress<'a>(&'a Interrupted);

impl Progress for NoProgress<'_> {
    fn interrupted(&self) -> bool {
        (self.0)()
    }

    fn interruption(&self) -> Interrupted {
        self.0.clone()
    }
}
