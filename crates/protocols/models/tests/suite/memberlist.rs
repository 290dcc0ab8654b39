//! Tests memberlist in virtual time. Compares it with messages of the Go library, and with its formulas.

use std::{sync::Arc, time::Duration};

use crate::world::{BOOTED, World, contact, only, seconds};
use proptest::prelude::*;
use rumormill_models::{Memberlist, MemberlistConfig, MemberlistPacket, MemberlistSettings, Switch, Tags};
use rumormill_protocol::{
    Cause, Command, Dot, Event, NodeId, Output, Protocol, RejectReason, Settings, Start, Status, Time,
    WarmBoot, Wire,
};

/// The settings of a Serf agent.
fn agent() -> MemberlistSettings {
    let mut settings = MemberlistSettings { serf: true, ..MemberlistSettings::default() };
    settings.fit(|_| false);
    settings
}

fn warm(count: u32) -> World<Memberlist> {
    World::warm(count, &agent().into(), 1)
}

/// The datagrams and TCP messages of the Go library, each with its length before compression.
fn sent_by_go() -> impl Iterator<Item = (usize, Vec<u8>)> {
    read(include_str!("../vectors/messages.txt"))
}

fn read(messages: &str) -> impl Iterator<Item = (usize, Vec<u8>)> {
    messages.lines().map(|line| {
        let (plain_bytes, hex) = line.split_once(' ').expect("two columns");
        let digits =
            |pair: &[u8]| std::str::from_utf8(pair).ok().and_then(|pair| u8::from_str_radix(pair, 16).ok());
        let wire = hex.as_bytes().chunks(2).map(digits).collect::<Option<_>>().expect("hexadecimal digits");
        (plain_bytes.parse().expect("a number"), wire)
    })
}

#[test]
fn messages_equal_those_of_the_go_library() {
    let mut messages = 0;
    let mut tables = 0;
    for (plain_bytes, wire) in sent_by_go() {
        let packet = MemberlistPacket::decode(&wire).expect("a message of the Go library");
        let mut ours = Vec::new();
        let sizes = packet.encode(&mut ours);
        assert_eq!((sizes.payload, packet.sizes()), (plain_bytes, sizes), "{packet:?}");
        messages += 1;
        if ours == wire {
            continue;
        }
        // Go writes one map of a table in random order, so the bytes can differ.
        tables += 1;
        let excess = ours.len() as f64 / wire.len() as f64 - 1.0;
        assert!(excess.abs() < 0.03, "{excess:+.3} of {} bytes", wire.len());
        assert_eq!(MemberlistPacket::decode(&ours).as_ref(), Ok(&packet));
    }
    assert_eq!(messages, 1_000);
    assert!(tables <= 20, "{tables} differ");
}

/// Announcements, writes and tables of a program without Serf.
#[test]
fn messages_without_serf_equal_those_of_the_go_library() {
    for (plain_bytes, wire) in read(include_str!("../vectors/alone.txt")) {
        let packet = MemberlistPacket::decode(&wire).expect("a message of the Go library");
        let mut ours = Vec::new();
        let sizes = packet.encode(&mut ours);
        assert_eq!((sizes.payload, packet.sizes(), ours), (plain_bytes, sizes, wire), "{packet:?}");
    }
}

#[test]
fn an_idle_node_sends_one_ping_and_one_ack_per_second_and_sometimes_its_table() {
    let mut world = warm(50);
    let before = world.sent_by_cause;
    world.run(seconds(120));
    let sent_by_cause = |cause: Cause| world.sent_by_cause[cause.index()] - before[cause.index()];
    assert_eq!((sent_by_cause(Cause::Probe), sent_by_cause(Cause::Ack)), (50 * 120, 50 * 120));
    // With 33 to 64 nodes, there is a push/pull every 60 s. Each has an answer.
    assert_eq!(sent_by_cause(Cause::Members), 2 * 50 * 2);
    assert_eq!(world.sent_by_cause.iter().sum::<usize>() - before.iter().sum::<usize>(), 50 * (240 + 4));
    assert!(world.events.is_empty(), "{:?}", world.events);
}

