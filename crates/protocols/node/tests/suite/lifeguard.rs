//! Compares each of the three Lifeguard extensions with plain SWIM.

use std::{sync::Arc, time::Duration};

use crate::world::{World, contact, with_peers};
use rumormill_node::{
    Body, Config, IdEncoding, Lifeguard, MemberState, Message, Node, Peers, StateChecksum, Update,
};
use rumormill_protocol::{
    Command, ConnectionEvent, Event, MessageCategory, NodeId, Output, Protocol, StartParams, Status, Time,
    WarmBoot,
};

const ME: NodeId = NodeId(0);
const CHECKSUM: StateChecksum = StateChecksum { members: 0, state: 0 };

fn ms(millis: u64) -> Time {
    Time::ZERO + Duration::from_millis(millis)
}

/// Node 0 of eight at time zero, with a connection to node 1.
fn node(lifeguard: Lifeguard) -> Node {
    node_of(Config { lifeguard, ..Config::default() })
}

fn node_of(config: Config) -> Node {
    let start = StartParams::new(ME, contact(0).address, 0, 7);
    let mut node = Node::new(&Arc::new(config), &start, Time::ZERO);
    let warm = WarmBoot::new((0..8).map(contact).collect(), Vec::new());
    node.handle_command(Time::ZERO, Command::WarmBoot(Arc::new(warm)));
    node.handle_connection_event(Time::ZERO, NodeId(1), ConnectionEvent::Up);
    outputs(&mut node);
    node
}

fn outputs(node: &mut Node) -> Vec<Output<Message>> {
    std::iter::from_fn(|| node.poll_output()).collect()
}

fn receive(node: &mut Node, now: Time, from: u32, body: Body) -> Vec<Output<Message>> {
    let compression = rumormill_node::Compression::None;
    node.handle_message(now, NodeId(from), Message { id_encoding: IdEncoding::FullId, compression, body });
    outputs(node)
}

/// Runs the node's timers on schedule until `end`, with no replies, and returns its outputs.
fn run_until(node: &mut Node, end: Time) -> Vec<(Time, Output<Message>)> {
    let mut emitted = Vec::new();
    while let Some(now) = node.poll_timeout().filter(|at| *at <= end) {
        node.handle_timeout(now);
        emitted.extend(outputs(node).into_iter().map(|output| (now, output)));
    }
    emitted
}

fn nacks(emitted: &[(Time, Output<Message>)]) -> Vec<(Time, NodeId, u16)> {
    let nack = |(at, output): &(Time, Output<Message>)| match output {
        Output::Send { to, message: Message { body: Body::Nack { seq }, .. }, .. } => Some((*at, *to, *seq)),
        _ => None,
    };
    emitted.iter().filter_map(nack).collect()
}

#[test]
fn helper_nacks_after_80_percent_of_the_remaining_time() {
    let request = Body::PingRequest { seq: 77, target: NodeId(5), updates: Vec::new() };
    let mut helper = node(Lifeguard::ALL);
    receive(&mut helper, ms(100), 1, request.clone());
    // The direct probe takes 500 ms of the 1 s period, and 80% of the remainder is 400 ms.
    assert_eq!(nacks(&run_until(&mut helper, ms(5_000))), [(ms(500), NodeId(1), 77)]);

    let mut helper = node(Lifeguard::OFF);
    receive(&mut helper, ms(100), 1, request.clone());
    assert_eq!(nacks(&run_until(&mut helper, ms(5_000))), [], "plain SWIM has no nacks");

    let mut helper = node(Lifeguard::ALL);
    let pinged = receive(&mut helper, ms(100), 1, request);
    let seq = pinged.iter().find_map(|output| match output {
        Output::Send { to: NodeId(5), message: Message { body: Body::Ping { seq, .. }, .. }, .. } => {
            Some(*seq)
        }
        _ => None,
    });
    receive(
        &mut helper,
        ms(200),
        5,
        Body::Ack { seq: seq.expect("the node sent a probe"), updates: Vec::new() },
    );
    assert_eq!(nacks(&run_until(&mut helper, ms(5_000))), [], "the target acked");
}

/// Lifeguard, section 4.1: a failed probe and each of its three missed nacks add 1 to the health score, up to
/// a maximum of 8. A probe then takes score + 1 periods.
#[test]
fn a_node_without_acks_and_nacks_probes_less_often() {
    for (lifeguard, periods) in [(Lifeguard::ALL, [1, 5, 9]), (Lifeguard::OFF, [1, 1, 1])] {
        let mut node = node_of(Config { lifeguard, ..with_peers(Peers::Uniform) });
        (2..8).for_each(|peer| node.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));

        let mut probes = Vec::new();
        for (at, output) in run_until(&mut node, ms(20_000)) {
            let Output::Send { message: Message { body: Body::Ping { is_retry: false, .. }, .. }, .. } =
                output
            else {
                continue;
            };
            probes.push(at);
        }

        let lengths: Vec<u64> = probes.windows(2).map(|pair| (pair[1] - pair[0]).as_secs()).collect();
        assert_eq!(lengths[..3], periods, "{lifeguard:?}");
    }
}

