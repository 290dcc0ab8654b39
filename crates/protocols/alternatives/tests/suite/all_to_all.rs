//! Tests for the `all-to-all` baseline.

use std::time::Duration;

use crate::world::{BOOT_VERSION, DELAY, World, only, seconds};
use rumormill_alternatives::{AllToAll, BaselineTiming};
use rumormill_protocol::{Command, Event, MessageCategory, NodeId, Protocol, Status};

fn warm(count: u32) -> World<AllToAll> {
    World::warm(count, &BaselineTiming::default(), 1)
}

#[test]
fn a_hundred_nodes_send_9900_pings_per_period_and_9801_after_one_crash() {
    let mut world = warm(100);
    assert_eq!(world.count(seconds(1), &[MessageCategory::Probe]), 100 * 99);
    assert_eq!(world.count(seconds(5), &[MessageCategory::Probe]), 5 * 100 * 99);
    world.crash(NodeId(17));
    // The count is the same before and after the member is declared dead.
    assert_eq!(world.count(seconds(1), &[MessageCategory::Probe]), 99 * 99);
    world.run(seconds(12));
    assert_eq!(only(&world.statuses(17)), Status::Dead);
    assert_eq!(world.count(seconds(3), &[MessageCategory::Probe]), 3 * 99 * 99);
}

#[test]
fn an_idle_period_has_two_messages_per_ordered_pair() {
    for count in [5, 10, 20, 40] {
        let mut world = warm(count);
        let pairs = count as usize * (count as usize - 1);
        assert_eq!(world.count(seconds(4), MessageCategory::ALL), 4 * 2 * pairs);
        assert_eq!(world.count(seconds(4), &[MessageCategory::Probe, MessageCategory::Ack]), 4 * 2 * pairs);
        assert!(world.events.is_empty());
    }
}

#[test]
fn each_observer_detects_a_crash_in_the_expected_time() {
    let timing = BaselineTiming::default();
    let period = timing.protocol_period;
    let timeout = timing.probe_timeout;

    let mut world = warm(100);
    world.run(Duration::from_millis(123));
    let crashed = world.now;
    world.crash(NodeId(50));
    world.run(seconds(12));

    let suspected = world.times(Event::Suspected(NodeId(50)));
    let dead = world.times(Event::DeclaredDead(NodeId(50)));
    assert_eq!((suspected.len(), dead.len(), world.failure_event_count()), (99, 99, 198));

    let earliest = timeout - DELAY;
    let mut waited = 0.0;
    for (observer, at) in &suspected {
        let after = *at - crashed;
        assert!(earliest <= after, "{after:?}");
        assert!(after <= earliest + period, "{after:?}");
        assert_eq!(dead[observer] - *at, timing.suspicion_timeout(100));
        waited += (after - earliest).as_secs_f64() / 99.0;
    }

    // For the mean of 99 uniform samples, five standard deviations is 0.145 periods.
    assert!((waited - period.as_secs_f64() / 2.0).abs() < 0.145, "{waited}");
}

#[test]
fn the_cluster_works_after_any_single_crash() {
    for victim in 0..6 {
        let mut world = warm(6);
        world.crash(NodeId(victim));
        world.run(seconds(8));
        assert_eq!(only(&world.statuses(victim)), Status::Dead);

        let writer = (victim + 1) % 6;
        let next = (victim + 2) % 6;
        world.put(writer, "k1");
        world.run(seconds(1));
        assert_eq!(only(&world.versions(writer)), BOOT_VERSION + 1);

        world.crash(NodeId(next));
        world.run(seconds(8));
        assert_eq!(only(&world.statuses(next)), Status::Dead);
        assert!(world.live().all(|(_, node)| node.view().alive() == 4));
    }
}

#[test]
fn every_write_reaches_all_nodes_once_after_one_delay() {
    let mut world = warm(20);
    for round in 0..10 {
        world.put(round, "k1");
        world.put(round, "new");
        let before = world.events.len();
        world.run(DELAY);
        assert_eq!(world.events.len() - before, 2 * 19);
        assert_eq!(only(&world.versions(round)), BOOT_VERSION + 2);
    }
    world.run(seconds(2));
    assert_eq!(world.observer.sent_by_category[MessageCategory::Delta.index()], 10 * 2 * 19);
}

#[test]
fn a_restarted_node_returns_with_a_new_generation_and_its_writes() {
    let mut world = warm(10);
    world.put(3, "k1");
    world.put(7, "k1");
    world.run(seconds(1));

    world.crash(NodeId(3));
    world.crash(NodeId(7));
    world.run(seconds(8));
    assert_eq!(only(&world.statuses(3)), Status::Dead);

    world.restart(3, 1, &[5]);
    // Write before the node has recovered its earlier writes.
    world.put(3, "k2");
    world.run(seconds(2));
    assert_eq!(only(&world.statuses(3)), Status::Alive);
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(3)) == 1));
    assert_eq!(only(&world.versions(3)), (1 << 32) + 1, "above every counter of generation 0");

    // The restarted node assumes that listed members are alive, so it must detect node 7's crash itself.
    assert_eq!(only(&world.versions(7)), BOOT_VERSION + 1);
    world.run(seconds(8));
    assert_eq!(only(&world.statuses(7)), Status::Dead);
    let returned = world.times(Event::Alive(NodeId(3)));
    assert_eq!(returned.len(), 8, "everyone else that is up");

    let own = |event: &&(_, NodeId, Event)| {
        event.1 == NodeId(3) && matches!(event.2, Event::Applied(dot) if dot.writer == NodeId(3))
    };
    // It recovers k1 and k3, but not the old k2, which it has overwritten.
    assert_eq!(world.events.iter().filter(own).count(), 2);
    assert_eq!(world.count(seconds(1), &[MessageCategory::Probe]), 9 * 9);
}

