//! Metrics about the rate of writes that a cluster takes: their block of `result.json` and their rows of the catalogue.

mod backlog;
mod collector;
mod outstanding;

use rumormill_protocol::Unit::{Count, Fraction, Micros, Plain};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family,
    Level::{Compared, Full, Listed},
    MetricSpec, Section,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ThroughputCollector;

/// A cluster has not kept up if more than this share of the offered writes is late.
const LATE_FRACTION_MAX: f64 = 0.05;

/// Fewer late writes than this can come from a single hiccup.
const LATE_WRITES_MIN: u64 = 10;

/// Whether the cluster kept up with the writes of the measured phase. A delivery is one value that arrives at one receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Throughput {
    /// Writes per second that the generator handed to nodes.
    pub offered_per_second: f64,
    /// Writes per second that arrived: the deliveries during the measured phase, divided by the mean number of
    /// receivers of a write. Equals the offered rate in a steady cluster, and the capacity in an overloaded one.
    pub delivered_per_second: f64,
    /// Writes that their nodes took more than 100 ms after the scheduled time, although no fault explains it.
    /// The limit for programs is 1 s.
    pub late_writes: u64,
    /// Writes that the generator gave up, because it was too far behind its schedule.
    pub dropped_writes: u64,
    /// Deliveries of the writes of the measured phase, until the end of the run.
    pub deliveries: u64,
    /// Share of the pairs of a write and a receiver in which a later write to the same key replaced the write on its way.
    pub superseded_fraction: f64,
    /// Share of the pairs of a write and a receiver that had arrived or were superseded at the end of the run.
    pub arrived_fraction: f64,
    /// Whether the latency of writes or the number of writes on their way rose steadily, until the end of the phase.
    pub backlog_grows: bool,
    /// Seconds of latency that writes gained per second. It is noise unless `backlog_grows` is true.
    pub backlog_growth: f64,
    /// Time from the end of the measured phase until all writes had arrived everywhere. Missing if some never did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_us: Option<u64>,
    /// Deliveries during the measured phase, divided by its CPU time. Missing in virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries_per_cpu_second: Option<f64>,
}

impl Throughput {
    /// Whether more than 5 % of the writes were late in a measured phase of this length, and at least 10.
    pub fn has_many_late_writes(&self, measured_seconds: f64) -> bool {
        self.late_writes >= LATE_WRITES_MIN
            && self.late_writes as f64 > LATE_FRACTION_MAX * self.offered_per_second * measured_seconds
    }
}

const ROW: MetricGroup = MetricGroup::new(Family::Throughput, Basis::Times);

/// The row of `throughput.offered_per_second`.
pub const OFFERED: MetricSpec = ROW
    .named("offered", "Offered writes per second")
    .one(field!(throughput?.offered_per_second), Plain, Neither, Compared)
    .basis(Basis::Facts);

/// The row of `throughput.delivered_per_second`. It follows the offered rate, so comparisons do not judge it.
pub const DELIVERED: MetricSpec = ROW
    .named("delivered", "Delivered writes per second")
    .one(field!(throughput?.delivered_per_second), Plain, Neither, Compared)
    .basis(Basis::Facts);

/// The row of `throughput.superseded_fraction`.
#[rustfmt::skip]
pub const SUPERSEDED: MetricSpec = ROW
    .named("superseded", "Superseded writes")
    .one(field!(throughput?.superseded_fraction), Fraction, Lower, Listed);

/// The row of `throughput.arrived_fraction`.
#[rustfmt::skip]
pub const ARRIVED: MetricSpec = ROW
    .named("arrived", "Deliveries that arrived or were superseded")
    .one(field!(throughput?.arrived_fraction), Fraction, Higher, Listed);

/// The row of `throughput.backlog_growth`.
pub const BACKLOG_GROWTH: MetricSpec = ROW
    .named("backlog-growth", "Latency gained per second, in seconds")
    .one(field!(throughput?.backlog_growth), Plain, Lower, Listed);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Throughput of writes")
        .with(OFFERED)
        .with(DELIVERED)
        .with(ROW.named("late-writes", "Writes that nodes took late")
            .one(field!(throughput?.late_writes), Count, Lower, Full))
        .with(ROW.named("dropped-writes", "Writes that the generator gave up")
            .one(field!(throughput?.dropped_writes), Count, Lower, Full)
            .basis(Basis::Facts))
        .with(ROW.named("deliveries", "Deliveries (a value arrives at a node)")
            .one(field!(throughput?.deliveries), Count, Neither, Full))
        .with(SUPERSEDED)
        .with(ARRIVED)
        .with(ROW.named("backlog-grows", "The backlog grows (1) or is steady (0)")
            .one(field!(throughput?.backlog_grows), Count, Lower, Full))
        .with(BACKLOG_GROWTH)
        .with(ROW.named("backlog-recovery", "All writes have arrived, after the measured phase")
            .one(field!(throughput?.recovery_us), Micros, Lower, Full))
        .with(ROW.named("deliveries-per-cpu", "Deliveries per CPU-second")
            .one(field!(throughput?.deliveries_per_cpu_second), Count, Higher, Listed)
            .basis(Basis::Facts))
}
