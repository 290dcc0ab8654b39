use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Summary, ZoneDetection};

/// How fast failures were detected, and how many false alarms there were. Times are in microseconds since the
/// failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Detection {
    /// Nodes that failed in the measured phase.
    pub failures: u64,
    /// For each failure, the time until the first live node suspected it.
    pub first_suspect_us: Summary,
    /// For each failure, the time until the first live node declared it dead.
    pub first_dead_us: Summary,
    /// For each failure, the time until half of the live nodes had declared it dead.
    #[serde(default)]
    pub half_dead_us: Summary,
    /// For each failure, the time until 99 % of the live nodes had declared it dead.
    #[serde(default)]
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
    /// Live nodes that were declared dead by nodes that could reach them, from the beginning of the measured phase to the end of the
    /// run. Also counts live nodes that such a node considered dead or gone at the end.
    pub false_positives: u64,
    /// Part of `false_positives`: at least two nodes considered the node dead at the same time.
    #[serde(default)]
    pub false_positives_by_several: u64,
    /// Part of `false_positives_by_several`: more than a tenth of the live nodes considered the node dead at the
    /// same time.
    #[serde(default)]
    pub false_positives_by_tenth: u64,
    /// Part of `false_positives_by_tenth`: more than half of the live nodes considered the node dead at the same
    /// time.
    #[serde(default)]
    pub false_positives_by_majority: u64,
    /// The largest number of nodes that considered the same live node dead at the same time.
    #[serde(default)]
    pub false_positive_observers_max: u64,
    /// When and where live nodes were declared dead, for each pair of zones. Without zones there is at most
    /// one entry. Nodes that a partition separated do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub false_death_spans: Vec<FalseDeathSpan>,
    /// When and for how long the nodes of `false_positives` were considered dead. Missing in results of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deaths_in_reach: Option<DeathsInReach>,
    /// Pairs of a live observer and a live node that it declared dead, also across a partition.
    pub false_dead_pairs: u64,
    /// Part of `false_dead_pairs`: pairs whose observer was not hit by a fault.
    pub false_dead_pairs_at_healthy: u64,
    /// How often a node without a fault was declared dead, counted for each observer (Lifeguard's false
    /// positives). A fault with `between` hits the nodes of one group only in the view of the other group.
    #[serde(default)]
    pub false_deaths_of_healthy: u64,
    /// Part of `false_deaths_of_healthy`: declarations by observers without a fault (Lifeguard's false
    /// positives at healthy members).
    #[serde(default)]
    pub false_deaths_of_healthy_at_healthy: u64,
    /// The mean number of nodes without a fault that nodes in reach declared dead after an outage. An outage is a fault that nodes survive,
    /// such as a partition or a pause. Missing if there were fewer than two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_deaths_per_outage: Option<f64>,
    /// `false_positives` per node and hour.
    pub false_positives_per_node_hour: f64,
    /// The longest `noticed_50_us` of the partitions. Missing if there were none, or if one was not noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_50_us: Option<u64>,
    /// The longest `noticed_99_us` of the partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_99_us: Option<u64>,
    /// The longest `noticed_us` of the partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_us: Option<u64>,
    /// The longest `no_false_death_us` of the faults. Missing if no fault ended, or if a live node was considered dead
    /// when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_false_death_us: Option<u64>,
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
    pub at_least: Option<RecoveryAtLeast>,
    /// The times of each failure, ordered by node. Empty if there are 20 failures or more, because
    /// percentiles describe them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each: Vec<FailureTimes>,
    /// Detection times and false alarms, by the zone of the detecting nodes. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_zone: BTreeMap<String, ZoneDetection>,
}

/// The time in which nodes of one zone considered live nodes of another zone, or of their own, dead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FalseDeathSpan {
    /// The zone of the nodes that declared others dead. Missing without zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_zone: Option<String>,
    /// The zone of the nodes that were declared dead. Missing without zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of_zone: Option<String>,
    /// Number of live nodes that were declared dead.
    pub nodes: u64,
    /// The first declaration, in microseconds since the beginning of the measured phase.
    pub from_us: u64,
    /// The time at which no node was considered dead any more, in microseconds since the beginning of the measured
    /// phase. Missing if this had not happened when the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_us: Option<u64>,
}

/// Live nodes that were declared dead while no partition separated them from the observer. The times are those of the healthy
/// nodes, if there are any. They are in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeathsInReach {
    /// Number of these nodes, the same as `false_positives`. A node that was declared dead several times counts once.
    pub nodes: u64,
    /// Part of `nodes`: no fault of the scenario hits them.
    pub healthy: u64,
    /// Part of `nodes`: nobody in reach declared them dead while they were up, but a node in reach considered them dead or gone at the
    /// end. A partition or a restart that the cluster has not overcome leaves such nodes.
    #[serde(default)]
    pub lasting: u64,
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
pub struct RecoveryAtLeast {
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
