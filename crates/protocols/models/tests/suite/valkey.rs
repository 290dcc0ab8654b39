//! Tests Valkey's cluster bus in virtual time, with the rules of its cluster specification.

use std::sync::Arc;

use proptest::prelude::*;
use rumormill_models::{ShardLayout, Valkey, ValkeyConfig, ValkeyMessage, ValkeySettings};
use rumormill_protocol::{Cause, Event, NodeId, Status, Wire};

use crate::world::{World, only, seconds};

/// A cluster in which nodes 0 to `primaries` - 1 are primaries with one replica each, after 40 s.
fn cluster(primaries: u32, settings: ValkeySettings) -> World<Valkey> {
    let nodes = 2 * primaries;
    let shards = Arc::new(ShardLayout::new(&vec![0; nodes as usize], settings.replicas));
    let mut world = World::warm(nodes, &ValkeyConfig { settings, shards, nodes: nodes as usize, seed: 1 }, 1);
    world.run(seconds(40));
    assert_eq!(world.alarms(), 0, "{:?}", world.events);
    world
}

/// The node that last said that it serves a shard.
fn primary(world: &World<Valkey>, shard: u32) -> Option<u32> {
    let last = world.events.iter().rev().find(|(.., event)| *event == Event::Serves(shard));
    last.map(|(_, node, _)| node.0)
}

/// "Every node pings all the others within half of NODE_TIMEOUT", but not if it has news of them from others.
#[test]
fn gossip_saves_most_pings_of_a_small_cluster() {
    let mut world = cluster(15, ValkeySettings::default());
    let pings = world.count(seconds(75), &[Cause::Probe]) as f64 / 75.0 / 30.0;
    assert!((1.0..29.0 / 7.5).contains(&pings), "{pings} pings per node and second");
}

#[test]
fn a_replica_takes_over_from_a_dead_primary_and_keeps_its_place() {
    let mut world = cluster(5, ValkeySettings::default());
    let crashed = world.now;
    world.crash(2);
    world.run(seconds(30));
    assert_eq!(only(&world.statuses(2)), Status::Dead);
    let dead = *world.times(Event::DeclaredDead(NodeId(2))).values().max().expect("all nodes know it");
    // A node is pinged at the latest after half of the timeout, and then has the whole timeout to answer.
    assert!((seconds(15)..seconds(24)).contains(&(dead - crashed)), "{:?}", dead - crashed);
    let serves = world.times(Event::Serves(2))[&NodeId(7)];
    assert!((serves - dead).as_millis() < 100, "{:?}", serves - dead);
    world.restart(2, 1, &[0]);
    world.run(seconds(30));
    assert_eq!((primary(&world, 2), only(&world.statuses(2))), (Some(7), Status::Alive));
    world.crash(7);
    world.run(seconds(30));
    assert_eq!(primary(&world, 2), Some(2));
}

/// Redis 7.2 waits for 500 ms, and then for up to 500 ms more.
#[test]
fn a_replica_of_redis_waits_before_it_asks_for_votes() {
    let mut world = cluster(5, ValkeySettings { ranks_failovers: false, ..ValkeySettings::default() });
    world.crash(2);
    world.run(seconds(30));
    let knows = world.times(Event::DeclaredDead(NodeId(2)))[&NodeId(7)];
    let serves = world.times(Event::Serves(2))[&NodeId(7)];
    assert!((500..1_250).contains(&(serves - knows).as_millis()), "{:?}", serves - knows);
}

#[test]
fn without_a_majority_of_the_primaries_nothing_fails() {
    let mut world = cluster(6, ValkeySettings::default());
    [0, 1, 2].into_iter().for_each(|victim| world.crash(victim));
    world.run(seconds(100));
    assert!(world.times(Event::DeclaredDead(NodeId(0))).is_empty());
    assert_eq!(only(&world.statuses(0)), Status::Suspect);
    assert_eq!(primary(&world, 0), Some(0));
}

/// Valkey 8.1 orders the elections after simultaneous failures (valkey-io/valkey#1018).
/// Before, replicas competed for the same votes, and had to wait for a minute after each lost election.
/// Some never took over, because their data became too old.
#[test]
fn elections_in_order_replace_many_primaries_sooner() {
    let slowest = |ranks_failovers| {
        let mut slowest = 0.0_f64;
        for earlier in 0..2 {
            let mut world = cluster(60, ValkeySettings { ranks_failovers, ..ValkeySettings::default() });
            world.run(seconds(earlier));
            let crashed = world.now;
            (0..29).for_each(|victim| world.crash(victim));
            world.run(seconds(200));
            for shard in 0..29 {
                let times = world.times(Event::Serves(shard));
                let served = times.get(&NodeId(60 + shard));
                slowest =
                    slowest.max(served.map_or(f64::INFINITY, |served| (*served - crashed).as_secs_f64()));
            }
        }
        slowest
    };
    let [ranked, unranked] = [true, false].map(slowest);
    assert!(ranked < 40.0 && unranked > 60.0, "{ranked} s and {unranked} s");
}

proptest! {
    #[test]
    fn damaged_messages_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(message) = ValkeyMessage::decode(&bytes) {
            let mut world = cluster(3, ValkeySettings::default());
            let mut again = Vec::new();
            message.encode(&mut again);
            world.hear(0, 1, &again);
            world.run(seconds(1));
        }
    }
}
