//! Compares the cost and the times of permanent TCP connections with exact formulas.

use std::{sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster};
use rumormill_metrics::wire_bytes_by_cause;
use rumormill_models::{Gossipsub, GossipsubConfig, GossipsubSettings};
use rumormill_net::{Access, Impairment, NetworkConfig, TrafficCounters};
use rumormill_protocol::{
    Cause, Command, Event, IpVersion, LinkConfig, NodeId, Topics, WarmBoot, make_nodes,
};
use rumormill_sim::{Template, Threads, address, cluster};

use crate::support::{act, bytes_to_all_zones_are_all_bytes, event_hash, live, zones};

fn boot(nodes: usize, shards: usize, network: &NetworkConfig) -> Box<dyn Cluster> {
    let settings = GossipsubSettings { connection_timeout: Duration::from_secs(60), ..Default::default() };
    boot_with(settings, nodes, shards, network)
}

fn boot_with(
    settings: GossipsubSettings,
    nodes: usize,
    shards: usize,
    network: &NetworkConfig,
) -> Box<dyn Cluster> {
    let book = (0..nodes as u32).map(|node| address(network.ip, NodeId(node))).collect();
    let config = GossipsubConfig { settings, connections: 10, topics: Topics::ONE };
    let make = make_nodes::<Gossipsub>(config);
    let links = LinkConfig::default();
    let template = Template::new(1, make, book, links, Duration::ZERO, network.clone());
    let mut cluster = cluster(nodes, Threads::Exactly(shards), template);
    let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
    for node in 0..nodes {
        act(cluster.as_mut(), node, Action::Command(Command::Warm(Arc::clone(&warm))));
    }
    cluster
}

fn sent(cluster: &mut dyn Cluster) -> TrafficCounters {
    cluster.look().expect("a simulation cannot fail").sent
}

fn put(cluster: &mut dyn Cluster, node: usize, bytes: usize) {
    act(
        cluster,
        node,
        Action::Command(Command::Put { number: 1, key: "block".into(), value: vec![0; bytes].into() }),
    );
}

/// A latency of 50 ms.
fn far() -> NetworkConfig {
    NetworkConfig { latency: Duration::from_millis(50), ..NetworkConfig::default() }
}

/// How long a message between two nodes takes, after a long pause.
fn latency_ms(bytes: usize) -> u128 {
    let mut cluster = boot(2, 1, &far());
    live(cluster.as_mut(), 60.0);
    let written = cluster.now();
    put(cluster.as_mut(), 0, bytes);
    let events = live(cluster.as_mut(), 10.0);
    let received = events.iter().find(|event| matches!(event.event, Event::Received(_)));
    received.expect("the message arrives").at.since(written).as_millis()
}

/// 14,280 bytes fit into the first 10 segments, and three times as much into 30.
#[test]
fn a_long_message_waits_for_the_congestion_window() {
    assert_eq!([1_000, 14_000, 15_000, 42_000, 43_500].map(latency_ms), [50, 50, 150, 150, 250]);
}

/// When each node receives a message of node 0, in milliseconds after the write.
fn arrivals_ms(nodes: usize, bytes: usize, network: &NetworkConfig) -> Vec<u64> {
    let mut cluster = boot(nodes, 1, network);
    live(cluster.as_mut(), 60.0);
    let written = cluster.now();
    put(cluster.as_mut(), 0, bytes);
    let mut arrivals = Vec::new();
    for event in live(cluster.as_mut(), 20.0) {
        if matches!(event.event, Event::Received(_)) {
            arrivals.push(event.at.since(written).as_millis() as u64);
        }
    }
    arrivals
}

/// Five copies of 100 kB need 2,079 ms at 2 Mbit/s, with headers of 4 %. They take turns, and arrive after 50 ms.
#[test]
fn all_connections_share_the_uplink() {
    let network = NetworkConfig { rate_bits_per_second: Some(2_000_000), ..far() };
    let arrivals = arrivals_ms(6, 100_000, &network);
    assert_eq!(arrivals.len(), 5);
    let first = arrivals[0];
    let last = arrivals[4];
    assert!((2_110..2_150).contains(&last) && first > last / 2, "{arrivals:?}");
}

/// 14 kB need 116 ms at 1 Mbit/s, with the headers of 10 packets.
#[test]
fn a_message_waits_for_the_downlink_of_its_receiver() {
    let slow = Access { up: None, down: Some(1_000_000) };
    let groups = vec![([NodeId(1)].into_iter().collect(), slow)];
    let mut arrivals = arrivals_ms(3, 14_000, &NetworkConfig { groups, ..far() });
    arrivals.sort_unstable();
    assert_eq!(arrivals, [50, 166]);
}

#[test]
fn a_quiet_cluster_sends_nothing() {
    let mut cluster = boot(50, 1, &far());
    live(cluster.as_mut(), 20.0);
    let before = sent(cluster.as_mut()).wire_bytes(IpVersion::V4);
    live(cluster.as_mut(), 600.0);
    assert_eq!(sent(cluster.as_mut()).wire_bytes(IpVersion::V4), before);
}

