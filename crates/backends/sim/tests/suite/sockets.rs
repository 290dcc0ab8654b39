//! Checks UDP and TCP byte counts against exact formulas.

use std::{sync::Arc, time::Duration};

use rumormill_alternatives::{Memberlist, MemberlistConfig, MemberlistSettings};
use rumormill_coordinator::{Action, Cluster};
use rumormill_net::{NetworkConfig, TrafficCounters};
use rumormill_protocol::{
    Command, Event, IpVersion, MessageCategory, NodeId, PoolConfig, Status, WarmBoot, make_nodes,
};
use rumormill_recorder::wire_bytes_by_category;
use rumormill_sim::{Template, Threads, address, cluster};

use crate::support::{Fidelity, Plan, act, assert_zone_bytes_add_up, event_hash, run_for, zones};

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
    let links = PoolConfig::default();
    let template = Template::new(1, make, address_book, links, Duration::ZERO, network.clone());

    let mut cluster = cluster(nodes, Threads::Exactly(shards), template);
    let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
    for node in 0..nodes {
        act(cluster.as_mut(), node, Action::Command(Command::WarmBoot(Arc::clone(&warm))));
    }
    cluster
}

fn sent(cluster: &mut dyn Cluster) -> TrafficCounters {
    cluster.sample_progress().expect("a simulation cannot fail").sent
}

fn lan() -> NetworkConfig {
    NetworkConfig { latency: Duration::from_millis(1), ..NetworkConfig::default() }
}

#[test]
fn a_datagram_costs_28_bytes_and_an_exchange_over_tcp_nine_segments() {
    for (ip, headers) in [(IpVersion::V4, 28), (IpVersion::V6, 48)] {
        let mut cluster = boot(10, 1, &NetworkConfig { ip, ..lan() });
        let events = run_for(cluster.as_mut(), 300.5);
        assert!(events.is_empty(), "{events:?}");
        let traffic_counters = sent(cluster.as_mut());

        let bytes = |category: MessageCategory| traffic_counters.compressed[category.index()];
        let messages = |category: MessageCategory| traffic_counters.messages[category.index()];

        // Each node sends a ping and an ack per second.
        let datagrams = messages(MessageCategory::Probe) + messages(MessageCategory::Ack);
        assert!(datagrams.abs_diff(2 * 10 * 300) <= 20, "{datagrams}");
        let udp_bytes = bytes(MessageCategory::Probe) + bytes(MessageCategory::Ack) + headers * datagrams;

        // Each node starts ten push/pulls in 300 s. Real Serf averages 9.1 segments for each on Linux.
        // The SYN and SYN-ACK carry extra options.
        let exchanges = traffic_counters.dials;
        assert_eq!((exchanges, messages(MessageCategory::Members)), (100, 200));
        let tcp_bytes = bytes(MessageCategory::Members) + exchanges * (9 * (headers + 24) + 2 * 8);
        assert_eq!(
            (traffic_counters.tcp_packets, traffic_counters.tcp_wire_bytes(ip)),
            (9 * exchanges, tcp_bytes)
        );

        assert_eq!(
            (traffic_counters.packets, traffic_counters.wire_bytes(ip)),
            (datagrams + 9 * exchanges, udp_bytes + tcp_bytes)
        );
        let by_category: i128 = wire_bytes_by_category(&traffic_counters, ip).map(|(_, bytes)| bytes).sum();
        assert_eq!(by_category, i128::from(traffic_counters.wire_bytes(ip)));
    }
}

#[test]
fn a_message_to_a_dead_node_counts_only_if_it_was_sent() {
    let mut cluster = boot(10, 1, &lan());
    (0..4).for_each(|node| act(cluster.as_mut(), node, Action::Crash));
    run_for(cluster.as_mut(), 60.0);
    let traffic_counters = sent(cluster.as_mut());
    assert!(traffic_counters.handshakes_failed > 0);
    // memberlist doesn't use QUIC, so no bytes may be attributed to it.
    let rest = wire_bytes_by_category(&traffic_counters, IpVersion::V4)
        .find(|&(category, _)| category == "quic-overhead");
    assert_eq!(rest, Some(("quic-overhead", 0)));
}

#[test]
fn loss_delays_tcp_without_false_positives() {
    let mut cluster = boot(50, 1, &NetworkConfig { loss: 0.05, ..lan() });
    let events = run_for(cluster.as_mut(), 120.0);
    assert!(!events.iter().any(|event| matches!(event.event, Event::DeclaredDead(_))));
    let traffic_counters = sent(cluster.as_mut());
    // Each of the 50 nodes starts a push/pull every 60 s, and nearly all of them succeed.
    let tables = traffic_counters.messages[MessageCategory::Members.index()];
    assert!(tables >= 2 * 100 - 4, "{tables}");
    assert_eq!(traffic_counters.handshakes_failed, 0, "{tables}");
}

