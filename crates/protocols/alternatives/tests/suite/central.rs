//! Tests for the `central` baseline.

use std::time::Duration;

use crate::world::{BOOT_VERSION, DELAY, World, only, seconds};
use rumormill_alternatives::{BaselineTiming, Central, CentralConfig};
use rumormill_protocol::{Command, Event, MessageCategory, NodeId, Protocol, Status};

fn warm(count: u32) -> World<Central> {
    World::warm(count, &CentralConfig::default(), 1)
}

#[test]
fn an_idle_period_has_one_report_and_one_ack_per_member() {
    for count in [5, 10, 100] {
        let mut world = warm(count);
        let members = count as usize - 1;
        assert_eq!(world.count(seconds(4), &[MessageCategory::Probe]), 4 * members);
        assert_eq!(world.count(seconds(4), MessageCategory::ALL), 4 * 2 * members);
        assert!(world.events.is_empty());
        world.crash(NodeId(3));
        world.run(seconds(12));
        assert_eq!(world.count(seconds(4), MessageCategory::ALL), 4 * 2 * (members - 1));
    }
}

#[test]
fn the_coordinator_detects_a_crash_in_the_expected_time_and_the_others_one_period_later() {
    let timing = BaselineTiming::default();
    let period = timing.protocol_period;
    let earliest = timing.probe_timeout + DELAY;
    let mut waited = 0.0;
    for victim in 1..100 {
        let mut world = warm(100);
        let crashed = world.now;
        world.crash(NodeId(victim));
        world.run(seconds(12));

        let member = NodeId(victim);
        let suspected = world.times(Event::Suspected(member));
        let dead = world.times(Event::DeclaredDead(member));
        assert_eq!((suspected.len(), dead.len(), world.failure_event_count()), (1, 99, 100));

        let after = suspected[&NodeId(0)] - crashed;
        assert!(earliest <= after, "{after:?}");
        assert!(after <= earliest + period, "{after:?}");
        let declared = dead[&NodeId(0)];
        assert_eq!(declared - suspected[&NodeId(0)], timing.suspicion_timeout(100));
        assert!(dead.values().all(|at| (declared..=declared + period + 2 * DELAY).contains(at)));
        waited += (after - earliest).as_secs_f64() / 99.0;
    }

    // For the mean of 99 uniform samples, five standard deviations is 0.145 periods.
    assert!((waited - period.as_secs_f64() / 2.0).abs() < 0.145, "{waited}");
}

#[test]
fn without_the_coordinator_crashes_go_undetected_and_writes_do_not_spread() {
    let mut world = warm(10);
    world.crash(NodeId(0));
    world.run(seconds(1));
    world.crash(NodeId(4));
    world.put(5, "k1");
    world.run(seconds(60));

    assert_eq!(only(&world.statuses(0)), Status::Dead, "members detect the coordinator's crash");
    assert_eq!(only(&world.statuses(4)), Status::Alive, "the second crash is undetected");
    assert_eq!(world.times(Event::DeclaredDead(NodeId(0))).len(), 8);
    assert!(world.times(Event::Suspected(NodeId(4))).is_empty());
    assert_eq!(world.versions(5).into_iter().collect::<Vec<_>>(), [BOOT_VERSION, BOOT_VERSION + 1]);
}

#[test]
fn every_write_reaches_all_nodes_once_within_a_period() {
    let mut world = warm(20);
    for round in 0..10 {
        world.put(round, "k1");
        world.put(round, "new");
        world.run(Duration::from_millis(10));
    }
    world.run(seconds(1) + 3 * DELAY);

    for writer in 0..10 {
        assert_eq!(only(&world.versions(writer)), BOOT_VERSION + 2);
    }
    let applied = world.events.iter().filter(|(.., event)| matches!(event, Event::Applied(_))).count();
    assert_eq!(applied, 10 * 2 * 19, "writes aren't echoed to their writer");
}

#[test]
fn a_restarted_member_returns_with_a_new_generation_and_all_writes() {
    let mut world = warm(10);
    world.put(3, "k1");
    world.put(7, "k1");
    world.run(seconds(2));

    world.crash(NodeId(3));
    world.crash(NodeId(7));
    world.run(seconds(9));
    assert_eq!(only(&world.statuses(3)), Status::Dead);

    world.restart(3, 1, &[5]);
    world.put(3, "k2");
    world.run(seconds(3));
    assert_eq!((only(&world.statuses(3)), only(&world.statuses(7))), (Status::Alive, Status::Dead));
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(3)) == 1));
    assert_eq!((only(&world.versions(3)), only(&world.versions(7))), ((1 << 32) + 1, BOOT_VERSION + 1));
    assert_eq!(world.times(Event::Alive(NodeId(3))).len(), 8);

    let own = |event: &&(_, NodeId, Event)| {
        event.1 == NodeId(3) && matches!(event.2, Event::Applied(dot) if dot.writer == NodeId(3))
    };
    // It recovers k1 and k3, but not the old k2, which it has overwritten.
    assert_eq!(world.events.iter().filter(own).count(), 2);
    assert_eq!(world.count(seconds(2), MessageCategory::ALL), 2 * 2 * 8);
}

