//! Joining and returning nodes get the state quickly, and about once.

use std::time::Duration;

use crate::world::{World, contact, put, with_sync};
use rumormill_node::Config;
use rumormill_protocol::{Command, NodeId, Protocol};

const NODES: u32 = 60;
const WRITES_PER_NODE: u32 = 2;

#[test]
fn a_joining_node_gets_the_state_once_without_waiting_for_a_round() {
    for config in Config::for_all_strategies() {
        let mut world = World::warm(10, &config);
        world.run(Duration::from_secs(2));

        world.add_node(10);
        world.command(NodeId(10), Command::Join { seeds: vec![contact(0), contact(1)] });
        world.run(Duration::from_millis(50));

        let joined = world.nodes[10].as_ref().expect("the node is running");
        assert!((0..10).all(|writer| joined.view().version(NodeId(writer)) == 3), "{config:?}");
        assert_eq!(world.observer.values, 30, "{config:?}");
    }
}

/// Cuts off the first `minority` nodes for 30 s, during which every node writes, and then heals the network.
fn healed_cluster(config: &Config, minority: u32) -> World {
    let mut world = World::warm(NODES, config);
    world.run(Duration::from_secs(2));
    world.command(NodeId(0), put("builds the tree"));
    world.run(Duration::from_secs(3));

    let (few, many): (Vec<_>, Vec<_>) = world.ids().partition(|node| node.0 < minority);
    world.partition(&few, &many);
    world.partition(&many, &few);
    for number in 0..NODES * WRITES_PER_NODE {
        world.command(NodeId(number % NODES), put(&format!("new{}", number / NODES)));
        world.run(Duration::from_secs(10) / (NODES * WRITES_PER_NODE));
    }
    world.run(Duration::from_secs(20));

    world.heal();
    world
}

fn has_all_writes(world: &World, node: NodeId) -> bool {
    let node = world.nodes[node.index()].as_ref().expect("the node is running");
    let last_key = format!("new{}", WRITES_PER_NODE - 1);
    world.ids().all(|writer| node.contains_key(writer, &last_key))
}

#[test]
fn returning_nodes_catch_up_within_two_seconds() {
    for sync in ["delta", "delta-tree"] {
        for minority in [1, NODES / 2] {
            let mut world = healed_cluster(&with_sync(sync), minority);
            world.run(Duration::from_secs(2));
            assert!((0..minority).all(|node| has_all_writes(&world, NodeId(node))), "{sync}, {minority}");
        }
    }
}

#[test]
fn the_tree_heals_a_partition_with_few_duplicates() {
    let mut world = healed_cluster(&with_sync("delta-tree"), NODES / 2);
    let values_before = world.observer.values;
    world.run(Duration::from_secs(20));

    assert!(world.ids().all(|node| has_all_writes(&world, node)));
    let missed = NODES * NODES / 2 * WRITES_PER_NODE;
    let copies = (world.observer.values - values_before) as f64 / f64::from(missed);
    assert!(copies < 1.5, "{copies}");
}
