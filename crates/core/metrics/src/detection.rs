//! Metrics about the detection of failures, and about false alarms: their block of `result.json` and their rows of the catalogue.

mod collector;
mod crash_cost;
mod failures;
mod false_positive_pairs;
mod false_positives;
mod wrong_views;

use std::collections::BTreeMap;

use rumormill_protocol::Unit::{Bytes, Count, Micros};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Lower, Neither},
    Family, Item,
    Level::{Compared, Full, Judged, Listed, Matrix},
    Metric, MetricSpec, MetricValue, Percentiles, Section, Summary, VariantResult, ZoneDetection,
    field::{Readable, field},
    metric_spec::{ItemSpec, MetricGroup},
};

pub(crate) use collector::DetectionCollector;
pub use crash_cost::TrafficWindow;

/// How fast failures were detected, and how many false alarms there were. Times are in microseconds since the
/// failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Detection {
    /// Nodes that failed in the measured phase, or in the crash round after it.
    pub failures: u64,
    /// The bytes that one crash of that round adds to the idle traffic of each live node. Missing if
    /// the nodes sent no more than before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wire_bytes_per_node_per_crash: Option<u64>,
    /// For each failure, the time until the first live node suspected it.
    pub first_suspect_us: Summary,
    /// For each failure, the time until the first live node declared it dead.
    pub first_dead_us: Summary,
    /// For each failure, the time until half of the live nodes had declared it dead.
    pub half_dead_us: Summary,
    /// For each failure, the time until 99 % of the live nodes had declared it dead.
    pub most_dead_us: Summary,
    /// For each failure, the time until all live nodes had declared it dead.
    pub all_dead_us: Summary,
    /// For each live node and each failure that it detected, the time until it declared the failed node dead.
    pub pairs_us: Summary,
    /// Failures that at least one live node had not declared dead at the end.
    pub undetected: u64,
    /// How often a live node was suspected. Overlapping suspicions of several observers count once. If one of
    /// these observers suspects the node again, this counts again.
    pub false_suspicions: u64,
    /// Live nodes that were declared dead by nodes that could reach them, from the beginning of the measured phase
    /// to the end of the run. Also counts live nodes that such a node considered dead or gone at the end.
    pub false_positives: u64,
    /// Part of `false_positives`: at least two nodes considered the node dead at the same time.
    pub false_positives_multi_observer: u64,
    /// When and for how long the nodes of `false_positives` were considered dead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positive_details: Option<FalsePositiveDetails>,
    /// How often a node without a fault was declared dead, counted for each observer (Lifeguard's false
    /// positives). A fault with `between` hits the nodes of one group only in the view of the other group.
    pub false_positives_of_healthy: u64,
    /// Part of `false_positives_of_healthy`: declarations by observers without a fault (Lifeguard's false
    /// positives at healthy members).
    pub false_positives_of_healthy_at_healthy: u64,
    /// The longest `detected_50_us` of the partitions. Missing if there were none, or if one was not noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_50_us: Option<u64>,
    /// The longest `detected_99_us` of the partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_99_us: Option<u64>,
    /// The longest `detected_us` of the partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_us: Option<u64>,
    /// The longest `no_false_positive_us` of the faults. Missing if no fault ended, or if a live node was considered dead
    /// when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_false_positive_us: Option<u64>,
    /// The longest `healed_95_us` of the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_95_us: Option<u64>,
    /// The longest `healed_99_us` of the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_99_us: Option<u64>,
    /// The longest `healed_us` of the faults. Missing if no fault ended, or if the effects of one lasted
    /// until the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_us: Option<u64>,
    /// A lower bound of `recovery_us`, if a fault had not healed when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<RecoveryLowerBound>,
    /// The times of each failure, ordered by node. Empty if there are 20 failures or more, because
    /// percentiles describe them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub per_failure: Vec<FailureTimes>,
    /// Detection times and false alarms, by the zone of the detecting nodes. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneDetection>,
}

/// Live nodes that were declared dead while no partition separated them from the observer. The times are those of the healthy
/// nodes, if there are any. They are in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FalsePositiveDetails {
    /// Number of these nodes, the same as `false_positives`. A node that was declared dead several times counts once.
    pub nodes: u64,
    /// Part of `nodes`: no fault of the scenario hits them.
    pub healthy: u64,
    /// Part of `nodes`: nobody in reach declared them dead while they were up, but a node in reach considered them
    /// dead or gone at the end. A partition or a restart that the cluster has not overcome leaves such nodes.
    pub persistent: u64,
    /// The position in `faults` of the fault that has hit the other nodes last before their death.
    /// Missing unless it is the same for all.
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

