//! Checks that the simulator's non-encrypting (null) crypto provider and real TLS produce packets of the same
//! sizes at the same times.

use std::net::SocketAddr;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Channel, ConnectionEvent, NodeId, Output, PoolConfig, Time};

use crate::world::{Crypto, Input, Script, World, address, connect, send};

/// Everything sent and observed during one run.
struct Record {
    packets: Vec<(Time, usize, SocketAddr, usize)>,
    inputs: Vec<Vec<(Time, Input)>>,
    counters_by_node: Vec<TrafficCounters>,
}

/// Exercises every kind of connection event. Node 3 never starts, so it refuses connections.
fn play(world: &mut World) {
    for node in 0..3 {
        world.start(node);
    }
    world.emit(0, [connect(1), send(2, Channel::Datagram, vec![7; 200])]);
    world.run_for(1.0);

    // Both nodes dial at the same time.
    world.emit(1, [connect(2)]);
    world.emit(2, [connect(1)]);
    world.run_for(1.0);

    world.emit(0, [connect(3), send(3, Channel::Stream, vec![7; 10])]);
    world.emit(0, (0..30).map(|note| send(1, Channel::Datagram, vec![7; 40 * note])));
    world.run_for(1.0);
    world.emit(1, (0..30).map(|note| send(0, Channel::Stream, vec![7; 100 * note])));
    world.run_for(1.0);

    // Enough packets for several key updates in both directions.
    world.emit(0, (0..30).map(|_| send(1, Channel::Stream, vec![7; 100_000])));
    for _ in 0..1_500 {
        world.emit(1, [send(0, Channel::Datagram, vec![7; 200]), send(2, Channel::Datagram, vec![7; 200])]);
        world.run_for(0.01);
    }

    // Stray packets: one with an unknown QUIC version and one with a short header.
    for node in 0..4 {
        world.inject(node, &[0xc3; 1_200]);
        world.inject(node, &[0x43; 100]);
    }

    // Point node 2 at the wrong address for node 1.
    let wrong = Output::SetAddress { id: NodeId(1), address: address(0) };
    world.emit(2, [Output::Unpin(NodeId(1)), wrong]);
    world.emit(1, [Output::Unpin(NodeId(2))]);
    world.run_for(60.0);
    world.emit(2, [connect(1)]);
    world.run_for(5.0);

    // After a restart, node 1 responds to its old connections with stateless resets.
    world.emit(0, [send(1, Channel::Datagram, vec![7; 100])]);
    world.restart(1);
    world.start(1);
    world.emit(0, [send(1, Channel::Datagram, vec![7; 100])]);
    world.run_for(60.0);
}

fn record(crypto: Crypto, seed: u64, loss_percent: u64) -> Record {
    let mut world = World::idle(4, &PoolConfig::default(), crypto, seed, loss_percent);
    play(&mut world);
    let inputs = world.scripts.iter().map(Script::inputs).collect();
    let counters_by_node =
        world.hosts.iter().map(|host| comparable(host.traffic_counters().clone())).collect();
    Record { packets: world.packets, inputs, counters_by_node }
}

/// Merges two counters that can legitimately differ. TLS output is random, so a late packet from a canceled
/// handshake occasionally looks like a new connection attempt.
fn comparable(mut traffic_counters: TrafficCounters) -> TrafficCounters {
    traffic_counters.stray_packets += std::mem::take(&mut traffic_counters.handshakes_failed);
    traffic_counters
}

fn assert_same(seed: u64, loss_percent: u64) -> Record {
    let real = record(Crypto::real(), seed, loss_percent);
    let null = record(Crypto::null(), seed, loss_percent);

    for (number, (null, real)) in null.packets.iter().zip(&real.packets).enumerate() {
        assert_eq!(null, real, "packet {number} of seed {seed} at {loss_percent}% loss");
    }
    assert_eq!(null.packets.len(), real.packets.len(), "packets of seed {seed} at {loss_percent}% loss");
    assert!(null.inputs == real.inputs, "connections and messages of seed {seed} at {loss_percent}% loss");
    assert_eq!(
        null.counters_by_node, real.counters_by_node,
        "counters for seed {seed} at {loss_percent}% loss"
    );

    null
}

#[test]
fn null_crypto_packets_match_tls() {
    let record = assert_same(1, 0);
    // Check that the sequence had the intended events.
    assert!(record.packets.len() > 6_000);
    let link_events = |node: usize, peer, link| {
        let sought = Input::Link(NodeId(peer), link);
        record.inputs[node].iter().filter(|(_, input)| *input == sought).count()
    };
    assert!(link_events(0, 3, ConnectionEvent::DialFailed) > 0, "3 refuses");
    assert!(
        link_events(2, 1, ConnectionEvent::DialFailed) > 0,
        "the certificate of node 0 is not that of node 1"
    );
    assert!(link_events(0, 1, ConnectionEvent::Down) > 0, "the restarted node 1 resets the connection");
}

#[test]
fn null_crypto_packets_match_tls_under_loss() {
    for seed in 0..6 {
        assert_same(seed, 2);
    }
    assert_same(7, 30);
}

#[test]
fn different_seeds_give_different_packets() {
    let one = record(Crypto::null(), 1, 0);
    let other = record(Crypto::null(), 2, 0);
    assert_ne!(one.packets, other.packets);
}
