//! Measures the resources that a program needs as a node.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{path::PathBuf, sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster, ClusterError, Interrupted, UsageMeter};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, NodeId, WarmBoot};

use crate::{
    cluster::{BOOT_TIMEOUT, ProgramCluster},
    machine::{CpuTicks, total_memory_bytes},
    recipe::Recipe,
    spec::{ProgramClusterSpec, RENO},
};

/// CPU usage is measured at two cluster sizes to see how it scales.
const NODES_SMALL: usize = 4;
const NODES_LARGE: usize = 12;
/// Time between the last join and the measurement.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Length of each measurement. The kernel counts CPU time in steps of 10 ms.
const MEASUREMENT_TIME: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The resources of an idle cluster of programs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProgramFootprint {
    /// Memory of one node in bytes.
    pub memory_bytes: f64,
    /// CPU usage of the smaller cluster.
    pub small: CpuSample,
    /// CPU usage of the larger cluster.
    pub large: CpuSample,
}

/// CPU usage of an idle cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CpuSample {
    /// The size of the cluster.
    pub nodes: usize,
    /// Cores used by all nodes together.
    pub cores: f64,
}

/// Starts a few instances of a program and measures their idle resource usage.
///
/// # Errors
/// Fails if the programs cannot run or the user interrupts the measurement.
pub fn measure_footprint(
    recipe: Recipe,
    logs: PathBuf,
    interrupted: Interrupted,
) -> Result<ProgramFootprint, ClusterError> {
    let mut cluster = ProgramCluster::launch(ProgramClusterSpec {
        recipe: Arc::new(recipe),
        nodes: NODES_LARGE,
        seed: 1,
        network: NetworkConfig::default(),
        congestion_control: RENO,
        logs,
        time_limit: 2 * BOOT_TIMEOUT,
        interrupted: interrupted.clone(),
    })?;

    let seeds = cluster.contacts()[..1].to_vec();
    let mut memory_bytes = 0.0;
    let mut small = CpuSample::default();
    let mut large = CpuSample::default();
    let mut started = 0;
    for (nodes, sample) in [(NODES_SMALL, &mut small), (NODES_LARGE, &mut large)] {
        for id in (started..nodes as u32).map(NodeId) {
            let command = match id {
                NodeId(0) => Command::WarmBoot(Arc::new(WarmBoot::new(seeds.clone(), Vec::new()))),
                _ => Command::Join { seeds: seeds.clone() },
            };
            cluster.act(id, Action::Command(command))?;
        }
        started = nodes as u32;

        cluster.query_members();
        let end = cluster.now() + BOOT_TIMEOUT;
        while !(cluster.are_ready(nodes) && cluster.has_full_membership()) {
            if cluster.now() >= end {
                let log = cluster.log_tail(NodeId(started - 1));
                return Err(ClusterError::Programs(format!(
                    "{nodes} nodes did not form a cluster within {} s; the last node's log ends \
                     with:\n{log}\n\
                     hint: test the recipe with `rumormill check --program RECIPE`",
                    BOOT_TIMEOUT.as_secs()
                )));
            }
            advance(&mut cluster, POLL_INTERVAL, &interrupted)?;
        }
        advance(&mut cluster, SETTLE_TIME, &interrupted)?;

        cluster.suspend_queries(true);
        let ticks_at_start = CpuTicks::now();
        let meter = UsageMeter::start();
        advance(&mut cluster, MEASUREMENT_TIME, &interrupted)?;
        let report = ticks_at_start.add_to(meter.stop());
        cluster.suspend_queries(false);

        memory_bytes = total_memory_bytes() as f64 / nodes as f64;
        *sample = CpuSample { nodes, cores: report.cpu_seconds / report.wall_seconds };
    }

    Ok(ProgramFootprint { memory_bytes, small, large })
}

/// Runs the cluster for this time, or until the user interrupts it.
pub(crate) fn advance(
    cluster: &mut ProgramCluster,
    time: Duration,
    interrupted: &Interrupted,
) -> Result<(), ClusterError> {
    let end = cluster.now() + time;
    while cluster.now() < end {
        if interrupted() {
            return Err(ClusterError::Interrupted);
        }
        cluster.advance_to(end.min(cluster.now() + POLL_INTERVAL))?;
    }
    Ok(())
}

impl ProgramFootprint {
    /// Returns how many idle nodes `cores` can support. The model has a linear term and a quadratic one,
    /// because every node processes membership updates about every other.
    pub fn max_nodes_for_cores(&self, cores: f64) -> f64 {
        let few = self.small.nodes as f64;
        let many = self.large.nodes as f64;
        // cores(n) = linear · n + square · n². Noise can make the square part negative.
        let square = ((self.large.cores / many - self.small.cores / few) / (many - few)).max(0.0);
        let linear = (self.large.cores / many - square * many).max(0.0);
        if square == 0.0 {
            return cores / linear;
        }
        ((linear * linear + 4.0 * square * cores).sqrt() - linear) / (2.0 * square)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quadratic_cpu_usage_limits_the_cluster_size() {
        let on_two_cores = |small, large| {
            let small = CpuSample { nodes: 4, cores: small };
            let large = CpuSample { nodes: 12, cores: large };
            ProgramFootprint { memory_bytes: 1.0, small, large }.max_nodes_for_cores(2.0).round()
        };
        // 1% of a core for each node.
        assert_eq!(on_two_cores(0.04, 0.12), 200.0);
        // 0.01% of a core for each pair of nodes: 141² pairs.
        assert_eq!(on_two_cores(0.0016, 0.0144), 141.0);
        assert_eq!(on_two_cores(0.05, 0.12), 200.0);
    }
}
