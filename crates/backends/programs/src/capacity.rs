//! How many nodes of a program fit on this machine.

use rumormill_harness::{Error, MEMORY_FRACTION, Resources, SPARE_DESCRIPTORS, describe_size};
use rumormill_metrics::BUSY_WARNING_FRACTION;
use rumormill_protocol::units;
use rumormill_scenario::Scenario;
use serde::Serialize;

use crate::{DESCRIPTORS_PER_NODE, NODES_MAX, ProgramFootprint};

/// One resource, and the number of nodes for which it is enough.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ResourceCapacity {
    /// The name of the resource.
    pub resource: &'static str,
    /// The need of one node, with its unit.
    pub each: String,
    /// The amount that the machine has, with its unit.
    pub available: String,
    /// The number of nodes that fit.
    pub nodes: u64,
}

/// The number of programs for which this process can open file descriptors.
const fn nodes_by_descriptors(limit: u64) -> u64 {
    limit.saturating_sub(SPARE_DESCRIPTORS) / DESCRIPTORS_PER_NODE
}

/// Refuses a run with more programs than this process can connect.
pub(crate) fn check(scenario: &Scenario, available: &Resources) -> Result<(), Error> {
    let nodes = scenario.total_nodes() as u64;
    let Some(limit) = available.descriptors.filter(|&limit| nodes_by_descriptors(limit) < nodes) else {
        return Ok(());
    };
    let needed = nodes * DESCRIPTORS_PER_NODE + SPARE_DESCRIPTORS;
    Err(Error::BadInput(format!(
        "{}, which takes {} file descriptors ({DESCRIPTORS_PER_NODE} per program and {SPARE_DESCRIPTORS} more), but a process \
         may open {}: at most {} programs fit; raise the limit of this shell with sudo prlimit --pid $$ \
         --nofile={needed}:{needed}, and see rumormill check --program for memory and cores",
        describe_size(scenario),
        units::count(needed),
        units::count(limit),
        units::count(nodes_by_descriptors(limit)),
    )))
}

/// Compares the measured need of a node with a machine, one entry per resource.
pub fn capacities(footprint: &ProgramFootprint, available: &Resources) -> Vec<ResourceCapacity> {
    let mut capacities = Vec::new();
    if let Some(bytes) = available.memory_available_bytes {
        let bytes = bytes as f64;
        capacities.push(ResourceCapacity {
            resource: "memory",
            each: units::bytes(footprint.memory_bytes),
            available: units::bytes(bytes),
            nodes: rounded(bytes * MEMORY_FRACTION / footprint.memory_bytes),
        });
    }

    capacities.push(ResourceCapacity {
        resource: "cores",
        each: units::significant(footprint.large.cores / footprint.large.nodes as f64),
        available: available.cores.to_string(),
        nodes: rounded(footprint.nodes_on(available.cores * BUSY_WARNING_FRACTION)),
    });
    if let Some(limit) = available.descriptors {
        capacities.push(ResourceCapacity {
            resource: "file descriptors",
            each: DESCRIPTORS_PER_NODE.to_string(),
            available: units::count(limit),
            nodes: nodes_by_descriptors(limit).min(NODES_MAX as u64),
        });
    }
    capacities
}

/// An estimate with two digits, and at most the number of addresses.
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
    fn too_many_programs_are_refused_with_the_number_that_fits() {
        let rejection = |nodes: usize| {
            let mut builder = builder("idle");
            builder.set(&format!("cluster.nodes={nodes}")).expect("a valid size");
            let failure = check(&builder.finish().expect("a valid scenario"), &machine()).err()?;
            assert!(matches!(failure, Error::BadInput(_)));
            Some(failure.to_string())
        };
        // (20,000 - 64) / 6
        assert_eq!(rejection(3_322), None);
        let sentence = rejection(20_000).expect("too many");
        assert!(sentence.contains("may open 20,000: at most 3,322 programs fit"), "{sentence}");
        assert!(sentence.contains("--nofile=120064:120064"), "{sentence}");
    }

    #[test]
    fn the_scarcest_resource_limits_the_number() {
        let sample = |nodes: usize, each: f64| crate::CpuSample { nodes, cores: nodes as f64 * each };
        let least = |memory_bytes, each| {
            let capacities = capacities(
                &ProgramFootprint { memory_bytes, small: sample(4, each), large: sample(12, each) },
                &machine(),
            );
            let least = capacities.into_iter().min_by_key(|room| room.nodes).expect("a resource");
            (least.resource, least.nodes)
        };
        // 65 % of 2 cores, and 90 % of 20 GB.
        assert_eq!(least(10e6, 0.01), ("cores", 130));
        assert_eq!(least(1e9, 0.01), ("memory", 18));
        assert_eq!(least(1e3, 1e-5), ("file descriptors", 3_322));
    }
}
