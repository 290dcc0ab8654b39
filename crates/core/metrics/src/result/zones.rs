//! Convergence and detection metrics by zone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Summary;

/// How fast writes reached the nodes of one zone, in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZoneConvergence {
    /// Delivery latency to the zone's live nodes.
    pub delivery_latency_us: Summary,
    /// For each write, the time until all live nodes of this zone had it.
    pub reach_all_us: Summary,
    /// `delivery_latency_us`, broken down by the writer's zone.
    pub by_writer_zone: BTreeMap<String, Summary>,
}

/// Failure detection as observed by one zone's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZoneDetection {
    /// The zone's initial node count, excluding nodes that joined later.
    pub nodes: u64,
    /// Detection latency in microseconds, with one sample per failure and observer in this zone. The failed
    /// node can be in any zone.
    pub detection_latency_us: Summary,
    /// False positives by observers in this zone, as (observer, member) pairs keyed by the member's zone.
    pub false_positives_by_member_zone: BTreeMap<String, u64>,
}
