//! Measures the resources that a program needs as a node.

use std::{path::PathBuf, sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster, ClusterError, Interrupted, UsageMeter};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, NodeId, WarmBoot};

use crate::{
    cluster::{BOOT_MAX, ProgramCluster},
    machine::{ProgramTicks, total_memory_bytes},
    recipe::Recipe,
    spec::{RENO, Spec},
};

/// The sizes of the cluster at which the CPU time is measured. Two sizes show how it grows.
const NODES_SMALL: usize = 4;
const NODES_LARGE: usize = 12;
/// Time between the last join and the measurement.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Length of each measurement. The kernel counts CPU time in steps of 10 ms.
const MEASUREMENT_TIME: Duration = Duration::from_secs(10);

/// Interval at which a wait checks the cluster, and whether the user has interrupted it.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The resources of an idle cluster of programs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProgramFootprint {
    /// Memory of one node in bytes.
    pub memory_bytes: f64,
    /// The CPU time of a small cluster.
    pub small: CpuSample,
    /// The CPU time of a larger cluster.
    pub large: CpuSample,
}

/// The CPU time of an idle cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CpuSample {
    /// The size of the cluster.
    pub nodes: usize,
    /// The cores that all nodes together keep busy.
    pub cores: f64,
}

/// Starts a few nodes of a program, and measures what they need while nothing happens.
///
/// # Errors
/// If the programs cannot run, or if the user interrupts the measurement.
pub fn measure(
    recipe: Recipe,
    logs: PathBuf,
    interrupted: Interrupted,
) -> Result<ProgramFootprint, ClusterError> {
    let mut cluster = ProgramCluster::launch(Spec {
        recipe: Arc::new(recipe),
        nodes: NODES_LARGE,
        seed: 1,
        network: NetworkConfig::default(),
        congestion_control: RENO,
        logs,
        time_limit: 2 * BOOT_MAX,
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
                NodeId(0) => Command::Warm(Arc::new(WarmBoot::new(seeds.clone(), Vec::new()))),
                _ => Command::Join { seeds: seeds.clone() },
            };
            cluster.act(id, Action::Command(command))?;
        }
        started = nodes as u32;
        cluster.query_members();
        let end = cluster.now() + BOOT_MAX;
        while !(cluster.are_ready(nodes) && cluster.all_know_all()) {
            if cluster.now() >= end {
                let log = cluster.log_end(NodeId(started - 1));
                return Err(ClusterError::Programs(format!(
                    "{nodes} nodes did not form a cluster within {} s; try rumormill check RECIPE. \
                     The last lines of a log:\n{log}",
                    BOOT_MAX.as_secs()
                )));
            }
            advance(&mut cluster, POLL_INTERVAL, &interrupted)?;
        }
        advance(&mut cluster, SETTLE_TIME, &interrupted)?;
        cluster.stop_requests(true);
        let ticks_at_start = ProgramTicks::now();
        let meter = UsageMeter::start();
        advance(&mut cluster, MEASUREMENT_TIME, &interrupted)?;
        let report = ticks_at_start.add_to(meter.stop());
        cluster.stop_requests(false);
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
    /// The number of idle nodes that keep this many cores busy. One part of the CPU time grows with the number
    /// of nodes. The other part grows with its square, because each node handles news of all others.
    pub fn nodes_on(&self, cores: f64) -> f64 {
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
    fn cpu_time_that_grows_with_the_square_limits_large_clusters() {
        let on_two_cores = |small, large| {
            let small = CpuSample { nodes: 4, cores: small };
            let large = CpuSample { nodes: 12, cores: large };
            ProgramFootprint { memory_bytes: 1.0, small, large }.nodes_on(2.0).round()
        };
        // 1 % of a core for each node.
        assert_eq!(on_two_cores(0.04, 0.12), 200.0);
        // 0.01 % of a core for each pair of nodes: 141² pairs.
        assert_eq!(on_two_cores(0.0016, 0.0144), 141.0);
        assert_eq!(on_two_cores(0.05, 0.12), 200.0);
    }
}
