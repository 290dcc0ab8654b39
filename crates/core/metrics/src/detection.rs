//! Failure detection metrics: latency, false positives and recovery.

mod collector;
mod failures;
mod false_positive_pairs;
mod false_positives;
mod wrong_views;

use std::collections::BTreeMap;

use rumormill_protocol::Unit::{Count, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Lower, Neither},
    DistributionSpec,
    Level::{Compared, Full, Listed, Matrix, Validated},
    MeasurementKind, MetricGroup, MetricSpec, MetricValue, Section, Summary, VariantResult, ZoneDetection,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::DetectionCollector;

/// Failure detection latency and accuracy. Latencies are in microseconds since the failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Detection {
    /// Nodes that failed in the measured phase, or in the crash round after it.
    pub failures: u64,
    /// For each failure, the time until the first live node suspected it.
    pub first_suspect_us: Summary,
    /// For each failure, the time until the first live node declared it dead.
    pub first_dead_us: Summary,
    /// For each failure, the time until all live nodes had declared it dead.
    pub all_dead_us: Summary,
    /// For each live node and each failure that it detected, the time until it declared the failed node dead.
    pub detection_latency_us: Summary,
    /// Failures that at least one live node had not declared dead at the end.
    pub undetected: u64,
    /// How often a live node was suspected. Overlapping suspicions of several observers count once. If one of
    /// these observers suspects the node again, this counts again.
    pub false_suspicions: u64,
    /// Live nodes that were declared dead by nodes that could reach them, from the beginning of the measured
    /// phase to the end of the run. Also counts live nodes that such a node considered dead or gone at the
    /// end.
    pub false_positives: u64,
    /// The time in which `false_positives` were counted, summed over the live nodes.
    #[serde(default)]
    pub observed_node_seconds: u64,
    /// The subset of `false_positives` where at least two nodes considered the node dead at the same time.
    pub false_positives_multi_observer: u64,
    /// When and for how long the nodes of `false_positives` were considered dead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positive_details: Option<FalsePositiveDetails>,
    /// How often a healthy node was declared dead, counted per observer (Lifeguard's false positives). A
    /// fault with `between` makes a node unhealthy only from the other group's point of view.
    pub false_positives_of_healthy: u64,
    /// The subset of `false_positives_of_healthy` reported by healthy observers (Lifeguard's false positives
    /// at healthy members).
    pub false_positives_of_healthy_at_healthy: u64,
    /// The longest `detected_us` of the partitions. Absent if there were none, or if one was not noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_detected_us: Option<u64>,
    /// The longest `false_positives_cleared_us` of the faults. Absent if no fault ended, or if a live node
    /// was considered dead when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positives_cleared_us: Option<u64>,
    /// A lower bound of the recovery time, if a fault had not healed when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lower_bounds: Option<RecoveryLowerBound>,
    /// Detection latency and false positives by the observer's zone. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneDetection>,
}

/// Live nodes that were declared dead by an observer that could reach them. Times are in microseconds and
/// cover only the healthy nodes, if there are any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FalsePositiveDetails {
    /// Number of these nodes, the same as `false_positives`. A node that was declared dead several times
    /// counts once.
    pub nodes: u64,
    /// How many of them were not affected by any fault.
    pub healthy: u64,
    /// How many were never declared dead by a reachable observer while up, but were still considered dead or
    /// left by one at the end. This happens when a cluster doesn't recover from a partition or restart.
    pub persistent: u64,
    /// Index in `faults` of the last fault to affect the unhealthy nodes before they were declared dead.
    /// Absent unless it is the same for all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<usize>,
    /// When the first of these nodes was declared dead, counted from the beginning of the measured phase.
    pub from_us: u64,
    /// When the last of these nodes was declared dead for the first time.
    pub to_us: u64,
    /// The shortest time for which one of these nodes was considered dead.
    pub shortest_us: u64,
    /// The longest time for which one of these nodes was considered dead. It ends with the run.
    pub longest_us: u64,
}

/// The recovery time of a run in which a fault had not healed at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecoveryLowerBound {
    /// The longest time in microseconds from the end of a fault that had not healed until the run ended.
    pub recovery_us: u64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Detection, MeasurementKind::Times);

/// The catalog entry for `detection.failures`.
pub const FAILURES: MetricSpec = DEFAULTS
    .named("failures", "Failed nodes")
    .one(field!(detection.failures), Count, Neither, Compared)
    .basis(MeasurementKind::Facts);

