//! Lengthens the warm-up of our own node until its traffic with writes is steady.

use std::time::Duration;

use rumormill_harness::Error;
use rumormill_metrics::Problem;
use rumormill_node::{Config, NodeSettings};
use rumormill_scenario::{Matrix, Scenario, ScenarioBuilder};

const KEY: &str = "phases.warm_up";

/// The longest warm-up, unless the scenario asks for more.
const WARM_UP_MAX: Duration = Duration::from_secs(300);

/// The scenarios of a builder. Those without the key `phases.warm_up` get the time that they need.
pub(crate) fn with_steady_default(builder: ScenarioBuilder) -> Result<Matrix, Error> {
    let is_given = builder.get(KEY).is_some();
    let mut matrix = builder.into_matrix()?;
    for cell in &mut matrix.cells {
        if !is_given
            && cell.values.iter().all(|(key, _)| key != KEY)
            && cell.scenario.node.is::<NodeSettings>()
        {
            lengthen(&mut cell.scenario);
        }
    }
    Ok(matrix)
}

/// Lengthens the warm-up of a scenario with our own node.
pub(crate) fn lengthen(scenario: &mut Scenario) {
    let mut needed = time_until_steady(scenario);
    let burst_interval = scenario.workload.burst_interval;
    if !burst_interval.is_zero() {
        // The bursts of the warm-up then have the size and the rhythm of the measured ones.
        needed = burst_interval.mul_f64(needed.div_duration_f64(burst_interval).ceil());
    }
    let warm_up = &mut scenario.phases.warm_up;
    *warm_up = needed.min(WARM_UP_MAX).max(*warm_up);
}

/// The warning if even the longest warm-up is too short for our own node.
pub(crate) fn too_short(scenario: &Scenario) -> Option<Problem> {
    let warm_up = scenario.phases.warm_up;
    if warm_up < WARM_UP_MAX || !scenario.node.is::<NodeSettings>() {
        return None;
    }
    let needed = time_until_steady(scenario);
    (warm_up < needed).then_some(Problem::ShortWarmUp { warm_up, needed })
}

/// The time from the start of the writes until traffic and stale reads are steady.
fn time_until_steady(scenario: &Scenario) -> Duration {
    let writes_per_second = scenario.workload.writes_per_second;
    // A phase without a write has nothing to wait for.
    if scenario.peak_writes_per_second() * scenario.phases.measure.as_secs_f64() < 0.5
        || writes_per_second == 0.0
    {
        return Duration::ZERO;
    }
    Config::from(&scenario.node.read::<NodeSettings>()).warm_up(scenario.cluster.nodes, writes_per_second)
}