#[test]
fn a_suspect_learns_of_the_suspicion_with_the_next_ack() {
    let suspected = MemberState::first_of_generation(0).with(Status::Suspect);
    let record = |accuser| Update { accuser, ..Update::new(NodeId(1), suspected) };
    let without = Lifeguard { buddy: false, ..Lifeguard::ALL };

    for (peers, lifeguard, is_expected) in [
        (Peers::Uniform, Lifeguard::ALL, true),
        (Peers::Uniform, without, false),
        (Peers::Sticky, Lifeguard::ALL, true),
        (Peers::Sticky, without, true),
    ] {
        let mut node = node_of(Config { lifeguard, ..with_peers(peers) });
        receive(&mut node, ms(10), 2, Body::Updates([record(Some(NodeId(2)))].into()));
        let mut probe = |seq| {
            let ping = Body::Ping { seq, is_retry: false, checksum: CHECKSUM, updates: Vec::new() };
            receive(&mut node, ms(20), 1, ping)
        };

        // Exhaust the suspicion's regular retransmissions.
        (0..10).for_each(|seq| drop(probe(seq)));
        let has_suspicion = |output: &Output<Message>| {
            matches!(
                output,
                Output::Send { to: NodeId(1), message: Message { body: Body::Ack { updates, .. }, .. }, .. }
                    if updates.contains(&record(None))
            )
        };
        assert_eq!(probe(10).iter().any(has_suspicion), is_expected, "{peers:?}, {lifeguard:?}");
    }
}

#[test]
fn all_nodes_suspect_a_member_that_several_neighbors_suspect_and_then_declare_it_dead() {
    let config = Config::default();
    let mut world = World::warm(100, &config);
    world.run(Duration::from_secs(10));
    world.crash(NodeId(42));
    world.run(Duration::from_secs(30));
    let count = |event| world.events.iter().filter(move |(_, _, emitted)| *emitted == event).count();
    assert_eq!([Event::Suspected(NodeId(42)), Event::DeclaredDead(NodeId(42))].map(count), [99, 99]);
}

#[test]
fn if_a_member_has_two_neighbors_one_confirmation_is_enough() {
    let mut world = World::warm(20, &Config { neighbors: 2, ..Config::default() });
    world.run(Duration::from_secs(10));
    world.crash(NodeId(7));
    // The minimum timeout is 6.2 s. With only one of three confirmations it would be 18.7 s.
    world.run(Duration::from_secs(15));
    assert!(world.events.iter().any(|(_, _, event)| *event == Event::DeclaredDead(NodeId(7))));
}

/// A neighbor is replaced after 12 rotation intervals, before an unconfirmed suspicion would time out.
#[test]
fn crash_is_detected_despite_fast_neighbor_rotation() {
    let config = Config { rotate_every: Duration::from_millis(700), ..Config::default() };
    let mut world = World::warm(200, &config);
    world.run(Duration::from_secs(10));
    world.crash(NodeId(42));
    world.run(Duration::from_secs(60));
    assert!(world.live().all(|node| node.view().status(NodeId(42)) == Status::Dead));
}

#[test]
fn all_nodes_learn_of_a_suspicion_if_the_suspect_has_no_connection() {
    let suspected = MemberState::first_of_generation(0).with(Status::Suspect);
    let record = |accuser| Update { accuser, ..Update::new(NodeId(1), suspected) };
    for (link, is_expected) in [(None, false), (Some(ConnectionEvent::Down), true)] {
        let mut node = node(Lifeguard::ALL);
        (2..8).for_each(|peer| node.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));
        receive(&mut node, ms(10), 2, Body::Updates([record(Some(NodeId(2)))].into()));
        link.into_iter().for_each(|link| node.handle_connection_event(ms(20), NodeId(1), link));
        let emitted = run_until(&mut node, ms(900));

        let has_suspicion = |(_, output): &(Time, Output<Message>)| {
            matches!(output, Output::Send { to, message: Message { body: Body::Updates(updates), .. }, .. }
                if *to != NodeId(1)
                    && updates.unpacked().iter().any(|update| Update { address: None, ..*update } == record(None)))
        };
        assert_eq!(emitted.iter().any(has_suspicion), is_expected, "{link:?}");
    }
}

