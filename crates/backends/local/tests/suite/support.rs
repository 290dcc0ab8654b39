//! Helpers for clusters of nodes with the test protocol.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Action, Cluster, CounterSnapshot};
use rumormill_local::{LocalCluster, LocalSpec};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, NodeId, WarmBoot, make_nodes};
use rumormill_scenario::Clock;

use crate::chatter::{HeartbeatProtocol, Input, InputLog};

/// Both clocks, for testing code paths that differ between them.
pub(crate) const CLOCKS: [Clock; 2] = [Clock::Real, Clock::Stepped];

/// Launches nodes on two threads, with the clock's default latency.
pub(crate) fn launch(clock: Clock, nodes: usize, inputs: &InputLog) -> LocalCluster {
    let latency = Duration::from_millis((clock == Clock::Stepped).into());
    launch_on(clock, NetworkConfig { latency, ..NetworkConfig::default() }, nodes, inputs)
}

pub(crate) fn launch_on(
    clock: Clock,
    network: NetworkConfig,
    nodes: usize,
    inputs: &InputLog,
) -> LocalCluster {
    LocalCluster::launch(spec(clock, network, nodes, inputs)).expect("every machine can run a few nodes")
}

pub(crate) fn spec(clock: Clock, network: NetworkConfig, nodes: usize, inputs: &InputLog) -> LocalSpec {
    let idle_timeout = Duration::from_secs(2);
    LocalSpec {
        clock,
        shards: 2,
        idle_timeout,
        network,
        ..LocalSpec::new(nodes, 1, make_nodes::<HeartbeatProtocol>(inputs.clone()))
    }
}

pub(crate) fn command_all(cluster: &mut LocalCluster, command: &Command) {
    for node in 0..cluster.nodes() as u32 {
        cluster.act(NodeId(node), Action::Command(command.clone())).expect("the cluster runs");
    }
}

pub(crate) fn warm(cluster: &mut LocalCluster) {
    let boot = WarmBoot::new(cluster.contacts(), Vec::new());
    command_all(cluster, &Command::WarmBoot(Arc::new(boot)));
}

pub(crate) fn snapshot(cluster: &mut LocalCluster) -> CounterSnapshot {
    cluster.snapshot().expect("the cluster runs")
}

/// Runs the cluster until `done`. Fails after 60 s.
pub(crate) fn run_until(cluster: &mut LocalCluster, mut done: impl FnMut(&mut LocalCluster) -> bool) {
    let begun = Instant::now();
    while !done(cluster) {
        assert!(begun.elapsed() < Duration::from_secs(60), "the condition was not met");
        cluster.advance_to(cluster.now() + Duration::from_millis(20)).expect("the cluster runs");
    }
}

pub(crate) fn is_heartbeat(input: &Input) -> bool {
    matches!(input, Input::Heartbeat(_))
}
