//! Tests of the stepped clock.
//!
//! The stepped clock is a virtual clock that advances only when all nodes are idle.

use std::{net::UdpSocket, time::Duration};

use rumormill_coordinator::{Action, Cluster};
use rumormill_local::{LocalCluster, LocalSpec};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Clock;

use crate::{
    chatter::InputLog,
    support::{launch, launch_on, run_until, snapshot, spec, warm},
};

fn advance(cluster: &mut LocalCluster, time: Duration) {
    cluster.advance_to(cluster.now() + time).expect("the cluster runs");
}

#[test]
fn a_handshake_takes_exactly_one_round_trip() {
    for latency in [1, 333, 1_000, 20_500].map(Duration::from_micros) {
        let inputs = InputLog::default();
        let mut cluster =
            launch_on(Clock::Stepped, NetworkConfig { latency, ..NetworkConfig::default() }, 8, &inputs);
        warm(&mut cluster);
        advance(&mut cluster, 2 * latency - Duration::from_nanos(1));
        assert!(inputs.entries().is_empty(), "{latency:?}");
        advance(&mut cluster, Duration::from_nanos(1));
        assert!(!inputs.entries().is_empty(), "{latency:?}");
    }
}

#[test]
fn traffic_is_independent_of_thread_count_and_step_boundaries() {
    let network = NetworkConfig {
        latency: Duration::from_millis(2),
        jitter: Duration::from_millis(5),
        loss: 0.03,
        duplicate: 0.03,
        ..NetworkConfig::default()
    };

    let traffic = |shards, slice_ms| {
        let spec = LocalSpec { shards, ..spec(Clock::Stepped, network.clone(), 9, &InputLog::default()) };
        let mut cluster = LocalCluster::launch(spec).expect("every machine can run a few nodes");
        warm(&mut cluster);
        while cluster.now() < Time::ZERO + Duration::from_millis(700) {
            advance(&mut cluster, Duration::from_millis(slice_ms));
        }
        Vec::from_iter(snapshot(&mut cluster).nodes.into_iter().map(|node| node.traffic_counters))
    };

    let alone = traffic(1, 700);
    assert!(alone.iter().all(|sent| sent.packets > 50));
    assert_eq!(traffic(2, 7), alone);
    assert_eq!(traffic(4, 700), alone);
}

#[test]
fn stray_packets_are_counted_on_the_next_socket_read() {
    let mut cluster = launch(Clock::Stepped, 5, &InputLog::default());
    warm(&mut cluster);
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.send_to(&[0x40; 2_000], cluster.addresses()[0]).expect("loopback is available");
    run_until(&mut cluster, |cluster| {
        snapshot(cluster).nodes[0].traffic_counters.wire_bytes_received > 20_000
    });
    assert_eq!(snapshot(&mut cluster).nodes[0].traffic_counters.foreign_packets, 1);
    assert_eq!(snapshot(&mut cluster).kernel_drops, 0);
}

#[cfg_attr(not(target_os = "linux"), ignore = "requires /proc")]
#[test]
fn socket_buffer_overflows_count_as_drops() {
    let mut cluster = launch(Clock::Stepped, 5, &InputLog::default());
    warm(&mut cluster);
    advance(&mut cluster, Duration::from_millis(100));

    cluster.act(NodeId(0), Action::Pause).expect("the cluster runs");
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    for _ in 0..10_000 {
        socket.send_to(&[0], cluster.addresses()[0]).expect("loopback is available");
    }

    let before = snapshot(&mut cluster).kernel_drops;
    advance(&mut cluster, Duration::from_millis(100));
    let after = snapshot(&mut cluster).kernel_drops;
    assert!(after > before, "{before} and {after}");

    cluster.act(NodeId(0), Action::Resume).expect("the cluster runs");
    advance(&mut cluster, Duration::from_millis(100));
    assert_eq!(snapshot(&mut cluster).kernel_drops, after);
}
