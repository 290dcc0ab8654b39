//! Metrics for nodes that join, leave or restart.

mod collector;
mod restarts;

use serde::{Deserialize, Serialize};

use crate::{
    DistributionSpec,
    Level::{Compared, Full, Matrix},
    MeasurementKind, MetricGroup, Section, Summary,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ChurnCollector;

/// Nodes that joined, left or restarted during the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Churn {
    /// Nodes that joined after the boot.
    pub joined: u64,
    /// Nodes that left.
    pub left: u64,
    /// For each node that joined, the time from the join command until all nodes that were up then considered
    /// it alive.
    pub join_propagation_us: Summary,
    /// For each node that joined, the time from the join command until it considered all nodes alive that
    /// were up for the whole run.
    pub join_discovery_us: Summary,
    /// For each node that left, the time from its leave message until all nodes that were up for the whole
    /// run knew of it.
    pub leave_propagation_us: Summary,
    /// Temporary stops, caused by a `restart` fault or a `leave` fault with `for`.
    pub restarts: u64,
    /// Perceived downtime of each restart that others noticed: from when the first live node considers the
    /// node dead or left until it is back up and none does.
    pub perceived_downtime_us: Summary,
}

impl Churn {
    /// Whether no node joined, left or restarted.
    pub const fn is_empty(&self) -> bool {
        self.joined == 0 && self.left == 0 && self.restarts == 0
    }
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Churn, MeasurementKind::Times);

/// The catalog entry for `churn.perceived_downtime_us`.
pub const RESTART_MISSING: DistributionSpec = DEFAULTS
    .named("restart-missing", "Perceived restart downtime")
    .times(field!(churn.perceived_downtime_us), Matrix, Compared)
    .measuring_outages()
    .not_compared();

/// The catalog entry for `churn.join_propagation_us`.
pub const JOIN_PROPAGATION: DistributionSpec = DEFAULTS
    .named("join-propagation", "Join propagation latency")
    .times(field!(churn.join_propagation_us), Compared, Full);

/// The catalog entry for `churn.join_discovery_us`.
pub const JOIN_DISCOVERY: DistributionSpec = DEFAULTS
    .named("join-discovery", "Member discovery time after a join")
    .times(field!(churn.join_discovery_us), Compared, Full);

/// The catalog entry for `churn.leave_propagation_us`.
pub const LEAVE_PROPAGATION: DistributionSpec = DEFAULTS
    .named("leave-propagation", "Leave propagation latency")
    .times(field!(churn.leave_propagation_us), Compared, Full);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Churn")
        .with(RESTART_MISSING)
        .with(JOIN_PROPAGATION)
        .with(JOIN_DISCOVERY)
        .with(LEAVE_PROPAGATION)
}
