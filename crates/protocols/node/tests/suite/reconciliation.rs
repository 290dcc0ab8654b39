//! Anti-entropy repair after partitions, joins, restarts and lost rumors.

use std::time::Duration;

use crate::world::{World, contact, entry, put, with_peers, with_sync};
use rumormill_node::{Body, Config, Peers};
use rumormill_protocol::{Command, ConnectionEvent, NodeId, Protocol};

fn agree(world: &World, writers: u32) -> bool {
    let versions = |node: &rumormill_node::Node| -> Vec<u64> {
        (0..writers).map(|writer| node.view().version(NodeId(writer))).collect()
    };
    let mut all = world.live().map(versions);
    let first = all.next().expect("a running node");
    all.all(|versions| versions == first)
}

#[test]
fn both_sides_converge_after_a_partition() {
    for peers in [Peers::Sticky, Peers::Uniform] {
        let mut world = World::warm(40, &with_peers(peers));
        world.run(Duration::from_secs(3));

        let (left, right): (Vec<_>, Vec<_>) = (0..40).map(NodeId).partition(|node| node.0 < 20);
        world.partition(&left, &right);
        world.partition(&right, &left);
        for round in 0..200 {
            world.command(NodeId(round % 40), put("k1"));
            world.run(Duration::from_millis(200));
        }
        assert!(!agree(&world, 40));

        world.heal();
        world.run(Duration::from_secs(90));
        assert!(agree(&world, 40), "{peers:?}");
    }
}

#[test]
fn many_nodes_that_join_or_return_together_have_all_writes() {
    const NODES: u32 = 60;
    let mut world = World::idle(NODES, &with_peers(Peers::Sticky));
    world.command(NodeId(0), Command::Join { seeds: Vec::new() });
    for number in 1..NODES {
        world.command(NodeId(number), Command::Join { seeds: vec![contact(0)] });
        world.command(NodeId(number), put("k1"));
    }
    world.run(Duration::from_secs(30));
    assert!(agree(&world, NODES));
    assert!(world.live().all(|node| (1..NODES).all(|writer| node.view().version(NodeId(writer)) == 1)));

    world.crash(NodeId(7));
    world.run(Duration::from_secs(3));
    world.command(NodeId(9), put("k2"));
    world.restart(NodeId(7), 1, NodeId(3));
    world.command(NodeId(7), put("again"));
    world.run(Duration::from_secs(30));
    assert!(agree(&world, NODES));
}

#[test]
fn nodes_find_writes_that_rumors_missed() {
    let mut world = World::warm(60, &with_peers(Peers::Uniform));
    world.loss = 0.3;
    for round in 0..60 {
        world.command(NodeId(round), put("k1"));
        world.command(NodeId(round), put("k2"));
        world.run(Duration::from_millis(100));
    }

    world.loss = 0.0;
    world.run(Duration::from_secs(60));
    assert!(agree(&world, 60));
}

#[test]
fn partial_transfer_is_ignored_on_a_new_connection() {
    let mut world = World::warm(3, &Config::default());
    world.run(Duration::from_secs(5));
    world.notify_link(NodeId(0), NodeId(1), ConnectionEvent::Up);
    world.forge(NodeId(1), NodeId(0), Body::Delta { complete: true, entries: vec![entry(1, 5)].into() });
    world.forge(NodeId(1), NodeId(0), Body::FullState(vec![entry(1, 5)].into()));
    world.run(Duration::from_secs(5));
    assert!(world.live().all(|node| node.view().version(NodeId(1)) == 3), "write 4 is missing");
}

#[test]
fn full_state_sync_recovers_from_lost_page() {
    for skip_encoding in [false, true] {
        let mut world = World::warm(3, &with_sync("full"));
        world.skip_encoding = skip_encoding;
        world.forge(NodeId(1), NodeId(0), Body::FullState(vec![entry(1, 5)].into()));
        world.forge(NodeId(1), NodeId(2), Body::FullState(vec![entry(1, 4), entry(1, 5)].into()));
        world.run(Duration::from_secs(20));
        assert!(world.live().all(|node| node.contains_key(NodeId(1), "k4")));
    }
}