#[test]
fn a_quick_restart_is_detected() {
    let mut world = warm(5);
    world.crash(NodeId(2));
    world.restart(2, 1, &[0, 1]);
    world.run(seconds(2));
    assert_eq!(world.times(Event::Alive(NodeId(2))).len(), 4);
    assert_eq!((only(&world.statuses(2)), world.failure_event_count()), (Status::Alive, 0));
    for writer in 0..5 {
        assert_eq!(only(&world.versions(writer)), BOOT_VERSION);
    }
}

#[test]
fn messages_of_an_earlier_generation_are_ignored() {
    let mut world = warm(5);
    world.crash(NodeId(2));
    world.restart(2, 1, &[0]);
    world.run(seconds(2));

    // A leave message of generation 0.
    world.inject(4, 2, &[0, 6]);
    world.run(seconds(1));
    assert_eq!(only(&world.statuses(2)), Status::Alive);

    world.inject(4, 2, &[1, 6]);
    world.run(DELAY);
    assert_eq!(world.times(Event::Left(NodeId(2))).keys().copied().collect::<Vec<_>>(), [NodeId(4)]);
}

#[test]
fn nodes_that_join_through_different_seeds_know_each_other_and_all_writes() {
    let mut world = World::<AllToAll>::unstarted(20, &BaselineTiming::default(), 1);
    world.join(0, &[]);
    world.join(1, &[0]);
    world.run(seconds(1));

    for number in 2..20 {
        world.join(number, &[number % 2]);
        world.put(number, "k1");
    }
    world.run(seconds(5));

    assert!(world.live().all(|(_, node)| node.view().alive() == 20));
    for writer in 2..20 {
        assert_eq!(only(&world.versions(writer)), 1);
    }
    assert_eq!(world.failure_event_count(), 0);
    assert_eq!(world.count(seconds(2), &[MessageCategory::Probe]), 2 * 20 * 19);
    assert_eq!(
        world.count(seconds(2), &[MessageCategory::Members, MessageCategory::Pull, MessageCategory::Hello]),
        0,
        "no join traffic remains"
    );
}

#[test]
fn a_member_that_left_has_not_failed_and_gets_no_pings() {
    let mut world = warm(10);
    world.command(NodeId(4), Command::Leave);
    world.run(seconds(2));
    assert_eq!((world.times(Event::Left(NodeId(4))).len(), world.failure_event_count()), (9, 0));
    world.nodes[4] = None;
    assert!(world.live().all(|(_, node)| node.view().alive() == 9));
    assert_eq!(world.count(seconds(2), &[MessageCategory::Probe]), 2 * 9 * 8);

    // A node that joins later knows that the member has left.
    world.crash(NodeId(5));
    world.restart(5, 1, &[0]);
    world.run(seconds(2));
    assert_eq!(only(&world.statuses(4)), Status::Left);
    assert_eq!(only(&world.versions(4)), BOOT_VERSION);
}

#[test]
fn a_partitioned_node_recovers_and_all_missed_writes_arrive() {
    let mut world = warm(8);
    world.isolate(3);
    world.run(seconds(10));
    assert_eq!(only(&world.statuses(3)), Status::Dead);

    world.put(3, "k1");
    world.put(5, "k1");
    world.heal();
    world.run(seconds(6));
    assert_eq!(only(&world.statuses(3)), Status::Alive);
    assert!(world.live().all(|(_, node)| node.view().alive() == 8));
    assert_eq!((only(&world.versions(3)), only(&world.versions(5))), (BOOT_VERSION + 1, BOOT_VERSION + 1));
}

#[test]
fn invalid_messages_and_unknown_senders_change_nothing() {
    let mut world = warm(4);
    for kind in 0..9u8 {
        for body in [&[][..], &[0], &[0xff; 40], &[1; 40]] {
            let mut bytes = vec![0, kind];
            bytes.extend_from_slice(body);
            // A leave message has no body, so this input would be valid.
            if (kind, body.len()) != (6, 0) {
                world.inject(1, 2, &bytes);
            }
        }
    }

    world.run(seconds(3));
    assert!(
        world
            .live()
            .all(|(_, node)| node.view().alive() == 4 && node.view().version(NodeId(2)) >= BOOT_VERSION)
    );
    assert_eq!(world.failure_event_count(), 0);
}

#[test]
fn equal_seeds_give_equal_events() {
    let events = |seed| {
        let mut world = World::<AllToAll>::warm(12, &BaselineTiming::default(), seed);
        world.crash(NodeId(3));
        world.put(5, "k1");
        world.run(seconds(9));
        world.restart(3, 1, &[1]);
        world.run(seconds(3));
        (world.events, world.observer.sent_by_category)
    };
    assert_eq!(events(1), events(1));
    assert_ne!(events(1), events(2));
}
