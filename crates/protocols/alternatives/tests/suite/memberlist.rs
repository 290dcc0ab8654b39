//! Checks the memberlist model against the Go library's wire format and formulas.

use std::{sync::Arc, time::Duration};

use crate::world::{BOOT_VERSION, World, contact, only, seconds};
use proptest::prelude::*;
use rumormill_alternatives::{
    Memberlist, MemberlistConfig, MemberlistPacket, MemberlistSettings, Switch, Tags,
};
use rumormill_protocol::{
    Command, Dot, Event, MessageCategory, NodeId, Output, Protocol, RejectReason, Settings, StartParams,
    Status, Time, WarmBoot, Wire,
};

/// The settings of a Serf agent.
fn agent() -> MemberlistSettings {
    let mut settings = MemberlistSettings { serf: true, ..MemberlistSettings::default() };
    settings.adjust_defaults(|_| false);
    settings
}

fn warm(count: u32) -> World<Memberlist> {
    World::warm(count, &agent().into(), 1)
}

/// Test vectors from the Go library, each with its uncompressed length.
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
fn encoding_matches_the_go_library() {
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

        // Push/pulls contain a map that Go writes in random order, so their bytes can differ.
        tables += 1;
        let excess = ours.len() as f64 / wire.len() as f64 - 1.0;
        assert!(excess.abs() < 0.03, "{excess:+.3} of {} bytes", wire.len());
        assert_eq!(MemberlistPacket::decode(&ours).as_ref(), Ok(&packet));
    }

    assert_eq!(messages, 1_000);
    assert!(tables <= 20, "{tables} differ");
}

/// Covers `Alive` messages, writes and push/pulls.
#[test]
fn encoding_without_serf_matches_the_go_library() {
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
    let before = world.observer.sent_by_category;
    world.run(seconds(120));
    let sent_by_category = |category: MessageCategory| {
        world.observer.sent_by_category[category.index()] - before[category.index()]
    };
    assert_eq!(
        (sent_by_category(MessageCategory::Probe), sent_by_category(MessageCategory::Ack)),
        (50 * 120, 50 * 120)
    );
    // With 33 to 64 nodes, each starts a push/pull every 60 s, which takes two messages.
    assert_eq!(sent_by_category(MessageCategory::Members), 2 * 50 * 2);
    assert_eq!(
        world.observer.sent_by_category.iter().sum::<usize>() - before.iter().sum::<usize>(),
        50 * (240 + 4)
    );
    assert!(world.events.is_empty(), "{:?}", world.events);
}

#[test]
fn simultaneous_push_pulls_do_not_loop_forever() {
    let push_pull_interval = Duration::from_millis(10);
    let config = MemberlistSettings { push_pull_interval, ..agent() };
    let mut world = World::<Memberlist>::warm(2, &config.into(), 1);
    world.run(seconds(2));
    let before = world.observer.sent_by_category[MessageCategory::Members.index()];
    world.run(seconds(1));
    let tables = world.observer.sent_by_category[MessageCategory::Members.index()] - before;
    // Each node sends at most 100 requests, each with at most one response.
    assert!(tables <= 2 * 2 * 100, "{tables}");
}

#[test]
fn each_push_pull_gets_a_response_even_with_a_short_interval() {
    let config = MemberlistSettings { push_pull_interval: seconds(5), ..agent() };
    let mut world = World::<Memberlist>::warm(3, &config.into(), 1);
    // Each of the three nodes sends twelve requests per minute.
    assert_eq!(world.count(seconds(60), &[MessageCategory::Members]), 2 * 3 * 12);
}

#[test]
fn a_seed_responds_to_a_restarted_node_even_shortly_after_an_exchange() {
    let push_pull_interval = seconds(12);
    let config = MemberlistSettings { push_pull_interval, ..agent() };
    let mut world = World::<Memberlist>::warm(2, &config.into(), 1);
    // Wait until each node has completed one push/pull.
    let sent_by_category =
        |world: &World<Memberlist>| world.observer.sent_by_category[MessageCategory::Members.index()];
    while sent_by_category(&world) < 4 {
        world.run(seconds(1));
    }

    world.restart(1, 1, &[0]);
    world.run(Duration::from_millis(500));
    assert!(world.live().all(|(_, node)| node.view().alive() == 2));
}

