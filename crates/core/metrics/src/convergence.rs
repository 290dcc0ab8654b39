//! Metrics about the dissemination of writes: their block of `result.json` and their rows of the catalogue.

mod collector;
mod critical_path;
mod over_time;
mod spread;
mod staleness;

use std::collections::BTreeMap;

use rumormill_protocol::Unit::{Count, Fraction, Micros, Precise};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family,
    Level::{Compared, Full, Listed, Matrix},
    MetricSpec, Percentiles, Section,
    Statistic::Mean,
    Summary, ZoneConvergence,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ConvergenceCollector;
pub(crate) use staleness::StalenessCollector;

/// How fast writes reached the nodes. Times are in microseconds, from the write until a node applied it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Convergence {
    /// Writes made in the measured phase.
    pub writes: u64,
    /// Pairs of a write and a node that should apply it. Equals the count of `pairs_us` if every write
    /// reached every node. A node that restarted or joined counts from when it has caught up.
    pub expected_deliveries: u64,
    /// For each pair of a write and a live node that applied it, the time until the node applied it.
    pub pairs_us: Summary,
    /// For each write, the time until half of the live nodes had it.
    pub t50_us: Summary,
    /// For each write, the time until 90 % of the live nodes had it.
    pub t90_us: Summary,
    /// For each write, the time until 95 % of the live nodes had it.
    pub t95_us: Summary,
    /// For each write, the time until 99 % of the live nodes had it.
    pub t99_us: Summary,
    /// For each write, the time until all live nodes had it.
    pub t100_us: Summary,
    /// Mean number of hops of the last delivery, over the writes that reached all nodes. Only simulations know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_hops: Option<f64>,
    /// The parts of the time until the last node had a write. Missing if the backend does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub critical_path: Option<CriticalPath>,
    /// The mean share of live nodes that a write reached. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reliability: Option<f64>,
    /// The lowest `reliability` of any part in `over_time`. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_reliability: Option<f64>,
    /// How writes spread in each fiftieth of the measured phase. Parts without writes are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub over_time: Vec<ConvergenceWindow>,
    /// Writes that a live node lacked at the end.
    pub undelivered_writes: u64,
    /// Pairs of a write and a node that joined or restarted before it, but lacked it at the end.
    /// `undelivered_writes` leaves out such a node until it has received its first write.
    /// Missing if no node joined or restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_by_new_nodes: Option<u64>,
    /// Pairs of a write and a live node that had it and lost it again in the measured phase or later.
    /// Missing if nodes do not report this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disappeared: Option<u64>,
    /// The part of `disappeared` in which no fault hit the writer or the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disappeared_of_healthy: Option<u64>,
    /// Writes and deletes that were scheduled in the measured phase, but refused by their nodes.
    pub rejected_writes: u64,
    /// Writes that were scheduled in the measured phase but never made, because their nodes were down or
    /// paused.
    pub unissued_writes: u64,
    /// Times until nodes applied a write, by the zone of these nodes. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneConvergence>,
}

/// Where the time of a write went on its way to the last node, added up over the hops.
/// Means over the writes that reached all nodes, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CriticalPath {
    /// The latency of the paths between the nodes.
    pub propagation_us: u64,
    /// Waiting for limited uplinks and downlinks, and passing them.
    pub queueing_us: u64,
    /// Waiting for packets that were lost.
    pub retransmission_us: u64,
    /// The rest, which passes in the nodes: validation, and waiting for the next heartbeat.
    pub processing_us: u64,
}

/// How the writes of one part of the measured phase spread.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConvergenceWindow {
    /// Start of the part, in microseconds since the beginning of the measured phase.
    pub from_us: u64,
    /// Writes that were due in the part.
    pub writes: u64,
    /// The mean share of live nodes that these writes reached.
    pub reliability: f64,
    /// Median time until 95 % of the live nodes had a write. Missing if no write reached as many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub t95_us: Option<u64>,
    /// Mean number of hops of the last delivery. Only simulations know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_hops: Option<f64>,
    /// `duplicates_per_write` of `bandwidth`, for the tenth of the measured phase that contains this part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates_per_write: Option<f64>,
    /// `control_messages_per_write` of `bandwidth`, for the tenth of the measured phase that contains this part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_messages_per_write: Option<f64>,
}

const ROW: MetricGroup = MetricGroup::new(Family::Convergence, Basis::Times);

/// The row of `convergence.writes`.
pub const WRITES: MetricSpec = ROW
    .named("writes", "Writes")
    .one(field!(convergence.writes), Count, Neither, Compared)
    .basis(Basis::Facts);

/// The row of `convergence.pairs_us`.
pub const DELIVERY: Percentiles = ROW
    .named("delivery", "Delivery (one node has a write)")
    .times(field!(convergence.pairs_us), Compared, Compared)
    .with_histogram();

