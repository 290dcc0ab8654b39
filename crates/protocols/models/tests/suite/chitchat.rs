//! Tests chitchat in virtual time. Compares it with messages of the library, and with its formulas.

use std::{sync::Arc, time::Duration};

use proptest::prelude::*;
use rumormill_models::{Chitchat, ChitchatConfig, ChitchatPacket};
use rumormill_protocol::{Cause, Command, Dot, Event, NodeId, Protocol, Refusal, Status, Wire};

use crate::world::{BOOTED, World, only, seconds};

fn joined(count: u32, config: &ChitchatConfig) -> World<Chitchat> {
    let mut world = World::silent(count, config, 1);
    (0..count).for_each(|node| world.join(node, &[0]));
    world.run(seconds(10));
    world
}

/// The time from the crash of a node until all others have declared it dead.
fn detection(world: &mut World<Chitchat>, victim: u32) -> Duration {
    let crashed = world.now;
    let others = world.live().count() - 1;
    world.crash(victim);
    world.run(seconds(60));
    let times = world.times(Event::DeclaredDead(NodeId(victim)));
    assert_eq!((times.len(), only(&world.statuses(victim))), (others, Status::Dead));
    *times.values().max().expect("there are other nodes") - crashed
}

/// `tests/vectors/chitchat.txt` has messages of chitchat 0.13.0.
#[test]
fn messages_equal_those_of_the_library() {
    let mut lengths = Vec::new();
    for line in include_str!("../vectors/chitchat.txt").lines() {
        let digits =
            |pair: &[u8]| std::str::from_utf8(pair).ok().and_then(|pair| u8::from_str_radix(pair, 16).ok());
        let wire: Vec<u8> =
            line.as_bytes().chunks(2).map(digits).collect::<Option<_>>().expect("hexadecimal digits");
        let packet = ChitchatPacket::decode(&wire).expect("a message of the library");
        let mut ours = Vec::new();
        assert_eq!(packet.encode(&mut ours).compressed, wire.len());
        assert_eq!(ours, wire);
        lengths.push(wire.len());
    }
    assert_eq!(lengths, [66, 15_285, 15_416, 15_416, 15_427, 196, 65, 5]);
}

#[test]
fn idle_nodes_send_three_digests_per_second_and_get_three_answers() {
    let mut world = World::<Chitchat>::warm(10, &ChitchatConfig::default(), 1);
    let before = world.sent_by_cause;
    world.run(seconds(60));
    let sent_by_cause = |cause: Cause| world.sent_by_cause[cause.index()] - before[cause.index()];
    assert_eq!((sent_by_cause(Cause::Heartbeat), sent_by_cause(Cause::Ack)), (2 * 3 * 10 * 60, 3 * 10 * 60));
    assert!(world.events.is_empty(), "{:?}", world.events);
}

/// 20 real nodes know of a death after 8.7 s if the cluster has run for 80 s, and after 12.4 s at the start.
#[test]
fn the_detector_becomes_faster_while_it_learns() {
    let config = ChitchatConfig::default();
    let times = [20, 80, 600].map(|age| {
        let mut world = joined(20, &config);
        world.run(seconds(age));
        detection(&mut world, 7)
    });
    assert!(times.is_sorted_by(|previous, next| previous > next), "{times:?}");
    assert!((seconds(7)..seconds(10)).contains(&times[1]), "{times:?}");
}

/// The library ignores intervals above `max_interval`, which is 10 s. Otherwise a long absence would slow down the detector.
#[test]
fn the_death_of_a_member_that_was_away_is_found_as_early_as_usual() {
    let after_absence = |lasts| {
        let mut world = joined(20, &ChitchatConfig::default());
        world.cut_off(7);
        world.run(lasts);
        world.heal();
        world.run(seconds(80));
        assert_eq!(only(&world.statuses(7)), Status::Alive);
        detection(&mut world, 7).as_secs_f64()
    };
    let [short, long] = [0, 300].map(|lasts| after_absence(seconds(lasts)));
    assert!((0.7..1.4).contains(&(long / short)), "{short} s and {long} s");
}

#[test]
fn twice_the_threshold_doubles_the_detection_time() {
    let after = |phi_threshold| {
        let mut world = joined(20, &ChitchatConfig { phi_threshold, ..ChitchatConfig::default() });
        world.run(seconds(600));
        detection(&mut world, 7).as_secs_f64()
    };
    let once = after(8.0);
    let twice = after(16.0);
    assert!((1.6..2.2).contains(&(twice / once)), "{once} s and {twice} s");
}

