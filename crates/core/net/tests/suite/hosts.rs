//! Tests of `QuicNode`s talking real QUIC to each other in virtual time.

use std::time::Duration;

use rumormill_net::NodeGeneration;
use rumormill_protocol::{
    Channel, ConnectionEvent, IpVersion, MAX_MESSAGE_BYTES, MessageCategory, NodeId, Output, PoolConfig,
};

use crate::world::{IDLE, Note, World, at, connect, send};

/// Two nodes that dialed each other simultaneously and have finished connecting.
fn pair() -> World {
    let mut world = World::new(2);
    world.emit(0, [connect(1)]);
    world.emit(1, [connect(0)]);
    world.run_until(at(1.0));
    assert_eq!((world.hosts[0].pool_counts().up, world.hosts[1].pool_counts().up), (1, 1));
    world
}

#[test]
fn both_ends_report_a_connection_once() {
    let mut world = World::new(2);
    world.emit(0, [connect(1)]);
    assert_eq!(world.hosts[0].pool_counts().pending, 1);

    world.run_until(at(1.0));
    for (node, peer) in [(0, 1), (1, 0)] {
        assert_eq!(world.link_events(node, peer, ConnectionEvent::Up), 1);
        assert_eq!(world.link_events(node, peer, ConnectionEvent::Down), 0);
        assert_eq!(world.hosts[node].pool_counts().up, 1);
        assert_eq!(world.hosts[node].traffic_counters().handshakes_failed, 0);
    }
    assert_eq!(world.hosts[0].pool_counts().pending, 0);
    assert_eq!((world.hosts[0].traffic_counters().dials, world.hosts[1].traffic_counters().dials), (1, 0));
}

#[test]
fn a_message_without_a_connection_dials_and_arrives() {
    let mut world = World::new(2);
    let notes = [vec![1; 10], vec![2; 5_000]];
    world.emit(0, notes.clone().map(|note| send(1, Channel::Datagram, note)));
    world.run_until(at(1.0));
    assert_eq!(world.received_notes(1, 0), notes, "one datagram, and one message that is too large for it");
    world.run_until(at(40.0));
    assert_eq!(world.hosts[0].pool_counts().up, 0, "the connection is not pinned");
    assert_eq!(world.link_events(1, 0, ConnectionEvent::Down), 1);
}

#[test]
fn two_simultaneous_dials_leave_one_connection() {
    let mut world = pair();
    assert_eq!((world.hosts[0].traffic_counters().dials, world.hosts[1].traffic_counters().dials), (1, 1));
    for (node, peer) in [(0, 1), (1, 0)] {
        let ups = world.link_events(node, peer, ConnectionEvent::Up);
        let downs = world.link_events(node, peer, ConnectionEvent::Down);
        assert_eq!(ups, downs + 1);
        assert_eq!(world.hosts[node].traffic_counters().handshakes_failed, 0);
    }

    world.emit(0, [send(1, Channel::Stream, vec![1])]);
    world.emit(1, [send(0, Channel::Stream, vec![2])]);
    world.run_until(at(2.0));
    assert_eq!((world.received_notes(1, 0), world.received_notes(0, 1)), (vec![vec![1]], vec![vec![2]]));
}

#[test]
fn simultaneous_messages_share_a_packet() {
    let mut world = pair();
    let before = world.sent(0).1;
    let notes = [(Channel::Datagram, 1), (Channel::Stream, 2), (Channel::Datagram, 3)];
    world.emit(0, notes.map(|(channel, note)| send(1, channel, vec![note; 50])));
    assert_eq!(world.sent(0).1 - before, 1);
    world.run_until(world.now + Duration::from_secs(1));
    assert_eq!(world.sent(0).1 - before, 1);
    assert_eq!(world.received_notes(1, 0).len(), 3);
}

#[test]
fn dial_times_out_after_three_seconds() {
    let mut world = World::new(2);
    world.isolated.insert(1);
    world.emit(0, [send(1, Channel::Datagram, vec![1])]);

    world.run_until(at(2.99));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::DialFailed), 0);

    world.run_until(at(3.01));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::DialFailed), 1);
    assert_eq!(world.hosts[0].traffic_counters().handshakes_failed, 1);
    assert_eq!(world.hosts[0].pool_counts().dropped, 1);

    world.run_until(at(60.0));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::DialFailed), 1, "unpinned peers are not redialed");
    assert_eq!(world.hosts[0].traffic_counters().messages[MessageCategory::Other.index()], 0);
}

