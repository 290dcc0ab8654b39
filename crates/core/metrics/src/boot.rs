//! Metrics about the start of a cluster: their block of `result.json` and their rows of the catalogue.

use std::collections::BTreeMap;

use rumormill_protocol::{
    ProtocolTraits,
    Unit::{Bytes, Count, Seconds},
};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower},
    Family,
    Level::Full,
    MetricSpec, Percentiles, Section, Summary,
    field::field,
    metric_spec::MetricGroup,
};

/// The start of the cluster, before the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BootResult {
    /// `warm` (all nodes start with the complete member list) or `join` (nodes join through seed nodes).
    pub mode: String,
    /// Nodes that were up at the end of the boot: they knew all members and had their connections.
    pub nodes_up: u64,
    /// Pairs of an observer and a member that it considered alive. Each node counts itself, so a complete
    /// boot has nodes² pairs.
    pub known_pairs: u64,
    /// Time from the first command until all nodes were up, or until the boot timed out.
    pub seconds: f64,
    /// For each node, the time until it first considered all members alive. Real nodes note it themselves. For simulated
    /// nodes and programs, the resolution is the interval at which the runner looks.
    pub discovery_us: Summary,
    /// Bytes on the wire that the whole cluster sent in the boot.
    pub wire_bytes: u64,
    /// Bytes on the wire that the whole cluster sent in the boot, divided by the number of nodes.
    pub wire_bytes_per_node: f64,
    /// The bytes of the whole cluster by cause. Causes without bytes are left out.
    pub by_cause_bytes: BTreeMap<String, u64>,
    /// Time until traffic was steady.
    pub settle_seconds: f64,
    /// The relative difference of the traffic in the last two time windows before the warm-up. Missing if
    /// there were no two windows.
    pub last_change: Option<f64>,
}

/// An interrupted run does not measure the block.
const ROW: MetricGroup = MetricGroup {
    is_measured: |variant| !variant.boot.mode.is_empty(),
    ..MetricGroup::new(Family::Boot, Basis::Times)
};

/// The row of `boot.seconds`.
pub const ALL_UP: MetricSpec =
    ROW.named("boot", "All nodes are up after their start").one(field!(boot.seconds), Seconds, Lower, Full);

/// The row of `boot.discovery_us`.
#[rustfmt::skip]
pub const KNOW_ALL: Percentiles = ROW
    .named("boot-discovery", "A node knows all nodes after its start")
    .times(field!(boot.discovery_us), Full, Full);

/// The row of `boot.wire_bytes_per_node`.
#[rustfmt::skip]
pub const WIRE_BYTES: MetricSpec = ROW
    .named("boot-bytes", "Sent per node until all are up")
    .one(field!(boot.wire_bytes_per_node), Bytes, Lower, Full);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Boot")
        .with(ALL_UP)
        .with(KNOW_ALL)
        .with(ROW.named("boot-nodes", "Nodes up")
            .one(field!(boot.nodes_up), Count, Higher, Full))
        .with(WIRE_BYTES)
        .with(ROW.named("settle", "Traffic is steady")
            .one(field!(boot.settle_seconds), Seconds, Lower, Full))
}

/// Whether a node has joined the cluster.
/// `alive` is the number of live members that it knows, and `nodes` the size of the cluster.
pub const fn is_member(traits: &ProtocolTraits, alive: usize, nodes: usize) -> bool {
    if traits.has_partial_view { alive > 1 || nodes == 1 } else { alive == nodes }
}
