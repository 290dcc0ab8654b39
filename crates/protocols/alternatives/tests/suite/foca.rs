//! Tests for the foca adapter.

use std::time::Duration;

use crate::world::{BOOT_VERSION, World, contact, only, seconds};
use proptest::prelude::*;
use rumormill_alternatives::{BaselineTiming, Foca, FocaConfig, FocaPacket, FocaSettings};
use rumormill_protocol::{Command, Dot, Event, MessageCategory, NodeId, Protocol, Status, Wire};

/// Raises `retransmit_mult` so that updates reach every node. With the default of 4, about 1% miss them.
fn config(nodes: usize) -> FocaConfig {
    FocaConfig { settings: FocaSettings { retransmit_mult: 12, ..FocaSettings::default() }, nodes }
}

fn warm(count: u32) -> World<Foca> {
    World::warm(count, &config(count as usize), 1)
}

#[test]
fn an_idle_node_only_probes_one_member_per_period() {
    let mut world = warm(50);
    let before = world.observer.sent_by_category;
    world.run(seconds(20));
    let sent_by_category = |category: MessageCategory| {
        world.observer.sent_by_category[category.index()] - before[category.index()]
    };
    assert_eq!(
        (sent_by_category(MessageCategory::Probe), sent_by_category(MessageCategory::Ack)),
        (50 * 20, 50 * 20)
    );
    assert_eq!(
        sent_by_category(MessageCategory::Indirect)
            + sent_by_category(MessageCategory::Updates)
            + sent_by_category(MessageCategory::Delta),
        0
    );
    assert!(world.events.is_empty(), "{:?}", world.events);
}

#[test]
fn all_nodes_detect_a_crash_in_the_expected_time() {
    let mut world = warm(50);
    world.run(Duration::from_millis(123));
    let crashed = world.now;
    world.crash(NodeId(7));
    world.run(seconds(40));
    assert_eq!(only(&world.statuses(7)), Status::Dead);

    let first = |event| *world.times(event).values().min().expect("the crash was detected");
    let suspected = first(Event::Suspected(NodeId(7)));
    let dead = first(Event::DeclaredDead(NodeId(7)));
    // Each node probes every member within 49 periods, but some node does so much sooner.
    assert!(suspected - crashed < seconds(15), "{:?}", suspected - crashed);
    assert_eq!(dead - suspected, BaselineTiming::default().suspicion_timeout(50));
    assert_eq!(
        world.failure_event_count(),
        49 + world.times(Event::Suspected(NodeId(7))).len(),
        "no false positives"
    );
}

#[test]
fn a_partitioned_node_recovers() {
    for (duration, until_back, dies) in [(2, 10, false), (30, 150, true)] {
        let mut world = warm(20);
        world.isolate(3);
        world.run(seconds(duration));
        world.heal();
        world.run(seconds(until_back));
        assert_eq!(only(&world.statuses(3)), Status::Alive, "{duration} s");
        assert!(!world.times(Event::Suspected(NodeId(3))).is_empty());
        assert_eq!(world.times(Event::DeclaredDead(NodeId(3))).is_empty(), !dies);
    }
}

#[test]
fn each_write_reaches_all_others_once() {
    let mut world = warm(30);
    for turn in 0..5 {
        world.put(turn % 2, "k");
        world.put(9, &format!("key {turn}"));
        world.run(Duration::from_millis(300));
    }
    world.run(seconds(10));

    for (writer, writes) in [(0, 3), (1, 2), (9, 5)] {
        for counter in (1..=writes).map(|number| BOOT_VERSION + number) {
            let received = Event::Received(Dot { writer: NodeId(writer), counter });
            assert_eq!(world.times(received).len(), 29, "{received:?}");
        }
    }
    let received = world.events.iter().filter(|event| matches!(event.2, Event::Received(_)));
    assert_eq!(received.count(), 10 * 29);
}

#[test]
fn all_nodes_learn_of_joins_restarts_and_leaves() {
    let mut world = World::<Foca>::unstarted(12, &config(12), 1);
    (0..12).for_each(|node| world.join(node, &[0, 1]));
    world.run(seconds(60));
    let alive = |world: &World<Foca>| world.live().map(|(_, node)| node.view().alive()).collect::<Vec<_>>();
    assert_eq!(alive(&world), [12; 12]);

    world.crash(NodeId(5));
    world.run(seconds(1));
    world.restart(5, 1, &[1]);
    world.run(seconds(60));
    assert_eq!(alive(&world), [12; 12]);
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(5)) == 1));

    world.command(NodeId(4), Command::Leave);
    world.run(seconds(20));
    assert_eq!(
        only(
            &world
                .live()
                .filter(|(node, _)| *node != 4)
                .map(|(_, node)| node.view().status(NodeId(4)))
                .collect()
        ),
        Status::Dead
    );
}

#[test]
fn an_indirect_probe_of_our_next_generation_sends_nothing_to_ourselves() {
    let mut world = warm(3);
    let mut request = vec![2_u8, 1];
    // The target, the sender with its incarnation, and the receiver.
    for (member, numbers) in [(0_u32, vec![1]), (1, vec![0, 0]), (0, vec![0])] {
        request.extend(member.to_le_bytes());
        rumormill_protocol::put_address(&mut request, contact(member).address);
        request.extend(numbers);
    }
    world.inject(0, 1, &request);
    world.run(seconds(1));
}

#[test]
fn equal_seeds_give_equal_events() {
    let events = || {
        let mut world = warm(20);
        world.crash(NodeId(3));
        world.put(4, "a");
        world.run(seconds(20));
        world.events
    };
    assert_eq!(events(), events());
}

proptest! {
    #[test]
    fn bad_input_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 0u8..12) {
        let mut world = warm(3);

        let mut swim_packet = Vec::new();
        // A valid header followed by random bytes.
        swim_packet.push(kind);
        if kind < 6 {
            swim_packet.push(1);
        }
        for member in [1u32, 0] {
            swim_packet.extend(member.to_le_bytes());
            rumormill_protocol::put_address(&mut swim_packet, contact(member).address);
            swim_packet.extend([0, 0]);
        }
        swim_packet.pop();
        swim_packet.extend(&bytes);

        for packet in [&bytes, &swim_packet] {
            if let Ok(read) = FocaPacket::decode(packet) {
                let mut again = Vec::new();
                read.encode(&mut again);
                prop_assert_eq!(&again, packet);
            }
            world.inject(0, 1, packet);
        }

        world.run(seconds(3));
    }
}