/// Each sender has its own RNG, so per-node losses are binomial, with a variance of 90% of the mean.
#[test]
fn different_senders_lose_different_packets() {
    let mut cluster = boot(100, 1, &NetworkConfig { loss: 0.1, ..lan() });
    run_for(cluster.as_mut(), 100.0);
    let nodes = cluster.snapshot().expect("a simulation cannot fail").nodes;

    let lost: Vec<f64> = nodes.iter().map(|node| node.traffic_counters.lost_packets as f64).collect();
    let mean = lost.iter().sum::<f64>() / 100.0;
    let variance = lost.iter().map(|lost| (lost - mean).powi(2)).sum::<f64>() / 99.0;
    assert!((0.5..2.0).contains(&(variance / mean)), "a variance of {variance} and a mean of {mean}");
}

/// In memberlist's `aliveNode`, a member that left can return at a new address immediately, and a dead
/// one after `DeadNodeReclaimTime`. If that is 0, it must be reaped first, which takes over 30 s
/// (cortexproject/cortex#2130).
#[test]
fn a_pod_returns_at_its_new_address_when_the_others_accept_it() {
    let pod = NodeId(5);
    for (leaves, address_changes, reclaim_seconds, absence) in [
        (false, 0, 0, 0.0..4.0),
        (true, 1, 0, 0.0..4.0),
        (false, 1, 0, 30.0..100.0),
        (false, 1, 5, 5.0..60.0),
    ] {
        let dead_node_reclaim_time = Duration::from_secs(reclaim_seconds);
        let settings = MemberlistSettings { dead_node_reclaim_time, ..MemberlistSettings::default() };
        let mut cluster = boot_with(settings, 10, 1, &lan());
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        if leaves {
            act(cluster, 5, Action::Command(Command::Leave));
            run_for(cluster, 3.0);
        }
        act(cluster, 5, Action::Crash);
        run_for(cluster, 1.0);

        act(cluster, 5, Action::Restart { address_changes });
        let seeds = cluster.contacts()[..1].to_vec();
        act(cluster, 5, Action::Command(Command::Join { seeds }));
        let restarted = cluster.now();
        let events = run_for(cluster, 200.0);

        let times = |wanted| events.iter().filter(move |seen| seen.event == wanted).map(|seen| seen.at);
        let died = times(Event::DeclaredDead(pod)).min();
        let returned = times(Event::Alive(pod)).max().expect("the others know the new pod");
        let missing = (returned - died.unwrap_or(restarted)).as_secs_f64();
        assert!(absence.contains(&missing), "{leaves} {address_changes} {reclaim_seconds}: {missing} s");
        assert_eq!(died.is_some(), !leaves && address_changes > 0);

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
        let mut cluster = boot(60, shards, &NetworkConfig { zones: Some(zones(60)), ..lan() });
        run_for(cluster.as_mut(), 5.0);
        act(cluster.as_mut(), 7, Action::Crash);
        let put = Command::Put { request_id: 1, key: "key".into(), value: [1; 100].as_slice().into() };
        act(cluster.as_mut(), 8, Action::Command(put));
        run_for(cluster.as_mut(), 60.0);
        assert_zone_bytes_add_up(cluster.as_mut(), IpVersion::V4);
        event_hash(cluster.as_mut())
    };
    assert_eq!(hash(1), hash(3));
}

#[test]
fn the_packet_log_agrees_with_the_counters_of_each_transport() {
    let lossy = NetworkConfig { loss: 0.05, rate_bits_per_second: Some(1_000_000), ..lan() };
    for network in [lan(), lossy] {
        let plan = |fidelity| Plan { shards: 2, network: network.clone(), ..Plan::new(10, fidelity) };
        // At message fidelity, the counters include delayed ACKs that are due but not yet logged.
        let clusters = [
            (boot(10, 2, &network), 0.0),
            (plan(Fidelity::Quic).boot(), 0.0),
            (plan(Fidelity::Message).boot(), 0.05),
        ];

        for (mut cluster, tolerance) in clusters {
            cluster.packet_log().expect("a log").watch(&(0..10).map(NodeId).collect());
            // Packets that the boot has already queued aren't logged, so let them leave first.
            run_for(cluster.as_mut(), 1.0);
            run_until_links_are_idle(cluster.as_mut());
            take_logged_bytes(cluster.as_ref());
            let before = sent(cluster.as_mut());

            run_for(cluster.as_mut(), 40.0);
            run_until_links_are_idle(cluster.as_mut());
            let counted = sent(cluster.as_mut()).since(&before).wire_bytes(network.ip);
            let logged = take_logged_bytes(cluster.as_ref());
            assert!(logged.abs_diff(counted) as f64 <= tolerance * counted as f64, "{logged} of {counted}");
        }
    }
}

/// The log has whole packets, whereas the counters include those that are halfway out.
fn run_until_links_are_idle(cluster: &mut dyn Cluster) {
    loop {
        let before = sent(cluster);
        run_for(cluster, 0.000_1);
        if sent(cluster) == before {
            return;
        }
    }
}

fn take_logged_bytes(cluster: &dyn Cluster) -> u64 {
    let packets = cluster.packet_log().expect("a log").take_before(cluster.now());
    packets.iter().map(|packet| packet.wire_bytes).sum()
}
