//! Convergence with shared keys, deletes and writes after a restart.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crate::world::{World, put, with_peers, with_sync};
use rumormill_node::{Config, Node, Peers};
use rumormill_protocol::{
    Command, Dot, Event, MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, Protocol, RejectReason, Status,
};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn configs() -> Vec<Config> {
    let configs = |peers| [with_peers(peers), Config { peers, ..with_sync("full") }];
    [Peers::Sticky, Peers::Uniform].into_iter().flat_map(configs).collect()
}

fn delete(key: &str) -> Command {
    Command::Delete { request_id: 1, key: Arc::from(key) }
}

fn conflicts(world: &World) -> BTreeSet<(Dot, Dot)> {
    let pair = |event: &Event| {
        if let Event::Conflict(first, second) = event { Some((*first, *second)) } else { None }
    };
    world.events.iter().filter_map(|(_, _, event)| pair(event)).collect()
}

fn wrote(world: &World, from: usize) -> Vec<Dot> {
    let dot = |event: &Event| if let Event::Wrote { dot, .. } = event { Some(*dot) } else { None };
    world.events[from..].iter().filter_map(|(_, _, event)| dot(event)).collect()
}

/// Writes delivered together with their causal dependencies must behave as if they arrived one by one.
#[test]
fn causally_ordered_writes_delivered_together_do_not_conflict() {
    for config in configs() {
        let mut world = World::warm(12, &config);
        world.skip_encoding = true;
        world.run(seconds(5));

        let few = [NodeId(11)];
        let many = (0..11).map(NodeId).collect::<Vec<_>>();
        world.partition(&few, &many);
        world.partition(&many, &few);
        let before = world.events.len();
        for writer in [8, 2, 5, 0] {
            world.command(NodeId(writer), put("@a"));
            world.run(seconds(30));
        }

        world.heal();
        world.run(seconds(60));
        let last = wrote(&world, before)[3];
        assert_eq!(conflicts(&world), BTreeSet::new(), "each had seen the one before: {config:?}");
        assert!(world.live().all(|node| node.view().siblings("@a") == [last]), "{config:?}");
    }
}

/// Both sides of a 75 s partition write the same key. Within 10 s of healing, every node has their last
/// writes as siblings. No spurious conflict is reported, and one more write resolves the real one.
#[test]
fn halves_that_wrote_the_same_keys_agree_on_their_conflicts_within_10_s() {
    for config in [Peers::Sticky, Peers::Uniform].map(with_peers) {
        let mut world = World::warm(40, &config);
        let (left, right): (Vec<_>, Vec<_>) = (0..40).map(NodeId).partition(|id| id.0 % 2 == 0);
        world.run(seconds(5));
        world.command(NodeId(3), put("@a"));
        world.run(seconds(8));

        world.partition(&left, &right);
        world.partition(&right, &left);
        let before = world.events.len();
        for round in 0..12 {
            world.command(NodeId(2 * (round % 5)), put("@a"));
            world.command(NodeId(2 * (round % 3) + 1), if round == 11 { delete("@a") } else { put("@a") });
            // The first writes have to wait until each half has repaired its tree.
            world.run(seconds(if round == 0 { 20 } else { 5 }));
        }
        assert_eq!(conflicts(&world), BTreeSet::new(), "each side wrote in turn: {config:?}");

        let last = wrote(&world, before).split_off(22);
        world.heal();
        world.run(seconds(10));
        let pair = (last[0].min(last[1]), last[0].max(last[1]));
        for node in world.live() {
            assert_eq!(node.view().siblings("@a"), [pair.0, pair.1], "{config:?}");
            assert!((0..40).all(|id| node.view().status(NodeId(id)) == Status::Alive), "{config:?}");
        }

        // Healing isn't instantaneous, so a node may report a conflict with an earlier write from the other
        // side, but never between writes from the same side.
        let all = conflicts(&world);
        assert!(all.contains(&pair), "{config:?}");
        assert!(all.iter().all(|(first, second)| (first.writer.0 + second.writer.0) % 2 == 1), "{all:?}");

        world.command(NodeId(39), put("@a"));
        world.run(seconds(10));
        let resolved = wrote(&world, before).pop().expect("the node issued a write");
        assert!(world.live().all(|node| node.view().siblings("@a") == [resolved]), "{config:?}");
        assert_eq!(conflicts(&world), all, "the resolving write adds no conflicts");
    }
}