#[test]
fn a_handshake_with_lost_confirmation_is_repeated() {
    let mut world = World::new(2);
    world.emit(0, [connect(1)]);

    // With the server's response in flight, drop the client's next packets.
    world.run_until(at(0.015));
    world.isolated.insert(1);
    world.run_until(at(3.0));
    assert_eq!(
        (world.link_events(0, 1, ConnectionEvent::Up), world.link_events(1, 0, ConnectionEvent::Up)),
        (1, 0)
    );

    world.run_until(at(3.1));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::Down), 1);

    world.isolated.clear();
    world.run_until(at(10.0));
    assert_eq!((world.hosts[0].pool_counts().up, world.hosts[1].pool_counts().up), (1, 1));
}

#[test]
fn silent_peer_times_out_and_is_redialed() {
    let mut world = pair();
    let ups = world.link_events(0, 1, ConnectionEvent::Up);
    let downs = world.link_events(0, 1, ConnectionEvent::Down);

    world.isolated.insert(1);
    world.run_until(world.now + IDLE + Duration::from_secs(1));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::Down), downs + 1);
    assert_eq!(world.hosts[0].pool_counts().pending, 1);

    world.isolated.clear();
    world.run_until(world.now + Duration::from_secs(10));
    // Both dial again, possibly at the same time.
    assert!(world.link_events(0, 1, ConnectionEvent::Up) > ups);
    assert_eq!((world.hosts[0].pool_counts().up, world.hosts[1].pool_counts().up), (1, 1));
}

#[test]
fn a_connection_is_closed_if_the_peer_does_not_keep_up() {
    let mut world = pair();
    let downs = world.link_events(0, 1, ConnectionEvent::Down);
    world.isolated.insert(1);
    let megabyte = || send(1, Channel::Stream, vec![1; MAX_MESSAGE_BYTES]);
    world.emit(0, (0..16).map(|_| megabyte()));
    assert_eq!(world.hosts[0].traffic_counters().slow_peer_disconnects, 0);
    world.emit(0, (0..2).map(|_| megabyte()));
    assert_eq!(world.hosts[0].traffic_counters().slow_peer_disconnects, 1);
    assert!(world.hosts[0].traffic_counters().close_bytes > 0, "the close packet must be counted");
    assert_eq!(world.link_events(0, 1, ConnectionEvent::Down), downs + 1);
}

#[test]
fn a_stream_delivers_large_messages_in_order() {
    let mut world = pair();
    let notes: Vec<Vec<u8>> = (0..40).map(|note| vec![note; 80_000 * usize::from(note % 5)]).collect();
    world.emit(0, notes.iter().map(|note| send(1, Channel::Stream, note.clone())));
    world.run_until(world.now + Duration::from_secs(60));
    assert!(world.received_notes(1, 0) == notes);
    assert_eq!(world.hosts[0].traffic_counters().messages[MessageCategory::Other.index()], 40);
}

#[test]
fn every_byte_is_counted_once_by_its_sender() {
    let mut world = World::new(3);
    world.emit(0, [connect(1), connect(2)]);
    for round in 0..20 {
        world.emit(0, [send(1, Channel::Datagram, vec![1; 300]), send(2, Channel::Stream, vec![2; 3_000])]);
        world.emit(1, [send(0, Channel::Datagram, vec![1; 100])]);
        world.run_until(at(f64::from(round) * 0.3));
    }
    world.run_until(at(60.0));

    let mut received = (0, 0);
    let mut sent = (0, 0);
    for node in 0..3 {
        let traffic_counters = world.hosts[node].traffic_counters();
        assert_eq!((traffic_counters.quic_bytes, traffic_counters.packets), world.sent(node));
        assert!(traffic_counters.handshake_bytes > 2_000);
        assert!(
            traffic_counters.handshake_bytes + traffic_counters.ack_bytes + traffic_counters.close_bytes
                <= traffic_counters.quic_bytes
        );
        sent = (sent.0 + traffic_counters.wire_bytes(IpVersion::V4), sent.1 + traffic_counters.packets);
        received = (
            received.0 + traffic_counters.wire_bytes_received,
            received.1 + traffic_counters.packets_received,
        );
        assert_eq!(traffic_counters.stray_packets, 0);
    }

    assert_eq!(sent, received, "no packet was lost");
    assert!(world.hosts[1].traffic_counters().ack_bytes > 0);
    let traffic_counters = world.hosts[0].traffic_counters();
    assert_eq!(traffic_counters.messages[MessageCategory::Other.index()], 40);
    assert_eq!(traffic_counters.compressed[MessageCategory::Other.index()], 20 * 3_300);
}

