//! Helpers for simulating rumormill nodes at either fidelity.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Action, Cluster, NodeSnapshot, TimedEvent};
use rumormill_net::{NetworkConfig, Path, QuicTemplate, Zones, tls::null, transport};
use rumormill_node::{Config, Node, SharedCache, SyncStrategy};
use rumormill_protocol::{Command, IpVersion, NodeId, PoolConfig, WarmBoot, make_nodes};
use rumormill_sim::{Template, Threads, address, cluster, quic_cluster};

/// The level of detail of the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fidelity {
    Message,
    Quic,
}

/// The settings of a cluster.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) nodes: usize,
    pub(crate) seed: u64,
    pub(crate) shards: usize,
    pub(crate) compact: bool,
    pub(crate) fidelity: Fidelity,
    pub(crate) network: NetworkConfig,
    pub(crate) node: Config,
}

impl Plan {
    /// A network with a latency of 1 ms and no loss.
    pub(crate) fn new(nodes: usize, fidelity: Fidelity) -> Self {
        let network = NetworkConfig { latency: Duration::from_millis(1), ..NetworkConfig::default() };
        Self {
            nodes,
            seed: 1,
            shards: 1,
            compact: true,
            fidelity,
            network,
            node: Config::from(SyncStrategy::DELTA_TREE),
        }
    }

    /// Creates and warm-boots a cluster with empty state.
    pub(crate) fn boot(&self) -> Box<dyn Cluster> {
        let mut cluster = self.make();
        let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
        for node in 0..self.nodes {
            act(cluster.as_mut(), node, Action::Command(Command::WarmBoot(warm.clone())));
        }
        cluster
    }

    /// Creates a cluster whose nodes wait for commands.
    pub(crate) fn make(&self) -> Box<dyn Cluster> {
        let Self { nodes, seed, shards, network, .. } = self.clone();
        let shared_cache = self.compact.then(|| Arc::new(SharedCache::default()));
        let config = Arc::new(Config { shared_cache, ..self.node.clone() });
        let links = PoolConfig::default();
        let idle_timeout = Duration::from_secs(30);
        let transport = transport(idle_timeout, &links);
        let address_book = (0..nodes as u32).map(|number| address(network.ip, NodeId(number))).collect();
        let make = make_nodes::<Node>(config);
        let threads = Threads::Exactly(shards);

        match self.fidelity {
            Fidelity::Message => {
                cluster(nodes, threads, Template::new(seed, make, address_book, links, idle_timeout, network))
            }
            Fidelity::Quic => {
                let template = QuicTemplate {
                    seed,
                    make,
                    links,
                    transport,
                    epoch: Instant::now(),
                    endpoint: null::endpoint_config(),
                    credentials: Box::new(null::credentials),
                    identify: null::identify,
                    address_book,
                    is_exposed: false,
                };
                quic_cluster(nodes, threads, &network, template)
            }
        }
    }
}

pub(crate) fn act(cluster: &mut dyn Cluster, node: usize, action: Action) {
    cluster.act(NodeId(node as u32), action).expect("a simulation cannot fail");
}

/// Runs the cluster for this many seconds, and returns its events.
pub(crate) fn run_for(cluster: &mut dyn Cluster, seconds: f64) -> Vec<TimedEvent> {
    let until = cluster.now() + Duration::from_secs_f64(seconds);
    cluster.advance_to(until).expect("a simulation cannot fail");
    let mut events = Vec::new();
    cluster.drain_events(&mut |event| events.push(event));
    events.sort_by_key(|event: &TimedEvent| (event.at, event.node));
    events
}

/// Two zones. Every third node is in the second one. The path between the zones has a low rate and more loss.
pub(crate) fn zones(nodes: usize) -> Arc<Zones> {
    let near = Path {
        latency: Duration::from_millis(5),
        jitter: Duration::from_millis(8),
        loss: 0.02,
        rate_bits_per_second: None,
    };
    let far = Path {
        latency: Duration::from_millis(30),
        loss: 0.05,
        rate_bits_per_second: Some(10_000_000),
        ..near
    };
    let zone_of_nodes = (0..nodes).map(|node| u8::from(node % 3 == 0)).collect();
    Arc::new(Zones::new(zone_of_nodes, vec![vec![near, far], vec![far, near]]))
}

/// Asserts that each node's per-zone byte counts add up to its total.
pub(crate) fn assert_zone_bytes_add_up(cluster: &mut dyn Cluster, ip: IpVersion) {
    let mut to_zones = [0; 2];
    for NodeSnapshot { traffic_counters, .. } in cluster.snapshot().expect("a simulation cannot fail").nodes {
        assert_eq!(traffic_counters.wire_bytes_to_zones.iter().sum::<u64>(), traffic_counters.wire_bytes(ip));
        to_zones.iter_mut().zip(&traffic_counters.wire_bytes_to_zones).for_each(|(all, bytes)| *all += bytes);
    }
    assert!(to_zones.iter().all(|bytes| *bytes > 0));
}

pub(crate) fn event_hash(cluster: &mut dyn Cluster) -> String {
    cluster.snapshot().expect("a simulation cannot fail").event_hash.expect("simulated runs have a hash")
}

/// The default settings with this sync strategy.
pub(crate) fn with_sync(name: &str) -> Config {
    SyncStrategy::named(name).expect("a strategy").into()
}
