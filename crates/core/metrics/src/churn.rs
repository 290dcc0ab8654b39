//! Metrics about nodes that join, leave or restart: their block of `result.json` and their rows of the catalogue.

mod collector;
mod restarts;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::Neither,
    Family,
    Level::{Compared, Full, Matrix},
    MetricSpec, Percentiles, Section, Summary,
    field::field,
    metric_spec::MetricGroup,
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
    /// For each node that joined, the time from the join command until all nodes that were up then considered it alive.
    pub join_propagation_us: Summary,
    /// For each node that joined, the time from the join command until it considered all nodes alive that
    /// were up for the whole run.
    pub join_discovery_us: Summary,
    /// For each node that left, the time from its leave message until all nodes that were up for the whole run knew of it.
    pub leave_propagation_us: Summary,
    /// For each node that joined or restarted, the time from its start until it had all data that the cluster had then.
    /// Empty if there were no data, or if the protocol does not store writes as state.
    pub data_us: Summary,
    /// How often a node stopped and was to start again: by a fault of kind `restart`, or `leave` with `for`.
    pub restarts: u64,
    /// Part of `restarts`: a live node declared the stopped node dead.
    /// If a node stops again while others still miss it, both stops count as one.
    pub restarts_declared_dead: u64,
    /// For each of these, the time from the stop until the first live node declared the stopped node dead.
    pub restart_dead_us: Summary,
    /// For each stopped node that others noticed, the time for which it was missing. It starts when the first live node considers
    /// the stopped node dead or gone. It ends when the node has started again and no live node does so any more.
    pub restart_missing_us: Summary,
}

impl Churn {
    /// Whether no node joined, left or restarted.
    pub const fn is_nothing(&self) -> bool {
        let no_data = self.data_us.count == 0 && self.data_us.at_least.is_none();
        self.joined == 0 && self.left == 0 && self.restarts == 0 && no_data
    }
}

const ROW: MetricGroup = MetricGroup::new(Family::Churn, Basis::Times);
const JOIN_OR_LEAVE_ROW: MetricGroup =
    MetricGroup { is_measured: |variant| variant.churn.joined + variant.churn.left > 0, ..ROW };
const RESTART_ROW: MetricGroup = MetricGroup { is_measured: |variant| variant.churn.restarts > 0, ..ROW };

/// The row of `churn.restarts_declared_dead`.
pub const RESTARTS_DECLARED_DEAD: MetricSpec = RESTART_ROW
    .named("restarts-dead", "Restarted nodes that were declared dead")
    .one(field!(churn.restarts_declared_dead), Count, Neither, Compared);

/// The row of `churn.restart_dead_us`.
pub const RESTART_DEAD: Percentiles = ROW
    .named("restart-dead", "A restarted node was declared dead after")
    .times(field!(churn.restart_dead_us), Compared, Compared);

/// The row of `churn.restart_missing_us`.
pub const RESTART_MISSING: Percentiles = ROW
    .named("restart-missing", "A restarted node was missing for")
    .times(field!(churn.restart_missing_us), Matrix, Compared)
    .measuring_outages()
    .not_compared();

/// The row of `churn.join_propagation_us`.
pub const KNOWN: Percentiles = ROW.named("join-propagation", "All nodes know a new node").times(
    field!(churn.join_propagation_us),
    Compared,
    Full,
);

/// The row of `churn.join_discovery_us`.
pub const KNOWS: Percentiles = ROW.named("join-discovery", "A new node knows all nodes").times(
    field!(churn.join_discovery_us),
    Compared,
    Full,
);

/// The row of `churn.data_us`.
pub const DATA: Percentiles = ROW.named("data", "A new or restarted node has all data").times(
    field!(churn.data_us),
    Compared,
    Compared,
);

/// The row of `churn.leave_propagation_us`.
pub const MISSED: Percentiles = ROW.named("leave-propagation", "All nodes know that a node left").times(
    field!(churn.leave_propagation_us),
    Compared,
    Full,
);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Nodes that came and went")
        .with(JOIN_OR_LEAVE_ROW.named("joined", "Nodes that joined")
            .one(field!(churn.joined), Count, Neither, Full))
        .with(JOIN_OR_LEAVE_ROW.named("left", "Nodes that left")
            .one(field!(churn.left), Count, Neither, Full))
        .with(RESTART_ROW.named("restarts", "Restarts")
            .one(field!(churn.restarts), Count, Neither, Full))
        .with(RESTARTS_DECLARED_DEAD)
        .with(RESTART_DEAD)
        .with(RESTART_MISSING)
        .with(KNOWN)
        .with(KNOWS)
        .with(DATA)
        .with(MISSED)
}
