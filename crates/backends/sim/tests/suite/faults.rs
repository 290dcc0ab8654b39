//! Checks that faults have the same effects in virtual time as on real nodes.

use std::{sync::Arc, time::Duration};

use rumormill_coordinator::{Action, ClockRate, Cluster, Impairment, TimedEvent};
use rumormill_protocol::{Command, Dot, Event, MessageCategory, NodeId, NodeSet, Status};

use crate::support::{Fidelity, Plan, act, run_for};

const BOTH: [Fidelity; 2] = [Fidelity::Message, Fidelity::Quic];

fn declared_dead_count(events: &[TimedEvent], member: u32) -> usize {
    events.iter().filter(|timed| timed.event == Event::DeclaredDead(NodeId(member))).count()
}

/// The status of a member at all live nodes.
fn statuses(cluster: &mut dyn Cluster, member: u32) -> Vec<Status> {
    let inspections = cluster.inspect(&[NodeId(member)], &[]).expect("a simulation cannot fail");
    inspections.into_iter().map(|inspection| inspection.statuses[0]).collect()
}

#[test]
fn all_nodes_detect_a_crash_and_a_restart_at_the_same_or_a_new_address() {
    for (fidelity, address_changes) in BOTH.into_iter().flat_map(|fidelity| [(fidelity, 0), (fidelity, 1)]) {
        let mut cluster = Plan { shards: 2, ..Plan::new(16, fidelity) }.boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        act(cluster, 5, Action::Crash);
        // Detection takes a protocol period, a probe, a 6.2 s suspicion timeout and dissemination.
        let events = run_for(cluster, 14.0);
        assert_eq!(declared_dead_count(&events, 5), 15, "{fidelity:?}");
        assert!(events.iter().all(|timed| timed.node != NodeId(5)), "a dead node does nothing");

        let seeds = cluster.contacts()[..2].to_vec();
        act(cluster, 5, Action::Restart { address_changes });
        act(cluster, 5, Action::Command(Command::Join { seeds }));
        run_for(cluster, 10.0);
        assert_eq!(
            statuses(cluster, 5),
            [Status::Alive; 16],
            "{fidelity:?}, {address_changes} address changes"
        );

        // The other nodes can open connections to the new address.
        for seed in [0, 1] {
            act(cluster, seed, Action::Crash);
        }
        let events = run_for(cluster, 30.0);
        assert_eq!(
            [0, 1, 5].map(|member| declared_dead_count(&events, member)),
            [14, 14, 0],
            "{fidelity:?}, {address_changes} address changes"
        );
    }
}

#[test]
fn a_paused_node_handles_waiting_packets_afterwards() {
    for fidelity in BOTH {
        let mut cluster = Plan::new(8, fidelity).boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        act(cluster, 3, Action::Pause);
        let put = Command::Put { request_id: 1, key: "key".into(), value: [7; 100].as_slice().into() };
        act(cluster, 0, Action::Command(put));
        let events = run_for(cluster, 2.0);
        assert!(events.iter().all(|timed| timed.node != NodeId(3)));

        act(cluster, 3, Action::Resume);
        let resumed = cluster.now();
        let events = run_for(cluster, 1.0);
        let applied =
            events.iter().find(|timed| matches!((timed.node, timed.event), (NodeId(3), Event::Applied(_))));
        assert_eq!(applied.map(|timed| timed.at), Some(resumed), "{fidelity:?}");
    }
}

#[test]
fn packets_of_a_blocked_node_wait_in_both_directions() {
    let reading = Duration::from_micros(50);
    let put = || Command::Put { request_id: 1, key: "key".into(), value: [7; 100].as_slice().into() };
    for (fidelity, reading) in
        BOTH.into_iter().flat_map(|fidelity| [(fidelity, Duration::ZERO), (fidelity, reading)])
    {
        let mut cluster = Plan::new(8, fidelity).boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        act(cluster, 3, Action::Block { read_time_per_packet: reading });
        // Whatever the tree looks like, some neighbor pushes both of its writes before it suspects the node.
        for writer in (0..8).filter(|node| *node != 3) {
            act(cluster, writer, Action::Command(put()));
        }
        run_for(cluster, 0.1);
        for writer in 0..8 {
            act(cluster, writer, Action::Command(put()));
        }

        let first_applied = |events: &[TimedEvent], node: u32, is_wanted: fn(Dot) -> bool| {
            let is_wanted = |event| matches!(event, Event::Applied(dot) if is_wanted(dot));
            events
                .iter()
                .find(|timed| timed.node == NodeId(node) && is_wanted(timed.event))
                .map(|timed| timed.at)
        };
        let is_from_blocked = |dot: Dot| dot.writer == NodeId(3);
        let is_second = |dot: Dot| dot.counter == 2;

        let events = run_for(cluster, 2.0);
        assert!(
            events.iter().any(|timed| matches!((timed.node, timed.event), (NodeId(3), Event::Wrote { .. })))
        );
        assert!((0..8).all(|node| first_applied(&events, node, is_from_blocked).is_none()), "{fidelity:?}");
        assert!(first_applied(&events, 3, |_| true).is_none(), "{fidelity:?}");
        assert!(first_applied(&events, 5, is_second).is_some(), "{fidelity:?}");

        act(cluster, 3, Action::Unblock);
        let released = cluster.now();
        let events = run_for(cluster, 2.0);
        let read_after = first_applied(&events, 3, is_second)
            .expect("the write arrived while the node was blocked")
            .since(released);
        if reading.is_zero() {
            assert_eq!(read_after, Duration::ZERO, "{fidelity:?}");
        } else {
            // The backlog drains one packet at a time.
            let index = read_after.as_nanos() / reading.as_nanos();
            assert!((2..200).contains(&index), "{fidelity:?}: {index}");
            assert_eq!(read_after.as_nanos() % reading.as_nanos(), 0, "{fidelity:?}");
        }

        assert!(
            (0..8)
                .filter(|node| *node != 3)
                .all(|node| first_applied(&events, node, is_from_blocked).is_some()),
            "{fidelity:?}"
        );
    }
}

