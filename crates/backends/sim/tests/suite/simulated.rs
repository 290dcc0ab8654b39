//! Runs a scenario in virtual time.

use rumormill_metrics::RunResult;
use rumormill_scenario::Draft;
use rumormill_session::{Experiment, Registry, Silent};

/// Simulates a scenario of one variant.
pub(crate) fn simulate(draft: Draft) -> RunResult {
    let registry = Registry::standard();
    let scenario = draft.finish().expect("a valid scenario");
    let experiment = Experiment::simulated(scenario, &registry).expect("the protocol can run it");
    let (result, _) = experiment.run(&registry, &mut Silent).expect("the run ends");
    result
}
