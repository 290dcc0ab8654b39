//! What happens to a writer's keys when it crashes, restarts or leaves, under every sync strategy.

use std::time::Duration;

use proptest::{collection::vec, prelude::*, sample::Index};
use rumormill_node::{Body, Config, Node};
use rumormill_protocol::{Command, Entry, MessageCategory, NodeId, Protocol, Status};

use crate::world::{World, contact, entry, put, with_sync};

const NODES: u32 = 12;
const WRITER: NodeId = NodeId(7);

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Runs `test` on a warm cluster for every sync strategy, with and without message encoding.
fn in_each_world(test: impl Fn(&mut World)) {
    for config in Config::for_all_strategies() {
        for skip_encoding in [false, true] {
            println!("{:?}, {:?}, skip_encoding: {skip_encoding}", config.sync, config.peers);
            let mut world = World::warm(NODES, &config);
            world.skip_encoding = skip_encoding;
            world.run(seconds(5));
            test(&mut world);
        }
    }
}

fn isolate(world: &mut World, node: NodeId) {
    let others: Vec<_> = (0..=NODES).map(NodeId).filter(|other| *other != node).collect();
    world.partition(&[node], &others);
    world.partition(&others, &[node]);
}

fn leave(world: &mut World) {
    world.command(WRITER, Command::Leave);
    world.crash(WRITER);
}

fn join(world: &mut World) {
    world.add_node(NODES);
    world.command(NodeId(NODES), Command::Join { seeds: vec![contact(0)] });
}

fn holders(world: &World, key: &str) -> usize {
    world.live().filter(|node| node.contains_key(WRITER, key)).count()
}

/// Only node 3 receives writes 4 to 13, which are too large for a single message.
#[test]
fn writes_that_most_nodes_skipped_spread_after_the_crash_of_their_writer() {
    in_each_world(|world| {
        let large = |counter| Entry { value: vec![1; 30_000].into(), ..entry(WRITER.0, counter) };
        for node in (0..NODES).map(NodeId) {
            let first = if node == NodeId(3) { 4 } else { 14 };
            world.forge(
                WRITER,
                node,
                Body::SparseWrites { after: 3, entries: (first..=14).map(large).collect() },
            );
        }

        world.crash(WRITER);
        world.run(seconds(45));
        assert!(world.live().all(|node| node.stored_write_count(WRITER) == 14));
    });
}

