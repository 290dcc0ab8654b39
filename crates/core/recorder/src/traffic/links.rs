//! What the nodes' links can carry.

use rumormill_net::{LinkCapacity, TrafficCounters};
use rumormill_protocol::{IpVersion, NodeId, NodeSet};
use rumormill_scenario::Case;

/// The most bytes that each node can send per second, by node ID. An unlimited link has `u64::MAX`.
///
/// Real nodes are read a little early or late, so the bytes between two readings can exceed this.
pub fn uplink_limits(case: &Case) -> Vec<u64> {
    let links = LinkRates::from_case(case);
    let nodes = (0..case.total_nodes() as u32).map(NodeId);
    nodes.map(|node| links.total_uplink(node).map_or(u64::MAX, |bits| bits / 8)).collect()
}

/// The limits of all links, in bits per second.
pub(crate) struct LinkRates {
    ip: IpVersion,
    default_access: LinkCapacity,
    groups: Vec<(NodeSet, LinkCapacity)>,
    /// Indexed by node ID. Empty without zones.
    zone_by_node: Vec<u8>,
    /// Indexed by source and destination zone. Each sender has a separate link for each rate-limited path.
    paths: Vec<Vec<Option<u64>>>,
}

impl LinkRates {
    pub(crate) fn from_case(case: &Case) -> Self {
        let network = &case.network;
        let groups = case.group_link_rates().map(|(nodes, [up, down])| {
            (nodes, LinkCapacity { up: up.bits_per_second, down: down.bits_per_second })
        });

        let zones = case.zones.len();
        let mut paths = Vec::new();
        for from in 0..zones {
            paths.push((0..zones).map(|to| case.network_between(from, to).rate.bits_per_second).collect());
        }

        Self {
            ip: network.ip,
            default_access: LinkCapacity {
                up: network.rate.bits_per_second,
                down: network.downlink_rate.bits_per_second,
            },
            groups: groups.collect(),
            zone_by_node: if zones > 0 { case.zone_of_nodes() } else { Vec::new() },
            paths,
        }
    }

    fn access(&self, node: NodeId) -> LinkCapacity {
        let group = self.groups.iter().find(|(nodes, _)| nodes.contains(node));
        group.map_or(self.default_access, |(_, access)| *access)
    }

    fn paths_from(&self, node: NodeId) -> &[Option<u64>] {
        self.zone_by_node.get(node.index()).map_or(&[], |&zone| &self.paths[usize::from(zone)])
    }

    /// The rate of a node's outgoing links together, or `None` if one of them is unlimited.
    fn total_uplink(&self, node: NodeId) -> Option<u64> {
        let paths = self.paths_from(node);
        let uses_access = paths.is_empty() || paths.contains(&None);
        let access = if uses_access { self.access(node).up? } else { 0 };
        Some(paths.iter().flatten().fold(access, |sum, &rate| sum.saturating_add(rate)))
    }

    /// How many seconds a node's busiest outgoing link was in use, or `None` if none has a limit.
    pub(crate) fn uplink(&self, node: NodeId, counters: &TrafficCounters) -> Option<f64> {
        let mut common_bytes = counters.wire_bytes(self.ip);
        let mut busy_seconds = Vec::new();
        for (zone, rate) in self.paths_from(node).iter().enumerate() {
            let Some(rate) = *rate else { continue };
            let bytes = counters.wire_bytes_to_zones.get(zone).copied().unwrap_or(0);
            common_bytes = common_bytes.saturating_sub(bytes);
            busy_seconds.push(seconds_on_link(bytes, rate));
        }

        busy_seconds.extend(self.access(node).up.map(|rate| seconds_on_link(common_bytes, rate)));
        busy_seconds.into_iter().reduce(f64::max)
    }

    pub(crate) fn downlink(&self, node: NodeId, counters: &TrafficCounters) -> Option<f64> {
        self.access(node).down.map(|rate| seconds_on_link(counters.wire_bytes_received, rate))
    }
}

fn seconds_on_link(bytes: u64, bits_per_second: u64) -> f64 {
    bytes as f64 * 8.0 / bits_per_second.max(1) as f64
}