#[test]
fn invalid_messages_are_counted_and_too_many_close_the_connection() {
    let mut world = pair();
    let before = world.scripts[1].inputs().len();
    world.inject(1, &[0; 50]);
    world.inject(1, &[0xc3; 1_300]);
    assert_eq!(world.hosts[1].traffic_counters().stray_packets, 2);
    assert_eq!(world.scripts[1].inputs().len(), before);

    for (round, downs) in [(50, 0), (50, 0), (1, 1)] {
        let before = world.link_events(1, 0, ConnectionEvent::Down);
        world.emit(0, (0..round).map(|_| send(1, Channel::Stream, vec![0xff])));
        world.run_until(world.now + Duration::from_millis(500));
        assert_eq!(world.link_events(1, 0, ConnectionEvent::Down) - before, downs);
    }
    assert_eq!(world.hosts[1].traffic_counters().malformed_messages, 101);
}

#[test]
fn peer_with_unexpected_identity_is_rejected() {
    let mut world = World::new(3);
    let address = std::net::SocketAddr::from(([10, 0, 0, 1], 1_002));
    world.emit(0, [Output::SetAddress { id: NodeId(1), address }, connect(1)]);
    world.run_until(at(0.5));
    assert_eq!(world.link_events(0, 1, ConnectionEvent::DialFailed), 1);
    assert_eq!(world.hosts[0].traffic_counters().handshakes_failed, 1);
    assert_eq!(world.hosts[2].traffic_counters().handshakes_failed, 1);
    assert!(world.scripts[2].inputs().is_empty());
}

#[test]
fn a_dial_without_an_address_fails_immediately() {
    let mut world = World::new(1);
    world.emit(0, [connect(77), send(88, Channel::Stream, vec![1])]);
    assert_eq!(world.link_events(0, 77, ConnectionEvent::DialFailed), 1);
    assert_eq!(world.link_events(0, 88, ConnectionEvent::DialFailed), 1);
    assert_eq!(world.sent(0), (0, 0));
}

#[test]
fn probes_count_when_requested_and_messages_when_sent() {
    let mut world = World::new(1);
    let probe = || Output::Send {
        to: NodeId(88),
        channel: Channel::Datagram,
        category: MessageCategory::Probe,
        message: Note(vec![1]),
    };

    world.emit(0, [probe(), probe(), send(88, Channel::Datagram, vec![1])]);
    let traffic_counters = world.hosts[0].traffic_counters();
    assert_eq!(traffic_counters.messages, [0; MessageCategory::ALL.len()]);
}

#[test]
fn node_at_connection_limit_neither_dials_nor_accepts() {
    let mut world = World::with(4, &PoolConfig { connections: 1, ..PoolConfig::default() });
    world.emit(0, [connect(1)]);
    world.run_until(at(0.5));

    world.emit(0, [connect(2)]);
    world.emit(3, [connect(1)]);
    world.run_until(at(1.0));
    assert_eq!((world.hosts[0].pool_counts().up, world.hosts[0].traffic_counters().dials), (1, 1));
    assert_eq!(
        (world.link_events(0, 2, ConnectionEvent::DialFailed), world.link_events(3, 1, ConnectionEvent::Up)),
        (1, 0)
    );
    assert_eq!((world.hosts[1].pool_counts().up, world.hosts[3].traffic_counters().dials), (1, 1));
}
