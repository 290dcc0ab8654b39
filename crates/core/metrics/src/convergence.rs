//! Metrics about the dissemination of writes: their block of `result.json` and their rows of the catalogue.

mod collector;
mod last_deliveries;
mod over_time;
mod spread;
mod staleness;

use std::collections::BTreeMap;

use rumormill_protocol::Unit::{Count, Micros, Precise, Share};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family,
    Level::{Compared, Full, Listed, Main, Matrix, Subject},
    MetricSpec, Percentiles, Section,
    Statistic::Mean,
    Summary, VariantResult, ZoneConvergence,
    field::field,
    metric::Cases,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ConvergenceCollector;
pub(crate) use staleness::StalenessCollector;

/// A part of the measured phase in which writes reached a smaller share of the live nodes is an outage.
const RELIABLE: f64 = 0.999;

/// How fast writes reached the nodes. Times are in microseconds, from the write until a node applied it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Convergence {
    /// Writes made in the measured phase.
    pub writes: u64,
    /// Pairs of a write and a node that should apply it. Equals the count of `pairs_us` if every write
    /// reached every node. A node that restarted or joined counts from when it has caught up.
    pub awaited_pairs: u64,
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
    pub last_times: Option<LastTimes>,
    /// The mean share of live nodes that a write reached. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reliability: Option<f64>,
    /// The lowest `reliability` of any part in `over_time`. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lowest_reliability: Option<f64>,
    /// How writes spread in each fiftieth of the measured phase. Parts without writes are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub over_time: Vec<WritesAt>,
    /// Writes that a live node lacked at the end.
    pub unconverged_writes: u64,
    /// Pairs of a write and a node that joined or restarted before it, but lacked it at the end. `unconverged_writes` leaves out such a node
    /// until it has received its first write. Missing if no node joined or restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_by_new_nodes: Option<u64>,
    /// Pairs of a write and a live node that had it and lost it again in the measured phase or later. Missing if nodes do not report this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disappeared: Option<u64>,
    /// The part of `disappeared` in which no fault hit the writer or the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disappeared_of_healthy: Option<u64>,
    /// Writes and deletes that were scheduled in the measured phase, but refused by their nodes.
    pub refused_writes: u64,
    /// Writes that were scheduled in the measured phase but never made, because their nodes were down or
    /// paused.
    pub unmade_writes: u64,
    /// Times until nodes applied a write, by the zone of these nodes. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneConvergence>,
}

/// Where the time of a write went on its way to the last node, added up over the hops. Means over the writes that reached all nodes, in
/// microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LastTimes {
    /// The latency of the paths between the nodes.
    pub distance_us: u64,
    /// Waiting for limited uplinks and downlinks, and passing them.
    pub links_us: u64,
    /// Waiting for acknowledgements, because TCP's window was full.
    pub windows_us: u64,
    /// Waiting for packets that were lost, and for windows that losses have narrowed.
    pub losses_us: u64,
    /// The rest, which passes in the nodes: validation, and waiting for the next heartbeat.
    pub nodes_us: u64,
}

impl Convergence {
    /// Whether writes did not reach nearly all live nodes in some part of the measured phase.
    pub fn has_outage(&self) -> bool {
        self.lowest_reliability.is_some_and(|lowest| lowest < RELIABLE)
    }
}

/// How the writes of one part of the measured phase spread.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WritesAt {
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

const ROW: MetricGroup = MetricGroup::new(Family::Convergence, Basis::Times, Cases::Counted(made_writes));

