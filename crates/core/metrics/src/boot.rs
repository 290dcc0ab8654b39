use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Summary;

/// The start of the cluster, before the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Boot {
    /// `warm` (all nodes start with the complete member list) or `join` (nodes join through seed nodes).
    pub mode: String,
    /// Nodes that were up at the end of the boot: they knew all members and had their connections.
    pub nodes_up: u64,
    /// Pairs of an observer and a member that it considered alive. Each node counts itself, so a complete
    /// boot has nodes² pairs.
    pub known_pairs: u64,
    /// Time from the first command until all nodes were up, or until the boot timed out.
    pub seconds: f64,
    /// For each node, the time until it first considered all members alive. The resolution is the interval at
    /// which the runner looks.
    pub know_all_us: Summary,
    /// Bytes on the wire that the whole cluster sent in the boot.
    pub wire_bytes: u64,
    /// Bytes on the wire that the whole cluster sent in the boot, divided by the number of nodes.
    pub wire_bytes_per_node: f64,
    /// The bytes of the whole cluster by cause. Causes without bytes are left out.
    #[serde(default)]
    pub by_cause_bytes: BTreeMap<String, u64>,
    /// Time until traffic was steady.
    pub settle_seconds: f64,
    /// The relative difference of the traffic in the last two time windows before the warm-up. Missing if
    /// there were no two windows.
    pub last_change: Option<f64>,
}