#[test]
fn a_suspicion_lasts_until_enough_others_confirm_it() {
    let death = |accusers: &[u32], lifeguard| {
        let mut node = node(lifeguard);
        let suspected = MemberState::first_of_generation(0).with(Status::Suspect);
        for &accuser in accusers {
            let accuser = Some(NodeId(accuser));
            let record = Update { accuser, ..Update::new(NodeId(1), suspected) };
            receive(&mut node, ms(0), 2, Body::Updates([record].into()));
        }

        // The node's own probes go unanswered too, so it eventually adds its own confirmation.
        let emitted = run_until(&mut node, ms(60_000));
        let died = |(_, output): &&(Time, Output<Message>)| {
            matches!(output, Output::Event(Event::DeclaredDead(NodeId(1))))
        };
        emitted
            .iter()
            .find(died)
            .map(|(at, _)| at.since(Time::ZERO).as_millis())
            .expect("the suspect is declared dead")
    };

    // With eight members SWIM's timeout is 4 · 1 s, and Max is six times that. Neighbors use Min = 1.55 · 4
    // s, plus 10 ms for the final ping.
    assert_eq!(death(&[2], Lifeguard::OFF), 4_000);
    assert_eq!(death(&[2, 3, 4, 5], Lifeguard::ALL), 6_210);
    let confirmed_twice = death(&[2, 3, 3, 2], Lifeguard { probe: false, ..Lifeguard::ALL });
    // 24 − 17.8 · log 2 / log 4 = 15.1 s. With its own suspicion as a third one, 24 − 17.8 · log 3 / log 4 =
    // 9.89 s.
    assert!((9_890..=15_110).contains(&confirmed_twice), "{confirmed_twice}");
}

#[test]
fn paused_node_ignores_acks_missed_during_pause() {
    for (lifeguard, suspects) in [(Lifeguard::ALL, false), (Lifeguard::OFF, true)] {
        let mut node = node(lifeguard);

        // Run until the first probe is in flight.
        let probes = |(_, output): &(Time, Output<Message>)| {
            matches!(output, Output::Send { message: Message { body: Body::Ping { .. }, .. }, .. })
        };
        let mut end = ms(100);
        while !run_until(&mut node, end).iter().any(probes) {
            end += Duration::from_millis(100);
        }

        node.handle_timeout(end + Duration::from_secs(20));
        let accused =
            outputs(&mut node).iter().any(|output| matches!(output, Output::Event(Event::Suspected(_))));
        assert_eq!(accused, suspects, "{lifeguard:?}");
    }
}

#[test]
fn a_node_that_always_wakes_late_probes_less_and_suspects_nobody() {
    let mut probed = Vec::new();
    for (lifeguard, suspects) in [(Lifeguard::ALL, false), (Lifeguard::OFF, true)] {
        let mut node = node(lifeguard);
        (2..8).for_each(|peer| node.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));
        let mut probes = 0;
        let mut accused = false;

        // For one minute, every timer fires 200 ms late and no acks arrive.
        while let Some(now) = node.poll_timeout().map(|at| at + ms(200).since(Time::ZERO)) {
            if now > ms(60_000) {
                break;
            }
            node.handle_timeout(now);
            for output in outputs(&mut node) {
                accused |= matches!(output, Output::Event(Event::Suspected(_)));
                probes += usize::from(matches!(
                    output,
                    Output::Send { message: Message { body: Body::Ping { .. }, .. }, .. }
                ));
            }
        }

        assert_eq!(accused, suspects, "{lifeguard:?}: {probes} probes");
        probed.push(probes);
    }
    assert!(2 * probed[0] < probed[1], "{probed:?}");
}

#[test]
fn suspicion_includes_accuser_without_lifeguard() {
    for peers in [Peers::Uniform, Peers::Sticky] {
        let mut node = node_of(Config { lifeguard: Lifeguard::OFF, ..with_peers(peers) });
        (2..8).for_each(|peer| node.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));

        let updates = run_until(&mut node, ms(5_000)).into_iter().flat_map(|(_, output)| match output {
            Output::Send { message: Message { body: Body::Updates(updates), .. }, .. } => {
                updates.unpacked().into_owned()
            }
            Output::Send { message: Message { body: Body::Ping { updates, .. }, .. }, .. } => updates,
            _ => Vec::new(),
        });

        let suspicions: Vec<_> = updates.filter(|record| record.state.status() == Status::Suspect).collect();
        let (named, open): (Vec<Update>, Vec<Update>) =
            suspicions.into_iter().partition(|record| record.accuser == Some(ME));
        assert!(!named.is_empty(), "{peers:?}");
        // Only the suspect's neighbors are told the accuser.
        assert!(open.is_empty() || peers == Peers::Sticky, "{open:?}");
    }
}

