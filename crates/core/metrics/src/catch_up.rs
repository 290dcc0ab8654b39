//! The time and traffic that joining and returning nodes need to get the writes they missed.

mod collector;
mod samples;
mod versions;

use serde::{Deserialize, Serialize};

use crate::{
    DistributionSpec,
    Level::{Compared, Full},
    MeasurementKind, MetricGroup, Section, Summary,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::CatchUpCollector;

/// Catch-up, with one sample for each join or fault that left a node behind.
///
/// A joining or returning node is behind if it lacks a write that another live node has at that moment. If
/// any node never caught up, all statistics are lower bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CatchUpResult {
    /// Time from the join or the end of the fault until all nodes that were behind had those writes or newer
    /// ones.
    pub time_us: Summary,
    /// All traffic to or from those nodes during that time, divided by their number. Empty if the nodes ran
    /// on several hosts.
    pub wire_bytes_per_node: Summary,
    /// Live nodes that had not caught up when the run ended.
    pub nodes_still_behind: u64,
}

// The bytes depend on timing too, because it determines the interval in which they count.
const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::CatchUp, MeasurementKind::Times);

/// The catalog entry for `catch_up.time_us`.
pub const TIME: DistributionSpec =
    DEFAULTS.named("catch-up", "Catch-up time").times(field!(catch_up?.time_us), Compared, Full);

/// The catalog entry for `catch_up.wire_bytes_per_node`.
pub const BYTES: DistributionSpec = DEFAULTS
    .named("catch-up-bytes", "Catch-up traffic per node")
    .times(field!(catch_up?.wire_bytes_per_node), Compared, Full)
    .measuring_bytes();

/// This group's metrics, in display order.
pub(crate) fn section() -> Section {
    Section::new("Catch-up").with(TIME).with(BYTES)
}