#[test]
fn a_crashed_node_is_declared_dead_within_the_suspicion_timeouts() {
    for nodes in [20, 100] {
        let mut world = warm(nodes);
        world.run(Duration::from_millis(123));
        let crashed = world.now;
        world.crash(NodeId(7));
        world.run(seconds(60));
        assert_eq!(only(&world.statuses(7)), Status::Dead);

        let first = |event| *world.times(event).values().min().expect("the crash was detected");
        let suspected = first(Event::Suspected(NodeId(7)));
        let dead = first(Event::DeclaredDead(NodeId(7)));

        // Two confirmations reduce the timeout from six times the minimum to the minimum.
        let shortest = Duration::from_secs_f64(4.0 * f64::from(nodes).log10());
        let elapsed = dead - suspected;
        assert!(elapsed + Duration::from_millis(1) > shortest, "{elapsed:?} of {nodes}");
        assert!(elapsed < 2 * shortest, "{elapsed:?} of {nodes}");
        assert!(suspected - crashed < seconds(8), "{:?}", suspected - crashed);

        let last =
            *world.times(Event::DeclaredDead(NodeId(7))).values().max().expect("the crash was detected");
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
        world.isolate(3);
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
fn an_event_reaches_all_others_once_and_a_long_one_is_rejected() {
    let mut world = warm(30);
    for turn in 0..5 {
        world.put(turn, "key");
        world.run(Duration::from_millis(300));
    }
    world.command(
        NodeId(9),
        Command::Put { request_id: 1, key: "key".into(), value: [1; 500].as_slice().into() },
    );
    world.run(seconds(120));

    for writer in (0..5).map(NodeId) {
        let received = Event::Received(Dot { writer, counter: BOOT_VERSION + 1 });
        assert_eq!(world.times(received).len(), 29, "{received:?}");
    }
    let received = world.events.iter().filter(|event| matches!(event.2, Event::Received(_)));
    assert_eq!(received.count(), 5 * 29);
    assert_eq!(world.times(Event::Rejected { request_id: 1, rejection: RejectReason::ValueLength }).len(), 1);
}

/// Every 30 s, Serf warns about queues of 128 or more messages and truncates them to 4,096
/// (`serf/config.go`). Consul only logs the drops (`lib/serf.go`).
#[test]
fn a_long_queue_of_events_is_logged_and_truncated() {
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
        // Node 0 sends 7 packets per second, each of which fits 14 events of 100 bytes.
        assert!(after.writes <= 4_096, "{after:?}");
        assert_eq!(after.dropped > 10_000, writes > 4_096, "{after:?}");
        assert_eq!(after.warnings, lines);
    }
}

#[test]
fn members_join_through_a_seed_restart_and_leave() {
    let mut world = World::<Memberlist>::unstarted(40, &agent().into(), 2);
    (0..40).for_each(|node| world.join(node, &[0]));
    // The first push/pull comes after 60 to 90 s. It repairs what gossip missed.
    world.run(seconds(120));
    let alive =
        |world: &World<Memberlist>| world.live().map(|(_, node)| node.view().alive()).collect::<Vec<_>>();
    assert_eq!(alive(&world), [40; 40]);

    world.crash(NodeId(5));
    world.run(seconds(1));
    world.restart(5, 1, &[1]);
    world.run(seconds(30));
    assert_eq!(alive(&world), [40; 40]);
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(5)) == 1));

    world.command(NodeId(4), Command::Leave);
    world.run(seconds(30));
    let others = world.live().filter(|(node, _)| *node != 4);
    assert_eq!(only(&others.map(|(_, node)| node.view().status(NodeId(4))).collect()), Status::Left);
    assert!(!world.events.iter().any(|(.., event)| matches!(event, Event::DeclaredDead(_))));
}

#[test]
fn agents_with_the_tags_of_consul_join_and_restart() {
    let config = MemberlistSettings { tags: Tags::Consul, ..agent() };
    let mut world = World::<Memberlist>::unstarted(5, &config.into(), 1);
    (0..5).for_each(|node| world.join(node, &[0]));
    world.run(seconds(120));
    world.crash(NodeId(3));
    world.run(seconds(1));
    world.restart(3, 1, &[0]);
    world.run(seconds(120));
    let knows_all = |node: &Memberlist| node.view().alive() == 5 && node.view().generation_of(NodeId(3)) == 1;
    assert!(world.live().all(|(_, node)| knows_all(node)));
}

