//! The sync strategy that a variant used.

use rumormill_scenario::Scenario;

use serde::{Deserialize, Serialize};

use crate::VariantResult;

/// A variant's sync strategy, and the size of the state that it replicates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicationResult {
    /// The name of the strategy.
    pub strategy: String,
    /// One sentence on what nodes send.
    #[serde(default)]
    pub description: String,
    /// The sync interval. Absent if writes are sent immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_us: Option<u64>,
    /// The warm-up duration, which depends on how long the strategy takes to reach a steady state.
    pub warm_up_us: u64,
    /// Measured size of a node's own values, averaged over nodes and time.
    pub state_bytes_per_node: u64,
    /// Mean size of a written value, or 0 without writes.
    pub write_bytes: u64,
}

impl ReplicationResult {
    /// Describes a measured variant, or returns `None` if its protocol has no choice of strategies.
    pub fn new(scenario: &Scenario, variant: &VariantResult) -> Option<Self> {
        let sync = scenario.node.capabilities.sync?;
        let workload = variant.workload.as_ref();
        let whole = |bytes: Option<f64>| bytes.unwrap_or(0.0).round() as u64;
        Some(Self {
            strategy: sync.strategy.to_owned(),
            description: sync.description.to_owned(),
            interval_us: sync.interval.map(|interval| interval.as_micros() as u64),
            warm_up_us: scenario.phases.warm_up.as_micros() as u64,
            state_bytes_per_node: whole(workload.and_then(|workload| workload.state_bytes_per_node)),
            write_bytes: whole(workload.and_then(|workload| workload.write_bytes)),
        })
    }
}
