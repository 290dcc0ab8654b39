//! Tests of real nodes on loopback. They must pass regardless of machine speed.

use std::{
    net::UdpSocket,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Action, Cluster, CounterSnapshot};
use rumormill_local::{BoundSockets, LocalCluster, NodeAssignment};
use rumormill_net::{NetworkConfig, frame, server_name, tls::real::Authority};
use rumormill_protocol::{Command, ConnectionEvent, Event, IpVersion, MessageCategory, NodeId, Status, Time};
use rumormill_scenario::Clock;

use crate::{
    chatter::{BUSY, Heartbeat, Input, InputLog, NEIGHBORS},
    outsider,
    support::{CLOCKS, command_all, is_heartbeat, launch, run_until, snapshot, spec, warm},
};

#[test]
fn ten_nodes_boot_and_exchange_messages() {
    let inputs = InputLog::default();
    let mut cluster = launch(Clock::Real, 10, &inputs);
    assert!(inputs.entries().is_empty(), "nodes send nothing before they are started");

    let transport_setup = cluster.transport_setup();
    assert!(transport_setup.crypto_provider.is_some());
    assert!(transport_setup.socket_receive_buffer_bytes > Some(0));
    assert!(transport_setup.socket_send_buffer_bytes > Some(0));

    warm(&mut cluster);
    run_until(&mut cluster, |cluster| {
        snapshot(cluster).nodes.iter().all(|node| node.pending_connections == 0)
    });
    // On a slow machine, nodes drop heartbeats until they are connected, so take a baseline.
    let connected = snapshot(&mut cluster);
    run_until(&mut cluster, |_| {
        (0..10)
            .all(|node| (1..=NEIGHBORS).all(|step| inputs.count((node + step) % 10, node, is_heartbeat) >= 5))
    });

    let now = snapshot(&mut cluster);
    for (node, before) in now.nodes.iter().zip(&connected.nodes) {
        assert_eq!(
            (node.open_connections, node.pending_connections, node.alive),
            (2 * NEIGHBORS as usize, 0, 4)
        );
        assert!(!node.crashed);
        assert!(node.traffic_counters.messages[MessageCategory::Probe.index()] >= 15);
        assert_eq!(
            node.traffic_counters.compressed[MessageCategory::Probe.index()],
            100 * node.traffic_counters.messages[MessageCategory::Probe.index()]
        );
        assert_eq!(node.traffic_counters.stray_packets, 0);
        assert_eq!(node.messages_dropped, before.messages_dropped);
        assert_eq!((node.traffic_counters.lost_packets, node.traffic_counters.duplicated_packets), (0, 0));
    }
    assert!(now.lag.count() >= 50);

    let mut events = vec![Vec::new(); 10];
    cluster.drain_events(&mut |timed| match timed.event {
        Event::Wrote { dot, .. } => events[timed.node.index()].push((timed.at, dot)),
        other => panic!("unexpected message {other:?}"),
    });
    for (node, events) in events.iter().enumerate() {
        assert!(events.is_sorted());
        assert!(
            events
                .iter()
                .zip(1..)
                .all(|((_, dot), counter)| dot.counter == counter && dot.writer.index() == node)
        );
    }

    let views = cluster.inspect(&[NodeId(0), NodeId(5)], &[NodeId(4)]).expect("the cluster runs");
    assert_eq!(views.len(), 10);
    assert_eq!((views[4].node, &views[4].statuses), (NodeId(4), &vec![Status::Unknown, Status::Alive]));
    assert_eq!(views[4].generations, [0, 0]);
    assert!(views[4].versions[0] >= 5);
    assert_eq!(views[5].versions[0], 0);
    Box::new(cluster).shut_down();
}