#[test]
fn a_node_dials_a_uniform_peer_one_period_before_its_probe() {
    let mut node = node_of(Config { lifeguard: Lifeguard::OFF, ..with_peers(Peers::Uniform) });
    let emitted = run_until(&mut node, ms(6_500));

    let dialed: Vec<(Time, NodeId)> = emitted
        .windows(2)
        .filter_map(|pair| match pair {
            [(at, Output::Pin(peer)), (_, Output::Unpin(same))] if peer == same => Some((*at, *peer)),
            _ => None,
        })
        .collect();
    let probed: Vec<(Time, NodeId)> = emitted
        .iter()
        .filter_map(|(at, output)| match output {
            Output::Send { to, category: MessageCategory::Probe, .. } => Some((*at, *to)),
            _ => None,
        })
        .collect();

    assert!(dialed.len() >= 4, "six of seven peers need a dial, except for the first target of a round");
    assert!(dialed.iter().all(|(_, peer)| *peer != NodeId(1)), "node 1 is already connected");
    let last = probed.last().expect("the node sent a probe").0;
    for &(at, peer) in dialed.iter().filter(|(at, _)| *at < last) {
        assert!(probed.contains(&(at + Duration::from_secs(1), peer)), "{dialed:?} before {probed:?}");
    }
}

#[test]
fn updates_are_batched_into_few_floods() {
    let mut node = node(Lifeguard::ALL);
    (2..8).for_each(|peer| node.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));
    let is_flood = |outputs: &[Output<Message>]| {
        let updates = outputs.iter().filter(|output| {
            let Output::Send { message: Message { body: Body::Updates(updates), .. }, .. } = output else {
                return false;
            };
            updates.unpacked().iter().any(|update| update.member == NodeId(7) && update.accuser.is_none())
        });
        updates.count() > 2
    };

    let mut floods = 0;
    // A peer reports another restart of the member every 20 ms for 20 s.
    for at in (20..20_000).step_by(20) {
        let state = MemberState::first_of_generation(at as u32 / 20);
        let emitted = receive(&mut node, ms(at), 1, Body::Updates([Update::new(NodeId(7), state)].into()));
        assert!(at > 20 || is_flood(&emitted), "the first update is sent immediately");
        floods += usize::from(is_flood(&emitted));
        while let Some(due) = node.poll_timeout().filter(|due| *due < ms(at + 20)) {
            node.handle_timeout(due);
            floods += usize::from(is_flood(&outputs(&mut node)));
        }
    }

    // The bucket holds 20 s of tokens and refills another 20 s. At an average of 0.7 s per flood, that allows
    // 57 floods for 1,000 updates.
    assert!((50..=65).contains(&floods), "{floods}");
}

#[test]
fn after_a_warm_boot_a_node_probes_nobody_until_its_neighbors_are_connected() {
    let first_probe = |node: &mut Node| {
        let ping = |(_, output): &(Time, Output<Message>)| {
            matches!(output, Output::Send { message: Message { body: Body::Ping { .. }, .. }, .. })
        };
        run_until(node, ms(90_000)).into_iter().find(ping).map(|(at, _)| at)
    };

    // Only one of seven neighbors connects, but the node must still detect the failures eventually.
    let waited = first_probe(&mut node(Lifeguard::ALL)).expect("probing starts eventually");
    assert!((ms(60_000)..ms(61_000)).contains(&waited), "{waited:?}");

    let mut linked = node(Lifeguard::ALL);
    (2..8).for_each(|peer| linked.handle_connection_event(Time::ZERO, NodeId(peer), ConnectionEvent::Up));
    assert!(first_probe(&mut linked).is_some_and(|at| at < ms(1_000)));
}

/// Blocks 5 of 40 nodes for four 20 s periods, 10 ms apart, and counts how often a healthy member is declared
/// dead.
fn false_positives(lifeguard: Lifeguard) -> usize {
    let config = Config { lifeguard, ..with_peers(Peers::Uniform) };
    let mut world = World::warm(40, &config);
    world.run(Duration::from_secs(10));

    let victims: Vec<NodeId> = (3..8).map(NodeId).collect();
    for _ in 0..4 {
        victims.iter().for_each(|&victim| world.block(victim));
        world.run(Duration::from_secs(20));
        victims.iter().for_each(|&victim| world.unblock(victim));
        world.run(Duration::from_millis(10));
    }

    world.run(Duration::from_secs(30));
    assert!(
        world.live().all(|node| world
            .ids()
            .all(|id| { rumormill_protocol::View::status(node, id) == Status::Alive })),
        "the cluster should recover within 30 s: {lifeguard:?}"
    );

    let unprovoked =
        |event: &Event| matches!(event, Event::DeclaredDead(member) if !victims.contains(member));
    world.events.iter().filter(|(_, _, event)| unprovoked(event)).count()
}

#[test]
fn blocked_members_declare_healthy_ones_dead_without_lifeguard() {
    let swim = false_positives(Lifeguard::OFF);
    let guarded = false_positives(Lifeguard::ALL);
    assert!(swim >= 5, "each blocked node should cause a false positive: {swim}");
    assert_eq!(guarded, 0);
}