/// The mean of `convergence.t100_us`.
pub const T100_MEAN: MetricSpec = ROW
    .named("convergence-mean", "Convergence (all nodes have a write), mean")
    .one(field!(convergence.t100_us).at(Mean), Micros, Lower, Full);
/// The row of `convergence.min_reliability`.
pub const LOWEST_RELIABILITY: MetricSpec = ROW
    .named("reliability-min", "Share of live nodes that a write reaches, lowest in any fiftieth")
    .one(field!(convergence.min_reliability), Fraction, Higher, Full);

/// The row of `convergence.t50_us`.
pub const T50: Percentiles = ROW
    .named("convergence-50", "A write reaches 50% of the nodes")
    .times(field!(convergence.t50_us), Compared, Full)
    .with_histogram();

/// The row of `convergence.t90_us`.
pub const T90: Percentiles = ROW
    .named("convergence-90", "A write reaches 90% of the nodes")
    .times(field!(convergence.t90_us), Full, Full)
    .with_histogram();

/// The row of `convergence.t95_us`.
pub const T95: Percentiles = ROW
    .named("convergence-95", "A write reaches 95% of the nodes")
    .times(field!(convergence.t95_us), Listed, Listed)
    .with_histogram();

/// The row of `convergence.t99_us`.
pub const T99: Percentiles = ROW
    .named("convergence-99", "A write reaches 99% of the nodes")
    .times(field!(convergence.t99_us), Compared, Full)
    .with_histogram();

/// The row of `convergence.t100_us`.
pub const T100: Percentiles = ROW
    .named("convergence", "Convergence (all nodes have a write)")
    .times(field!(convergence.t100_us), Matrix, Compared)
    .with_histogram();

/// The row of `convergence.undelivered_writes`.
#[rustfmt::skip]
pub const UNDELIVERED: MetricSpec = ROW
    .named("undelivered", "Undelivered writes")
    .one(field!(convergence.undelivered_writes), Count, Lower, Matrix);

/// The row of `convergence.unissued_writes`.
pub const UNISSUED: MetricSpec = ROW.named("unissued-writes", "Writes that were never made").one(
    field!(convergence.unissued_writes),
    Count,
    Lower,
    Compared,
);

/// The row of `staleness.fraction`.
pub const STALE_READS: MetricSpec = MetricGroup { family: Family::Staleness, ..ROW }
    .named("stale", "Stale reads")
    .one(field!(staleness?.fraction), Fraction, Lower, Compared);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Convergence of writes")
        .with(WRITES)
        .with(DELIVERY)
        .with(ROW.named("delivery-mean", "Delivery (one node has a write), mean")
            .one(field!(convergence.pairs_us).at(Mean), Micros, Lower, Listed))
        .with(ROW.named("reliability", "Share of live nodes that a write reaches")
            .one(field!(convergence.reliability), Fraction, Higher, Listed))
        .with(LOWEST_RELIABILITY)
        .with(T50)
        .with(T90)
        .with(T95)
        .with(T99)
        .with(T100)
        .with(T100_MEAN)
        .with(ROW.named("hops", "Hops of the last delivery of a write, mean")
            .one(field!(convergence.last_hops), Precise, Lower, Compared))
        .with(ROW.named("critical-path-propagation", "Last delivery of a write: latency of the paths, mean")
            .one(field!(convergence.critical_path?.propagation_us), Micros, Lower, Full))
        .with(ROW.named("critical-path-queueing", "Last delivery of a write: limited uplinks and downlinks, mean")
            .one(field!(convergence.critical_path?.queueing_us), Micros, Lower, Full))
        .with(ROW.named("critical-path-retransmission", "Last delivery of a write: lost packets, mean")
            .one(field!(convergence.critical_path?.retransmission_us), Micros, Lower, Full))
        .with(ROW.named("critical-path-processing", "Last delivery of a write: in the nodes, mean")
            .one(field!(convergence.critical_path?.processing_us), Micros, Lower, Full))
        .with(UNDELIVERED)
        .with(ROW.named("undelivered-new", "Writes that new nodes missed, each node counted")
            .one(field!(convergence.missed_by_new_nodes), Count, Lower, Compared))
        .with(ROW.named("disappeared", "Writes that disappeared again, each node counted")
            .one(field!(convergence.disappeared), Count, Lower, Compared))
        .with(ROW.named("disappeared-healthy", "The same, without writers and nodes with a fault")
            .one(field!(convergence.disappeared_of_healthy), Count, Lower, Full))
        .with(ROW.named("rejected-writes", "Writes that nodes refused")
            .one(field!(convergence.rejected_writes), Count, Lower, Full))
        .with(UNISSUED)
        .with(STALE_READS)
}