#[test]
fn nodes_receive_all_sent_packets() {
    for clock in CLOCKS {
        let inputs = InputLog::default();
        let mut cluster = launch(clock, 8, &inputs);
        warm(&mut cluster);
        run_until(&mut cluster, |_| inputs.entries().len() > 500);
        command_all(&mut cluster, &Command::Leave);

        let totals = |snapshot: &CounterSnapshot| {
            let sum = |count: fn(&rumormill_coordinator::NodeSnapshot) -> u64| {
                snapshot.nodes.iter().map(count).sum::<u64>()
            };
            let sent = (
                sum(|node| node.traffic_counters.packets),
                sum(|node| node.traffic_counters.wire_bytes(IpVersion::V4)),
            );
            let received = (
                sum(|node| node.traffic_counters.packets_received),
                sum(|node| node.traffic_counters.wire_bytes_received),
            );
            let lost = sum(|node| node.traffic_counters.send_errors) + snapshot.kernel_drops;
            (sent, received, lost)
        };

        // The last acknowledgments arrive after about 25 ms, well before the idle timeout.
        run_until(&mut cluster, |cluster| {
            let (sent, received, lost) = totals(&snapshot(cluster));
            assert_eq!(lost, 0, "a few packets fit into every buffer");
            sent == received
        });
    }
}

#[test]
fn a_crashed_node_sends_nothing() {
    let inputs = InputLog::default();
    let mut cluster = launch(Clock::Stepped, 5, &inputs);
    warm(&mut cluster);
    run_until(&mut cluster, |_| (1..=NEIGHBORS).all(|step| inputs.count(step, 0, is_heartbeat) > 0));

    cluster.act(NodeId(0), Action::Crash).expect("the cluster runs");
    let crashed = snapshot(&mut cluster).nodes[0].clone();
    assert!(crashed.crashed);

    let ended = |peer| {
        let entries = inputs.entries();
        let mut links = entries.iter().filter(|entry| entry.at == NodeId(peer) && entry.from == NodeId(0));
        links
            .rfind(|entry| !is_heartbeat(&entry.input))
            .is_some_and(|entry| entry.input != Input::Link(ConnectionEvent::Up))
    };
    run_until(&mut cluster, |_| (1..5).all(ended));

    let now = snapshot(&mut cluster);
    assert_eq!(now.nodes[0].traffic_counters, crashed.traffic_counters);
    assert_eq!(now.nodes[0].open_connections, 0);
    assert_eq!(cluster.inspect(&[], &[]).expect("the cluster runs").len(), 4);

    let heartbeats = || (1..5).map(|peer| inputs.count(peer, 0, is_heartbeat)).sum::<usize>();
    let before = heartbeats();
    cluster.advance_to(cluster.now() + Duration::from_millis(200)).expect("the cluster runs");
    assert_eq!(heartbeats(), before);
}

#[test]
fn a_panic_in_a_node_is_reported() {
    for clock in CLOCKS {
        let mut cluster = launch(clock, 4, &InputLog::default());
        let put = Command::Put { request_id: 1, key: "key".into(), value: Arc::new([]) };
        cluster.act(NodeId(2), Action::Command(put)).expect("the cluster runs");
        let lost =
            cluster.advance_to(cluster.now() + Duration::from_secs(60)).expect_err("the shard has ended");
        assert!(lost.message.ends_with("exited unexpectedly"), "{lost}");
        assert!(cluster.snapshot().is_err());
    }
}

#[test]
fn invalid_packets_are_counted_and_ignored() {
    let inputs = InputLog::default();
    let (mut cluster, [socket, ..]) = node_with_raw_peers(&inputs);
    let garbage: [&[u8]; 4] = [&[], &[0; 1], &[0xff; 1_200], &[0x40; 2_000]];
    for bytes in garbage {
        socket.send_to(bytes, cluster.contacts()[0].address).expect("loopback is available");
    }

    run_until(&mut cluster, |cluster| snapshot(cluster).nodes[0].traffic_counters.stray_packets == 4);
    let node = &snapshot(&mut cluster).nodes[0];
    assert_eq!((node.open_connections, node.traffic_counters.handshakes_failed), (0, 0));
    assert!(inputs.entries().is_empty());
}

#[test]
fn a_client_without_a_valid_certificate_is_rejected() {
    let inputs = InputLog::default();
    let (mut cluster, sockets) = started(&inputs);
    let address = cluster.contacts()[0].address;
    let other_run = Authority::new().expect("TLS setup should succeed");
    let credentials = other_run.credentials(NodeId(7)).expect("TLS setup should succeed");
    let clients = [outsider::without_certificate(), outsider::self_signed(NodeId(7)), credentials.client];
    let failures = clients.len() as u64;

    runtime().block_on(async {
        for (socket, crypto) in sockets.into_iter().zip(clients) {
            let endpoint = outsider::endpoint(socket, crypto);
            let connecting = endpoint.connect(address, &server_name(NodeId(0))).expect("a valid name");
            // The client may consider itself connected until the rejection arrives.
            if let Ok(connection) = connecting.await {
                connection.closed().await;
            }
        }
    });

    run_until(&mut cluster, |cluster| {
        snapshot(cluster).nodes[0].traffic_counters.handshakes_failed == failures
    });
    assert_eq!(snapshot(&mut cluster).nodes[0].open_connections, 0);
    assert!(inputs.entries().is_empty());
}