#[test]
fn a_restarted_coordinator_gets_all_members_and_their_writes() {
    let mut world = warm(8);
    world.put(2, "k1");
    world.run(seconds(2));
    world.crash(NodeId(0));
    world.put(3, "k1");
    world.run(seconds(10));

    world.restart(0, 1, &[6]);
    world.run(seconds(8));
    assert_eq!(only(&world.statuses(0)), Status::Alive);
    assert!(
        world.live().all(|(_, node)| node.view().alive() == 8 && node.view().generation_of(NodeId(0)) == 1)
    );
    for writer in [2, 3] {
        assert_eq!(only(&world.versions(writer)), BOOT_VERSION + 1);
    }

    world.crash(NodeId(5));
    world.put(1, "k1");
    world.run(seconds(9));
    assert_eq!((only(&world.statuses(5)), only(&world.versions(1))), (Status::Dead, BOOT_VERSION + 1));
}

#[test]
fn a_coordinator_that_joins_later_finds_its_members_through_seeds() {
    let config = CentralConfig { coordinator: NodeId(4), ..CentralConfig::default() };
    let mut world = World::<Central>::warm(4, &config, 1);
    world.nodes.push(Some(Central::new(
        &config,
        &rumormill_protocol::StartParams::new(NodeId(4), crate::world::contact(4).address, 0, 9),
        world.now,
    )));

    world.join(4, &[0, 1, 2, 3]);
    world.run(seconds(3));
    assert!(world.live().all(|(_, node)| node.view().alive() == 5));
    assert!((0..4).all(|writer| only(&world.versions(writer)) == BOOT_VERSION));
    assert_eq!(world.failure_event_count(), 0);
}

#[test]
fn a_node_can_join_through_an_ordinary_member() {
    let mut world = World::<Central>::unstarted(30, &CentralConfig::default(), 1);
    world.join(0, &[]);
    world.join(1, &[0]);
    world.run(seconds(1));

    for number in 2..30 {
        world.join(number, &[1]);
        for key in 0..200 {
            world.put(number, &format!("key {key}"));
        }
    }
    world.run(seconds(4));

    assert!(world.live().all(|(_, node)| node.view().alive() == 30));
    assert!((2..30).all(|writer| only(&world.versions(writer)) == 200));
    assert_eq!(world.failure_event_count(), 0);
    assert_eq!(world.count(seconds(2), MessageCategory::ALL), 2 * 2 * 29, "only reports and acks remain");
}

#[test]
fn a_graceful_leave_is_not_a_failure() {
    let mut world = warm(10);
    world.command(NodeId(4), Command::Leave);
    world.run(seconds(9));
    assert_eq!((world.times(Event::Left(NodeId(4))).len(), world.failure_event_count()), (9, 0));
    world.nodes[4] = None;
    assert!(world.live().all(|(_, node)| node.view().alive() == 9));
    assert_eq!(world.count(seconds(2), MessageCategory::ALL), 2 * 2 * 8);
}

#[test]
fn members_send_no_reports_to_a_coordinator_that_left() {
    let mut world = warm(6);
    world.command(NodeId(0), Command::Leave);
    world.run(seconds(2));
    assert_eq!((only(&world.statuses(0)), world.failure_event_count()), (Status::Left, 0));
    assert_eq!(world.count(seconds(5), MessageCategory::ALL), 0);
}

#[test]
fn a_partitioned_member_recovers() {
    let mut world = warm(8);
    world.isolate(3);
    world.run(seconds(10));
    assert_eq!(only(&world.statuses(3)), Status::Dead);

    world.put(3, "k1");
    world.put(5, "k1");
    world.heal();
    world.run(seconds(6));
    assert_eq!((only(&world.statuses(3)), only(&world.statuses(0))), (Status::Alive, Status::Alive));
    assert_eq!((only(&world.versions(3)), only(&world.versions(5))), (BOOT_VERSION + 1, BOOT_VERSION + 1));
}

#[test]
fn invalid_messages_and_unknown_senders_change_nothing() {
    let mut world = warm(4);
    for (node, from) in [(0, 2), (1, 2), (1, 0)] {
        for kind in 0..10u8 {
            for body in [&[][..], &[0], &[0xff; 40], &[1; 40]] {
                let mut bytes = vec![0, kind];
                bytes.extend_from_slice(body);
                // A leave message has no body, so this input would be valid.
                if (kind, body.len()) != (8, 0) {
                    world.inject(node, from, &bytes);
                }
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
        let mut world = World::<Central>::warm(12, &CentralConfig::default(), seed);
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