/// The detection times of one failure, in microseconds since the failure. Events that had not happened at the
/// end of the run are missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailureTimes {
    /// Number of the failed node.
    pub node: u32,
    /// Time until the first live node suspected the failed node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_suspect_us: Option<u64>,
    /// Time until the first live node declared the failed node dead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_dead_us: Option<u64>,
    /// Time until all live nodes had declared the failed node dead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub all_dead_us: Option<u64>,
}

const ROW: MetricGroup = MetricGroup::new(Family::Detection, Basis::Times);

/// The row of `detection.failures`.
pub const FAILURES: MetricSpec = ROW
    .named("failures", "Dead nodes")
    .one(field!(detection.failures), Count, Neither, Compared)
    .basis(Basis::Facts);

/// The row of `detection.first_suspect_us`.
pub const FIRST_SUSPECT: Percentiles = ROW
    .named("first-suspect", "First node suspects it")
    .times(field!(detection.first_suspect_us), Compared, Full)
    .with_histogram();

/// The row of `detection.first_dead_us`.
pub const FIRST_DEAD: Percentiles = ROW
    .named("first-dead", "First node declares it dead")
    .times(field!(detection.first_dead_us), Compared, Full)
    .with_histogram();

/// The row of `detection.half_dead_us`.
pub const HALF_DEAD: Percentiles = ROW.named("detection-50", "Half of the nodes know that it is dead").times(
    field!(detection.half_dead_us),
    Judged,
    Full,
);

/// The row of `detection.most_dead_us`.
pub const MOST_DEAD: Percentiles = ROW.named("detection-99", "99% of the nodes know that it is dead").times(
    field!(detection.most_dead_us),
    Judged,
    Full,
);

/// The row of `detection.all_dead_us`.
pub const ALL_DEAD: Percentiles = ROW
    .named("detection", "Detection (all nodes know of a death)")
    .times(field!(detection.all_dead_us), Matrix, Full)
    .with_histogram();

/// The row of `detection.pairs_us`.
pub const PAIRS: Percentiles = ROW
    .named("detection-per-observer", "Detection by one node")
    .times(field!(detection.pairs_us), Compared, Compared)
    .with_histogram();

/// The row of `detection.undetected`.
#[rustfmt::skip]
pub const UNDETECTED: MetricSpec = ROW
    .named("undetected", "Dead nodes that some node missed")
    .one(field!(detection.undetected), Count, Lower, Matrix);

/// The row of `detection.wire_bytes_per_node_per_crash`.
pub const CRASH_BYTES: MetricSpec = ROW
    .named("crash-bytes", "Bytes of a crash (sent per node)")
    .one(field!(detection.wire_bytes_per_node_per_crash), Bytes, Lower, Compared)
    .basis(Basis::Bytes);

/// The row of `detection.partition_50_us`.
pub const PARTITION_50: MetricSpec = ROW.named("partition-50", "Half of the views show a partition").one(
    field!(detection.partition_50_us),
    Micros,
    Lower,
    Judged,
);

/// The row of `detection.partition_99_us`.
pub const PARTITION_99: MetricSpec = ROW.named("partition-99", "99% of the views show a partition").one(
    field!(detection.partition_99_us),
    Micros,
    Lower,
    Judged,
);

/// The row of `detection.partition_us`.
#[rustfmt::skip]
pub const PARTITION: MetricSpec = ROW
    .named("partition", "All nodes know of a partition")
    .one(field!(detection.partition_us), Micros, Lower, Judged);

/// The row of `detection.false_suspicions`.
pub const FALSE_SUSPICIONS: MetricSpec = ROW.named("false-suspicions", "False suspicions of live nodes").one(
    field!(detection.false_suspicions),
    Count,
    Lower,
    Compared,
);

/// The row of `detection.false_positives`.
#[rustfmt::skip]
pub const FALSE_POSITIVES: MetricSpec = ROW
    .named("false-positives", "False positives (live nodes declared dead)")
    .one(field!(detection.false_positives), Count, Lower, Matrix);

/// The row of `detection.false_positives_of_healthy`.
pub const FALSE_POSITIVES_OF_HEALTHY: MetricSpec = ROW
    .named("false-positives-healthy", "False positives about healthy nodes, per observer")
    .one(field!(detection.false_positives_of_healthy), Count, Lower, Compared);

