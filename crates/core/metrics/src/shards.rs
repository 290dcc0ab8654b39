//! Metrics about the primaries of shards: their block of `result.json` and their rows of the catalogue.

mod collector;
mod cut_off;

use rumormill_protocol::Unit::{Count, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Lower, Neither},
    Family,
    Level::{Full, Listed, Main, Matrix},
    MetricSpec, Percentiles, Section,
    Statistic::{Max, P50},
    Summary,
    field::field,
    metric::Cases,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ShardsCollector;

/// Whether each shard had a primary that served its slots, and whether any of them answered queries.
/// A shard lacks a primary from its crash, pause or partition until a node serves it. Clients reach the nodes
/// that a partition leaves together with most primaries. Times cover the measured phase and the cool-down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shards {
    /// Number of shards.
    pub shards: u64,
    /// How often another node took the place of a primary.
    pub failovers: u64,
    /// For each shard that lost its primary, the time until a node served it again.
    pub unserved_us: Summary,
    /// The time from the first suspicion of a stopped primary until all shards were served.
    pub recovery_us: Summary,
    /// For how long no primary answered queries, all times together.
    pub refused_us: Summary,
    /// For each cut-off primary that was replaced, how long it still accepted writes. They are lost.
    pub lost_writes_us: Summary,
    /// Shards that lacked a primary at the end.
    pub unserved_at_end: u64,
    /// Those of them whose nodes were all down. They never get a primary again.
    pub without_nodes: u64,
    /// The number of shards without a primary after each change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub over_time: Vec<UnservedAt>,
}

/// The number of shards without a primary from one moment on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnservedAt {
    /// Time since the start of the measured phase.
    pub from_us: u64,
    /// Shards without a primary.
    pub shards: u64,
}

const ROW: MetricGroup = MetricGroup::new(Family::Shards, Basis::Times, Cases::None);

/// The row of `shards.unserved_us`.
pub const UNSERVED: Percentiles = ROW
    .named("unserved", "A shard without a primary is served again")
    .times(field!(shards?.unserved_us), Matrix, Main)
    .measuring_outages();

/// The row of `shards.refused_us.p50`.
#[rustfmt::skip]
pub const REFUSED: MetricSpec = ROW
    .named("queries-refused", "All queries were refused for")
    .one(field!(shards?.refused_us).at(P50), Micros, Lower, Matrix);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Shards")
        .with(ROW.named("failovers", "Failovers")
            .one(field!(shards?.failovers), Count, Neither, Main))
        .with(UNSERVED)
        .with(ROW.named("recovery-shards", "First suspicion until all shards are served")
            .times(field!(shards?.recovery_us), Main, Full))
        .with(ROW.named("unserved-at-end", "Shards without a primary at the end")
            .one(field!(shards?.unserved_at_end), Count, Lower, Matrix))
        .with(REFUSED)
        .with(ROW.named("queries-refused-max", "All queries were refused for, longest")
            .one(field!(shards?.refused_us).at(Max), Micros, Lower, Listed))
        .with(ROW.named("lost-writes", "A cut-off primary accepted writes that are lost, for")
            .one(field!(shards?.lost_writes_us).at(P50), Micros, Lower, Main))
        .with(ROW.named("lost-writes-max", "A cut-off primary accepted writes that are lost, for, longest")
            .one(field!(shards?.lost_writes_us).at(Max), Micros, Lower, Listed))
        .with(ROW.named("shards", "Shards")
            .one(field!(shards?.shards), Count, Neither, Full))
}
