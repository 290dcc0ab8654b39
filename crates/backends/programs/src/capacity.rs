//! Estimates how many instances of a program fit on this machine.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use rumormill_harness::{Error, Resources, SPARE_DESCRIPTORS, describe_size};
use rumormill_metrics::BUSY_WARNING_FRACTION;
use rumormill_protocol::units;
use rumormill_scenario::Scenario;
use serde::Serialize;

use crate::{DESCRIPTORS_PER_NODE, NODES_MAX, ProgramFootprint};

/// How many nodes one resource can support.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ResourceCapacity {
    /// The name of the resource.
    pub resource: &'static str,
    /// The amount needed per node, with its unit.
    pub per_node: String,
    /// The amount available, with its unit.
    pub available: String,
    /// The number of nodes that fit.
    pub nodes: u64,
}

const fn nodes_by_descriptors(limit: u64) -> u64 {
    limit.saturating_sub(SPARE_DESCRIPTORS) / DESCRIPTORS_PER_NODE
}

/// Rejects a run that would exceed the file descriptor limit.
pub(crate) fn check(scenario: &Scenario, available: &Resources) -> Result<(), Error> {
    let nodes = scenario.total_nodes() as u64;
    let Some(limit) = available.descriptors.filter(|&limit| nodes_by_descriptors(limit) < nodes) else {
        return Ok(());
    };

    let needed = nodes * DESCRIPTORS_PER_NODE + SPARE_DESCRIPTORS;
    Err(Error::BadInput(format!(
        "{}, which needs {} file descriptors ({DESCRIPTORS_PER_NODE} per program plus \
         {SPARE_DESCRIPTORS}), but the limit is {}, so at most {} programs fit\n\
         hint: raise this shell's limit with `sudo prlimit --pid $$ --nofile={needed}:{needed}`\n\
         hint: `rumormill check --program NAME --nodes {nodes}` estimates memory and CPU needs",
        describe_size(scenario),
        units::count(needed),
        units::count(limit),
        units::count(nodes_by_descriptors(limit)),
    )))
}

/// Returns how many nodes with this footprint each resource can support.
pub fn capacities(footprint: &ProgramFootprint, available: &Resources) -> Vec<ResourceCapacity> {
    let mut capacities = Vec::new();
    if let Some(bytes) = available.memory_available_bytes {
        capacities.push(ResourceCapacity {
            resource: "memory",
            per_node: units::bytes(footprint.memory_bytes),
            available: units::bytes(bytes as f64),
            nodes: rounded(available.usable_memory_bytes() / footprint.memory_bytes),
        });
    }

    capacities.push(ResourceCapacity {
        resource: "cores",
        per_node: units::significant(footprint.large.cores / footprint.large.nodes as f64),
        available: available.cores.to_string(),
        nodes: rounded(footprint.max_nodes_for_cores(available.cores * BUSY_WARNING_FRACTION)),
    });

    if let Some(limit) = available.descriptors {
        capacities.push(ResourceCapacity {
            resource: "file descriptors",
            per_node: DESCRIPTORS_PER_NODE.to_string(),
            available: units::count(limit),
            nodes: nodes_by_descriptors(limit).min(NODES_MAX as u64),
        });
    }

    capacities
}

/// Caps an estimate at [`NODES_MAX`] and rounds it down to two significant digits.
fn rounded(nodes: f64) -> u64 {
    let nodes = nodes.min(NODES_MAX as f64) as u64;
    let step = 10u64.pow(nodes.checked_ilog10().unwrap_or(0).saturating_sub(1));
    nodes / step * step
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::builder;

    fn machine() -> Resources {
        Resources {
            descriptors: Some(20_000),
            memory_available_bytes: Some(20_000_000_000),
            cores: 2.0,
            ..Resources::default()
        }
    }

    #[test]
    fn the_capacity_error_suggests_a_node_count_that_fits() {
        let rejection = |nodes: usize| {
            let mut builder = builder("idle");
            builder.set(&format!("cluster.nodes={nodes}")).expect("a valid size");
            let failure = check(&builder.finish().expect("a valid scenario"), &machine()).err()?;
            assert!(matches!(failure, Error::BadInput(_)));
            Some(failure.to_string())
        };

        // (20,000 - 64) / 6
        assert_eq!(rejection(3_322), None);
        let error = rejection(20_000).expect("capacity should be exceeded");
        assert!(error.contains("20,000"), "{error}");
        assert!(error.contains("3,322"), "{error}");
        assert!(error.contains("--nofile=120064:120064"), "{error}");
    }

    #[test]
    fn the_scarcest_resource_limits_the_node_count() {
        let sample = |nodes: usize, per_node: f64| crate::CpuSample { nodes, cores: nodes as f64 * per_node };
        let least = |memory_bytes, per_node| {
            let capacities = capacities(
                &ProgramFootprint { memory_bytes, small: sample(4, per_node), large: sample(12, per_node) },
                &machine(),
            );
            let least = capacities.into_iter().min_by_key(|capacity| capacity.nodes).expect("a resource");
            (least.resource, least.nodes)
        };

        // 65% of 2 cores, and 90% of 20 GB.
        assert_eq!(least(10e6, 0.01), ("cores", 130));
        assert_eq!(least(1e9, 0.01), ("memory", 18));
        assert_eq!(least(1e3, 1e-5), ("file descriptors", 3_322));
    }
}