/// The catalog entry for `detection.first_suspect_us`.
pub const FIRST_SUSPECT: DistributionSpec = DEFAULTS
    .named("first-suspect", "Time to first suspicion")
    .times(field!(detection.first_suspect_us), Compared, Full)
    .with_histogram();

/// The catalog entry for `detection.first_dead_us`.
pub const FIRST_DEAD: DistributionSpec = DEFAULTS
    .named("first-dead", "Time to first detection")
    .times(field!(detection.first_dead_us), Compared, Full)
    .with_histogram();

/// The catalog entry for `detection.all_dead_us`.
pub const ALL_DEAD: DistributionSpec = DEFAULTS
    .named("detection", "Detection latency")
    .times(field!(detection.all_dead_us), Matrix, Full)
    .with_histogram();

/// The catalog entry for `detection.detection_latency_us`.
pub const PER_OBSERVER: DistributionSpec = DEFAULTS
    .named("detection-per-observer", "Detection latency per observer")
    .times(field!(detection.detection_latency_us), Compared, Compared)
    .with_histogram();

/// The catalog entry for `detection.undetected`.
#[rustfmt::skip]
pub const UNDETECTED: MetricSpec = DEFAULTS
    .named("undetected", "Undetected crashes")
    .one(field!(detection.undetected), Count, Lower, Matrix);

/// The catalog entry for `detection.partition_detected_us`.
#[rustfmt::skip]
pub const PARTITION: MetricSpec = DEFAULTS
    .named("partition", "Partition detection, all views")
    .one(field!(detection.partition_detected_us), Micros, Lower, Validated).worst_case();

/// The catalog entry for `detection.false_suspicions`.
pub const FALSE_SUSPICIONS: MetricSpec = DEFAULTS.named("false-suspicions", "False suspicions").one(
    field!(detection.false_suspicions),
    Count,
    Lower,
    Compared,
);

/// The catalog entry for `detection.false_positives`.
#[rustfmt::skip]
pub const FALSE_POSITIVES: MetricSpec = DEFAULTS
    .named("false-positives", "False positives (live nodes declared dead)")
    .one(field!(detection.false_positives), Count, Lower, Matrix);

/// The catalog entry for `detection.false_positives_of_healthy`.
pub const FALSE_POSITIVES_OF_HEALTHY: MetricSpec = DEFAULTS
    .named("false-positives-healthy", "False positives about healthy nodes, per observer")
    .one(field!(detection.false_positives_of_healthy), Count, Lower, Compared);

/// The mean of `detection.all_dead_us`.
pub const ALL_DEAD_MEAN: MetricSpec = DEFAULTS.named("detection-mean", "Detection latency, mean").one(
    field!(detection.all_dead_us).at(crate::Statistic::Mean),
    Micros,
    Lower,
    Full,
);

/// The catalog entry for `detection.false_positives_cleared_us`.
pub const NO_FALSE_POSITIVE: MetricSpec = DEFAULTS
    .named("recovery", "Membership recovery time")
    .one(
        field!(detection.false_positives_cleared_us).read_by(|variant, _| recovery(variant)),
        Micros,
        Lower,
        Matrix,
    )
    .worst_case();

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Failure detection")
        .with(FAILURES)
        .with(FIRST_SUSPECT)
        .with(FIRST_DEAD)
        .with(ALL_DEAD)
        .with(ALL_DEAD_MEAN)
        .with(PER_OBSERVER)
        .with(UNDETECTED)
        .with(PARTITION)
        .with(FALSE_SUSPICIONS)
        .with(FALSE_POSITIVES)
        .with(DEFAULTS.named("false-positives-multi-observer", "False positives with multiple observers")
            .one(field!(detection.false_positives_multi_observer), Count, Lower, Listed))
        .with(FALSE_POSITIVES_OF_HEALTHY)
        .with(DEFAULTS.named("false-positives-both-healthy", "False positives between healthy nodes")
            .one(field!(detection.false_positives_of_healthy_at_healthy), Count, Lower, Full))
        .with(NO_FALSE_POSITIVE)
}

/// The time from the end of a fault until no live node was considered dead. If the run ended first, it is a
/// lower bound.
fn recovery(variant: &VariantResult) -> Option<MetricValue> {
    match (variant.detection.false_positives_cleared_us, variant.detection.lower_bounds) {
        // A cluster that is split at the end hasn't recovered, even if it overcame an earlier fault.
        (Some(us), _) => Some(MetricValue {
            value: us as f64,
            is_lower_bound: variant.membership.false_positive_entries > 0,
        }),
        (None, waited) => {
            waited.map(|waited| MetricValue { value: waited.recovery_us as f64, is_lower_bound: true })
        }
    }
}
