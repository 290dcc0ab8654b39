//! Real TLS and null encryption must produce the same packets, regardless of shard count.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Action, Cluster, CounterSnapshot};
use rumormill_net::{
    NetworkConfig, QuicTemplate,
    tls::null,
    tls::real::{self, Authority},
    transport,
};
use rumormill_node::Node;
use rumormill_protocol::{Command, Key, NodeId, PoolConfig, WarmBoot, make_nodes};
use rumormill_sim::{Threads, address, quic_cluster};

const NODES: usize = 40;
const SEED_NODES: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Crypto {
    Null,
    Real,
}

fn cluster(crypto: Crypto, seed: u64, shards: usize, loss: f64) -> Box<dyn Cluster> {
    let latency = Duration::from_millis(20);
    let jitter = Duration::from_millis(10);
    let network = NetworkConfig { latency, jitter, loss, ..NetworkConfig::default() };
    let authority =
        Authority::from_key(&real::ClusterKey([seed as u8; 32])).expect("TLS setup should succeed");

    let template = QuicTemplate {
        seed,
        make: make_nodes::<Node>(Arc::default()),
        links: PoolConfig::default(),
        transport: transport(Duration::from_secs(30), &PoolConfig::default()),
        epoch: Instant::now(),
        endpoint: match crypto {
            Crypto::Null => null::endpoint_config(),
            Crypto::Real => authority.endpoint_config(NodeId(0)),
        },
        credentials: match crypto {
            Crypto::Null => Box::new(null::credentials),
            Crypto::Real => {
                Box::new(move |node| authority.credentials(node).expect("TLS setup should succeed"))
            }
        },
        identify: match crypto {
            Crypto::Null => null::identify,
            Crypto::Real => real::identify,
        },
        address_book: (0..NODES as u32).map(|number| address(network.ip, NodeId(number))).collect(),
        is_exposed: false,
    };
    quic_cluster(NODES, Threads::Exactly(shards), &network, template)
}

/// Runs a cluster for 20 s, with boot, joins, writes, crashes and a restart.
fn run(crypto: Crypto, seed: u64, shards: usize, loss: f64) -> CounterSnapshot {
    let cluster = &mut *cluster(crypto, seed, shards, loss);
    let warm = Arc::new(WarmBoot::new(cluster.contacts()[..NODES - 1].to_vec(), Vec::new()));
    for node in 0..NODES - 1 {
        act(cluster, node, Action::Command(Command::WarmBoot(warm.clone())));
    }

    let seeds = cluster.contacts()[..SEED_NODES].to_vec();
    advance(cluster, 2);
    act(cluster, NODES - 1, Action::Command(Command::Join { seeds: seeds.clone() }));
    for (node, value) in (0..NODES).step_by(5).zip(1..) {
        let put = Command::Put { request_id: 1, key: Key::from("key"), value: vec![value; 300].into() };
        act(cluster, node, Action::Command(put));
        advance(cluster, 1);
    }

    act(cluster, 7, Action::Crash);
    act(cluster, 8, Action::Pause);
    // The restart follows immediately, so that packets for the previous generation reach the new one.
    act(cluster, 9, Action::Restart { address_changes: 0 });
    act(cluster, 9, Action::Command(Command::Join { seeds: seeds.clone() }));
    advance(cluster, 3);

    act(cluster, 8, Action::Resume);
    act(cluster, 7, Action::Restart { address_changes: 0 });
    act(cluster, 7, Action::Command(Command::Join { seeds }));
    advance(cluster, 5);
    cluster.snapshot().expect("a simulation cannot fail")
}

fn act(cluster: &mut dyn Cluster, node: usize, action: Action) {
    cluster.act(NodeId(node as u32), action).expect("a simulation cannot fail");
}

fn advance(cluster: &mut dyn Cluster, seconds: u64) {
    let until = cluster.now() + Duration::from_secs(seconds);
    cluster.advance_to(until).expect("a simulation cannot fail");
}

/// The hashes of all packets and of all events.
fn hashes(snapshot: &CounterSnapshot) -> (&str, &str) {
    let hash = |hash: &'static str| move || panic!("no {hash} hash");
    let packets = snapshot.packet_hash.as_deref().unwrap_or_else(hash("packet"));
    (packets, snapshot.event_hash.as_deref().unwrap_or_else(hash("event")))
}

#[test]
fn packets_are_the_same_with_and_without_tls_on_any_number_of_shards() {
    for (seed, loss) in [(1, 0.01), (2, 0.05)] {
        let real = run(Crypto::Real, seed, 1, loss);
        let links: usize = real.nodes.iter().map(|node| node.open_connections).sum();
        assert!(links > 4 * NODES, "the cluster must have booted: {links} connection endpoints");
        for (crypto, shards) in [(Crypto::Null, 1), (Crypto::Null, 2), (Crypto::Null, 3), (Crypto::Real, 2)] {
            let other = run(crypto, seed, shards, loss);
            assert_eq!(hashes(&other), hashes(&real), "{crypto:?}, seed {seed}, {shards} shards");
        }
    }
}

#[test]
fn different_seeds_give_different_runs() {
    let first = run(Crypto::Null, 1, 1, 0.01);
    let second = run(Crypto::Null, 2, 1, 0.01);
    assert_ne!(hashes(&first).0, hashes(&second).0);
}
