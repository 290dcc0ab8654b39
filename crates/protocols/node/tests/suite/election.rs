//! Election safety and liveness: nodes converge on a leader, and there are never two at once.

use std::{collections::BTreeMap, time::Duration};

use crate::world::{World, with_peers};
use rumormill_node::{
    Body, Candidacy, Compression, Config, ElectionBody, ElectionMessage, ElectionMode, IdEncoding, Message,
    Peers, Votes,
};
use rumormill_protocol::{Command, Event, NodeId, Protocol, Time, rank};

const LEASE: Duration = Duration::from_secs(4);

fn config() -> Config {
    Config { election: ElectionMode::Majority { lease: LEASE }, ..Config::default() }
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn ids(range: std::ops::Range<u32>) -> Vec<NodeId> {
    range.map(NodeId).collect()
}

/// Replays the events to find each node's current leader, asserting that terms increase and that no two live
/// nodes ever lead at once. `crashed` must be sorted by time.
fn followed(world: &World, crashed: &[(NodeId, Time)]) -> BTreeMap<NodeId, NodeId> {
    let mut followed = BTreeMap::new();
    let mut latest = 0;
    let mut crashed = crashed.iter().peekable();

    for &(at, node, event) in &world.events {
        while let Some((gone, _)) = crashed.next_if(|(_, when)| *when <= at) {
            followed.remove(gone);
        }
        match event {
            Event::LeaderChosen { leader, term } => {
                if leader == node {
                    assert!(term > latest, "term {term} after {latest}");
                    latest = term;
                }
                followed.insert(node, leader);
            }
            Event::LeaderLost => {
                followed.remove(&node);
            }
            _ => {}
        }

        let leaders: Vec<_> = followed.iter().filter(|(node, leader)| node == leader).collect();
        assert!(leaders.len() <= 1, "{leaders:?} lead at {at:?}");
    }
    followed
}

/// Returns the leader that all of `nodes` follow, provided that it considers itself the leader too.
fn agreed(followed: &BTreeMap<NodeId, NodeId>, nodes: &[NodeId]) -> Option<NodeId> {
    let leader = *followed.get(&nodes[0])?;
    (nodes.iter().all(|node| followed.get(node) == Some(&leader)) && followed.get(&leader) == Some(&leader))
        .then_some(leader)
}

fn by_rank(count: u32) -> Vec<NodeId> {
    let mut nodes = ids(0..count);
    nodes.sort_by_key(|node| rank(*node));
    nodes
}

#[test]
fn first_by_rank_leads_and_the_next_takes_over_after_a_crash() {
    for peers in [Peers::Sticky, Peers::Uniform] {
        let mut world = World::warm(50, &Config { election: config().election, ..with_peers(peers) });
        world.run(seconds(10));
        let order = by_rank(50);
        assert_eq!(agreed(&followed(&world, &[]), &ids(0..50)), Some(order[0]), "{peers:?}");
        let chosen = world.events.iter().filter(|(_, _, event)| matches!(event, Event::LeaderChosen { .. }));
        assert_eq!(chosen.count(), 50, "each chose once: {peers:?}");

        let died = world.now;
        world.crash(order[0]);
        // Allow for the rest of the lease, one 500 ms turn in the campaign order, and the waves.
        world.run(LEASE + Duration::from_millis(800));
        let living: Vec<NodeId> = ids(0..50).into_iter().filter(|node| *node != order[0]).collect();
        let followed = followed(&world, &[(order[0], died)]);
        assert_eq!(agreed(&followed, &living), Some(order[1]), "{peers:?}");
        assert!(
            !world.events.iter().any(|(_, _, event)| matches!(event, Event::DeclaredDead(_))),
            "failover shouldn't depend on failure detection"
        );
    }
}

#[test]
fn leaving_leader_is_replaced_within_two_seconds() {
    let mut world = World::warm(50, &config());
    world.run(seconds(10));
    let order = by_rank(50);
    world.command(order[0], Command::Leave);
    let left = world.now;
    world.run(seconds(2));
    let staying: Vec<NodeId> = ids(0..50).into_iter().filter(|node| *node != order[0]).collect();
    assert_eq!(agreed(&followed(&world, &[(order[0], left)]), &staying), Some(order[1]));
}

#[test]
fn partitioned_leader_steps_down_before_another_is_elected() {
    for alone in [1, 20] {
        let mut world = World::warm(50, &config());
        world.run(seconds(10));

        let order = by_rank(50);
        let (few, many) = order.split_at(alone);
        world.partition(few, many);
        world.partition(many, few);
        world.run(seconds(30));
        let during = followed(&world, &[]);
        // Usually the first by rank, unless some nodes falsely declared it dead along with the minority.
        let leader = agreed(&during, many).expect("the majority has one leader");
        assert!(many.contains(&leader), "{leader:?} is partitioned");
        assert!(few.iter().all(|node| !during.contains_key(node)), "a minority has no leader");

        world.heal();
        world.run(seconds(15));
        assert_eq!(agreed(&followed(&world, &[]), &order), Some(leader), "{alone} were partitioned");
    }
}

#[test]
fn even_split_has_no_leader_and_recovers_within_three_leases() {
    for peers in [Peers::Sticky, Peers::Uniform] {
        for (count, duration) in [(4, 9), (10, 60), (40, 25)] {
            let mut world = World::warm(count, &Config { election: config().election, ..with_peers(peers) });
            world.run(seconds(10));

            let order = by_rank(count);
            let (left, right) = order.split_at(count as usize / 2);
            world.partition(left, right);
            world.partition(right, left);
            world.run(seconds(duration));
            assert!(followed(&world, &[]).is_empty(), "half is not a majority");

            world.heal();
            world.run(3 * LEASE);
            let followed = followed(&world, &[]);
            assert!(
                agreed(&followed, &order).is_some(),
                "{count} nodes, {duration} s, {peers:?}: {followed:?}"
            );
        }
    }
}

#[test]
fn a_restarted_leader_does_not_lead() {
    let mut world = World::warm(30, &config());
    world.run(seconds(10));

    let order = by_rank(30);
    let died = world.now;
    world.crash(order[0]);
    world.run(Duration::from_millis(500));
    world.restart(order[0], 1, order[5]);
    world.run(seconds(15));

    // The old generation's leadership ended with the crash.
    let followed = followed(&world, &[(order[0], died)]);
    assert!(agreed(&followed, &order).is_some(), "{followed:?}");
}

/// Restarted nodes have forgotten all terms, so they elect a leader in a term that the fifth node already
/// knows.
#[test]
fn a_node_that_remembers_earlier_terms_follows_a_leader_of_restarted_nodes_soon() {
    for staying in 0..5 {
        let mut world = World::warm(5, &config());
        // The first leader reaches a high epoch in its term.
        world.run(seconds(60));

        let restarting: Vec<NodeId> = ids(0..5).into_iter().filter(|node| node.0 != staying).collect();
        let died = world.now;
        restarting.iter().for_each(|&node| world.crash(node));
        world.run(seconds(20));
        restarting.iter().for_each(|&node| world.restart(node, 1, NodeId(staying)));

        // Allow one lease of abstention, every node's turn, and a quarter lease until the next renewal.
        world.run(2 * LEASE + LEASE / 4);
        let leaders: BTreeMap<NodeId, NodeId> = latest(&world, died);
        assert!(agreed(&leaders, &ids(0..5)).is_some(), "node {staying} stayed: {leaders:?}");
    }
}

/// Returns each node's leader according to the events after `since`.
fn latest(world: &World, since: Time) -> BTreeMap<NodeId, NodeId> {
    let mut followed = BTreeMap::new();
    for &(_, node, event) in world.events.iter().filter(|(at, ..)| *at > since) {
        match event {
            Event::LeaderChosen { leader, .. } => followed.insert(node, leader),
            Event::LeaderLost => followed.remove(&node),
            _ => None,
        };
    }
    followed
}

#[test]
fn forged_terms_neither_overflow_nor_end_the_elections() {
    let mut world = World::warm(30, &config());
    world.run(seconds(10));
    let order = by_rank(30);
    let forger = order[9];

    let send = |world: &mut World, candidacy: Candidacy, content: ElectionBody| {
        let body = Body::Election(ElectionMessage { candidacy, content });
        for to in ids(0..30).into_iter().filter(|to| *to != forger) {
            let message = Message {
                id_encoding: IdEncoding::FullId,
                compression: Compression::None,
                body: body.clone(),
            };
            let now = world.now;
            world.nodes[to.index()]
                .as_mut()
                .expect("the node is running")
                .handle_message(now, forger, message);
            world.drain(to);
        }
    };

    for term in [u64::MAX, u64::MAX - 1, (1 << 32) + 1, 1 << 32] {
        for epoch in [0, 1, u64::MAX] {
            let candidacy = Candidacy { term, epoch, candidate: forger };
            send(&mut world, candidacy, ElectionBody::Wave { electorate: u32::MAX });
            send(&mut world, candidacy, ElectionBody::Echo(Votes { count: u32::MAX, term: u64::MAX }));
        }
        world.run(seconds(1));
    }
    world.run(seconds(30));

    let follows = |world: &World| {
        let mut last = BTreeMap::new();
        for (_, node, event) in &world.events {
            match event {
                Event::LeaderChosen { leader, .. } => last.insert(*node, *leader),
                Event::LeaderLost => last.remove(node),
                _ => None,
            };
        }
        last
    };
    assert!(agreed(&follows(&world), &order).is_some(), "{:?}", follows(&world));
}

#[test]
fn a_cluster_without_elections_sends_no_ballots() {
    let mut world = World::warm(20, &Config::default());
    world.run(seconds(20));
    let elects = |event: &Event| matches!(event, Event::LeaderChosen { .. } | Event::LeaderLost);
    assert!(!world.events.iter().any(|(_, _, event)| elects(event)));
}
