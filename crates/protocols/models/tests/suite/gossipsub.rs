//! Tests in virtual time that gossipsub keeps its meshes and delivers its messages.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use proptest::prelude::*;
use rumormill_models::{Gossipsub, GossipsubConfig, GossipsubSettings};
use rumormill_protocol::{Cause, Command, Dot, Event, NodeId, Protocol, Topics};

use crate::world::{World, seconds};

#[path = "../fuzz/rpc.rs"]
mod rpc;

fn config(settings: GossipsubSettings) -> GossipsubConfig {
    GossipsubConfig { settings, connections: 10, topics: Topics::ONE }
}

fn warm(count: u32) -> World<Gossipsub> {
    World::warm(count, &config(GossipsubSettings::default()), 1)
}

fn publish(world: &mut World<Gossipsub>, node: u32, bytes: usize) -> Dot {
    let value = vec![0; bytes].into();
    world.command(node, Command::Put { number: 1, key: Arc::from("block"), value });
    let last = world.events.last().expect("the node reports its write");
    let Event::Wrote { dot, .. } = last.2 else { panic!("{last:?}") };
    dot
}

/// The number of nodes that have received a message.
fn reached(world: &World<Gossipsub>, message: Dot) -> usize {
    world.times(Event::Received(message)).len()
}

fn meshes(world: &World<Gossipsub>) -> BTreeMap<NodeId, Vec<NodeId>> {
    world.live().map(|(number, node)| (NodeId(number), node.mesh(0))).collect()
}

/// Ten random members for a restarted node.
fn members(node: u32) -> Vec<u32> {
    (0..10).map(|index| 20 + (node + 7 * index) % 80).collect()
}

#[test]
fn after_each_fault_meshes_keep_their_size_and_messages_reach_all() {
    let mut world = warm(100);
    check_cluster(&mut world);
    // A fifth of the nodes is replaced within a minute.
    for node in 0..20 {
        world.crash(node);
        world.run(seconds(3));
        world.restart(node, 1, &members(node));
    }
    check_cluster(&mut world);
    (20..60).for_each(|node| world.cut_off(node));
    world.run(seconds(30));
    world.heal();
    check_cluster(&mut world);
    // The connections end before the nodes.
    (60..90).for_each(|node| world.cut_off(node));
    world.run(seconds(1));
    (60..90).for_each(|node| world.crash(node));
    check_cluster(&mut world);
}

/// Runs the cluster for longer than a backoff, and checks all meshes and one message.
fn check_cluster(world: &mut World<Gossipsub>) {
    world.run(seconds(70));
    let meshes = meshes(world);
    for (node, mesh) in &meshes {
        assert!((5..=12).contains(&mesh.len()), "{node}: {mesh:?}");
        for peer in mesh {
            assert!(meshes[peer].contains(node), "{node} is not in the mesh of {peer}");
        }
    }
    let message = publish(world, 3, 5_000);
    world.run(seconds(2));
    assert_eq!(reached(world, message), meshes.len() - 1);
}

/// Each restart makes other nodes dial a replacement, until the restarted node is back.
#[test]
fn restarts_add_no_connections() {
    let mut world = warm(100);
    let peers =
        |world: &World<Gossipsub>| world.live().map(|(_, node)| node.view().alive() - 1).sum::<usize>();
    for generation in 1..6 {
        (0..20).for_each(|node| world.cut_off(node));
        world.run(seconds(10));
        (0..20).for_each(|node| world.crash(node));
        world.heal();
        for node in 0..20 {
            world.restart(node, generation, &members(node));
        }
        world.run(seconds(20));
    }
    // Each node dials 10 members, and each connection has two ends.
    assert!(peers(&world) <= 2 * 1_000, "{} peers", peers(&world));
}

/// A node that was cut off needs up to 3 s to dial its peers again.
#[test]
fn a_node_asks_for_a_message_that_it_missed() {
    let settings = GossipsubSettings { mcache_len: 6, mcache_gossip: 6, ..GossipsubSettings::default() };
    let mut world = World::<Gossipsub>::warm(30, &config(settings), 1);
    world.run(seconds(10));
    world.cut_off(3);
    let message = publish(&mut world, 7, 500);
    world.run(Duration::from_millis(500));
    assert_eq!(reached(&world, message), 28);
    world.heal();
    assert!(world.count(seconds(5), &[Cause::Pull]) > 0);
    assert_eq!(reached(&world, message), 29);
}

