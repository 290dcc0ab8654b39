//! Compares the cost of UDP and TCP with exact formulas.

use std::{sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster};
use rumormill_metrics::wire_bytes_by_cause;
use rumormill_models::{Memberlist, MemberlistConfig, MemberlistSettings};
use rumormill_net::{NetworkConfig, TrafficCounters};
use rumormill_protocol::{
    Cause, Command, Event, IpVersion, LinkConfig, NodeId, Status, WarmBoot, make_nodes,
};
use rumormill_sim::{Template, Threads, address, cluster};

use crate::support::{act, bytes_to_all_zones_are_all_bytes, event_hash, live, zones};

fn boot(nodes: usize, shards: usize, network: &NetworkConfig) -> Box<dyn Cluster> {
    boot_with(MemberlistSettings::default(), nodes, shards, network)
}

fn boot_with(
    settings: MemberlistSettings,
    nodes: usize,
    shards: usize,
    network: &NetworkConfig,
) -> Box<dyn Cluster> {
    let address_book = (0..nodes as u32).map(|node| address(network.ip, NodeId(node))).collect();
    let make = make_nodes::<Memberlist>(MemberlistConfig::from(settings));
    let links = LinkConfig::default();
    let template = Template::new(1, make, address_book, links, Duration::ZERO, network.clone());
    let mut cluster = cluster(nodes, Threads::Exactly(shards), template);
    let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
    for node in 0..nodes {
        act(cluster.as_mut(), node, Action::Command(Command::Warm(Arc::clone(&warm))));
    }
    cluster
}

fn sent(cluster: &mut dyn Cluster) -> TrafficCounters {
    cluster.sample_progress().expect("a simulation cannot fail").sent
}

fn near() -> NetworkConfig {
    NetworkConfig { latency: Duration::from_millis(1), ..NetworkConfig::default() }
}

#[test]
fn a_datagram_costs_28_bytes_and_an_exchange_over_tcp_nine_segments() {
    for (ip, headers) in [(IpVersion::V4, 28), (IpVersion::V6, 48)] {
        let mut cluster = boot(10, 1, &NetworkConfig { ip, ..near() });
        let events = live(cluster.as_mut(), 300.5);
        assert!(events.is_empty(), "{events:?}");
        let traffic_counters = sent(cluster.as_mut());
        let bytes = |cause: Cause| traffic_counters.compressed[cause.index()];
        let messages = |cause: Cause| traffic_counters.messages[cause.index()];
        // Each node sends a ping and an ack per second.
        let datagrams = messages(Cause::Probe) + messages(Cause::Ack);
        assert!(datagrams.abs_diff(2 * 10 * 300) <= 20, "{datagrams}");
        let udp_bytes = bytes(Cause::Probe) + bytes(Cause::Ack) + headers * datagrams;
        // Each node makes ten push/pulls in 300 s. Serf's push/pulls take 9.1 segments on Linux. The first
        // segment of each end has additional options.
        let exchanges = traffic_counters.dials;
        assert_eq!((exchanges, messages(Cause::Members)), (100, 200));
        let tcp_bytes = bytes(Cause::Members) + exchanges * (9 * (headers + 24) + 2 * 8);
        assert_eq!(
            (traffic_counters.tcp_packets, traffic_counters.tcp_wire_bytes(ip)),
            (9 * exchanges, tcp_bytes)
        );
        assert_eq!(
            (traffic_counters.packets, traffic_counters.wire_bytes(ip)),
            (datagrams + 9 * exchanges, udp_bytes + tcp_bytes)
        );
        let by_cause: i128 = wire_bytes_by_cause(&traffic_counters, ip).map(|(_, bytes)| bytes).sum();
        assert_eq!(by_cause, i128::from(traffic_counters.wire_bytes(ip)));
    }
}

#[test]
fn a_message_to_a_dead_node_counts_only_if_it_was_sent() {
    let mut cluster = boot(10, 1, &near());
    (0..4).for_each(|node| act(cluster.as_mut(), node, Action::Crash));
    live(cluster.as_mut(), 60.0);
    let traffic_counters = sent(cluster.as_mut());
    assert!(traffic_counters.handshakes_failed > 0);
    // memberlist has no QUIC, so nothing is left for its overhead.
    let rest =
        wire_bytes_by_cause(&traffic_counters, IpVersion::V4).find(|&(cause, _)| cause == "quic-overhead");
    assert_eq!(rest, Some(("quic-overhead", 0)));
}