/// The row of `convergence.writes`.
#[rustfmt::skip]
pub const WRITES: MetricSpec = ROW.one(field!(convergence.writes), "writes", "Writes", Count, Neither, Main).basis(Basis::Facts);
/// The row of `convergence.pairs_us`.
#[rustfmt::skip]
pub const DELIVERY: Percentiles = ROW.times(field!(convergence.pairs_us), "delivery", "Delivery (one node has a write)", Main, Main).with_histogram();
/// The row of `convergence.lowest_reliability`.
#[rustfmt::skip]
pub const LOWEST_RELIABILITY: MetricSpec = ROW.one(field!(convergence.lowest_reliability), "reliability-lowest", "Share of live nodes that a write reaches, lowest in any fiftieth", Share, Higher, Subject);
/// The row of `convergence.t50_us`.
#[rustfmt::skip]
pub const T50: Percentiles = ROW.times(field!(convergence.t50_us), "convergence-50", "A write reaches 50 % of the nodes", Compared, Full).with_histogram();
/// The row of `convergence.t90_us`.
#[rustfmt::skip]
pub const T90: Percentiles = ROW.times(field!(convergence.t90_us), "convergence-90", "A write reaches 90 % of the nodes", Full, Full).with_histogram();
/// The row of `convergence.t95_us`.
#[rustfmt::skip]
pub const T95: Percentiles = ROW.times(field!(convergence.t95_us), "convergence-95", "A write reaches 95 % of the nodes", Listed, Listed).with_histogram();
/// The row of `convergence.t99_us`.
#[rustfmt::skip]
pub const T99: Percentiles = ROW.times(field!(convergence.t99_us), "convergence-99", "A write reaches 99 % of the nodes", Compared, Full).with_histogram();
/// The row of `convergence.t100_us`.
#[rustfmt::skip]
pub const T100: Percentiles = ROW.times(field!(convergence.t100_us), "convergence", "Convergence (all nodes have a write)", Matrix, Compared).with_histogram();
/// The row of `convergence.unconverged_writes`.
#[rustfmt::skip]
pub const UNCONVERGED: MetricSpec = ROW.one(field!(convergence.unconverged_writes), "missing", "Writes that some node lacked at the end", Count, Lower, Matrix);
/// The row of `convergence.unmade_writes`.
#[rustfmt::skip]
pub const UNMADE: MetricSpec = ROW.one(field!(convergence.unmade_writes), "unmade", "Writes that were never made", Count, Lower, Compared).cases(Cases::Counted(planned_writes));
/// The row of `staleness.share`.
#[rustfmt::skip]
pub const STALE_READS: MetricSpec = MetricGroup { family: Family::Staleness, ..ROW }.one(field!(staleness?.share), "stale", "Stale reads", Share, Lower, Main);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Convergence of writes")
        .with(WRITES)
        .with(DELIVERY)
        .with(ROW.one(field!(convergence.pairs_us).at(Mean), "delivery-mean", "Delivery (one node has a write), mean", Micros, Lower, Listed))
        .with(ROW.one(field!(convergence.reliability), "reliability", "Share of live nodes that a write reaches", Share, Higher, Listed))
        .with(LOWEST_RELIABILITY)
        .with(T50)
        .with(T90)
        .with(T95)
        .with(T99)
        .with(T100)
        .with(ROW.one(field!(convergence.last_hops), "hops", "Hops of the last delivery of a write, mean", Precise, Lower, Main))
        .with(ROW.one(field!(convergence.last_times?.distance_us), "last-distance", "Last delivery of a write: latency of the paths, mean", Micros, Lower, Full))
        .with(ROW.one(field!(convergence.last_times?.links_us), "last-links", "Last delivery of a write: limited uplinks and downlinks, mean", Micros, Lower, Full))
        .with(ROW.one(field!(convergence.last_times?.windows_us), "last-windows", "Last delivery of a write: TCP's windows, mean", Micros, Lower, Full))
        .with(ROW.one(field!(convergence.last_times?.losses_us), "last-losses", "Last delivery of a write: lost packets, mean", Micros, Lower, Full))
        .with(ROW.one(field!(convergence.last_times?.nodes_us), "last-nodes", "Last delivery of a write: in the nodes, mean", Micros, Lower, Full))
        .with(UNCONVERGED)
        .with(ROW.one(field!(convergence.missed_by_new_nodes), "missing-new", "Writes that new nodes missed, each node counted", Count, Lower, Main))
        .with(ROW.one(field!(convergence.disappeared), "disappeared", "Writes that disappeared again, each node counted", Count, Lower, Main))
        .with(ROW.one(field!(convergence.disappeared_of_healthy), "disappeared-healthy", "The same, without writers and nodes with a fault", Count, Lower, Full))
        .with(ROW.one(field!(convergence.refused_writes), "refused", "Writes that nodes refused", Count, Lower, Full))
        .with(UNMADE)
        .with(STALE_READS)
}

/// The number of writes that nodes made. `None` if they do not report writes.
fn made_writes(variant: &VariantResult) -> Option<f64> {
    (!WRITES.metric().is_unreported(variant)).then_some(variant.convergence.writes as f64)
}

/// The number of writes, including those that were never made.
fn planned_writes(variant: &VariantResult) -> Option<f64> {
    Some(made_writes(variant)? + UNMADE.metric().value(variant)?)
}