#[test]
fn nodes_that_ask_each_other_at_the_same_time_do_not_answer_forever() {
    let push_pull_interval = Duration::from_millis(10);
    let config = MemberlistSettings { push_pull_interval, ..agent() };
    let mut world = World::<Memberlist>::warm(2, &config.into(), 1);
    world.run(seconds(2));
    let before = world.sent_by_cause[Cause::Members.index()];
    world.run(seconds(1));
    let tables = world.sent_by_cause[Cause::Members.index()] - before;
    // Each node asks at most 100 times, and each question has at most one answer.
    assert!(tables <= 2 * 2 * 100, "{tables}");
}

#[test]
fn each_push_pull_has_an_answer_even_with_a_short_interval() {
    let config = MemberlistSettings { push_pull_interval: seconds(5), ..agent() };
    let mut world = World::<Memberlist>::warm(3, &config.into(), 1);
    // Each of the three nodes asks twelve times in a minute.
    assert_eq!(world.count(seconds(60), &[Cause::Members]), 2 * 3 * 12);
}

#[test]
fn a_seed_answers_a_restarted_node_even_shortly_after_an_exchange() {
    let push_pull_interval = seconds(12);
    let config = MemberlistSettings { push_pull_interval, ..agent() };
    let mut world = World::<Memberlist>::warm(2, &config.into(), 1);
    // Waits until each node has asked the other once and got an answer.
    let sent_by_cause = |world: &World<Memberlist>| world.sent_by_cause[Cause::Members.index()];
    while sent_by_cause(&world) < 4 {
        world.run(seconds(1));
    }
    world.restart(1, 1, &[0]);
    world.run(Duration::from_millis(500));
    assert!(world.live().all(|(_, node)| node.view().alive() == 2));
}

#[test]
fn a_death_is_declared_within_the_suspicion_timeouts() {
    for nodes in [20, 100] {
        let mut world = warm(nodes);
        world.run(Duration::from_millis(123));
        let crashed = world.now;
        world.crash(7);
        world.run(seconds(60));
        assert_eq!(only(&world.statuses(7)), Status::Dead);
        let first = |event| *world.times(event).values().min().expect("somebody noticed");
        let suspected = first(Event::Suspected(NodeId(7)));
        let dead = first(Event::DeclaredDead(NodeId(7)));
        // Two confirmations reduce the timeout from six times the minimum to the minimum.
        let shortest = Duration::from_secs_f64(4.0 * f64::from(nodes).log10());
        let lasted = dead - suspected;
        assert!(
            lasted + Duration::from_millis(1) > shortest && lasted < 2 * shortest,
            "{lasted:?} of {nodes}"
        );
        assert!(suspected - crashed < seconds(8), "{:?}", suspected - crashed);
        let last = *world.times(Event::DeclaredDead(NodeId(7))).values().max().expect("all noticed");
        assert!(last - dead < seconds(2), "{:?}", last - dead);
        assert_eq!(world.times(Event::DeclaredDead(NodeId(7))).len(), nodes as usize - 1);
        assert!(world.events.iter().all(|(.., event)| {
            matches!(event, Event::Suspected(NodeId(7)) | Event::DeclaredDead(NodeId(7)))
        }));
    }
}

#[test]
fn a_live_suspect_refutes_and_a_returning_member_is_found_again() {
    for (duration, until_back, dies) in [(4, 20, false), (60, 400, true)] {
        let mut world = warm(20);
        world.cut_off(3);
        world.run(seconds(duration));
        world.heal();
        world.run(seconds(until_back));
        assert_eq!(only(&world.statuses(3)), Status::Alive, "{duration} s");
        assert!(world.live().all(|(_, node)| node.view().alive() == 20));
        assert!(!world.times(Event::Suspected(NodeId(3))).is_empty());
        assert_eq!(world.times(Event::DeclaredDead(NodeId(3))).is_empty(), !dies);
    }
}