#[test]
fn a_blocked_node_may_be_paused_crash_and_restart() {
    for fidelity in BOTH {
        let mut cluster = Plan::new(8, fidelity).boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        let seeds = cluster.contacts()[..1].to_vec();
        let block = Action::Block { read_time_per_packet: Duration::from_millis(1) };
        act(cluster, 3, block.clone());
        act(cluster, 3, Action::Pause);
        run_for(cluster, 1.0);
        act(cluster, 3, Action::Unblock);
        act(cluster, 3, Action::Resume);

        act(cluster, 4, block);
        act(cluster, 4, Action::Crash);
        act(cluster, 4, Action::Restart { address_changes: 0 });
        act(cluster, 4, Action::Command(Command::Join { seeds }));

        run_for(cluster, 30.0);
        for node in [3, 4] {
            assert_eq!(statuses(cluster, node), [Status::Alive; 8], "{fidelity:?}");
        }
    }
}

#[test]
fn a_partitioned_node_is_declared_dead_and_recovers() {
    for fidelity in BOTH {
        let mut cluster = Plan { shards: 2, ..Plan::new(12, fidelity) }.boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        let partition = |toward| Impairment { toward, loss: 1.0, ..Impairment::default() };
        let only: Arc<NodeSet> = Arc::new([NodeId(7)].into_iter().collect());
        for node in (0..12).filter(|node| *node != 7) {
            act(cluster, node, Action::Impair { fault: 0, impairment: partition(Some(only.clone())) });
        }
        act(cluster, 7, Action::Impair { fault: 0, impairment: partition(None) });
        let events = run_for(cluster, 15.0);
        assert_eq!(declared_dead_count(&events, 7), 11, "{fidelity:?}");

        for node in 0..12 {
            act(cluster, node, Action::Heal { fault: 0 });
        }
        run_for(cluster, 60.0);
        assert_eq!(statuses(cluster, 7), [Status::Alive; 12], "{fidelity:?}");
    }
}

/// A node probes once every two protocol periods, as measured by its own clock.
#[test]
fn probe_rate_follows_clock_rate() {
    for fidelity in BOTH {
        let mut cluster = Plan { shards: 2, ..Plan::new(8, fidelity) }.boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        let checks = |cluster: &mut dyn Cluster| -> Vec<u64> {
            let snapshot = cluster.snapshot().expect("a simulation cannot fail");
            snapshot
                .nodes
                .iter()
                .map(|node| node.traffic_counters.messages[MessageCategory::Probe as usize])
                .collect()
        };
        for (node, clock_rate) in [(1, 2.0), (2, 0.5), (3, 0.1), (4, 1.25)] {
            act(cluster, node, Action::ClockRate(ClockRate::from_fraction(clock_rate)));
        }

        let before = checks(cluster);
        let events = run_for(cluster, 20.0);
        let probes: Vec<u64> =
            checks(cluster).iter().zip(&before).map(|(after, before)| after - before).collect();
        for (node, expected) in [10, 20, 5, 1, 12, 10, 10, 10].into_iter().enumerate() {
            assert!(probes[node].abs_diff(expected) <= 1, "{fidelity:?}: {probes:?}");
        }

        // A slow clock doesn't delay acks.
        let wrong = |timed: &&TimedEvent| matches!(timed.event, Event::Suspected(_) | Event::DeclaredDead(_));
        assert_eq!(events.iter().filter(wrong).count(), 0, "{fidelity:?}");

        (1..5).for_each(|node| act(cluster, node, Action::ClockRate(ClockRate::from_fraction(1.0))));
        let before = checks(cluster);
        run_for(cluster, 20.0);
        let right =
            checks(cluster).iter().zip(&before).all(|(after, before)| (after - before).abs_diff(10) <= 1);
        assert!(right, "{fidelity:?}: all clocks must be back to normal");
    }
}
