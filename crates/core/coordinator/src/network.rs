//! Builds the network model's configuration from a scenario.

use std::sync::Arc;

use rumormill_net::{LinkCapacity, NetworkConfig, Path, Zones};
use rumormill_scenario::{Case, NetworkPath, NetworkSettings};

/// Returns the network model configuration for `scenario`.
pub fn network(case: &Case) -> NetworkConfig {
    let &NetworkSettings {
        ip,
        latency,
        jitter,
        loss,
        loss_burst,
        rate,
        downlink_rate: down,
        reorder,
        duplicate,
        ..
    } = &case.network;

    let zones = case.zones.len();
    let mut paths = Vec::new();
    for from in 0..zones {
        paths.push((0..zones).map(|to| path(case, from, to)).collect());
    }
    let zones = (zones > 0).then(|| Arc::new(Zones::new(case.zone_of_nodes(), paths)));

    let groups = case.group_link_rates().map(|(nodes, [up, down])| {
        (nodes, LinkCapacity { up: up.bits_per_second, down: down.bits_per_second })
    });

    NetworkConfig {
        ip,
        latency,
        jitter,
        loss,
        loss_burst,
        rate_bits_per_second: rate.bits_per_second,
        down_bits_per_second: down.bits_per_second,
        cpu_per_packet: case.cluster.cpu_per_packet,
        groups: groups.collect(),
        reorder,
        duplicate,
        zones,
    }
}

/// The network between two zones.
fn path(case: &Case, from: usize, to: usize) -> Path {
    let NetworkPath { latency, jitter, loss, rate } = case.network_between(from, to);
    Path { latency, jitter, loss, rate_bits_per_second: rate.bits_per_second }
}