/// `mcache_gossip` of the specification of gossipsub 1.0: a node announces the messages of the last 3 heartbeats.
/// It keeps those of the last 5.
#[test]
fn a_node_announces_a_message_at_three_heartbeats() {
    let mut world = warm(100);
    world.run(seconds(10));
    publish(&mut world, 7, 500);
    // All nodes have the message.
    world.run(Duration::from_millis(50));
    let announced = [(); 6].map(|()| world.count(seconds(1), &[Cause::Announce]) > 0);
    assert_eq!(announced, [true, true, true, false, false, false]);
}

/// Messages are validated for longer than an IDONTWANT takes. So nearly nobody sends a copy to a node that has the message.
#[test]
fn idontwant_saves_copies_of_long_messages() {
    let copies = |idontwant_threshold, bytes| {
        let validation_delay = Duration::from_millis(20);
        let settings = GossipsubSettings {
            idontwant_threshold,
            validation_delay,
            flood_publish: false,
            ..GossipsubSettings::default()
        };
        let mut world = World::<Gossipsub>::warm(100, &config(settings), 1);
        world.run(seconds(10));
        publish(&mut world, 7, bytes);
        world.count(seconds(2), &[Cause::Delta])
    };
    let all = copies(0, 2_000);
    let few = copies(1_000, 2_000);
    assert!(3 * few < 2 * all, "{few} of {all} copies are left");
    assert_eq!(copies(1_000, 900), all);
}

/// Only the peers of the writer get its message, and nobody gets it from them later.
#[test]
fn free_riders_forward_nothing() {
    let settings = GossipsubSettings { forwards: false, ..GossipsubSettings::default() };
    let mut world = World::<Gossipsub>::warm(100, &config(settings), 1);
    world.run(seconds(10));
    let message = publish(&mut world, 7, 2_000);
    world.run(seconds(10));
    let peers = world.nodes[7].as_ref().expect("it lives").view().alive() - 1;
    assert_eq!(reached(&world, message), peers);
}

#[test]
fn a_node_that_left_is_in_no_mesh() {
    let mut world = warm(40);
    world.run(seconds(5));
    world.command(4, Command::Leave);
    world.run(seconds(5));
    let meshes = meshes(&world);
    assert!(meshes.values().all(|mesh| !mesh.contains(&NodeId(4))));
    assert!(world.nodes[4].as_ref().is_some_and(|node| node.poll_timeout().is_none()));
}

#[test]
fn equal_seeds_give_equal_events() {
    let events = || {
        let mut world = warm(30);
        world.crash(3);
        publish(&mut world, 4, 2_000);
        world.run(seconds(20));
        world.events
    };
    assert_eq!(events(), events());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..120), part in 1u8..4, kind in 1u8..6) {
        rpc::rpc(&bytes);
        // The valid start of a message with random content.
        let inner = [&[kind << 3 | 2, bytes.len() as u8][..], &bytes].concat();
        rpc::rpc(&[&[part << 3 | 2, inner.len() as u8][..], &inner].concat());
    }
}

/// As in Ethereum's sampling of blobs, each node has 8 of 128 topics, and a few have all.
/// So each writer has a peer for each topic.
#[test]
fn subscribers_of_a_topic_get_its_messages_and_others_do_not() {
    let all = (380..400).map(NodeId).collect();
    let topics = Topics::new(128, 8.0 / 128.0, 1).with_groups([(all, 1.0)]);
    let settings = GossipsubSettings::default();
    let config = GossipsubConfig { settings, connections: 40, topics: topics.clone() };
    let mut world = World::<Gossipsub>::warm(400, &config, 1);
    world.run(seconds(5));
    for writer in 0..20 {
        let message = publish(&mut world, writer, 2_000);
        world.run(seconds(2));
        let topic = topics.write_topic(message);
        for node in (0..400).filter(|node| *node != writer) {
            let got = world
                .events
                .iter()
                .any(|event| event.1 == NodeId(node) && event.2 == Event::Received(message));
            assert_eq!(got, topics.node_topics(NodeId(node)).contains(topic), "{node} {topic}");
        }
    }
}
