//! Several measurements after one boot, as in a load test.

use std::time::Duration;

use rumormill_metrics::VariantResult;
use rumormill_scenario::Scenario;

use crate::Progress;

/// Chooses the measurements of one cluster. Each step is a whole run, from the warm-up to the cool-down.
pub trait Steps: Send {
    /// The scenario of the first step. It can differ from that of the boot in its workload, faults and phases.
    fn first(&mut self, progress: &mut dyn Progress) -> Scenario;

    /// Takes the result of a step, and returns the scenario of the next one. `None` ends the cluster.
    /// No step can follow one with faults.
    fn next(&mut self, finished: &VariantResult, progress: &mut dyn Progress) -> Option<Scenario>;

    /// The longest time that all steps can take together.
    fn duration_max(&self) -> Duration;
}
