//! The keys of writers that crash, restart or leave, in each way to share state.

use std::time::Duration;

use rumormill_node::{Body, Config, Node};
use rumormill_protocol::{Cause, Command, Entry, NodeId, Protocol, Status};

use crate::world::{World, contact, entry, put};

const NODES: u32 = 12;
const WRITER: NodeId = NodeId(7);

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Runs a test on a warm cluster for each way to share state, with and without encoded messages.
fn in_each_world(test: impl Fn(&mut World)) {
    for config in Config::of_every_strategy() {
        for typed in [false, true] {
            println!("{:?}, {:?}, typed: {typed}", config.sync, config.peers);
            let mut world = World::warm(NODES, &config);
            world.typed = typed;
            world.run(seconds(5));
            test(&mut world);
        }
    }
}

fn isolate(world: &mut World, node: NodeId) {
    let others: Vec<_> = (0..=NODES).map(NodeId).filter(|other| *other != node).collect();
    world.cut(&[node], &others);
    world.cut(&others, &[node]);
}

fn leave(world: &mut World) {
    world.command(WRITER, Command::Leave);
    world.crash(WRITER);
}

fn join(world: &mut World) {
    world.enter(NODES);
    world.command(NodeId(NODES), Command::Join { seeds: vec![contact(0)] });
}

fn holders(world: &World, key: &str) -> usize {
    world.live().filter(|node| node.holds(WRITER, key)).count()
}

/// Only node 3 gets the writes 4 to 13. They need several messages.
#[test]
fn writes_that_most_nodes_skipped_spread_after_the_crash_of_their_writer() {
    in_each_world(|world| {
        let large = |counter| Entry { value: vec![1; 30_000].into(), ..entry(WRITER.0, counter) };
        for node in (0..NODES).map(NodeId) {
            let first = if node == NodeId(3) { 4 } else { 14 };
            world.forge(WRITER, node, Body::Run { after: 3, entries: (first..=14).map(large).collect() });
        }
        world.crash(WRITER);
        world.run(seconds(45));
        assert!(world.live().all(|node| node.writes_held(WRITER) == 14));
    });
}

#[test]
fn a_restarted_node_that_writes_alone_gets_its_keys_back_while_it_goes_on_writing() {
    in_each_world(|world| {
        world.crash(WRITER);
        isolate(world, WRITER);
        world.restart(WRITER, 1, NodeId(0));
        world.command(WRITER, Command::Delete { number: 1, key: "k3".into() });
        for step in 0..300 {
            world.command(WRITER, put("new"));
            world.run(Duration::from_millis(200));
            if step == 75 {
                world.heal();
            }
        }
        assert_eq!(["k1", "k2", "k3", "new"].map(|key| holders(world, key)), [12, 12, 0, 12]);
    });
}

#[test]
fn a_goodbye_expires_after_a_minute_also_at_a_node_that_joined_since() {
    in_each_world(|world| {
        world.command(WRITER, put("@shared"));
        world.run(seconds(20));
        leave(world);
        world.run(seconds(30));
        join(world);
        world.run(seconds(28));
        assert_eq!(holders(world, "k1"), 12);
        world.run(seconds(4));
        assert_eq!([holders(world, "k1"), holders(world, "@shared")], [0, 12]);
    });
}

#[test]
fn a_node_that_missed_a_goodbye_brings_back_neither_the_name_nor_the_keys() {
    for outage in [20, 59, 200] {
        in_each_world(|world| {
            isolate(world, NodeId(3));
            leave(world);
            world.run(seconds(outage));
            join(world);
            world.heal();
            world.run(seconds(80));
            assert_eq!(holders(world, "k1"), 0, "after {outage} s");
            let is_gone = |node: &Node| matches!(node.view().status(WRITER), Status::Left | Status::Unknown);
            assert!(world.live().all(is_gone), "after {outage} s");
        });
    }
}

#[test]
fn a_later_node_never_learns_of_an_expired_member_and_agrees_with_its_peers() {
    in_each_world(|world| {
        leave(world);
        world.run(seconds(65));
        join(world);
        world.run(seconds(20));
        let tables = world.bytes[&Cause::Members];
        world.run(seconds(40));
        assert_eq!(world.bytes[&Cause::Members], tables);
        let later = world.live().last().expect("it has joined");
        assert_eq!(later.view().status(WRITER), Status::Unknown);
        assert_eq!(later.writes_held(WRITER), 0);
    });
}

#[test]
fn expired_keys_stay_away_when_their_writer_and_a_node_with_old_values_return() {
    in_each_world(|world| {
        isolate(world, NodeId(3));
        leave(world);
        world.run(seconds(70));
        world.restart(WRITER, 1, NodeId(0));
        world.run(seconds(10));
        world.heal();
        world.run(seconds(80));
        assert_eq!(holders(world, "k1"), 0);
    });
}

#[test]
fn a_member_that_returns_in_time_keeps_its_keys_although_they_expire_behind_a_cut() {
    in_each_world(|world| {
        leave(world);
        world.run(seconds(5));
        isolate(world, NodeId(3));
        world.restart(WRITER, 1, NodeId(0));
        world.run(seconds(70));
        assert_eq!(holders(world, "k1"), 11);
        world.heal();
        world.run(seconds(80));
        assert_eq!(holders(world, "k1"), 12);
    });
}