#[test]
fn a_deleted_key_does_not_return_however_long_a_node_was_away() {
    for config in configs() {
        let mut world = World::warm(12, &config);
        let away = [NodeId(11)];
        let rest = (0..11).map(NodeId).collect::<Vec<_>>();
        world.run(seconds(5));
        world.partition(&away, &rest);
        world.partition(&rest, &away);

        // Create enough tombstones to trigger several compactions.
        for round in 0..200 {
            let key = format!("gone{round}");
            world.command(NodeId(2), put(&key));
            world.run(Duration::from_millis(20));
            world.command(NodeId(2), delete(&key));
        }
        world.command(NodeId(2), delete("k1"));
        world.run(seconds(20));

        world.heal();
        world.run(seconds(20));
        let last = world.live().next().expect("no node has crashed").view().version(NodeId(2));
        assert!(last > 403, "deletes and compaction markers advance the version");
        assert!(world.live().all(|node| node.view().version(NodeId(2)) == last), "{config:?}");

        // The returning node must have the same keys as those that stayed connected.
        let keys = |node: &Node| {
            let keys = ["k1", "k2", "k3", "gone0", "gone199"];
            keys.map(|key| node.contains_key(NodeId(2), key))
        };
        for node in world.live() {
            assert_eq!(keys(node), [false, true, true, false, false], "{config:?}");
            assert!(
                node.stored_write_count(NodeId(2)) <= 3 + 64 + 1,
                "{}",
                node.stored_write_count(NodeId(2))
            );
        }
    }
}

#[test]
fn a_node_that_writes_immediately_after_a_restart_keeps_its_earlier_writes() {
    for config in configs() {
        for others_know in [true, false] {
            let mut world = World::warm(20, &config);
            world.run(seconds(5));

            if !others_know {
                // The tree would send the writes at once.
                world.partition(&[NodeId(7)], &(0..20).map(NodeId).collect::<Vec<_>>());
            }
            world.command(NodeId(7), put("old"));
            world.command(NodeId(7), put("@shared"));
            world.run(if others_know { seconds(10) } else { Duration::ZERO });

            world.crash(NodeId(7));
            world.run(seconds(3));
            world.heal();
            world.restart(NodeId(7), 1, NodeId(2));
            for key in ["new", "k1"] {
                world.command(NodeId(7), put(key));
            }
            world.run(seconds(40));

            let version = (1 << 32) + 2;
            for node in world.live() {
                assert_eq!(node.view().version(NodeId(7)), version, "{config:?}");
                for key in ["new", "k1", "k2", "k3"] {
                    assert!(node.contains_key(NodeId(7), key), "{key} {config:?}");
                }
                assert_eq!(node.contains_key(NodeId(7), "old"), others_know, "{config:?}");
                assert_eq!(node.view().siblings("@shared").len(), usize::from(others_know), "{config:?}");
            }
        }
    }
}

#[test]
fn with_digests_a_restarted_node_writes_when_it_has_its_earlier_writes() {
    let mut world = World::warm(20, &with_sync("digest"));
    world.run(seconds(5));
    world.crash(NodeId(7));
    world.run(seconds(3));
    world.restart(NodeId(7), 1, NodeId(2));
    world.command(NodeId(7), put("new"));
    // Stop short of the 10 s recovery timeout, which would release the write anyway.
    world.run(seconds(9));
    let node = world.nodes[7].as_ref().expect("the node is running");
    assert!(["k1", "k2", "k3", "new"].iter().all(|key| node.contains_key(NodeId(7), key)));
}

#[test]
fn rejected_writes_are_reported() {
    let mut world = World::warm(3, &Config::default());
    let rejected = |world: &mut World, command: Command| {
        let from = world.events.len();
        world.command(NodeId(1), command);
        world.events[from..].iter().map(|(_, _, event)| *event).collect::<Vec<_>>()
    };
    let long = |key: usize, value: usize| Command::Put {
        request_id: 1,
        key: "k".repeat(key).into(),
        value: vec![1; value].into(),
    };

    for (command, why) in [
        (long(0, 1), RejectReason::KeyLength),
        (long(MAX_KEY_BYTES + 1, 1), RejectReason::KeyLength),
        (long(1, MAX_VALUE_BYTES + 1), RejectReason::ValueLength),
        (delete("none"), RejectReason::Absent),
        (delete("@none"), RejectReason::Absent),
        (delete(""), RejectReason::KeyLength),
    ] {
        assert_eq!(rejected(&mut world, command), [Event::Rejected { request_id: 1, rejection: why }]);
    }

    let next = Dot { writer: NodeId(1), counter: 4 };
    assert_eq!(
        rejected(&mut world, long(MAX_KEY_BYTES, MAX_VALUE_BYTES)),
        [Event::Wrote { request_id: 1, dot: next }]
    );
    assert_eq!(
        rejected(&mut world, delete("k1")),
        [Event::Wrote { request_id: 1, dot: Dot { counter: 5, ..next } }]
    );
    assert_eq!(
        rejected(&mut world, delete("k1")),
        [Event::Rejected { request_id: 1, rejection: RejectReason::Absent }]
    );
}
