//! Leader election metrics.

mod collector;

use rumormill_protocol::Unit::{Count, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Lower, Neither},
    DistributionSpec,
    Level::{Full, Validated},
    MeasurementKind, MetricGroup, MetricSpec, Section, Summary,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ElectionCollector;

/// Whether there was exactly one leader. A node leads from its own announcement until it steps down or
/// crashes, except while it is paused. Times cover the measured phase and the cool-down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ElectionResult {
    /// How often all live nodes followed a new live leader, or the same leader in a new term.
    pub elections: u64,
    /// For each election, how long the live nodes had no common live leader. If the leader crashed, this is
    /// measured from the crash rather than its detection.
    pub agreement_us: Summary,
    /// Time without a leader.
    pub without_leader_us: u64,
    /// Time with more than one leader.
    pub two_leaders_us: u64,
    /// Live nodes that did not follow the leader at the end. Without a leader, these are all live nodes.
    pub not_following: u64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Election, MeasurementKind::Times);

/// The catalog entry for `election.agreement_us`.
#[rustfmt::skip]
pub const AGREEMENT: DistributionSpec = DEFAULTS
    .named("election-latency", "Election latency")
    .times(field!(election?.agreement_us), Validated, Full);

/// The catalog entry for `election.without_leader_us`.
#[rustfmt::skip]
pub const WITHOUT_LEADER: MetricSpec = DEFAULTS
    .named("leaderless", "Time without a leader")
    .one(field!(election?.without_leader_us), Micros, Lower, Validated);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Election")
        .with(DEFAULTS.named("elections", "Elections")
            .one(field!(election?.elections), Count, Neither, Full))
        .with(AGREEMENT)
        .with(WITHOUT_LEADER)
        .with(DEFAULTS.named("two-leaders", "Time with multiple leaders")
            .one(field!(election?.two_leaders_us), Micros, Lower, Validated))
}