#[test]
fn writes_reach_all_nodes_in_a_few_rounds() {
    let mut world = World::<Chitchat>::warm(50, &ChitchatConfig::default(), 1);
    for writer in 0..50 {
        world.put(writer, "k1");
    }
    world.run(seconds(4));
    for writer in 0..50 {
        assert_eq!(only(&world.versions(writer)), BOOTED + 1);
        let dot = Dot { writer: NodeId(writer), counter: BOOTED + 1 };
        assert_eq!(world.times(Event::Applied(dot)).len(), 49);
    }
}

/// A digest leaves room for one of these writes. The other one follows later.
#[test]
fn the_longest_writes_fit_into_a_datagram() {
    let mut world = joined(3, &ChitchatConfig::default());
    let value =
        |bytes: usize| (0..bytes).map(|index| (index * index / 7) as u8 & 0x7f).collect::<Arc<[u8]>>();
    for bytes in [65_000, 65_000, 65_001] {
        world.command(1, Command::Put { number: 1, key: format!("k{bytes}").into(), value: value(bytes) });
        world.run(seconds(5));
    }
    assert_eq!(only(&world.versions(1)), 2);
    assert!(
        world
            .events
            .iter()
            .any(|(.., event)| *event == Event::Refused { number: 1, refusal: Refusal::ValueLength })
    );
}

#[test]
fn a_restarted_node_is_a_new_member_and_gets_all_writes() {
    let mut world = joined(10, &ChitchatConfig::default());
    world.put(4, "a");
    world.put(5, "a");
    world.run(seconds(20));
    world.crash(4);
    world.restart(4, 1, &[0]);
    world.put(4, "b");
    world.run(seconds(60));
    assert!(world.live().all(|(_, node)| node.view().life(NodeId(4)) == 1 && node.view().alive() == 10));
    assert_eq!(only(&world.statuses(4)), Status::Alive);
    assert_eq!((only(&world.versions(4)), only(&world.versions(5))), ((1 << 32) + 1, 1));
    assert_eq!(world.alarms(), 0);
}

#[test]
fn a_dead_member_is_forgotten_and_does_not_return() {
    let config = ChitchatConfig { dead_node_grace_period: seconds(60), ..ChitchatConfig::default() };
    let mut world = joined(10, &config);
    world.run(seconds(60));
    detection(&mut world, 4);
    world.run(seconds(60));
    assert_eq!(only(&world.statuses(4)), Status::Unknown);
}

#[test]
fn both_sides_of_a_partition_find_each_other_again() {
    let mut world = joined(20, &ChitchatConfig::default());
    (10..20).for_each(|node| world.cut_off(node));
    world.run(seconds(120));
    assert!(world.live().all(|(_, node)| node.view().alive() == 10));
    world.put(1, "a");
    world.heal();
    world.run(seconds(20));
    assert!(world.live().all(|(_, node)| node.view().alive() == 20));
    assert_eq!(only(&world.versions(1)), 1);
}

/// A node of chitchat 0.13.0 that knew 1,444 others answered.
/// With one more, it panicked, because less than 100 bytes were left for writes.
#[test]
fn a_datagram_has_room_for_1445_nodes() {
    assert_eq!([false, true].map(Chitchat::nodes_max), [1_445, 1_146]);
}

#[test]
fn equal_seeds_give_equal_events() {
    let events = || {
        let mut world = joined(20, &ChitchatConfig::default());
        world.crash(3);
        world.put(4, "a");
        world.run(seconds(40));
        world.events
    };
    assert_eq!(events(), events());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 0u8..4, count in 0u8..4) {
        let _ = ChitchatPacket::decode(&bytes);
        // The valid start of a message, and the start of a delta.
        let _ = ChitchatPacket::decode(&[&[0x53, 0xb0, 0, kind, count, 0][..], &bytes].concat());
        let length = bytes.len() as u8;
        let _ = ChitchatPacket::decode(&[&[0x53, 0xb0, 0, 2, 2, length, 0][..], &bytes, &[0]].concat());
    }

    /// Each message of the library with a changed byte is rejected, or handled by a node.
    #[test]
    fn a_node_survives_damaged_messages(line in 0usize..8, index in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let lines: Vec<_> = include_str!("../vectors/chitchat.txt").lines().collect();
        let digits = lines[line % lines.len()].as_bytes().chunks(2);
        let hex = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).expect("digits"), 16).expect("digits");
        let mut wire: Vec<u8> = digits.map(hex).collect();
        let index = index.index(wire.len());
        wire[index] = byte;
        let mut world = World::<Chitchat>::warm(2, &ChitchatConfig::default(), 1);
        world.hear(0, 1, &wire);
        world.run(seconds(2));
        prop_assert!(world.nodes[0].is_some());
    }
}
