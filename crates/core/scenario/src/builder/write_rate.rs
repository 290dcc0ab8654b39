//! Converts a write rate per node to a rate for the whole cluster.

use rumormill_protocol::{Error, format_count};
use toml::Value;

use crate::{
    Case, MAX_WRITES_PER_SECOND, Scenario,
    settings::syntax::write_rate::{KEY, is_per_node},
};

/// Converts a validated per-node rate to the cluster-wide rate.
pub(super) fn resolve(scenario: &mut Scenario, value: Option<&Value>) -> Result<(), Error> {
    let Some(value) = value.filter(|value| is_per_node(value)) else { return Ok(()) };
    let writers = scenario.workload.writers.count(scenario.cluster.nodes);
    scenario.workload.writes_per_second *= writers as f64;
    if scenario.workload.writes_per_second <= MAX_WRITES_PER_SECOND {
        return Ok(());
    }

    let problem = format!(
        "is {value}, so {} writers would issue {} writes/s (the maximum is {})",
        format_count(writers as u64),
        format_count(scenario.workload.writes_per_second.ceil() as u64),
        format_count(MAX_WRITES_PER_SECOND as u64)
    );
    Err(Error::conflict(KEY, problem, "lower the rate or `workload.writers`"))
}

/// Rejects a per-node rate if the number of writers more than doubles, because the total rate stays the same.
pub(super) fn check_growth(case: &Case, value: Option<&Value>) -> Result<(), Error> {
    let Some(value) = value.filter(|value| is_per_node(value)) else { return Ok(()) };
    let largest = *case.size_range().end();
    let growth = case.workload.writers.count(largest) as f64 / case.writers().len() as f64;
    if growth <= 2.0 || case.workload.writes_per_second == 0.0 {
        return Ok(());
    }

    let problem = format!(
        "is {value}, but the cluster grows from {} to {} nodes, and the rate wouldn't grow with it",
        format_count(case.cluster.nodes as u64),
        format_count(largest as u64)
    );
    let total = (case.workload.writes_per_second * growth * 1e3).round() / 1e3;
    Err(Error::conflict(KEY, problem, format!("give a total rate instead, such as `--rate {total}`")))
}
