use std::time::Duration;

use rumormill_harness::{Interrupted, Phase, Progress, Snapshot};
use rumormill_metrics::RunResult;

use crate::{Experiment, Failure, Measured, Observer, Registry, Silent, Sim, Variant, pool, room_for};

/// Simulates a preset with changed settings, such as `cluster.nodes=100`. This is the shortest way to a result in a test.
///
/// # Errors
/// If there is no such preset or setting, or the protocol refuses the scenario.
pub fn simulate(registry: &Registry, preset: &str, settings: &[&str]) -> Result<RunResult, Failure> {
    let mut draft = registry.draft();
    draft.lay_preset(preset)?;
    for setting in settings {
        draft.set(setting)?;
    }
    let experiment = Experiment::simulated(draft.finish()?, registry)?;
    Ok(experiment.run(registry, &mut Silent)?.0)
}

/// Simulates many variants at the same time, each on one thread. Passes each result with the number of its variant to `finish`, in any order.
/// After an interruption, results are missing.
///
/// # Errors
/// If a simulation cannot run. The others still finish.
pub fn simulate_all(
    variants: &[Variant],
    registry: &Registry,
    interrupted: &Interrupted,
    mut finish: impl FnMut(usize, Measured),
) -> Result<(), Failure> {
    let mut memory_bytes = 1.0f64;
    for Variant { scenario, protocol, .. } in variants {
        memory_bytes = memory_bytes.max(Sim::of(&scenario.run).memory_bytes(scenario, protocol));
    }
    let mut failure = None;
    let simulate = |number: usize, tell: &dyn Fn((usize, Result<Measured, Failure>))| {
        if !interrupted() {
            tell((number, variants[number].on_one_thread().measure(registry, &mut Quiet(interrupted))));
        }
    };
    pool(room_for(memory_bytes), variants.len(), simulate, |news| match news {
        Some((number, Ok(measured))) if !measured.variant.verdict.unfinished => finish(number, measured),
        Some((_, Err(why))) => failure = Some(why),
        _ => {}
    });
    failure.map_or(Ok(()), Err)
}

/// Passes on interruptions, and shows nothing.
struct Quiet<'a>(&'a Interrupted);

impl Progress for Quiet<'_> {
    fn phase(&mut self, _: Phase, _: Option<Duration>) {}

    fn tick(&mut self, _: &Snapshot) {}

    fn interrupted(&self) -> bool {
        (self.0)()
    }
}

impl Observer for Quiet<'_> {
    fn interruption(&self) -> Interrupted {
        self.0.clone()
    }
}
