//! Metrics about the election of a leader: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::{Count, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Lower, Neither},
    Family,
    Level::{Full, Judged},
    MetricSpec, Percentiles, Section, Summary,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ElectionCollector;

/// Whether there was exactly one leader. A node leads from its own announcement until it steps down or
/// crashes, except while it is paused. Times cover the measured phase and the cool-down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ElectionResult {
    /// How often all live nodes followed a new live leader, or the same leader in a new term.
    pub elections: u64,
    /// For each election, the time in which not all live nodes followed the same live leader. After a crash
    /// of the leader, it starts at the crash and not at its detection.
    pub agreement_us: Summary,
    /// Time without a leader.
    pub without_leader_us: u64,
    /// Time with more than one leader.
    pub two_leaders_us: u64,
    /// Live nodes that did not follow the leader at the end. Without a leader, these are all live nodes.
    pub not_following: u64,
}

const ROW: MetricGroup = MetricGroup::new(Family::Election, Basis::Times);

/// The row of `election.agreement_us`.
#[rustfmt::skip]
pub const AGREEMENT: Percentiles = ROW
    .named("election-latency", "All nodes follow a new leader")
    .times(field!(election?.agreement_us), Judged, Full);

/// The row of `election.without_leader_us`.
#[rustfmt::skip]
pub const WITHOUT_LEADER: MetricSpec = ROW
    .named("leaderless", "Time without a leader")
    .one(field!(election?.without_leader_us), Micros, Lower, Judged);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Election")
        .with(ROW.named("elections", "Elections")
            .one(field!(election?.elections), Count, Neither, Full))
        .with(AGREEMENT)
        .with(WITHOUT_LEADER)
        .with(ROW.named("two-leaders", "Time with two leaders")
            .one(field!(election?.two_leaders_us), Micros, Lower, Judged))
        .with(ROW.named("not-following", "Nodes that did not follow the leader at the end")
            .one(field!(election?.not_following), Count, Lower, Full))
}