/// The row of `detection.recovery_us`.
#[rustfmt::skip]
pub const RECOVERY: MetricSpec = ROW
    .named("recovery-100", "Recovery of all views")
    .one(field!(detection.recovery_us), Micros, Lower, Judged);

/// The mean of `detection.all_dead_us`.
pub const ALL_DEAD_MEAN: MetricSpec = ROW
    .named("detection-mean", "Detection (all nodes know of a death), mean")
    .one(field!(detection.all_dead_us).at(crate::Statistic::Mean), Micros, Lower, Full);
/// The row of `detection.no_false_positive_us`.
#[rustfmt::skip]
pub const NO_FALSE_POSITIVE: MetricSpec = ROW
    .named("recovery", "Recovery after the end of a fault")
    .one(field!(detection.no_false_positive_us).read_by(|variant, _| recovery(variant)), Micros, Lower, Matrix);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section(variants: &[VariantResult]) -> Section {
    Section::new("Detection of failures")
        .with(FAILURES)
        .with(FIRST_SUSPECT)
        .with(FIRST_DEAD)
        .with(HALF_DEAD)
        .with(MOST_DEAD)
        .with(ALL_DEAD)
        .with(ALL_DEAD_MEAN)
        .with(PAIRS)
        .with(each_failure(variants))
        .with(CRASH_BYTES)
        .with(UNDETECTED)
        .with(PARTITION_50)
        .with(PARTITION_99)
        .with(PARTITION)
        .with(FALSE_SUSPICIONS)
        .with(FALSE_POSITIVES)
        .with(ROW.named("false-positives-multi-observer", "False positives shared by several observers")
            .one(field!(detection.false_positives_multi_observer), Count, Lower, Listed))
        .with(FALSE_POSITIVES_OF_HEALTHY)
        .with(ROW.named("false-positives-both-healthy", "False positives about healthy nodes, at healthy observers")
            .one(field!(detection.false_positives_of_healthy_at_healthy), Count, Lower, Full))
        .with(ROW.named("recovery-95", "Recovery of 95% of the views")
            .one(field!(detection.recovery_95_us), Micros, Lower, Judged))
        .with(ROW.named("recovery-99", "Recovery of 99% of the views")
            .one(field!(detection.recovery_99_us), Micros, Lower, Judged))
        .with(RECOVERY)
        .with(NO_FALSE_POSITIVE)
}

/// The times of single failures. Results have them if there are too few failures for percentiles.
fn each_failure(variants: &[VariantResult]) -> Vec<Metric> {
    let all = variants.iter().map(|variant| &variant.detection.per_failure).max_by_key(|all| all.len());
    let all = all.map_or(&[][..], Vec::as_slice);
    let mut metrics = Vec::new();
    for (index, FailureTimes { node, .. }) in all.iter().enumerate() {
        let label = format!("First node suspects node {node}");
        metrics.push(failure_time(index, "first_suspect_us", label, |times| times.first_suspect_us));
        let label = format!("First node declares node {node} dead");
        metrics.push(failure_time(index, "first_dead_us", label, |times| times.first_dead_us));
        let label = format!("All nodes know that node {node} is dead");
        metrics.push(failure_time(index, "all_dead_us", label, |times| times.all_dead_us));
    }
    metrics
}

/// One time of the failure with this index.
fn failure_time(index: usize, key: &str, label: String, time: fn(&FailureTimes) -> Option<u64>) -> Metric {
    let row = ItemSpec {
        item: Item::Failure,
        field: "detection.per_failure",
        key: format!("{index}.{key}"),
        name: String::new(),
        label,
        unit: Micros,
        better: Neither,
        level: Full,
    };
    row.metric(ROW, move |variant| time(variant.detection.per_failure.get(index)?).read(None))
}

/// The time from the end of a fault until no live node was considered dead. If the run ended first, it is a lower bound.
fn recovery(variant: &VariantResult) -> Option<MetricValue> {
    match (variant.detection.no_false_positive_us, variant.detection.at_least) {
        // A cluster that is split at the end hasn't recovered, even if it overcame an earlier fault.
        (Some(us), _) => {
            Some(MetricValue { value: us as f64, is_bound: variant.membership.false_positive_pairs > 0 })
        }
        (None, waited) => {
            waited.map(|waited| MetricValue { value: waited.recovery_us as f64, is_bound: true })
        }
    }
}
