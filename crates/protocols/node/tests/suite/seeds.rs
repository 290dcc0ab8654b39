//! Seed nodes reunite a partitioned cluster and share the load of joins.

use std::time::Duration;

use crate::world::{World, contact, put, with_peers};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Command, NodeId, Output, Protocol, Status};

const MINUTE: Duration = Duration::from_secs(60);

fn configs() -> [Config; 2] {
    [Peers::Sticky, Peers::Uniform].map(|peers| Config { seed_nodes: vec![NodeId(0)], ..with_peers(peers) })
}

#[test]
fn a_partition_of_more_than_an_hour_heals() {
    for config in configs() {
        let mut world = World::warm(6, &config);
        world.run(MINUTE);

        let left = [0, 1, 2].map(NodeId);
        let right = [3, 4, 5].map(NodeId);
        world.partition(&left, &right);
        world.partition(&right, &left);
        for node in left {
            for other in right {
                world.disconnect(node, other);
            }
        }
        world.command(NodeId(4), put("k1"));
        world.run(65 * MINUTE);
        assert!(world.live().all(|node| node.view().alive() == 3));

        world.heal();
        world.run(2 * MINUTE);
        assert!(world.live().all(|node| node.view().alive() == 6), "{config:?}");
        assert!(world.live().all(|node| node.view().version(NodeId(4)) == 4), "{config:?}");
    }
}

/// The restarted seed has no other node to join through.
#[test]
fn the_cluster_finds_its_only_seed_node_after_a_leave() {
    for config in configs() {
        let mut world = World::warm(6, &config);
        world.run(MINUTE);
        world.command(NodeId(0), Command::Leave);
        world.run(Duration::from_secs(1));
        world.crash(NodeId(0));
        world.run(5 * MINUTE);

        world.restart(NodeId(0), 1, NodeId(0));
        world.run(2 * MINUTE);
        assert!(world.live().all(|node| node.view().alive() == 6), "{config:?}");
    }
}

#[test]
fn each_seed_node_is_dialed_first_by_a_third_of_the_new_or_restarted_nodes() {
    for generation in [0, 1] {
        let world = World::idle(303, &Config::default());
        let mut first_dials = [0u32; 3];
        for id in (3..303).map(NodeId) {
            let mut node = world.node(id, generation);
            node.handle_command(world.now, Command::Join { seeds: (0..3).map(contact).collect() });
            let first = std::iter::from_fn(|| node.poll_output()).find_map(|output| match output {
                Output::Pin(seed) => Some(seed),
                _ => None,
            });
            first_dials[first.expect("a dial").index()] += 1;
        }

        // Four standard deviations are 33.
        assert!(first_dials.iter().all(|dials| dials.abs_diff(100) < 33), "{first_dials:?}");
    }
}

#[test]
fn new_nodes_join_although_two_of_three_seed_nodes_are_down() {
    let mut world = World::warm(6, &Config::default());
    world.crash(NodeId(0));
    world.crash(NodeId(1));
    world.run(2 * MINUTE);
    for number in 6..16 {
        world.add_node(number);
        world.command(NodeId(number), Command::Join { seeds: (0..3).map(contact).collect() });
    }
    world.run(Duration::from_secs(1));
    assert!(world.live().all(|node| node.view().alive() > 4));
}

const NEWCOMER: NodeId = NodeId(4);

/// A cluster with uniform peers, which a new node is about to join through node 0.
fn world_with_newcomer() -> World {
    let mut world = World::warm(NEWCOMER.0, &with_peers(Peers::Uniform));
    world.add_node(NEWCOMER.0);
    world.command(NEWCOMER, Command::Join { seeds: vec![contact(0)] });
    world
}

fn count_aware_of_newcomer(world: &World) -> usize {
    let old_nodes = world.live().take(NEWCOMER.index());
    old_nodes.filter(|node| node.view().status(NEWCOMER) == Status::Alive).count()
}

/// The new node waits on a connection that its seed doesn't have.
#[test]
fn a_new_node_becomes_known_although_the_end_of_its_handshake_is_lost() {
    let mut world = world_with_newcomer();
    world.muted = Some(NEWCOMER);
    world.partition(&[NodeId(0)], &[NEWCOMER]);
    world.run(Duration::from_secs(3));
    world.forget_connection(NodeId(0), NEWCOMER);
    assert_eq!(count_aware_of_newcomer(&world), 0);

    world.muted = None;
    world.heal();
    world.run(Duration::from_secs(3));
    assert_eq!(count_aware_of_newcomer(&world), 4);
}

/// The new node knows every node, but none of them knows it.
#[test]
fn a_new_node_becomes_known_although_its_announcement_is_lost() {
    let mut world = world_with_newcomer();
    // Only its Hello gets through, which it sends after one hop.
    world.run(Duration::from_millis(7));
    world.muted = Some(NEWCOMER);
    world.run(Duration::from_secs(3));
    assert_eq!(count_aware_of_newcomer(&world), 0);

    world.muted = None;
    world.run(Duration::from_secs(3));
    assert_eq!(count_aware_of_newcomer(&world), 4);
}
