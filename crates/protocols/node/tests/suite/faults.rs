//! Recovery from faults: membership, generations and writes must all converge again.

use std::time::Duration;

use crate::world::{World, put, with_peers};
use rumormill_node::{Config, Lifeguard, Peers};
use rumormill_protocol::{Event, NodeId, Protocol, Status, Time};

fn ids(range: std::ops::Range<u32>) -> Vec<NodeId> {
    range.map(NodeId).collect()
}

fn both() -> [Config; 2] {
    [Peers::Sticky, Peers::Uniform].map(with_peers)
}

/// Whether all running nodes consider each other alive.
fn agrees(world: &World) -> bool {
    let live: Vec<NodeId> =
        ids(0..world.nodes.len() as u32).into_iter().filter(|id| world.nodes[id.index()].is_some()).collect();
    world.live().all(|node| live.iter().all(|&member| node.view().status(member) == Status::Alive))
}

#[test]
fn one_way_and_two_way_partitions_heal_within_seconds() {
    for config in both() {
        for (out, back) in [(true, false), (false, true), (true, true)] {
            let mut world = World::warm(60, &config);
            world.run(Duration::from_secs(10));

            let few = ids(0..6);
            let many = ids(6..60);
            if out {
                world.partition(&few, &many);
            }
            if back {
                world.partition(&many, &few);
            }
            world.run(Duration::from_secs(30));
            let dead =
                |node: &rumormill_node::Node| few.iter().any(|&id| node.view().status(id) == Status::Dead);
            assert!(world.live().skip(6).all(dead), "30 s exceeds the suspicion timeout: {config:?}");

            world.command(NodeId(1), put("k1"));
            world.command(NodeId(40), put("k1"));
            world.heal();
            world.run(Duration::from_secs(10));
            assert!(agrees(&world), "out {out}, back {back}, {config:?}");

            world.run(Duration::from_secs(10));
            let has =
                |node: &rumormill_node::Node| [1, 40].iter().all(|&id| node.view().version(NodeId(id)) == 4);
            assert!(world.live().all(has), "out {out}, back {back}, {config:?}");
        }
    }
}

/// An isolated node can't distinguish its situation from every other node having crashed.
#[test]
fn isolated_node_does_not_spread_false_positives() {
    for config in both() {
        let mut world = World::warm(30, &config);
        world.run(Duration::from_secs(5));

        let returning = [NodeId(7), NodeId(9)];
        // Outages range from shorter than a suspicion to long enough to declare most members dead.
        for (node, duration) in [(returning[0], 6), (returning[1], 100), (returning[0], 40)] {
            let others: Vec<NodeId> = world.ids().filter(|other| *other != node).collect();
            world.partition(&[node], &others);
            world.partition(&others, &[node]);
            world.run(Duration::from_secs(duration));
            world.heal();
            world.run(Duration::from_secs(20));
            assert!(agrees(&world), "{node} was away for {duration} s, {config:?}");
        }

        let false_accusations = world.events.iter().filter(|(_, observer, event)| match event {
            Event::Suspected(member) | Event::DeclaredDead(member) => {
                !returning.contains(observer) && !returning.contains(member)
            }
            _ => false,
        });
        assert_eq!(false_accusations.count(), 0, "{config:?}");
    }
}

/// Each side declares the other dead, and surviving connections deliver those updates after healing.
#[test]
#[ignore = "slow: simulates many partitions"]
fn even_split_causes_no_false_positives_within_a_side() {
    let plain = both().map(|config| Config { lifeguard: Lifeguard::OFF, ..config });
    for config in both().into_iter().chain(plain) {
        for (duration, loss, is_one_way) in [
            (9, 0.0, false),
            (9, 0.05, true),
            (14, 0.1, false),
            (20, 0.0, true),
            (20, 0.1, false),
            (40, 0.1, false),
        ] {
            // Plain SWIM has false positives if messages are lost.
            if config.lifeguard == Lifeguard::OFF && loss > 0.0 {
                continue;
            }

            let mut world = World::warm(60, &config);
            world.loss = loss;
            world.run(Duration::from_secs(10));

            let halves = [ids(0..30), ids(30..60)];
            world.partition(&halves[0], &halves[1]);
            if !is_one_way {
                world.partition(&halves[1], &halves[0]);
            }
            world.run(Duration::from_secs(duration));

            // Uniform peers may miss a refutation while half of all messages are lost.
            let begin = if config.peers == Peers::Uniform { world.now } else { Time::ZERO };
            world.heal();
            world.run(Duration::from_secs(40));
            // Lost packets would cause new suspicions.
            world.loss = 0.0;
            world.run(Duration::from_secs(20));

            let side = |id: NodeId| halves[0].contains(&id);
            let wrong = world.events.iter().filter(|(at, observer, event)| {
                matches!(event, Event::DeclaredDead(member)
                    if *at >= begin && side(*member) == side(*observer))
            });
            assert_eq!(wrong.count(), 0, "{duration} s, loss {loss}, one way {is_one_way}, {config:?}");
            assert!(agrees(&world), "{duration} s, loss {loss}, one way {is_one_way}, {config:?}");
        }
    }
}