#[test]
fn an_event_reaches_all_others_once_and_a_long_one_is_refused() {
    let mut world = warm(30);
    for turn in 0..5 {
        world.put(turn, "key");
        world.run(Duration::from_millis(300));
    }
    world.command(9, Command::Put { number: 1, key: "key".into(), value: [1; 500].as_slice().into() });
    world.run(seconds(120));
    for writer in (0..5).map(NodeId) {
        let received = Event::Received(Dot { writer, counter: BOOTED + 1 });
        assert_eq!(world.times(received).len(), 29, "{received:?}");
    }
    let received = world.events.iter().filter(|event| matches!(event.2, Event::Received(_)));
    assert_eq!(received.count(), 5 * 29);
    assert_eq!(world.times(Event::Rejected { number: 1, rejection: RejectReason::ValueLength }).len(), 1);
}

/// Serf checks its queues every 30 s. A queue of 128 messages causes a log line, and 4,096 messages are kept
/// (`serf/config.go`). Consul logs only dropped messages (`lib/serf.go`).
#[test]
fn a_long_queue_of_events_is_logged_and_shortened() {
    for (tags, writes, lines) in
        [(Tags::None, 20_000, 2), (Tags::Consul, 20_000, 1), (Tags::Consul, 4_000, 0)]
    {
        let config = MemberlistSettings { tags, ..agent() };
        let mut world = World::<Memberlist>::warm(2, &config.into(), 1);
        for _ in 0..writes {
            world.put(0, "key");
        }
        let queues = |world: &World<Memberlist>| {
            let (_, node) = world.live().next().expect("node 0 is live");
            node.view().queues().expect("memberlist has queues")
        };
        assert_eq!((queues(&world).writes, queues(&world).dropped), (writes, 0));
        world.run(seconds(30));
        let after = queues(&world);
        // Node 0 sends 7 packets per second, and each has room for 14 events of 100 bytes.
        assert!(after.writes <= 4_096 && (after.dropped > 10_000) == (writes > 4_096), "{after:?}");
        assert_eq!(after.warnings, lines);
    }
}

#[test]
fn members_join_through_a_seed_restart_and_leave() {
    let mut world = World::<Memberlist>::silent(40, &agent().into(), 2);
    (0..40).for_each(|node| world.join(node, &[0]));
    // The first push/pull comes after 60 to 90 s. It repairs what gossip missed.
    world.run(seconds(120));
    let alive =
        |world: &World<Memberlist>| world.live().map(|(_, node)| node.view().alive()).collect::<Vec<_>>();
    assert_eq!(alive(&world), [40; 40]);
    world.crash(5);
    world.run(seconds(1));
    world.restart(5, 1, &[1]);
    world.run(seconds(30));
    assert_eq!(alive(&world), [40; 40]);
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(5)) == 1));
    world.command(4, Command::Leave);
    world.run(seconds(30));
    let others = world.live().filter(|(node, _)| *node != 4);
    assert_eq!(only(&others.map(|(_, node)| node.view().status(NodeId(4))).collect()), Status::Left);
    assert!(!world.events.iter().any(|(.., event)| matches!(event, Event::DeclaredDead(_))));
}

#[test]
fn agents_with_the_tags_of_consul_join_and_restart() {
    let config = MemberlistSettings { tags: Tags::Consul, ..agent() };
    let mut world = World::<Memberlist>::silent(5, &config.into(), 1);
    (0..5).for_each(|node| world.join(node, &[0]));
    world.run(seconds(120));
    world.crash(3);
    world.run(seconds(1));
    world.restart(3, 1, &[0]);
    world.run(seconds(120));
    let knows_all = |node: &Memberlist| node.view().alive() == 5 && node.view().generation_of(NodeId(3)) == 1;
    assert!(world.live().all(|(_, node)| knows_all(node)));
}

#[test]
fn a_leave_becomes_known_while_other_nodes_leave() {
    let mut world = warm(40);
    let begun = world.now;
    for node in 0..20 {
        world.command(node, Command::Leave);
        world.run(Duration::from_millis(200));
    }
    world.run(seconds(5));
    let first = *world.times(Event::Left(NodeId(0))).values().min().expect("others noticed");
    assert!(first - begun < seconds(2), "{:?}", first - begun);
}

