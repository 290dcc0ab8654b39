//! The broadcast tree delivers every write to every node, with little redundancy.

use std::{collections::BTreeMap, time::Duration};

use crate::world::{World, put, with_sync};
use rumormill_node::{Body, Config, Wave};
use rumormill_protocol::{Event, MessageCategory, NodeId};

const NODES: u32 = 100;

/// Issues one write per `interval`. Returns each write's convergence latency, and the average number of
/// copies sent per receiver.
fn spread(world: &mut World, writes: u32, interval: Duration) -> (Vec<Duration>, f64) {
    let live = world.live().count();
    let before = world.events.len();
    let values = world.observer.values;

    let mut written = Vec::new();
    for number in 0..writes {
        let writer = NodeId(number * 7 % 50);
        written.push((writer, world.now));
        world.command(writer, put(&format!("k{number}")));
        world.run(interval);
    }

    let mut took = Vec::new();
    for (writer, at) in written {
        let arrivals = world.events[before..].iter().filter(
            |(arrived, _, event)| {
                matches!(event, Event::Applied(dot) if dot.writer == writer && arrived.since(at) < interval)
            },
        );
        let arrivals: Vec<_> = arrivals.map(|(arrived, ..)| arrived.since(at)).collect();
        assert_eq!(arrivals.len(), live - 1, "every node applies it exactly once");
        took.extend(arrivals.into_iter().max());
    }

    (took, (world.observer.values - values) as f64 / f64::from(writes) / (live - 1) as f64)
}

#[test]
fn along_a_tree_each_node_receives_a_write_once_and_immediately() {
    let config = with_sync("delta-tree");
    let mut world = World::warm(NODES, &config);
    world.run(Duration::from_secs(2));

    let (_, flood) = spread(&mut world, 1, Duration::from_secs(3));
    assert!(flood > 2.0, "there is no tree before the first write: {flood}");

    let (took, copies) = spread(&mut world, 40, Duration::from_secs(3));
    assert!(copies < 1.05, "{copies}");
    // A node changes about one neighbor in each interval, and one link in four belongs to the tree.
    let at_once = took.iter().filter(|took| **took < Duration::from_millis(100)).count();
    assert!(at_once >= 24, "{took:?}");
    assert!(took.iter().all(|took| *took < Duration::from_secs(1)), "{took:?}");
}

/// Like [`spread`], but with several writes in flight at once. The latencies are sorted.
fn stream(world: &mut World, writes: u32, interval: Duration) -> (Vec<Duration>, f64) {
    let before = world.events.len();
    let values = world.observer.values;
    for number in 0..writes {
        world.command(NodeId(number * 37 % NODES), put(&format!("k{number}")));
        world.run(interval);
    }
    world.run(Duration::from_secs(3));

    let mut written = BTreeMap::new();
    for (at, _, event) in &world.events[before..] {
        match event {
            Event::Wrote { dot, .. } => drop(written.insert(*dot, (*at, Duration::ZERO, 0))),
            Event::Applied(dot) => {
                let (wrote, took, nodes) = written.get_mut(dot).expect("written before");
                *took = at.since(*wrote);
                *nodes += 1;
            }
            _ => {}
        }
    }

    assert!(written.values().all(|(.., nodes)| *nodes == NODES - 1), "every node applies it exactly once");
    let mut took: Vec<Duration> = written.into_values().map(|(_, took, _)| took).collect();
    took.sort_unstable();
    (took, (world.observer.values - values) as f64 / f64::from(writes) / f64::from(NODES - 1))
}

#[test]
fn concurrent_writes_share_one_shallow_tree() {
    let config = Config { batch_interval: Duration::ZERO, ..with_sync("delta-tree") };
    let mut world = World::warm(NODES, &config);
    world.run(Duration::from_secs(2));

    // A hop takes 5 ms, and a write about 45.
    let interval = Duration::from_millis(10);
    stream(&mut world, 500, interval);
    let (took, copies) = stream(&mut world, 500, interval);
    assert!(copies < 1.15, "{copies}");
    // In a tree with three branches at each inner node, two leaves are 2 · log3 100 = 8.4 hops apart.
    assert!(took[250] <= Duration::from_millis(50), "{took:?}");
    assert!(took[450] <= Duration::from_millis(60), "{took:?}");
}

#[test]
#[ignore = "slow: simulates many neighbor rotations"]
fn a_tree_stays_shallow_while_neighbors_change() {
    let rotate_every = Duration::from_secs(60);
    let config = Config { rotate_every, ..with_sync("delta-tree") };
    let mut world = World::warm(NODES, &config);
    world.run(Duration::from_secs(2));

    // Long enough for every link to be replaced five times.
    stream(&mut world, 2_700, Duration::from_millis(100));
    let (took, copies) = stream(&mut world, 300, Duration::from_millis(100));
    assert!(copies < 1.1, "{copies}");
    // A tree of 100 nodes with three children each has at least 4 levels.
    // With three more, its nodes are at most 14 hops of 5 ms apart.
    assert!(took[270] <= Duration::from_millis(70), "{took:?}");
    assert!(took.iter().all(|took| *took < Duration::from_millis(500)), "{took:?}");
}

#[test]
fn a_tree_that_loses_nodes_repairs_itself() {
    let config = with_sync("delta-tree");
    let mut world = World::warm(NODES, &config);
    world.run(Duration::from_secs(2));
    spread(&mut world, 5, Duration::from_secs(3));

    (60..90).for_each(|victim| world.crash(NodeId(victim)));
    let (mut took, copies) = spread(&mut world, 40, Duration::from_secs(10));
    took.sort_unstable();
    // Nodes below a crashed parent learn of the first writes from announcements, which wait for probes.
    assert!(took[39] < Duration::from_secs(8), "{took:?}");
    assert!(took[36] < Duration::from_millis(500), "{took:?}");
    // A link grafted around a dead node stays eager until it delivers a duplicate.
    assert!(copies < 1.35, "{copies}");
}

#[test]
fn forged_waves_cause_no_storm_and_writes_still_arrive() {
    for epochs in [[0, u64::MAX / 3, u64::MAX / 3 * 2], [5, u64::MAX / 2, u64::MAX]] {
        let mut world = World::warm(10, &with_sync("delta-tree"));
        world.run(Duration::from_secs(5));

        for (to, epoch) in (0..9).map(NodeId).zip(epochs.into_iter().cycle()) {
            world.forge(
                NodeId(9),
                to,
                Body::Wave(Wave { epoch, root: NodeId(0), distance: 1, offers_child_slot: true }),
            );
        }
        world.run(Duration::from_secs(5));

        let announcements = world.observer.bytes[&MessageCategory::Announce];
        world.run(Duration::from_secs(5));
        assert_eq!(world.observer.bytes[&MessageCategory::Announce], announcements);

        world.command(NodeId(4), put("later"));
        world.run(Duration::from_secs(10));
        assert!(world.live().all(|node| node.contains_key(NodeId(4), "later")));
    }
}