/// With a single link down, one end suspects the other and can't notify it directly.
#[test]
fn a_member_that_one_neighbor_cannot_reach_stays_alive() {
    let config = Config { indirect_probes: 0, lifeguard: Lifeguard::OFF, ..Config::default() };
    for left in 0..10 {
        let mut world = World::warm(20, &config);
        world.run(Duration::from_secs(10));
        for (from, to) in [(left, left + 10), (left + 10, left)] {
            world.partition(&[NodeId(from)], &[NodeId(to)]);
        }
        world.run(Duration::from_secs(60));
        let dead = world.events.iter().filter(|(_, _, event)| matches!(event, Event::DeclaredDead(_)));
        assert_eq!(dead.count(), 0, "nodes {left} and {}", left + 10);
    }
}

/// A single link is down and its connection eventually closes, but indirect probes still work.
#[test]
fn nobody_is_suspected_if_two_nodes_reach_each_other_only_through_others() {
    for config in both() {
        for count in [3, 4, 5, 10] {
            let mut world = World::warm(count, &config);
            world.run(Duration::from_secs(10));

            let left = NodeId(1);
            let right = NodeId(2);
            world.partition(&[left], &[right]);
            world.partition(&[right], &[left]);
            world.run(Duration::from_secs(30));
            world.disconnect(left, right);
            world.run(Duration::from_secs(210));

            let suspected: Vec<_> =
                world.events.iter().filter(|(_, _, event)| matches!(event, Event::Suspected(_))).collect();
            assert!(suspected.is_empty(), "{count} nodes, {:?}: {:?}", config.peers, world.events);
        }
    }
}

#[test]
fn cluster_converges_after_heavy_datagram_loss() {
    for config in both() {
        let mut world = World::warm(50, &config);
        world.loss = 0.2;
        for round in 0..30 {
            world.command(NodeId(round), put("k1"));
            world.run(Duration::from_secs(1));
        }

        world.crash(NodeId(49));
        world.run(Duration::from_secs(40));
        world.loss = 0.0;
        world.run(Duration::from_secs(10));

        assert!(world.live().all(|node| node.view().status(NodeId(49)) == Status::Dead));
        assert!(agrees(&world));
        assert!(world.live().all(|node| (0..30).all(|id| node.view().version(NodeId(id)) == 4)));
    }
}

#[test]
fn restarted_nodes_are_known_in_their_new_generation_and_have_all_writes() {
    // Restart either before the crashes are detected, or after every node has declared them dead.
    for down in [2, 25] {
        let mut world = World::warm(30, &Config::default());
        world.run(Duration::from_secs(5));

        let victims = ids(3..8);
        for &victim in &victims {
            world.crash(victim);
        }
        world.run(Duration::from_secs(down));
        for &victim in &victims {
            world.restart(victim, 1, NodeId(20));
        }
        world.command(NodeId(25), put("k1"));
        world.run(Duration::from_secs(30));

        assert!(agrees(&world), "down for {down} s");
        for node in world.live() {
            assert!(victims.iter().all(|&victim| node.view().generation_of(victim) == 1));
            assert_eq!(node.view().alive(), 30);
            assert!((0..30).all(|id| node.view().version(NodeId(id)) == if id == 25 { 4 } else { 3 }));
        }

        let alive_again = |observer, victim| {
            world.events.iter().any(|(_, at, event)| (*at, *event) == (observer, Event::Alive(victim)))
        };
        assert!(victims.iter().all(|&victim| alive_again(NodeId(20), victim)), "restarts emit Alive");
    }
}

#[test]
fn every_strategy_delivers_all_writes() {
    for config in Config::for_all_strategies() {
        let mut world = World::warm(30, &config);
        world.run(Duration::from_secs(2));
        for writer in 0..10 {
            world.command(NodeId(writer), put("k1"));
            world.run(Duration::from_millis(500));
        }
        world.run(Duration::from_secs(20));

        let has = |node: &rumormill_node::Node| (0..10).all(|id| node.view().version(NodeId(id)) == 4);
        assert!(world.live().all(has), "{config:?}");
        assert!(agrees(&world), "{config:?}");
    }
}
