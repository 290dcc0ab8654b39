//! Consensus safety and liveness: all nodes decide on the same proposed value.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crate::world::{World, contact, with_peers};
use rand::{RngExt, seq::SliceRandom};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Command, Event, NodeId, seeded_rng};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn ids(range: std::ops::Range<u32>) -> Vec<NodeId> {
    range.map(NodeId).collect()
}

fn propose(slot: u64, value: u8) -> Command {
    Command::Propose { slot, value: Arc::from([value; 16]) }
}

/// Returns the nodes that decided each slot, asserting that they agree and that none decided twice.
fn decided(world: &World) -> BTreeMap<u64, BTreeSet<NodeId>> {
    let mut nodes = BTreeMap::<u64, BTreeSet<NodeId>>::new();
    let mut values = BTreeMap::new();
    for &(at, node, event) in &world.events {
        if let Event::Decided { slot, value } = event {
            assert!(nodes.entry(slot).or_default().insert(node), "{node} decided {slot} again at {at:?}");
            assert_eq!(*values.entry(slot).or_insert(value), value, "{node} decided {slot} at {at:?}");
        }
    }
    nodes
}

#[test]
fn all_decide_on_one_of_the_values_that_are_proposed_at_once() {
    for peers in [Peers::Sticky, Peers::Uniform] {
        let mut world = World::warm(50, &with_peers(peers));
        world.run(seconds(5));

        for (slot, proposers) in [(1, 1), (2, 5), (3, 50)] {
            for node in 0..proposers {
                world.command(NodeId(node), propose(slot, node as u8));
            }
            world.run(seconds(15));
            assert_eq!(decided(&world)[&slot].len(), 50, "{proposers} proposers, {peers:?}");
        }
    }
}

#[test]
fn others_decide_the_value_of_a_dead_proposer() {
    let mut world = World::warm(50, &Config::default());
    world.run(seconds(5));
    world.command(NodeId(7), propose(1, 1));
    // At 5 ms per hop, the proposer crashes after sending Accept but before the replies arrive.
    world.run(Duration::from_millis(42));
    world.crash(NodeId(7));
    assert!(decided(&world).is_empty());

    world.run(seconds(20));
    assert_eq!(decided(&world)[&1].len(), 49);
}

#[test]
fn a_minority_decides_nothing_and_learns_what_the_majority_decided() {
    let mut world = World::warm(50, &Config::default());
    world.run(seconds(5));

    let few = ids(0..20);
    let many = ids(20..50);
    world.partition(&few, &many);
    world.partition(&many, &few);
    world.command(NodeId(3), propose(1, 3));
    world.run(seconds(20));
    assert!(decided(&world).is_empty(), "20 of 50 is not a majority");

    world.command(NodeId(30), propose(1, 30));
    world.run(seconds(20));
    assert!(decided(&world)[&1].iter().all(|node| many.contains(node)));

    world.heal();
    world.run(seconds(30));
    assert_eq!(decided(&world)[&1].len(), 50);
}

/// On a single ring a wave takes 75 hops of 5 ms, which exceeds the reply timeout of ten gossip intervals.
#[test]
fn a_proposer_waits_as_long_as_replies_arrive() {
    let gossip_interval = Duration::from_millis(20);
    let mut world = World::warm(150, &Config { neighbors: 2, gossip_interval, ..Config::default() });
    world.run(seconds(5));
    for node in [3, 40, 90] {
        world.command(NodeId(node), propose(1, node as u8));
    }
    world.run(seconds(60));
    assert_eq!(decided(&world)[&1].len(), 150);
}

/// A majority of the nodes restart and lose their earlier votes.
#[test]
fn restarted_nodes_vote_on_later_proposals() {
    for at_once in [false, true] {
        let mut world = World::warm(5, &Config::default());
        world.run(seconds(2));
        world.command(NodeId(4), propose(1, 1));
        world.run(seconds(2));

        let restarting = ids(0..3);
        for batch in restarting.chunks(if at_once { 3 } else { 1 }) {
            batch.iter().for_each(|&node| world.crash(node));
            world.run(seconds(2));
            batch.iter().for_each(|&node| world.restart(node, 1, NodeId(4)));
            world.run(seconds(20));
        }

        // A majority now requires the restarted nodes' votes.
        world.crash(NodeId(3));
        for (slot, proposer) in [(2, 4), (3, 0)] {
            world.command(NodeId(proposer), propose(slot, proposer as u8));
        }
        world.run(seconds(10));

        // Restarted nodes relearn slot 1, which would look like deciding it twice.
        world.events.retain(|(_, _, event)| !matches!(event, Event::Decided { slot: 1, .. }));
        let all = BTreeSet::from([0, 1, 2, 4].map(NodeId));
        assert_eq!(decided(&world), BTreeMap::from([(2, all.clone()), (3, all)]), "at once: {at_once}");
    }
}

/// Random partitions, crashes, restarts and proposals.
#[test]
fn decisions_agree_under_random_faults() {
    let mut slots_decided = 0;
    for seed in 0..12 {
        let mut random = seeded_rng(seed);
        let mut world = World::warm(15, &Config { neighbors: 4, ..Config::default() });
        world.loss = 0.1;
        world.run(seconds(2));

        let mut generations = [0; 15];
        for round in 0..25u64 {
            for _ in 0..random.random_range(1..4) {
                let proposer = NodeId(random.random_range(0..15));
                world.command(proposer, propose(round / 3, random.random_range(0..250)));
            }

            let mut nodes = ids(0..15);
            nodes.shuffle(&mut random);
            let (few, many) = nodes.split_at(random.random_range(1..8));
            match random.random_range(0..6) {
                0 => world.partition(few, many),
                1 => {
                    world.partition(few, many);
                    world.partition(many, few);
                }
                2 | 3 => world.heal(),
                4 => {
                    let victim = few[0];
                    generations[victim.index()] += 1;
                    world.crash(victim);
                    world.run(Duration::from_millis(random.random_range(0..3_000)));
                    world.restart(victim, generations[victim.index()], many[0]);
                }
                _ => {}
            }
            world.run(Duration::from_millis(random.random_range(1..2_000)));
        }

        let mut values = BTreeMap::new();
        for &(at, node, event) in &world.events {
            if let Event::Decided { slot, value } = event {
                let first = *values.entry(slot).or_insert(value);
                assert_eq!(first, value, "{node} decided {slot} at {at:?}, seed {seed}");
            }
        }
        slots_decided += values.len();
    }

    assert!(slots_decided > 50, "{slots_decided} of about 100 slots were decided at all");
}

/// Each node only knows itself, so it would otherwise form a majority alone.
#[test]
fn a_node_that_has_not_joined_decides_nothing() {
    let mut world = World::idle(3, &Config::default());
    for node in 0..2 {
        world.command(NodeId(node), Command::Join { seeds: vec![contact(2)] });
        world.command(NodeId(node), propose(1, node as u8));
    }
    world.run(seconds(20));
    assert!(decided(&world).is_empty());
}