/// memberlist sends gossip to a dead member for 30 s, and then forgets it.
/// Grafana's dskit has `rejoin_interval` for this case, and Alertmanager has `--cluster.reconnect-interval`.
#[test]
fn without_serf_a_split_cluster_stays_split_unless_nodes_join_again() {
    let alone = MemberlistSettings::default();
    for (settings, heals) in [
        (alone.clone(), false),
        (MemberlistSettings { rejoin_interval: seconds(60), ..alone.clone() }, true),
        (MemberlistSettings { reconnect_interval: seconds(10), ..alone }, true),
    ] {
        let config = MemberlistConfig { seeds: vec![NodeId(0), NodeId(1)], ..settings.into() };
        let mut world = World::<Memberlist>::warm(6, &config, 1);
        world.cut_off(3);
        world.run(seconds(300));
        world.heal();
        world.run(seconds(70));
        let status = if heals { Status::Alive } else { Status::Dead };
        assert_eq!(only(&world.statuses(3)), status, "{config:?}");
    }
}

#[test]
fn without_serf_members_join_restart_and_leave() {
    let mut world = World::<Memberlist>::silent(20, &MemberlistConfig::default(), 2);
    (0..20).for_each(|node| world.join(node, &[0]));
    world.run(seconds(120));
    assert!(world.live().all(|(_, node)| node.view().alive() == 20));
    world.crash(5);
    world.run(seconds(1));
    world.restart(5, 1, &[1]);
    world.run(seconds(30));
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(5)) == 1));
    let begun = world.now;
    world.command(4, Command::Leave);
    world.run(seconds(60));
    let left = world.times(Event::Left(NodeId(4)));
    assert_eq!(left.len(), 19);
    assert!(left.values().all(|&at| at - begun < seconds(2)), "{left:?}");
    // memberlist forgets the member after 30 s, but the program knows that it has left.
    let others = world.live().filter(|(node, _)| *node != 4);
    assert_eq!(only(&others.map(|(_, node)| node.view().status(NodeId(4))).collect()), Status::Left);
    assert!(!world.events.iter().any(|(.., event)| matches!(event, Event::DeclaredDead(_))));
}

/// A program without Serf stores its writes, and sends them with each push/pull.
#[test]
fn without_serf_a_node_that_missed_a_write_gets_it_with_a_push_pull() {
    let mut world = World::<Memberlist>::warm(6, &MemberlistConfig::default(), 1);
    world.cut_off(3);
    world.put(0, "key");
    world.run(seconds(3));
    world.heal();
    let received = Event::Received(Dot { writer: NodeId(0), counter: BOOTED + 1 });
    assert_eq!(world.times(received).len(), 4);
    world.run(seconds(60));
    assert_eq!(world.times(received).len(), 5);
    let put = |bytes: usize| Command::Put { number: 1, key: "key".into(), value: vec![1; bytes].into() };
    world.command(1, put(1_300));
    world.command(1, put(1_400));
    world.run(seconds(10));
    assert_eq!(world.times(Event::Received(Dot { writer: NodeId(1), counter: BOOTED + 1 })).len(), 5);
    assert_eq!(world.times(Event::Rejected { number: 1, rejection: RejectReason::ValueLength }).len(), 1);
}

/// memberlist starts its probes with Go's `time.Ticker`.
/// While a program does not read the ticks, the ticker keeps one and drops the others.
/// Later ticks come at the same times as without the delay.
#[test]
fn a_delayed_node_probes_once_for_all_missed_ticks_and_then_at_the_usual_times() {
    // In a smaller cluster, a node sometimes finds nobody to probe, because it counts itself twice.
    let warm = Arc::new(WarmBoot::new((0..4).map(contact).collect(), Vec::new()));
    let mut nodes = [0, 1, 2, 3].map(|number| {
        let me = contact(number);
        let start = Start { me: me.id, address: me.address, generation: 0, seed: 1 };
        let mut node = Memberlist::new(&MemberlistConfig::default(), &start, Time::ZERO);
        node.handle_command(Time::ZERO, Command::Warm(Arc::clone(&warm)));
        node
    });
    let at = |seconds| Time::ZERO + Duration::from_secs_f64(seconds);
    let end = at(15.0);
    let delay = at(5.0)..at(8.4);
    let mut probes = Vec::new();
    while let Some(due) = nodes[0].poll_timeout().filter(|due| *due < end) {
        let now = if delay.contains(&due) { delay.end } else { due };
        nodes[0].handle_timeout(now);
        while let Some(output) = nodes[0].poll_output() {
            let Output::Send { to, cause: Cause::Probe, message, .. } = output else { continue };
            probes.push(now);
            nodes[to.index()].handle_message(now, NodeId(0), message);
            while let Some(Output::Send { message, .. }) = nodes[to.index()].poll_output() {
                nodes[0].handle_message(now, to, message);
            }
        }
    }
    let ticks = (0..15).map(|number| probes[0] + seconds(number)).filter(|tick| *tick < end);
    let mut expected: Vec<Time> =
        ticks.map(|tick| if delay.contains(&tick) { delay.end } else { tick }).collect();
    expected.dedup();
    assert_eq!(probes, expected);
}

