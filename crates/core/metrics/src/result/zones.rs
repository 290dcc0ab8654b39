use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Summary;

/// How fast writes reached the nodes of one zone, in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZoneConvergence {
    /// The times over all pairs of a write and a live node of this zone.
    pub pairs_us: Summary,
    /// For each write, the time until all live nodes of this zone had it.
    pub t100_us: Summary,
    /// The times of `pairs_us`, by the zone in which the write was made.
    pub from: BTreeMap<String, Summary>,
}

/// The failures and false alarms that the nodes of one zone reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZoneDetection {
    /// Nodes of this zone that started with the run. Nodes that joined later do not count.
    pub nodes: u64,
    /// The times in microseconds from a failure until a node of this zone declared the failed node dead, over
    /// all such pairs. The failed node can be in any zone.
    pub pairs_us: Summary,
    /// Pairs of a node of this zone and a live node that it declared dead, by the zone of the latter.
    pub false_positive_pairs: BTreeMap<String, u64>,
}