#[test]
fn the_causes_add_up_to_all_bytes() {
    let mut cluster = boot(30, 1, &NetworkConfig { loss: 0.02, ..far() });
    live(cluster.as_mut(), 20.0);
    (0..20).for_each(|node| put(cluster.as_mut(), node, 1_000 * node + 100));
    live(cluster.as_mut(), 20.0);
    let traffic_counters = sent(cluster.as_mut());
    let by_cause: i128 = wire_bytes_by_cause(&traffic_counters, IpVersion::V4).map(|(_, bytes)| bytes).sum();
    assert_eq!(by_cause, i128::from(traffic_counters.wire_bytes(IpVersion::V4)));
    assert_eq!(
        (traffic_counters.tcp_packets, traffic_counters.tcp_bytes),
        (traffic_counters.packets, traffic_counters.quic_bytes)
    );
    let rest =
        wire_bytes_by_cause(&traffic_counters, IpVersion::V4).find(|&(cause, _)| cause == "quic-overhead");
    assert_eq!(rest, Some(("quic-overhead", 0)));
    assert!(traffic_counters.messages[Cause::Delta.index()] >= 20 * 29);
}

/// At 1 Mbit/s, a message of 62,500 bytes takes half a second.
/// The connection takes 256 KiB immediately, which are 5 messages.
/// With the defaults of rust-libp2p, the others leave the queue within 5 s or never.
#[test]
fn messages_in_the_queue_expire() {
    let arrived = |publish_queue_duration| {
        let settings = GossipsubSettings { publish_queue_duration, ..Default::default() };
        let slow = NetworkConfig { rate_bits_per_second: Some(1_000_000), ..far() };
        let mut cluster = boot_with(settings, 2, 1, &slow);
        live(cluster.as_mut(), 60.0);
        (0..30).for_each(|_| put(cluster.as_mut(), 0, 62_500));
        let events = live(cluster.as_mut(), 60.0);
        events.iter().filter(|event| matches!(event.event, Event::Received(_))).count()
    };
    assert_eq!(arrived(Duration::ZERO), 30);
    let few = arrived(Duration::from_secs(5));
    assert!((13..=16).contains(&few), "{few}");
}

/// A connection survives a partition of 30 s, and delivers what waited. It does not survive the crash of the peer.
#[test]
fn connections_outlast_a_short_partition_and_end_after_a_crash() {
    let mut cluster = boot(2, 1, &far());
    live(cluster.as_mut(), 60.0);
    let links =
        |cluster: &mut dyn Cluster| cluster.look().expect("a simulation cannot fail").nodes[0].links_up;
    let impairment = Impairment { loss: 1.0, ..Impairment::default() };
    (0..2).for_each(|node| {
        act(cluster.as_mut(), node, Action::Impair { fault: 1, impairment: impairment.clone() });
    });
    put(cluster.as_mut(), 0, 100);
    live(cluster.as_mut(), 30.0);
    (0..2).for_each(|node| act(cluster.as_mut(), node, Action::Repair { fault: 1 }));
    let events = live(cluster.as_mut(), 40.0);
    assert!(events.iter().any(|event| matches!(event.event, Event::Received(_))), "{events:?}");
    assert_eq!(links(cluster.as_mut()), 1);
    act(cluster.as_mut(), 1, Action::Crash);
    live(cluster.as_mut(), 20.0);
    put(cluster.as_mut(), 0, 100);
    live(cluster.as_mut(), 59.0);
    assert_eq!(links(cluster.as_mut()), 1);
    live(cluster.as_mut(), 2.0);
    assert_eq!(links(cluster.as_mut()), 0);
}

/// A busy connection ends as well, because TCP gives up. Then the nodes dial each other again.
#[test]
fn a_busy_connection_ends_in_a_long_partition_and_returns() {
    let mut cluster = boot(2, 1, &far());
    live(cluster.as_mut(), 20.0);
    let links =
        |cluster: &mut dyn Cluster| cluster.look().expect("a simulation cannot fail").nodes[0].links_up;
    let impairment = Impairment { loss: 1.0, ..Impairment::default() };
    for second in 0..180 {
        match second {
            10 => (0..2).for_each(|node| {
                act(cluster.as_mut(), node, Action::Impair { fault: 1, impairment: impairment.clone() });
            }),
            90 => {
                assert_eq!(links(cluster.as_mut()), 0);
                (0..2).for_each(|node| act(cluster.as_mut(), node, Action::Repair { fault: 1 }));
            }
            _ => {}
        }
        put(cluster.as_mut(), 0, 100);
        live(cluster.as_mut(), 1.0);
    }
    assert_eq!(links(cluster.as_mut()), 1);
}

#[test]
fn the_run_does_not_depend_on_the_number_of_shards() {
    let hash = |shards| {
        let mut cluster = boot(60, shards, &NetworkConfig { zones: Some(zones(60)), ..far() });
        live(cluster.as_mut(), 5.0);
        act(cluster.as_mut(), 7, Action::Crash);
        put(cluster.as_mut(), 8, 20_000);
        live(cluster.as_mut(), 60.0);
        bytes_to_all_zones_are_all_bytes(cluster.as_mut(), IpVersion::V4);
        event_hash(cluster.as_mut())
    };
    assert_eq!(hash(1), hash(3));
}