#[test]
fn a_quinn_endpoint_with_a_certificate_of_the_run_connects() {
    let inputs = InputLog::default();
    let (cluster, [.., socket]) = started(&inputs);
    let address = cluster.contacts()[0].address;
    let credentials = cluster.authority().credentials(NodeId(7)).expect("TLS setup should succeed");

    let input = |input: Input| {
        let inputs = &inputs;
        async move {
            let begun = Instant::now();
            while inputs.count(0, 7, |other| *other == input) == 0 {
                assert!(begun.elapsed() < Duration::from_secs(60), "the message did not arrive");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    };

    runtime().block_on(async {
        let endpoint = outsider::endpoint(socket, credentials.client);
        let connecting = endpoint.connect(address, &server_name(NodeId(0))).expect("a valid name");
        let connection = connecting.await.expect("the node accepts the certificate");
        input(Input::Link(ConnectionEvent::Up)).await;

        let mut stream = connection.open_uni().await.expect("the node allows a stream");
        stream.write_all(&frame(&[3; 5_000])).await.expect("the node reads");
        connection.send_datagram(vec![4; 100].into()).expect("the node takes datagrams");
        input(Input::Heartbeat(Heartbeat(vec![3; 5_000]))).await;
        input(Input::Heartbeat(Heartbeat(vec![4; 100]))).await;

        connection.close(0u32.into(), b"");
        input(Input::Link(ConnectionEvent::Down)).await;
    });
    assert_eq!(inputs.entries().len(), 4);
}

#[test]
fn a_node_refuses_connections_before_its_start() {
    let inputs = InputLog::default();
    let (cluster, [.., socket]) = node_with_raw_peers(&inputs);
    let credentials = cluster.authority().credentials(NodeId(7)).expect("TLS setup should succeed");

    runtime().block_on(async {
        let endpoint = outsider::endpoint(socket, credentials.client);
        let address = cluster.contacts()[0].address;
        let connecting = endpoint.connect(address, &server_name(NodeId(0))).expect("a valid name");
        let refused = connecting.await.expect_err("the node has not started");
        assert!(matches!(refused, quinn::ConnectionError::ConnectionClosed(_)), "{refused}");
    });
    assert!(inputs.entries().is_empty());
}

#[test]
fn an_unknown_address_is_ignored_even_with_a_certificate() {
    let (mut cluster, _sockets) = started(&InputLog::default());
    let credentials = cluster.authority().credentials(NodeId(7)).expect("TLS setup should succeed");

    runtime().block_on(async {
        let endpoint =
            outsider::endpoint(UdpSocket::bind("127.0.0.1:0").expect("a free port"), credentials.client);
        let connecting =
            endpoint.connect(cluster.contacts()[0].address, &server_name(NodeId(0))).expect("a valid name");
        assert!(tokio::time::timeout(Duration::from_secs(1), connecting).await.is_err());
    });

    run_until(&mut cluster, |cluster| snapshot(cluster).nodes[0].traffic_counters.foreign_packets > 0);
    let counters = &snapshot(&mut cluster).nodes[0].traffic_counters;
    assert_eq!((counters.packets, counters.packets_received), (0, 0));
}

#[test]
fn packets_count_as_received_even_if_a_fault_discards_them() {
    let (mut cluster, peers) = started(&InputLog::default());
    let address = cluster.addresses()[0];
    let socket =
        |cluster: &mut LocalCluster| cluster.packet_counts().expect("the cluster runs").sockets.remove(0);

    cluster.act(NodeId(0), Action::Pause).expect("the cluster runs");
    assert!(!socket(&mut cluster).has_unread);
    for peer in &peers {
        peer.send_to(b"packet", address).expect("loopback works");
    }
    run_until(&mut cluster, |cluster| socket(cluster).has_unread);

    cluster.act(NodeId(0), Action::Restart { address_changes: 0 }).expect("the cluster runs");
    run_until(&mut cluster, |cluster| socket(cluster).received == [0, 3, 4]);

    cluster.act(NodeId(0), Action::Crash).expect("the cluster runs");
    snapshot(&mut cluster);
    peers[0].send_to(b"packet", address).expect("loopback works");
    run_until(&mut cluster, |cluster| socket(cluster).received == [0, 4, 4]);
}

/// Launches node 0 of a cluster in which nodes 1 to 7 are plain sockets.
fn node_with_raw_peers(inputs: &InputLog) -> (LocalCluster, [UdpSocket; 7]) {
    let others = [(); 7].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a free port"));
    let sockets = BoundSockets::bind(1, [127, 0, 0, 1].into(), None).expect("a free port");
    let mut address_book = sockets.addresses().to_vec();
    address_book.extend(others.iter().map(|socket| socket.local_addr().expect("socket should be bound")));
    let assignment = NodeAssignment {
        first: NodeId(0),
        sockets,
        authority: Authority::new().expect("TLS setup should succeed"),
        address_book,
        first_nodes: Some(vec![NodeId(0), NodeId(1), NodeId(4)]),
    };

    (
        LocalCluster::launch_assigned(spec(Clock::Real, NetworkConfig::default(), 1, inputs), assignment)
            .expect("one node fits"),
        others,
    )
}

/// A cluster with one node that has started and knows no other node.
fn started(inputs: &InputLog) -> (LocalCluster, [UdpSocket; 7]) {
    let (mut cluster, sockets) = node_with_raw_peers(inputs);
    cluster.act(NodeId(0), Action::Command(Command::Join { seeds: Vec::new() })).expect("the cluster runs");
    // Requests are handled in order, so this waits for the command.
    snapshot(&mut cluster);
    (cluster, sockets)
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

#[test]
fn a_busy_thread_is_reported_as_a_stall() {
    let mut cluster = launch(Clock::Real, 2, &InputLog::default());
    run_until(&mut cluster, |cluster| cluster.now() > Time::ZERO + Duration::from_millis(100));
    let begun = cluster.now();
    cluster
        .act(NodeId(0), Action::Command(Command::Delete { request_id: 1, key: "key".into() }))
        .expect("the cluster runs");

    let stalls = snapshot(&mut cluster).stalls;
    assert!(
        stalls.iter().any(|stall| stall.lasted >= BUSY && stall.began + stall.lasted >= begun + BUSY),
        "{stalls:?}"
    );
}

#[test]
fn an_overloaded_shard_sheds_writes_and_stays_responsive() {
    let inputs = InputLog::default();
    let mut cluster = launch(Clock::Real, 1, &inputs);
    let begun = Instant::now();
    // Each of these commands keeps the shard busy.
    let writes = 10_000;
    for number in 0..writes {
        let delete = Command::Delete { request_id: number.into(), key: "key".into() };
        cluster.act(NodeId(0), Action::Command(delete)).expect("the cluster runs");
    }

    cluster.act(NodeId(0), Action::Crash).expect("the cluster runs");
    assert!(snapshot(&mut cluster).nodes[0].crashed, "other actions are never lost");
    assert!(begun.elapsed() < BUSY * writes / 10);
}

#[test]
fn the_packet_log_agrees_with_the_counters() {
    for clock in CLOCKS {
        let mut cluster = launch(clock, 10, &InputLog::default());
        cluster.packet_log().expect("a log").watch(&(0..10).map(NodeId).collect());
        warm(&mut cluster);
        run_until(&mut cluster, |cluster| {
            snapshot(cluster).nodes.iter().all(|node| node.open_connections > 0)
        });

        // Silence the nodes, so that both readings cover the same packets.
        for node in (0..10).map(NodeId) {
            cluster.act(node, Action::Crash).expect("the cluster runs");
        }
        run_until(&mut cluster, |cluster| snapshot(cluster).nodes.iter().all(|node| node.crashed));

        let mut logged = vec![0; 10];
        for packet in cluster.packet_log().expect("a log").take_before(Time(u64::MAX)) {
            logged[packet.from.index()] += packet.wire_bytes;
        }
        assert_eq!(logged, snapshot(&mut cluster).sent_wire_bytes(IpVersion::V4), "{clock}");
    }
}
