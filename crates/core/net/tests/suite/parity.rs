//! Checks that the stand-in for TLS and TLS itself give the same packets at the same times.

use std::net::SocketAddr;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Channel, LinkConfig, LinkEvent, NodeId, Output, Time};

use crate::world::{Crypto, Input, Script, World, address, connect, send};

/// The packets of a world and the observations of its nodes.
struct Record {
    packets: Vec<(Time, usize, SocketAddr, usize)>,
    inputs: Vec<Vec<(Time, Input)>>,
    counters_by_node: Vec<TrafficCounters>,
}

/// A sequence with all kinds of connection events. Node 3 never starts, so it refuses connections.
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
    // Packets without a connection: one with another version of QUIC, and one that looks like the middle of a
    // connection.
    for node in 0..4 {
        world.inject(node, &[0xc3; 1_200]);
        world.inject(node, &[0x43; 100]);
    }
    // The address that is registered for node 1 belongs to another node.
    let wrong = Output::Introduce { id: NodeId(1), address: address(0) };
    world.emit(2, [Output::Disconnect(NodeId(1)), wrong]);
    world.emit(1, [Output::Disconnect(NodeId(2))]);
    world.run_for(60.0);
    world.emit(2, [connect(1)]);
    world.run_for(5.0);
    // After its restart, node 1 does not know its earlier connections and resets them.
    world.emit(0, [send(1, Channel::Datagram, vec![7; 100])]);
    world.restart(1);
    world.start(1);
    world.emit(0, [send(1, Channel::Datagram, vec![7; 100])]);
    world.run_for(60.0);
}

fn record(crypto: Crypto, seed: u64, loss_percent: u64) -> Record {
    let mut world = World::idle(4, &LinkConfig::default(), crypto, seed, loss_percent);
    play(&mut world);
    let inputs = world.scripts.iter().map(Script::inputs).collect();
    let counters_by_node =
        world.hosts.iter().map(|host| comparable(host.traffic_counters().clone())).collect();
    Record { packets: world.packets, inputs, counters_by_node }
}

/// Removes counters that can differ. A late packet of a cancelled handshake may look like a new connection by
/// chance, because TLS output is random.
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
        "counters_by_node of seed {seed} at {loss_percent}% loss"
    );
    null
}

#[test]
fn all_packets_are_the_same() {
    let record = assert_same(1, 0);
    // Check that the sequence had the intended events.
    assert!(record.packets.len() > 6_000);
    let link_events = |node: usize, peer, link| {
        let sought = Input::Link(NodeId(peer), link);
        record.inputs[node].iter().filter(|(_, input)| *input == sought).count()
    };
    assert!(link_events(0, 3, LinkEvent::DialFailed) > 0, "3 refuses");
    assert!(link_events(2, 1, LinkEvent::DialFailed) > 0, "the certificate of node 0 is not that of node 1");
    assert!(link_events(0, 1, LinkEvent::Down) > 0, "the restarted node 1 resets the connection");
}

#[test]
fn all_packets_are_the_same_with_loss() {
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