#[test]
fn equal_seeds_give_equal_events() {
    let events = || {
        let mut world = warm(20);
        world.crash(3);
        world.put(4, "a");
        world.run(seconds(20));
        world.events
    };
    assert_eq!(events(), events());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_cause_a_panic(index in 0usize..1_000, change in any::<(prop::sample::Index, u8)>()) {
        let (_, mut wire) = sent_by_go().nth(index).expect("there are 1,000");
        let (at, byte) = change;
        *at.get_mut(&mut wire) = byte;
        if let Ok(read) = MemberlistPacket::decode(&wire) {
            let mut again = Vec::new();
            read.encode(&mut again);
            prop_assert_eq!(MemberlistPacket::decode(&again), Ok(read));
        }
        let mut world = warm(3);
        world.hear(0, 1, &wire);
        world.run(seconds(3));
    }
}

/// Counts declarations of death about healthy members in a cluster of `nodes`, one of which was offline for a time.
fn false_positives_after_an_outage(
    settings: &MemberlistSettings,
    nodes: u32,
    duration: Duration,
    seed: u64,
) -> usize {
    const OFFLINE: u32 = 3;
    let mut world = World::<Memberlist>::warm(nodes, &settings.clone().into(), seed);
    world.run(seconds(20));
    world.cut_off(OFFLINE);
    world.run(duration);
    world.heal();
    world.run(seconds(60));
    let declared = world.events.iter().filter(|(_, observer, _)| *observer != NodeId(OFFLINE));
    declared
        .filter(|(.., event)| matches!(event, Event::DeclaredDead(dead) if *dead != NodeId(OFFLINE)))
        .count()
}

#[test]
fn a_last_ping_prevents_deaths_after_an_outage_of_seconds() {
    let releases = agent();
    let repaired = MemberlistSettings { ping_before_dead: Switch::On, ..agent() };
    let [before, after] = [releases, repaired].map(|settings| {
        (1..=10).map(|seed| false_positives_after_an_outage(&settings, 32, seconds(10), seed)).sum::<usize>()
    });
    assert!(before > 0 && after == 0, "{before} and {after}");
}

#[test]
fn a_cut_off_node_that_waits_makes_no_member_dead() {
    let releases = agent();
    let on = Switch::On;
    let repaired = MemberlistSettings { ping_before_dead: on, defer_dead_when_isolated: on, ..agent() };
    for seed in 1..=4 {
        let [before, after] = [&releases, &repaired]
            .map(|settings| false_positives_after_an_outage(settings, 10, seconds(30), seed));
        assert!(before > 0 && after == 0, "{before} and {after} with seed {seed}");
    }
}

#[test]
fn a_last_ping_does_not_delay_the_news_of_a_death() {
    let repaired = MemberlistSettings { ping_before_dead: Switch::On, ..agent() };
    let mut world = World::<Memberlist>::warm(20, &repaired.into(), 1);
    world.run(Duration::from_millis(123));
    world.crash(7);
    world.run(seconds(60));
    assert_eq!(only(&world.statuses(7)), Status::Dead);
    let first = |event| *world.times(event).values().min().expect("somebody noticed");
    let lasted = first(Event::DeclaredDead(NodeId(7))) - first(Event::Suspected(NodeId(7)));
    // The same limits as without the ping.
    let shortest = Duration::from_secs_f64(4.0 * 20_f64.log10());
    assert!(lasted + Duration::from_millis(1) > shortest && lasted < 2 * shortest, "{lasted:?}");
}