#[test]
fn a_leave_becomes_known_while_other_nodes_leave() {
    let mut world = warm(40);
    let started_at = world.now;
    for node in 0..20 {
        world.command(NodeId(node), Command::Leave);
        world.run(Duration::from_millis(200));
    }
    world.run(seconds(5));
    let first = *world.times(Event::Left(NodeId(0))).values().min().expect("the leave was observed");
    assert!(first - started_at < seconds(2), "{:?}", first - started_at);
}

/// memberlist sends gossip to a dead member for 30 s, and then forgets it.
/// Grafana's dskit has `rejoin_interval` for this case, and Alertmanager has `--cluster.reconnect-interval`.
#[test]
fn without_serf_a_split_cluster_stays_split_unless_nodes_join_again() {
    let plain = MemberlistSettings::default();
    for (settings, heals) in [
        (plain.clone(), false),
        (MemberlistSettings { rejoin_interval: seconds(60), ..plain.clone() }, true),
        (MemberlistSettings { reconnect_interval: seconds(10), ..plain }, true),
    ] {
        let config = MemberlistConfig { seeds: vec![NodeId(0), NodeId(1)], ..settings.into() };
        let mut world = World::<Memberlist>::warm(6, &config, 1);

        world.isolate(3);
        world.run(seconds(300));
        world.heal();
        world.run(seconds(70));
        let status = if heals { Status::Alive } else { Status::Dead };
        assert_eq!(only(&world.statuses(3)), status, "{config:?}");
    }
}

#[test]
fn without_serf_members_join_restart_and_leave() {
    let mut world = World::<Memberlist>::unstarted(20, &MemberlistConfig::default(), 2);
    (0..20).for_each(|node| world.join(node, &[0]));
    world.run(seconds(120));
    assert!(world.live().all(|(_, node)| node.view().alive() == 20));

    world.crash(NodeId(5));
    world.run(seconds(1));
    world.restart(5, 1, &[1]);
    world.run(seconds(30));
    assert!(world.live().all(|(_, node)| node.view().generation_of(NodeId(5)) == 1));

    let started_at = world.now;
    world.command(NodeId(4), Command::Leave);
    world.run(seconds(60));
    let left = world.times(Event::Left(NodeId(4)));
    assert_eq!(left.len(), 19);
    assert!(left.values().all(|&at| at - started_at < seconds(2)), "{left:?}");

    // memberlist forgets the member after 30 s, but the program knows that it has left.
    let others = world.live().filter(|(node, _)| *node != 4);
    assert_eq!(only(&others.map(|(_, node)| node.view().status(NodeId(4))).collect()), Status::Left);
    assert!(!world.events.iter().any(|(.., event)| matches!(event, Event::DeclaredDead(_))));
}

/// A program without Serf stores its writes, and sends them with each push/pull.
#[test]
fn without_serf_a_node_that_missed_a_write_gets_it_with_a_push_pull() {
    let mut world = World::<Memberlist>::warm(6, &MemberlistConfig::default(), 1);
    world.isolate(3);
    world.put(0, "key");
    world.run(seconds(3));
    world.heal();

    let received = Event::Received(Dot { writer: NodeId(0), counter: BOOT_VERSION + 1 });
    assert_eq!(world.times(received).len(), 4);
    world.run(seconds(60));
    assert_eq!(world.times(received).len(), 5);

    let put = |bytes: usize| Command::Put { request_id: 1, key: "key".into(), value: vec![1; bytes].into() };
    world.command(NodeId(1), put(1_300));
    world.command(NodeId(1), put(1_400));
    world.run(seconds(10));
    assert_eq!(world.times(Event::Received(Dot { writer: NodeId(1), counter: BOOT_VERSION + 1 })).len(), 5);
    assert_eq!(world.times(Event::Rejected { request_id: 1, rejection: RejectReason::ValueLength }).len(), 1);
}

