//! Tests of faults and network models with real nodes. They must pass regardless of machine speed.

use std::{
    io::{self, Write},
    net::UdpSocket,
    sync::Arc,
    time::Duration,
};

use rumormill_coordinator::{Action, ClockRate, Cluster, Impairment};
use rumormill_local::LocalCluster;
use rumormill_net::{NetworkConfig, TrafficCounters};
use rumormill_protocol::{Command, ConnectionEvent, IpVersion, NodeId, WarmBoot};
use rumormill_scenario::Clock;

use crate::{
    chatter::{Heartbeat, Input, InputLog, NEIGHBORS},
    support::{CLOCKS, command_all, is_heartbeat, launch, launch_on, run_until, snapshot, warm},
};

const ZERO: NodeId = NodeId(0);

fn act(cluster: &mut LocalCluster, node: NodeId, action: Action) {
    cluster.act(node, action).expect("the cluster runs");
}

fn warm_again(cluster: &mut LocalCluster, node: NodeId) {
    let boot = WarmBoot::new(cluster.contacts(), Vec::new());
    act(cluster, node, Action::Command(Command::WarmBoot(Arc::new(boot))));
}

fn advance(cluster: &mut LocalCluster, duration: Duration) {
    cluster.advance_to(cluster.now() + duration).expect("the cluster runs");
}

fn traffic_counters(cluster: &mut LocalCluster, node: NodeId) -> TrafficCounters {
    snapshot(cluster).nodes[node.index()].traffic_counters.clone()
}

/// Counts the heartbeats that node `at` received from one generation of node `from`.
fn heartbeats(inputs: &InputLog, at: u32, from: u32, generation: u8) -> usize {
    inputs.count(at, from, |input| *input == Input::Heartbeat(Heartbeat(vec![generation; 100])))
}

/// Launches a cluster and runs it until node 0's neighbors have heard from it.
fn connected_cluster(clock: Clock, nodes: usize, inputs: &InputLog) -> LocalCluster {
    let mut cluster = launch(clock, nodes, inputs);
    warm(&mut cluster);
    run_until(&mut cluster, |_| (1..=NEIGHBORS).all(|neighbor| inputs.count(neighbor, 0, is_heartbeat) > 2));
    cluster
}

#[test]
fn a_restarted_node_has_no_state_but_keeps_its_traffic_counters() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let mut cluster = connected_cluster(clock, 5, &inputs);
        let mut before = traffic_counters(&mut cluster, ZERO);

        for (generation, crash_first) in [(1, false), (2, true)] {
            if crash_first {
                act(&mut cluster, ZERO, Action::Crash);
                assert!(snapshot(&mut cluster).nodes[0].crashed);
            }
            act(&mut cluster, ZERO, Action::Restart { address_changes: 0 });
            let restarted = snapshot(&mut cluster).nodes[0].clone();
            assert!(!restarted.crashed);
            assert_eq!(restarted.alive, 1, "a restarted node knows only itself");
            assert!(
                (1..5).all(|peer| heartbeats(&inputs, peer, 0, generation) == 0),
                "a restarted node is idle"
            );

            warm_again(&mut cluster, ZERO);
            run_until(&mut cluster, |_| {
                (1..=NEIGHBORS).all(|neighbor| heartbeats(&inputs, neighbor, 0, generation) > 2)
            });
            let after = traffic_counters(&mut cluster, ZERO);
            assert!(after.dials >= before.dials + u64::from(NEIGHBORS));
            before = after;

            for neighbor in 1..=NEIGHBORS {
                assert_eq!(
                    link_transitions(&inputs, neighbor, generation),
                    (1, 1),
                    "neighbor {neighbor}, generation {generation}"
                );
            }
            let views = cluster.inspect(&[ZERO, NodeId(4)], &[ZERO]).expect("the cluster runs");
            assert_eq!(views[1].generations, [u32::from(generation), 0]);
        }
    }
}

/// Returns whether the link went down between two generations' heartbeats, and whether it then came up again,
/// each as 0 or 1.
fn link_transitions(inputs: &InputLog, at: u32, generation: u8) -> (usize, usize) {
    let entries = inputs.entries();
    let received: Vec<_> = entries
        .iter()
        .filter(|entry| entry.at == NodeId(at) && entry.from == ZERO)
        .map(|entry| &entry.input)
        .collect();

    let heartbeat = |generation: u8| Input::Heartbeat(Heartbeat(vec![generation; 100]));
    let last = received
        .iter()
        .rposition(|input| **input == heartbeat(generation - 1))
        .expect("the heartbeat was received");
    let first = received
        .iter()
        .position(|input| **input == heartbeat(generation))
        .expect("the heartbeat was received");

    let between = &received[last..first];
    let down = between.iter().position(|input| **input == Input::Link(ConnectionEvent::Down));
    let up = between.iter().rposition(|input| **input == Input::Link(ConnectionEvent::Up));
    (usize::from(down.is_some()), usize::from(up > down))
}

