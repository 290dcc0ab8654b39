//! Seed nodes reunite a partitioned cluster and share the load of joins.

use std::time::Duration;

use crate::world::{World, contact, put, with_peers};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Command, NodeId, Output, Protocol};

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
fn each_seed_node_is_dialed_first_by_a_third_of_the_new_nodes() {
    let mut world = World::idle(303, &Config::default());
    let mut first_dials = [0u32; 3];
    for node in world.nodes.iter_mut().flatten().skip(3) {
        node.handle_command(world.now, Command::Join { seeds: (0..3).map(contact).collect() });
        while let Some(output) = node.poll_output() {
            if let Output::Pin(seed) = output {
                first_dials[seed.index()] += 1;
            }
        }
    }

    // Four standard deviations are 33.
    assert!(first_dials.iter().all(|dials| dials.abs_diff(100) < 33), "{first_dials:?}");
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
