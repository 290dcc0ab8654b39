//! The measured conditions of a run: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::{Bytes, Fraction, Plain};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::Neither,
    Family,
    Level::{Full, Listed},
    MetricSpec, Section,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::WorkloadCollector;

/// The state and the writes that the nodes had in the measured phase. They are measured, and not copied from the scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorkloadResult {
    /// The content of the values: `random`, `json` or `file`.
    pub values: String,
    /// The number of nodes that may write. Missing if all may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writers: Option<u64>,
    /// Bytes of a node's own values in its store, as a mean over the live nodes and the phase.
    /// Missing if nodes start without a state, or do not show it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_bytes_per_node: Option<f64>,
    /// Writes and deletes that nodes made, per live node and second. Nodes that never write count too.
    pub writes_per_node_per_second: f64,
    /// Mean size of the written values, in bytes. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes: Option<f64>,
    /// Share of the state's bytes that get a new value in one second, from 0 to 1.
    /// A key counts once in each second. Missing without a state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_fraction_per_second: Option<f64>,
}

const ROW: MetricGroup = MetricGroup::new(Family::Workload, Basis::Facts);

/// The row of `workload.changed_fraction_per_second`.
#[rustfmt::skip]
pub const CHANGED: MetricSpec = ROW
    .named("state-changes", "State that changes in one second")
    .one(field!(workload?.changed_fraction_per_second), Fraction, Neither, Listed);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Workload")
        .with(ROW.named("state", "State of a node (its own values), mean")
            .one(field!(workload?.state_bytes_per_node), Bytes, Neither, Full))
        .with(ROW.named("node-writes", "Writes per node and second")
            .one(field!(workload?.writes_per_node_per_second), Plain, Neither, Full))
        .with(ROW.named("write-size", "Size of a written value, mean")
            .one(field!(workload?.write_bytes), Bytes, Neither, Full))
        .with(CHANGED)
}