#[test]
fn node_restarted_in_isolation_recovers_its_keys_while_writing() {
    in_each_world(|world| {
        world.crash(WRITER);
        isolate(world, WRITER);
        world.restart(WRITER, 1, NodeId(0));
        world.command(WRITER, Command::Delete { request_id: 1, key: "k3".into() });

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
fn leave_expires_on_time_even_at_a_node_that_joined_later() {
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
fn a_node_that_leaves_before_it_has_neighbors_expires() {
    in_each_world(|world| {
        let newcomer = NodeId(NODES);
        join(world);
        world.command(newcomer, put("new"));
        world.run(Duration::from_millis(500));
        world.command(newcomer, Command::Leave);
        world.crash(newcomer);

        world.run(seconds(65));
        assert!(world.live().all(|node| node.view().status(newcomer) == Status::Left));
        assert!(world.live().all(|node| node.stored_write_count(newcomer) == 0));
    });
}

#[test]
fn node_that_missed_a_leave_does_not_resurrect_the_member() {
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

        let tables = world.observer.bytes[&MessageCategory::Members];
        world.run(seconds(40));
        assert_eq!(world.observer.bytes[&MessageCategory::Members], tables);
        let later = world.live().last().expect("the new node is running");
        assert_eq!(later.view().status(WRITER), Status::Unknown);
        assert_eq!(later.stored_write_count(WRITER), 0);
    });
}

#[test]
fn expired_keys_are_not_resurrected_when_writer_and_stale_node_rejoin() {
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
fn a_member_that_returns_in_time_keeps_its_keys_although_they_expire_behind_a_partition() {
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

fn delete(world: &mut World, key: &str) {
    world.command(WRITER, Command::Delete { request_id: 0, key: key.into() });
}

fn create_and_delete(world: &mut World, prefix: &str, count: usize) {
    for key in (0..count).map(|number| format!("{prefix}{number}")) {
        world.command(WRITER, put(&key));
        delete(world, &key);
    }
}

fn restart(world: &mut World, generation: u32) {
    world.crash(WRITER);
    world.restart(WRITER, generation, NodeId(0));
    world.run(seconds(15));
}

/// Node 3 misses the deletes of `k1` from generation 0 and of `new` from generation 1.
#[test]
fn every_generation_collects_tombstones_without_reviving_keys() {
    in_each_world(|world| {
        restart(world, 1);
        world.command(WRITER, put("new"));
        world.run(seconds(15));
        isolate(world, NodeId(3));

        world.command(WRITER, put("k1"));
        delete(world, "k1");
        delete(world, "new");
        for generation in 2..4 {
            create_and_delete(world, &format!("{generation}-"), 200);
            world.run(seconds(15));
            restart(world, generation);
        }

        world.crash(WRITER);
        world.heal();
        world.run(seconds(80));
        assert_eq!(["k1", "k2", "new"].map(|key| holders(world, key)), [0, 11, 0]);
        assert!(world.live().all(|node| node.stored_write_count(WRITER) < 20));
    });
}

#[test]
fn a_key_stays_deleted_if_its_old_value_arrives_after_the_tombstone_is_gone() {
    in_each_world(|world| {
        isolate(world, WRITER);
        restart(world, 1);
        world.command(WRITER, put("k1"));
        delete(world, "k1");
        create_and_delete(world, "session", 4_200);

        world.heal();
        world.run(seconds(80));
        assert_eq!(["k1", "k2"].map(|key| holders(world, key)), [0, 12]);
    });
}

/// Only node 3, which has restarted too, has the delete when its writer crashes.
#[test]
fn a_writer_that_has_not_found_its_seeds_keeps_its_tombstones() {
    in_each_world(|world| {
        let island = [WRITER, NodeId(3)];
        let others: Vec<_> = (0..NODES).map(NodeId).filter(|node| !island.contains(node)).collect();
        world.partition(&island, &others);
        world.partition(&others, &island);
        world.crash(NodeId(3));
        restart(world, 1);
        world.restart(NodeId(3), 1, WRITER);
        world.run(seconds(5));

        world.command(WRITER, put("k1"));
        delete(world, "k1");
        create_and_delete(world, "session", 70);
        world.run(seconds(10));

        world.crash(WRITER);
        world.heal();
        world.run(seconds(120));
        assert_eq!(["k1", "k2"].map(|key| holders(world, key)), [0, 11]);
    });
}

/// The hashes of these two keys have the same upper 32 bits.
#[test]
fn a_key_stays_deleted_although_a_later_one_has_a_similar_hash() {
    in_each_world(|world| {
        world.command(WRITER, put("s28448"));
        world.run(seconds(15));
        isolate(world, NodeId(3));

        delete(world, "s28448");
        create_and_delete(world, "first", 70);
        world.command(WRITER, put("s69329"));
        create_and_delete(world, "second", 70);

        world.run(seconds(15));
        world.heal();
        world.run(seconds(80));
        assert_eq!(["s28448", "s69329"].map(|key| holders(world, key)), [0, 12]);
    });
}

#[test]
#[ignore = "slow: replicates 50,000 writes"]
fn a_writer_with_the_most_keys_collects_its_tombstones_after_a_restart() {
    const LIVE: usize = 16_384;

    let mut world = World::warm(8, &Config::default());
    (3..LIVE).for_each(|number| world.command(WRITER, put(&format!("old{number}"))));
    world.run(seconds(15));
    restart(&mut world, 1);

    for number in 3..LIVE + 100 {
        let deleted = if number < LIVE { format!("old{number}") } else { format!("new{}", number - 100) };
        delete(&mut world, &deleted);
        world.command(WRITER, put(&format!("new{number}")));
    }
    world.run(seconds(15));
    assert!(world.live().all(|node| node.stored_write_count(WRITER) < LIVE + 200));
}

#[test]
fn tombstones_with_long_keys_do_not_outweigh_the_live_data() {
    let mut world = World::warm(8, &Config::default());
    (0..1_000).for_each(|number| world.command(WRITER, put(&number.to_string())));
    create_and_delete(&mut world, &"long".repeat(60), 900);
    world.run(seconds(15));
    assert!(world.live().all(|node| node.stored_write_count(WRITER) < 1_200));
}

/// Returns the bytes of digests that it takes to overwrite 200 of the keys that a writer had before its restart.
fn digest_bytes_after_restart(keys: usize) -> usize {
    let mut world = World::warm(NODES, &with_sync("delta"));
    (0..keys).for_each(|number| world.command(WRITER, put(&number.to_string())));
    world.run(seconds(15));
    restart(&mut world, 1);

    let digest_bytes = |world: &World| world.observer.bytes[&MessageCategory::Digest].1;
    let before = digest_bytes(&world);
    for number in 0..200 {
        world.command(WRITER, put(&number.to_string()));
        world.run(Duration::from_millis(300));
    }
    digest_bytes(&world) - before
}

#[test]
fn looking_for_gaps_costs_the_same_however_many_keys_predate_a_restart() {
    let few = digest_bytes_after_restart(500);
    let many = digest_bytes_after_restart(5_000);
    assert!(many < few * 5 / 4, "{many} bytes instead of {few}");
}

/// Only node 3 has a write from before the restart, and the writer keeps overwriting others.
#[test]
fn a_single_gap_is_filled_while_overwrites_are_in_flight() {
    in_each_world(|world| {
        (0..500).for_each(|number| world.command(WRITER, put(&number.to_string())));
        world.run(seconds(30));
        for node in (0..NODES).map(NodeId).filter(|node| *node != WRITER) {
            let first = if node == NodeId(3) { 504 } else { 505 };
            let entries = (first..=505).map(|counter| entry(WRITER.0, counter)).collect();
            world.forge(WRITER, node, Body::SparseWrites { after: 503, entries });
        }

        world.crash(WRITER);
        world.restart(WRITER, 1, NodeId(0));
        for number in 0..300 {
            world.command(WRITER, put(&number.to_string()));
            world.run(Duration::from_millis(200));
        }
        assert_eq!(holders(world, "k504"), 12);
    });
}

#[test]
fn tombstones_for_earlier_generations_are_bounded() {
    let mut world = World::warm(8, &Config::default());
    (0..4_200).for_each(|number| world.command(WRITER, put(&number.to_string())));
    world.run(seconds(15));
    restart(&mut world, 1);

    (0..4_200).for_each(|number| delete(&mut world, &number.to_string()));
    world.run(seconds(15));
    assert_eq!(holders(&world, "k1"), 8);
    assert!(world.live().all(|node| node.stored_write_count(WRITER) < 200));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    /// The writer may restart while it is cut off, but never with writes that only its side has.
    #[test]
    #[ignore = "slow: simulates 500 histories"]
    fn restarts_deletes_and_partitions_neither_revive_nor_lose_keys(
        strategy in any::<Index>(),
        rounds in vec((0..8_u32, any::<bool>(), vec((1..7_usize, 0..5_u8), 1..10)), 1..4),
    ) {
        let configs = Vec::from_iter(Config::for_all_strategies());
        let mut world = World::warm(8, strategy.get(&configs));
        let mut expected = [false, true, true, true, false, false, false];
        world.run(seconds(5));

        for (generation, (victim, restarts, steps)) in (1..).zip(rounds) {
            isolate(&mut world, if victim % 2 == 0 { WRITER } else { NodeId(victim) });
            if restarts {
                restart(&mut world, generation);
            }
            for (number, (key, action)) in steps.into_iter().enumerate() {
                match action {
                    0 | 1 => world.command(WRITER, put(&format!("k{key}"))),
                    2 | 3 => delete(&mut world, &format!("k{key}")),
                    _ => create_and_delete(&mut world, &format!("{generation}-{number}-"), 70),
                }
                expected[key] = action < 2 || action == 4 && expected[key];
                world.run(Duration::from_millis(300));
            }

            world.heal();
            world.run(seconds(90));
            for (key, exists) in expected.iter().enumerate() {
                prop_assert_eq!(holders(&world, &format!("k{key}")), 8 * usize::from(*exists), "k{}", key);
            }
        }
    }
}
