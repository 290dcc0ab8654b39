//! Cluster startup metrics.

use std::collections::BTreeMap;

use rumormill_protocol::{
    ProtocolCapabilities,
    Unit::{Bytes, Seconds},
};
use serde::{Deserialize, Serialize};

use crate::{
    Better::Lower, Level::Full, MeasurementKind, MetricGroup, MetricSpec, Section, field::field,
    metric_spec::MetricDefaults,
};

/// Cluster startup, before the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BootResult {
    /// `warm` (all nodes start with the complete member list) or `join` (nodes join through seed nodes).
    pub mode: String,
    /// Nodes that were up at the end of the boot: they knew all members and had their connections.
    pub nodes_up: u64,
    /// The sum of all nodes' live member counts, including themselves. A complete boot has nodes² pairs.
    pub live_member_entries: u64,
    /// Time from the first command until all nodes were up, or until the boot timed out.
    pub seconds: f64,
    /// Bytes on the wire that the whole cluster sent in the boot.
    pub wire_bytes: u64,
    /// Bytes on the wire that the whole cluster sent in the boot, divided by the number of nodes.
    pub wire_bytes_per_node: f64,
    /// The bytes of the whole cluster by category. Categories without bytes are omitted.
    pub by_category_bytes: BTreeMap<String, u64>,
    /// The relative change in traffic between the last two windows before the warm-up. Absent if there were
    /// fewer than two.
    pub final_traffic_change_fraction: Option<f64>,
}

/// These metrics may be missing from an interrupted run.
const DEFAULTS: MetricDefaults = MetricDefaults {
    is_measured: |variant| !variant.boot.mode.is_empty(),
    ..MetricDefaults::new(MetricGroup::Boot, MeasurementKind::Times)
};

/// The catalog entry for `boot.seconds`.
pub const ALL_UP: MetricSpec =
    DEFAULTS.named("boot", "Boot time").one(field!(boot.seconds), Seconds, Lower, Full).worst_case();

/// The catalog entry for `boot.wire_bytes_per_node`.
#[rustfmt::skip]
pub const WIRE_BYTES: MetricSpec = DEFAULTS
    .named("boot-bytes", "Boot traffic per node")
    .one(field!(boot.wire_bytes_per_node), Bytes, Lower, Full);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Boot")
        .with(ALL_UP)
        .with(WIRE_BYTES)
}

/// Whether a node has joined the cluster.
/// `alive` is the number of live members that it knows, and `nodes` the size of the cluster.
pub const fn is_member(capabilities: &ProtocolCapabilities, alive: usize, nodes: usize) -> bool {
    if capabilities.has_partial_view { alive > 1 || nodes == 1 } else { alive == nodes }
}