#[test]
fn loss_delays_tcp_without_false_positives() {
    let mut cluster = boot(50, 1, &NetworkConfig { loss: 0.05, ..near() });
    let events = live(cluster.as_mut(), 120.0);
    assert!(!events.iter().any(|event| matches!(event.event, Event::DeclaredDead(_))));
    let traffic_counters = sent(cluster.as_mut());
    // Each of 50 nodes exchanges its table once in 60 s, and nearly all exchanges succeed.
    let tables = traffic_counters.messages[Cause::Members.index()];
    assert!(tables >= 2 * 100 - 4 && traffic_counters.handshakes_failed == 0, "{tables}");
}

/// Each sender has its own random numbers. So the number of lost packets
/// has a binomial distribution over the nodes, and its variance is 90 % of the mean.
#[test]
fn different_senders_lose_different_packets() {
    let mut cluster = boot(100, 1, &NetworkConfig { loss: 0.1, ..near() });
    live(cluster.as_mut(), 100.0);
    let nodes = cluster.snapshot().expect("a simulation cannot fail").nodes;
    let lost: Vec<f64> = nodes.iter().map(|node| node.traffic_counters.lost_packets as f64).collect();
    let mean = lost.iter().sum::<f64>() / 100.0;
    let variance = lost.iter().map(|lost| (lost - mean).powi(2)).sum::<f64>() / 99.0;
    assert!((0.5..2.0).contains(&(variance / mean)), "a variance of {variance} and a mean of {mean}");
}

/// `aliveNode` in memberlist's state.go: a member that has left can return at a new address immediately, and a dead one after
/// `DeadNodeReclaimTime`. With 0, the others must first forget it, which takes more than 30 s (cortexproject/cortex#2130).
#[test]
fn a_pod_returns_at_its_new_address_when_the_others_accept_it() {
    let pod = NodeId(5);
    for (leaves, moves, reclaim_seconds, absence) in [
        (false, 0, 0, 0.0..4.0),
        (true, 1, 0, 0.0..4.0),
        (false, 1, 0, 30.0..100.0),
        (false, 1, 5, 5.0..60.0),
    ] {
        let dead_node_reclaim_time = Duration::from_secs(reclaim_seconds);
        let settings = MemberlistSettings { dead_node_reclaim_time, ..MemberlistSettings::default() };
        let mut cluster = boot_with(settings, 10, 1, &near());
        let cluster = cluster.as_mut();
        live(cluster, 3.0);
        if leaves {
            act(cluster, 5, Action::Command(Command::Leave));
            live(cluster, 3.0);
        }
        act(cluster, 5, Action::Crash);
        live(cluster, 1.0);
        act(cluster, 5, Action::Restart { moves });
        let seeds = cluster.contacts()[..1].to_vec();
        act(cluster, 5, Action::Command(Command::Join { seeds }));
        let restarted = cluster.now();
        let events = live(cluster, 200.0);
        let times = |wanted| events.iter().filter(move |seen| seen.event == wanted).map(|seen| seen.at);
        let died = times(Event::DeclaredDead(pod)).min();
        let returned = times(Event::Alive(pod)).max().expect("the others know the new pod");
        let missing = (returned - died.unwrap_or(restarted)).as_secs_f64();
        assert!(absence.contains(&missing), "{leaves} {moves} {reclaim_seconds}: {missing} s");
        assert_eq!(died.is_some(), !leaves && moves > 0);
        let seen = cluster.inspect(&[pod], &[]).expect("a simulation cannot fail");
        assert!(
            seen.iter().all(|view| (view.statuses[0], view.generations[0]) == (Status::Alive, 1)),
            "{seen:?}"
        );
    }
}

#[test]
fn the_run_does_not_depend_on_the_number_of_shards() {
    let hash = |shards| {
        let mut cluster = boot(60, shards, &NetworkConfig { zones: Some(zones(60)), ..near() });
        live(cluster.as_mut(), 5.0);
        act(cluster.as_mut(), 7, Action::Crash);
        let put = Command::Put { number: 1, key: "key".into(), value: [1; 100].as_slice().into() };
        act(cluster.as_mut(), 8, Action::Command(put));
        live(cluster.as_mut(), 60.0);
        bytes_to_all_zones_are_all_bytes(cluster.as_mut(), IpVersion::V4);
        event_hash(cluster.as_mut())
    };
    assert_eq!(hash(1), hash(3));
}
