//! Metrics for how quickly and reliably writes propagate.

mod collector;
mod over_time;
mod spread;
mod tally;

use std::collections::BTreeMap;

use rumormill_protocol::Unit::{Count, Fraction, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Higher, Lower, Neither},
    DistributionSpec,
    Level::{Compared, Full, Listed, Matrix},
    MeasurementKind, MetricGroup, MetricSpec, Section,
    Statistic::Mean,
    Summary, ZoneConvergence,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ConvergenceCollector;

/// How quickly writes propagated. Latencies are in microseconds, from a write until a node applies it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Convergence {
    /// Writes issued during the measured phase.
    pub writes: u64,
    /// Expected deliveries, one per write per receiver. Equals the count of `delivery_latency_us` if every
    /// write reached every node. New and restarted nodes count once they have caught up.
    pub expected_deliveries: u64,
    /// Delivery latency, with one sample per write per live node that applied it.
    pub delivery_latency_us: Summary,
    /// For each write, the time until 99% of the live nodes had it.
    pub reach_99_us: Summary,
    /// Convergence latency: for each write, the time until all live nodes had it.
    pub reach_all_us: Summary,
    /// The mean fraction of live nodes that a write reached. Absent without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reliability: Option<f64>,
    /// Convergence in each of 50 equal windows of the measured phase, omitting those without writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub over_time: Vec<ConvergenceWindow>,
    /// Writes that a live node was missing at the end.
    pub undelivered_writes: u64,
    /// Missed deliveries to nodes that joined or restarted before the write. `undelivered_writes` ignores
    /// such a node until it receives its first write. Absent if no node joined or restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_by_new_nodes: Option<u64>,
    /// Deliveries that a live node later lost, during or after the measured phase. Absent if nodes don't
    /// report this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries_lost_later: Option<u64>,
    /// The subset of `deliveries_lost_later` where no fault affected the writer or the receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries_lost_later_between_healthy: Option<u64>,
    /// Writes and deletes that were scheduled in the measured phase, but rejected by their nodes.
    pub rejected_writes: u64,
    /// Writes that were scheduled during the measured phase but never issued because the writer was down or
    /// paused.
    pub unissued_writes: u64,
    /// Latencies by the receiver's zone. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneConvergence>,
}

/// Convergence of the writes in one window of the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConvergenceWindow {
    /// Start of the window, in microseconds since the beginning of the measured phase.
    pub from_us: u64,
    /// Writes that were due in the window.
    pub writes: u64,
    /// The mean fraction of live nodes that these writes reached.
    pub reliability: f64,
    /// `duplicates_per_write` of `bandwidth`, for the tenth of the measured phase that contains this window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates_per_write: Option<f64>,
    /// `control_messages_per_write` of `bandwidth`, for the tenth of the measured phase that contains this
    /// window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_messages_per_write: Option<f64>,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Convergence, MeasurementKind::Times);

/// The catalog entry for `convergence.writes`.
pub const WRITES: MetricSpec = DEFAULTS
    .named("writes", "Writes")
    .one(field!(convergence.writes), Count, Neither, Compared)
    .basis(MeasurementKind::Facts);

/// The catalog entry for `convergence.delivery_latency_us`.
pub const DELIVERY: DistributionSpec = DEFAULTS
    .named("delivery", "Delivery latency (per node)")
    .times(field!(convergence.delivery_latency_us), Compared, Compared)
    .with_histogram();

/// The mean of `convergence.reach_all_us`.
pub const TIME_TO_ALL_MEAN: MetricSpec = DEFAULTS.named("convergence-mean", "Convergence latency, mean").one(
    field!(convergence.reach_all_us).at(Mean),
    Micros,
    Lower,
    Full,
);

/// The catalog entry for `convergence.reach_99_us`.
pub const TIME_TO_99_PERCENT: DistributionSpec = DEFAULTS
    .named("convergence-99", "Time to reach 99% of nodes")
    .times(field!(convergence.reach_99_us), Compared, Full)
    .with_histogram();

/// The catalog entry for `convergence.reach_all_us`.
pub const TIME_TO_ALL: DistributionSpec = DEFAULTS
    .named("convergence", "Convergence latency")
    .times(field!(convergence.reach_all_us), Matrix, Compared)
    .with_histogram();

/// The catalog entry for `convergence.undelivered_writes`.
#[rustfmt::skip]
pub const UNDELIVERED: MetricSpec = DEFAULTS
    .named("undelivered", "Undelivered writes")
    .one(field!(convergence.undelivered_writes), Count, Lower, Matrix);

/// Writes that their nodes refused.
pub const REJECTED: MetricSpec = DEFAULTS.named("rejected-writes", "Rejected writes").one(
    field!(convergence.rejected_writes),
    Count,
    Lower,
    Full,
);

/// The catalog entry for `convergence.unissued_writes`.
pub const UNISSUED: MetricSpec = DEFAULTS.named("unissued-writes", "Unissued writes").one(
    field!(convergence.unissued_writes),
    Count,
    Lower,
    Compared,
);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Convergence")
        .with(WRITES)
        .with(DELIVERY)
        .with(DEFAULTS.named("delivery-mean", "Delivery latency (per node), mean")
            .one(field!(convergence.delivery_latency_us).at(Mean), Micros, Lower, Listed))
        .with(DEFAULTS.named("reliability", "Reliability (live nodes reached)")
            .one(field!(convergence.reliability), Fraction, Higher, Listed))
        .with(TIME_TO_99_PERCENT)
        .with(TIME_TO_ALL)
        .with(TIME_TO_ALL_MEAN)
        .with(UNDELIVERED)
        .with(DEFAULTS.named("undelivered-new", "Deliveries missed by new nodes")
            .one(field!(convergence.missed_by_new_nodes), Count, Lower, Compared))
        .with(DEFAULTS.named("disappeared", "Deliveries later lost")
            .one(field!(convergence.deliveries_lost_later), Count, Lower, Compared))
        .with(REJECTED)
        .with(UNISSUED)
}