/// memberlist's `time.Ticker` buffers one missed tick and drops the rest, without shifting later ones.
#[test]
fn missed_probe_ticks_are_coalesced() {
    // In a smaller cluster, a node sometimes finds no probe target, because it counts itself twice.
    let warm = Arc::new(WarmBoot::new((0..4).map(contact).collect(), Vec::new()));
    let mut nodes = [0, 1, 2, 3].map(|number| {
        let me = contact(number);
        let start = StartParams::new(me.id, me.address, 0, 1);
        let mut node = Memberlist::new(&MemberlistConfig::default(), &start, Time::ZERO);
        node.handle_command(Time::ZERO, Command::WarmBoot(Arc::clone(&warm)));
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
            let Output::Send { to, category: MessageCategory::Probe, message, .. } = output else { continue };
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
        world.crash(NodeId(3));
        world.put(4, "a");
        world.run(seconds(20));
        world.events
    };
    assert_eq!(events(), events());
}

proptest! {
    #[test]
    fn bad_input_never_panics(index in 0usize..1_000, change in any::<(prop::sample::Index, u8)>()) {
        let (_, mut wire) = sent_by_go().nth(index).expect("the capture has 1,000 messages");
        let (at, byte) = change;
        *at.get_mut(&mut wire) = byte;
        if let Ok(read) = MemberlistPacket::decode(&wire) {
            let mut again = Vec::new();
            read.encode(&mut again);
            prop_assert_eq!(MemberlistPacket::decode(&again), Ok(read));
        }

        let mut world = warm(3);
        world.inject(0, 1, &wire);
        world.run(seconds(3));
    }
}

/// Takes one node offline for `duration`, and counts how often healthy nodes declare each other dead.
fn false_positives_after_an_outage(
    settings: &MemberlistSettings,
    nodes: u32,
    duration: Duration,
    seed: u64,
) -> usize {
    const OFFLINE: u32 = 3;
    let mut world = World::<Memberlist>::warm(nodes, &settings.clone().into(), seed);
    world.run(seconds(20));

    world.isolate(OFFLINE);
    world.run(duration);
    world.heal();
    world.run(seconds(60));

    let declared = world.events.iter().filter(|(_, observer, _)| *observer != NodeId(OFFLINE));
    declared
        .filter(|(.., event)| matches!(event, Event::DeclaredDead(dead) if *dead != NodeId(OFFLINE)))
        .count()
}

#[test]
fn ping_before_dead_prevents_false_positives_after_a_short_outage() {
    let stock = agent();
    let fixed = MemberlistSettings { ping_before_dead: Switch::On, ..agent() };
    let [before, after] = [stock, fixed].map(|settings| {
        (1..=10).map(|seed| false_positives_after_an_outage(&settings, 32, seconds(10), seed)).sum::<usize>()
    });
    assert!(before > 0, "{before} and {after}");
    assert_eq!(after, 0, "{before} and {after}");
}

#[test]
fn defer_dead_when_isolated_prevents_false_positives_after_a_long_outage() {
    let stock = agent();
    let on = Switch::On;
    let fixed = MemberlistSettings { ping_before_dead: on, defer_dead_when_isolated: on, ..agent() };
    for seed in 1..=4 {
        let [before, after] =
            [&stock, &fixed].map(|settings| false_positives_after_an_outage(settings, 10, seconds(30), seed));
        assert!(before > 0, "{before} and {after} with seed {seed}");
        assert_eq!(after, 0, "{before} and {after} with seed {seed}");
    }
}

#[test]
fn ping_before_dead_does_not_delay_detection() {
    let fixed = MemberlistSettings { ping_before_dead: Switch::On, ..agent() };
    let mut world = World::<Memberlist>::warm(20, &fixed.into(), 1);
    world.run(Duration::from_millis(123));
    world.crash(NodeId(7));
    world.run(seconds(60));
    assert_eq!(only(&world.statuses(7)), Status::Dead);

    let first = |event| *world.times(event).values().min().expect("the crash was detected");
    let elapsed = first(Event::DeclaredDead(NodeId(7))) - first(Event::Suspected(NodeId(7)));
    // The same bounds as without the ping.
    let shortest = Duration::from_secs_f64(4.0 * 20_f64.log10());
    assert!(elapsed + Duration::from_millis(1) > shortest, "{elapsed:?}");
    assert!(elapsed < 2 * shortest, "{elapsed:?}");
}
