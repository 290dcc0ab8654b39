//! Small clusters in virtual time: crashes, writes, joins and departures.

use std::{collections::BTreeSet, time::Duration};

use crate::world::{World, contact, put, with_peers, with_sync};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Command, ConnectionEvent, Event, NodeId, Protocol, Status};

#[test]
fn crash_is_detected_in_time_without_false_positives() {
    let config = with_sync("delta-tree");
    let mut world = World::warm(40, &config);
    world.run(Duration::from_secs(20));
    assert!(world.events.is_empty(), "nothing happens in a healthy cluster: {:?}", world.events);

    let victim = NodeId(7);
    let crashed_at = world.now;
    world.crash(victim);
    world.run(Duration::from_secs(25));

    let suspected = world.events.iter().find(|(_, _, event)| *event == Event::Suspected(victim));
    let first = suspected.expect("the victim should be suspected").0.since(crashed_at);
    // Some neighbor probes the member within `neighbors` periods, and suspects it one period later.
    assert!(first <= Duration::from_secs(9), "{first:?}");

    let dead = world.events.iter().filter(|(_, _, event)| *event == Event::DeclaredDead(victim));
    assert_eq!(dead.clone().map(|(_, observer, _)| *observer).collect::<BTreeSet<_>>().len(), 39);
    for (at, ..) in dead {
        let waited = at.since(crashed_at) - first;
        assert!(waited >= Duration::from_secs_f64(4.0 * 1.55), "{waited:?}");
    }

    let others =
        |event: &Event| !matches!(event, Event::Suspected(who) | Event::DeclaredDead(who) if *who == victim);
    assert!(!world.events.iter().any(|(_, _, event)| others(event)), "no other member is affected");
    assert!(world.live().all(|node| node.view().status(victim) == Status::Dead));
    assert!(world.live().all(|node| node.view().alive() == 39));
}

#[test]
fn every_write_reaches_everyone_once_under_every_strategy() {
    for config in Config::for_all_strategies() {
        let mut world = World::warm(30, &config);
        world.run(Duration::from_secs(2));

        for round in 0..10 {
            world.command(NodeId(round), put("k1"));
            world.command(NodeId(round), put("new"));
            world.run(Duration::from_millis(300));
        }
        world.run(Duration::from_secs(40));

        for node in world.live() {
            assert!((0..10).all(|writer| node.view().version(NodeId(writer)) == 5), "{config:?}");
        }
        let applied = world.events.iter().filter(|(_, _, event)| matches!(event, Event::Applied(_))).count();
        assert!(applied <= 20 * 29, "no write is applied twice");
    }
}

/// The seed ends up with more connections than there are bits in a `LinkSet`.
#[test]
fn many_nodes_that_join_and_write_together_agree() {
    const NODES: u32 = 200;
    let mut world = World::idle(NODES, &with_sync("delta-tree"));
    world.command(NodeId(0), Command::Join { seeds: Vec::new() });
    for number in 1..NODES {
        world.command(NodeId(number), Command::Join { seeds: vec![contact(0)] });
        world.command(NodeId(number), put("k1"));
    }

    for _ in 0..10 {
        world.run(Duration::from_secs(3));
        world.command(NodeId(0), put("k2"));
    }
    world.run(Duration::from_secs(20));

    for node in world.live() {
        assert_eq!(node.view().alive(), NODES as usize);
        assert_eq!(node.view().version(NodeId(0)), 10);
        assert!((1..NODES).all(|writer| node.view().version(NodeId(writer)) == 1));
    }
}

#[test]
fn joining_nodes_learn_all_members_and_state() {
    let mut world = World::idle(25, &with_sync("delta-tree"));
    world.command(NodeId(0), Command::Join { seeds: Vec::new() });
    world.command(NodeId(0), put("k1"));
    for number in 1..25 {
        world.command(NodeId(number), Command::Join { seeds: vec![contact(0)] });
        world.command(NodeId(number), put("k1"));
    }
    world.run(Duration::from_secs(30));

    for node in world.live() {
        assert_eq!(node.view().alive(), 25);
        assert!((0..25).all(|writer| node.view().version(NodeId(writer)) == 1));
    }
    let wrong = |event: &Event| matches!(event, Event::Suspected(_) | Event::DeclaredDead(_));
    assert!(!world.events.iter().any(|(_, _, event)| wrong(event)));
}

/// A new node disconnects from its seed once it has the member table, which can lose its last message.
#[test]
fn a_new_member_that_nobody_knows_announces_itself() {
    for nodes in [2, 5, 20] {
        let mut world = World::warm(nodes, &with_peers(Peers::Uniform));
        world.run(Duration::from_secs(5));
        let newcomer = NodeId(nodes);
        world.add_node(nodes);
        world.command(newcomer, Command::Join { seeds: vec![contact(0)] });

        // Long enough to send its Hello, but not its own state.
        world.run(Duration::from_millis(7));
        world.partition(&[newcomer], &[NodeId(0)]);
        world.run(Duration::from_millis(150));
        world.heal();
        assert_eq!(
            world.nodes[newcomer.index()].as_ref().map(|node| node.view().alive()),
            Some(nodes as usize + 1)
        );
        assert_eq!(world.nodes[0].as_ref().map(|node| node.view().status(newcomer)), Some(Status::Unknown));

        // Too short for member table reconciliation to be what finds it.
        world.run(Duration::from_secs(2));
        assert!(world.live().all(|node| node.view().status(newcomer) == Status::Alive), "{nodes} nodes");
    }
}

#[test]
fn node_declared_dead_during_an_outage_refutes_and_rejoins() {
    let mut world = World::warm(20, &with_sync("delta-tree"));
    world.run(Duration::from_secs(5));
    let lost = NodeId(3);
    let away = world.nodes[lost.index()].take();
    world.run(Duration::from_secs(20));
    assert!(world.live().all(|node| node.view().status(lost) == Status::Dead));

    world.nodes[lost.index()] = away;
    world.run(Duration::from_secs(20));
    assert!(world.live().all(|node| node.view().status(lost) == Status::Alive));
    assert!(world.live().all(|node| node.view().alive() == 20));
}

#[test]
fn two_ends_that_disagree_about_their_connection_stop_sending_hellos() {
    let mut world = World::warm(2, &with_sync("delta-tree"));
    world.run(Duration::from_secs(1));
    let before = world.observer.hellos;

    // One end sees a second `Up`, as happens when both dial simultaneously.
    world.notify_link(NodeId(0), NodeId(1), ConnectionEvent::Up);
    world.run(Duration::from_secs(5));
    assert!(world.observer.hellos - before <= 3, "{} hellos", world.observer.hellos - before);

    world.command(NodeId(0), put("k1"));
    world.command(NodeId(1), put("k1"));
    world.run(Duration::from_secs(2));
    assert!(world.live().all(|node| (0..2).all(|writer| node.view().version(NodeId(writer)) == 4)));
}

#[test]
fn a_member_that_leaves_is_not_suspected() {
    let mut world = World::warm(20, &with_sync("delta-tree"));
    world.run(Duration::from_secs(5));
    world.command(NodeId(4), Command::Leave);
    world.run(Duration::from_secs(20));

    let stayed = || world.live().enumerate().filter(|(number, _)| *number != 4);
    assert!(stayed().all(|(_, node)| node.view().status(NodeId(4)) == Status::Left));
    assert!(stayed().all(|(_, node)| node.view().alive() == 19));
    let wrong = |event: &Event| matches!(event, Event::Suspected(_) | Event::DeclaredDead(_));
    assert!(!world.events.iter().any(|(_, _, event)| wrong(event)));
}
