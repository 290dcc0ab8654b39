//! Convenience functions for simulating a scenario.

use std::{slice, sync::Arc};

use rumormill_coordinator::{
    Interrupted, NoProgress, Progress, Registry, Variant, comparison, max_parallel_runs, pool,
};
use rumormill_protocol::Error;
use rumormill_results::{Run, code};
use rumormill_scenario::{BackendKind, Case, ScenarioBuilder, key};

use crate::Sim;

/// Creates the variant of a simulated case.
///
/// # Errors
/// Fails if the scenario's protocol is unknown or doesn't support it.
pub fn build_variant(case: Case, registry: &Registry) -> Result<Variant, Error> {
    let factory = registry.named(&case.protocol)?;
    let mut variant = Variant::new(case, Some(factory), Arc::new(Sim::default()));
    comparison::validate(slice::from_mut(&mut variant), &[], registry)?;
    Ok(variant)
}

/// Simulates a preset with overrides such as `cluster.nodes=100`, like the first repetition of
/// `rumormill run --on sim --preset NAME --set KEY=VALUE`.
///
/// # Errors
/// Fails if the preset or a setting is invalid, if a setting is a sweep, or if the protocol rejects the scenario.
pub fn simulate(registry: &Registry, preset: &str, settings: &[&str]) -> Result<Run, Error> {
    let mut builder = registry.builder();
    builder.apply_preset(preset)?;
    let (workloads, others): (Vec<&str>, Vec<&str>) =
        settings.iter().partition(|setting| ScenarioBuilder::names_workload(setting));
    for setting in workloads.into_iter().chain(others) {
        builder.set(setting)?;
    }
    if let Some(key) = builder.first_axis() {
        return Err(Error::input(format!("`{key}` is swept, but `simulate` runs a single case"))
            .hint("call it once for each value"));
    }

    builder.assign(key::ON, BackendKind::Sim)?;
    let variant = build_variant(builder.finish()?, registry)?;
    variant.preflight()?;
    variant.measure_with_origin(registry, &mut NoProgress)
}

/// Simulates variants in parallel, one thread each.
///
/// Calls `finish` with each variant's index and outcome, in no particular order. Interrupted variants
/// are skipped, and running out of memory is an error.
pub fn simulate_each(
    variants: &[Variant],
    interrupted: &Interrupted,
    mut finish: impl FnMut(usize, Result<Run, Error>),
) {
    let mut memory_bytes = 1.0f64;
    for variant in variants {
        memory_bytes = memory_bytes.max(variant.needs().memory_bytes.unwrap_or_default());
    }

    let simulate = |index: usize, report: &dyn Fn((usize, Result<Run, Error>))| {
        if !interrupted() {
            report((index, variants[index].with_threads(1).measure(&mut InterruptOnly(interrupted))));
        }
    };
    pool(max_parallel_runs(memory_bytes), variants.len(), simulate, |update| match update {
        Some((index, Ok(measured))) if measured.verdict.has(code::OUT_OF_MEMORY) => {
            finish(
                index,
                Err(Error::failed("a simulation was about to run out of memory")
                    .hint("free some memory, or use fewer nodes")),
            );
        }
        Some((_, Ok(measured))) if measured.verdict.unfinished => {}
        Some((index, outcome)) => finish(index, outcome),
        None => {}
    });
}

/// Forwards interruptions without displaying any progress.
struct InterruptOnly<'a>(&'a Interrupted);

impl Progress for InterruptOnly<'_> {
    fn reports_interrupted_runs(&self) -> bool {
        false
    }

    fn interrupted(&self) -> bool {
        (self.0)()
    }

    fn interruption(&self) -> Interrupted {
        self.0.clone()
    }
}