#[test]
fn a_paused_node_handles_waiting_packets_afterwards() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let mut cluster = connected_cluster(clock, 5, &inputs);
        run_until(&mut cluster, |_| inputs.count(0, 2, is_heartbeat) > 2);

        act(&mut cluster, ZERO, Action::Pause);
        act(&mut cluster, ZERO, Action::Command(Command::Leave));
        let paused = snapshot(&mut cluster).nodes[0].clone();
        let received = inputs.count(0, 2, is_heartbeat);
        advance(&mut cluster, Duration::from_millis(300));
        for peer in 1..5 {
            act(&mut cluster, NodeId(peer), Action::Command(Command::Leave));
        }

        let now = snapshot(&mut cluster).nodes[0].clone();
        assert_eq!(
            (&now.traffic_counters, now.alive, now.crashed),
            (&paused.traffic_counters, 1 + NEIGHBORS as usize, false)
        );
        assert_eq!(inputs.count(0, 2, is_heartbeat), received);

        // All peers have stopped sending, so anything received now was sent during the pause.
        act(&mut cluster, ZERO, Action::Resume);
        run_until(&mut cluster, |_| inputs.count(0, 2, is_heartbeat) > received);
        assert_eq!(snapshot(&mut cluster).nodes[0].alive, 1, "the leave command was executed");
    }
}

#[test]
fn a_node_with_a_slow_clock_sends_at_the_rate_of_its_clock() {
    let inputs = InputLog::default();
    let mut cluster = connected_cluster(Clock::Stepped, 5, &inputs);
    act(&mut cluster, ZERO, Action::ClockRate(ClockRate::from_fraction(0.1)));

    let before = traffic_counters(&mut cluster, ZERO);
    let begun = cluster.now();
    advance(&mut cluster, Duration::from_millis(500));
    let sent = traffic_counters(&mut cluster, ZERO).since(&before).messages.iter().sum::<u64>();
    // One round per 20 ms of its own clock, and one round that was already due.
    let rounds = ((cluster.now() - begun).as_millis() / 10).div_ceil(20) as u64 + 1;
    assert!(sent <= rounds * u64::from(NEIGHBORS), "{sent} messages in {rounds} rounds");

    act(&mut cluster, ZERO, Action::ClockRate(ClockRate::from_fraction(1.0)));
    let received = inputs.count(1, 0, is_heartbeat);
    run_until(&mut cluster, |_| inputs.count(1, 0, is_heartbeat) > received + 10);
}

#[test]
fn waiting_packets_of_a_blocked_node_are_delivered_afterwards() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let mut cluster = connected_cluster(clock, 5, &inputs);
        run_until(&mut cluster, |_| inputs.count(0, 2, is_heartbeat) > 2);

        act(&mut cluster, ZERO, Action::Block { read_time_per_packet: Duration::ZERO });
        advance(&mut cluster, Duration::from_millis(100));
        let received = [inputs.count(0, 2, is_heartbeat), inputs.count(2, 0, is_heartbeat)];
        advance(&mut cluster, Duration::from_millis(300));
        assert_eq!([inputs.count(0, 2, is_heartbeat), inputs.count(2, 0, is_heartbeat)], received);

        act(&mut cluster, ZERO, Action::Unblock);
        run_until(&mut cluster, |_| {
            inputs.count(0, 2, is_heartbeat) > received[0] && inputs.count(2, 0, is_heartbeat) > received[1]
        });
    }
}

#[test]
fn a_node_may_crash_or_restart_while_it_is_paused() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let mut cluster = connected_cluster(clock, 5, &inputs);

        act(&mut cluster, ZERO, Action::Pause);
        act(&mut cluster, ZERO, Action::Crash);
        act(&mut cluster, ZERO, Action::Resume);
        let crashed = snapshot(&mut cluster).nodes[0].clone();
        assert!(crashed.crashed);

        act(&mut cluster, ZERO, Action::Restart { address_changes: 0 });
        act(&mut cluster, ZERO, Action::Pause);
        act(&mut cluster, ZERO, Action::Restart { address_changes: 0 });
        warm_again(&mut cluster, ZERO);
        run_until(&mut cluster, |_| heartbeats(&inputs, 1, 0, 2) > 0);
        assert_eq!(heartbeats(&inputs, 1, 0, 1), 0);
    }
}

