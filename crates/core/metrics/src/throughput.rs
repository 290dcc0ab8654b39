//! Write throughput and backlog metrics.

mod backlog;
mod collector;
mod outstanding;

use rumormill_protocol::Unit::{Count, Fraction, Micros, Plain};
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Higher, Lower, Neither},
    Level::{Compared, Full, Listed},
    MeasurementKind, MetricGroup, MetricSpec, Section,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ThroughputCollector;

/// A cluster has not kept up if more than this fraction of the offered writes is late.
const LATE_FRACTION_MAX: f64 = 0.05;

/// Fewer late writes than this can come from a single hiccup.
const LATE_WRITES_MIN: u64 = 10;

/// Whether the cluster kept up with the writes of the measured phase. A delivery is one value that arrives at
/// one receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Throughput {
    /// Writes per second that the generator handed to nodes.
    pub offered_per_second: f64,
    /// Writes per second that arrived: the deliveries during the measured phase, divided by the mean number
    /// of receivers of a write. Equals the offered rate in a steady cluster, and the capacity in an
    /// overloaded one.
    pub delivered_per_second: f64,
    /// Writes issued more than 100 ms behind schedule (1 s for external programs), other than because of a
    /// fault.
    pub late_writes: u64,
    /// Writes that the load generator dropped because it was too far behind schedule.
    pub dropped_writes: u64,
    /// Deliveries of the writes of the measured phase, until the end of the run.
    pub deliveries: u64,
    /// Fraction of expected deliveries that were superseded by a later write to the same key.
    pub superseded_fraction: f64,
    /// Fraction of expected deliveries that had arrived or been superseded by the end of the run.
    pub arrived_fraction: f64,
    /// Whether the latency of writes or the number of writes in flight rose steadily, until the end of the
    /// phase.
    pub backlog_grows: bool,
    /// Time from the end of the measured phase until all writes had arrived everywhere. Absent if some never
    /// did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_us: Option<u64>,
    /// Deliveries during the measured phase, divided by its CPU time. Absent in virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries_per_cpu_second: Option<f64>,
}

impl Throughput {
    /// Whether more than 5% of the writes were late in a measured phase of this length, and at least 10.
    pub fn has_many_late_writes(&self, measured_seconds: f64) -> bool {
        self.late_writes >= LATE_WRITES_MIN
            && self.late_writes as f64 > LATE_FRACTION_MAX * self.offered_per_second * measured_seconds
    }
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Throughput, MeasurementKind::Times);

/// The catalog entry for `throughput.offered_per_second`.
pub const OFFERED: MetricSpec = DEFAULTS
    .named("offered", "Offered writes per second")
    .one(field!(throughput?.offered_per_second), Plain, Neither, Compared)
    .basis(MeasurementKind::Facts);

/// The catalog entry for `throughput.delivered_per_second`.
pub const DELIVERED: MetricSpec = DEFAULTS
    .named("delivered", "Delivered writes per second")
    .one(field!(throughput?.delivered_per_second), Plain, Higher, Listed)
    .basis(MeasurementKind::Facts);

/// The catalog entry for `throughput.superseded_fraction`.
#[rustfmt::skip]
pub const SUPERSEDED: MetricSpec = DEFAULTS
    .named("superseded", "Superseded writes")
    .one(field!(throughput?.superseded_fraction), Fraction, Lower, Listed);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Throughput")
        .with(OFFERED)
        .with(DELIVERED)
        .with(DEFAULTS.named("dropped-writes", "Writes dropped by the load generator")
            .one(field!(throughput?.dropped_writes), Count, Lower, Full)
            .basis(MeasurementKind::Facts))
        .with(SUPERSEDED)
        .with(DEFAULTS.named("backlog-grows", "Backlog growing (1) or steady (0)")
            .one(field!(throughput?.backlog_grows), Count, Lower, Full))
        .with(DEFAULTS.named("backlog-recovery", "Backlog drain time")
            .one(field!(throughput?.recovery_us), Micros, Lower, Full).worst_case())
        .with(DEFAULTS.named("deliveries-per-cpu", "Deliveries per CPU-second")
            .one(field!(throughput?.deliveries_per_cpu_second), Count, Higher, Listed)
            .basis(MeasurementKind::Facts))
}
