//! Repeated measurements on a single cluster, as in a load test.

use std::time::Duration;

use rumormill_metrics::VariantResult;
use rumormill_scenario::Scenario;

use crate::Progress;

/// Chooses a sequence of measurements for one cluster. Each step has its own warm-up and cool-down.
pub trait Steps: Send {
    /// Returns the first step's scenario, which may differ from the boot scenario in its workload, faults and
    /// phases.
    fn first(&mut self, progress: &mut dyn Progress) -> Scenario;

    /// Given a step's result, returns the next scenario or `None` to finish. A step with faults must be the
    /// last.
    fn next(&mut self, finished: &VariantResult, progress: &mut dyn Progress) -> Option<Scenario>;

    /// An upper bound on the total duration of all steps.
    fn duration_max(&self) -> Duration;
}