#[test]
fn a_one_way_partition_blocks_one_direction() {
    let inputs = InputLog::default();
    let mut cluster = connected_cluster(Clock::Stepped, 4, &inputs);
    run_until(&mut cluster, |_| inputs.count(0, 1, is_heartbeat) > 2);

    let impairment = Impairment {
        toward: Some(Arc::new([NodeId(1)].into_iter().collect())),
        loss: 1.0,
        ..Impairment::default()
    };
    act(&mut cluster, ZERO, Action::Impair { fault: 7, impairment });

    let count = |at, from| inputs.count(at, from, is_heartbeat);
    let reverse = count(0, 1);
    let unaffected = count(2, 0);
    run_until(&mut cluster, |_| count(0, 1) >= reverse + 5 && count(2, 0) >= unaffected + 5);
    let blocked = count(1, 0);
    let unaffected = count(2, 0);
    run_until(&mut cluster, |_| count(2, 0) >= unaffected + 10);
    assert_eq!(count(1, 0), blocked);

    let nodes = snapshot(&mut cluster).nodes;
    assert!(nodes[0].traffic_counters.lost_packets >= 10);
    assert!(nodes[1..].iter().all(|node| node.traffic_counters.lost_packets == 0));

    act(&mut cluster, ZERO, Action::Heal { fault: 7 });
    run_until(&mut cluster, |_| count(1, 0) > blocked);
}

#[test]
fn the_first_message_takes_three_times_the_latency() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let latency = Duration::from_millis(60);
        let mut cluster = launch_on(clock, NetworkConfig { latency, ..NetworkConfig::default() }, 5, &inputs);
        let begun = cluster.now();
        warm(&mut cluster);
        run_until(&mut cluster, |_| !inputs.entries().is_empty());
        assert!(cluster.now() - begun >= 2 * latency, "a connection takes a round trip");
        run_until(&mut cluster, |_| inputs.entries().iter().any(|entry| is_heartbeat(&entry.input)));
        assert!(cluster.now() - begun >= 3 * latency, "a message takes another one-way trip");
    }
}

#[test]
fn packets_that_were_not_lost_are_received() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let network = NetworkConfig {
            latency: Duration::from_millis(1),
            jitter: Duration::from_millis(2),
            loss: 0.05,
            duplicate: 0.05,
            ..NetworkConfig::default()
        };

        let mut cluster = launch_on(clock, network, 5, &inputs);
        warm(&mut cluster);
        run_until(&mut cluster, |_| inputs.entries().len() > 500);
        command_all(&mut cluster, &Command::Leave);

        run_until(&mut cluster, |cluster| {
            let snapshot = snapshot(cluster);
            let mut sum = TrafficCounters::default();
            snapshot.nodes.iter().for_each(|node| sum.add(&node.traffic_counters));
            assert_eq!(
                (sum.send_errors, snapshot.kernel_drops),
                (0, 0),
                "a few packets fit into every buffer"
            );
            assert!(sum.lost_packets > 0);
            assert!(sum.duplicated_packets > 0);
            sum.packets + sum.duplicated_packets == sum.packets_received + sum.lost_packets
                && sum.kernel_bytes(IpVersion::V4) == sum.wire_bytes_received
        });
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires /proc")]
fn the_interface_carries_at_least_what_the_nodes_sent() {
    for ip in [IpVersion::V4, IpVersion::V6] {
        if UdpSocket::bind((ip.loopback(), 0)).is_err() {
            // The test runner would hide the output of `eprintln!`, because the test passes.
            let line = format!("NOT RUN: the counters of the interface: this machine has no {ip}\n");
            io::stderr().write_all(line.as_bytes()).expect("standard error is open");
            continue;
        }

        let inputs = InputLog::default();
        let mut cluster =
            launch_on(Clock::Real, NetworkConfig { ip, ..NetworkConfig::default() }, 5, &inputs);
        assert!(cluster.contacts().iter().all(|contact| contact.address.ip() == ip.loopback()));
        let before = snapshot(&mut cluster).interface.expect("Linux has counters for the interface");

        warm(&mut cluster);
        let delivered = || inputs.entries().iter().filter(|entry| is_heartbeat(&entry.input)).count() as u64;
        run_until(&mut cluster, |_| delivered() > 200);

        // The nodes keep sending, so read the lower bound first. It doesn't rely on their counters.
        let payload_bytes = 100 * delivered();
        let now = snapshot(&mut cluster);
        let after = now.interface.expect("the counters were readable before");
        let sent: u64 = now.nodes.iter().map(|node| node.traffic_counters.kernel_bytes(ip)).sum();
        let offloaded: u64 = now.nodes.iter().map(|node| node.traffic_counters.offloaded_packets).sum();
        let counted = after.wire_bytes - before.wire_bytes + offloaded * ip.header_bytes();

        assert!(sent >= payload_bytes, "{ip}: the nodes counted {sent} bytes but delivered {payload_bytes}");
        assert!(counted >= sent, "{ip}: the nodes counted {sent} bytes, the interface only {counted}");
    }
}
