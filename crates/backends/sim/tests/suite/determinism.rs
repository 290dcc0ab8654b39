//! Checks that the same seed gives the same run on any number of shards, and that another seed gives another
//! run.

use std::time::Duration;

use rumormill_harness::{Action, ClockRate, ProgressSample};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, IpVersion};

use crate::support::{
    Fidelity, Plan, act, bytes_to_all_zones_are_all_bytes, event_hash, live, with_sync, zones,
};

/// A network with all kinds of problems.
fn rough() -> NetworkConfig {
    NetworkConfig {
        ip: IpVersion::V4,
        latency: Duration::from_millis(5),
        jitter: Duration::from_millis(8),
        loss: 0.02,
        burst: 2.0,
        rate_bits_per_second: Some(50_000_000),
        cpu_per_packet: Duration::ZERO,
        down_bits_per_second: Some(40_000_000),
        groups: Vec::new(),
        reorder: 0.02,
        duplicate: 0.02,
        zones: Some(zones(24)),
    }
}

/// A run with writes, a skewed clock, a pause, a crash and a restart. Returns the hash of its events.
fn story(plan: &Plan) -> String {
    let mut cluster = plan.boot();
    let cluster = cluster.as_mut();
    live(cluster, 3.0);
    for node in 0..plan.nodes / 2 {
        let put = Command::Put { number: 1, key: "key".into(), value: [node as u8; 300].as_slice().into() };
        act(cluster, node, Action::Command(put));
        live(cluster, 0.037);
    }
    act(cluster, 4, Action::ClockRate(ClockRate::from_fraction(1.3)));
    act(cluster, 1, Action::Crash);
    act(cluster, 2, Action::Pause);
    live(cluster, 4.0);
    act(cluster, 2, Action::Resume);
    act(cluster, 4, Action::ClockRate(ClockRate::from_fraction(0.7)));
    act(cluster, 3, Action::Restart { moves: 0 });
    let seeds = cluster.contacts()[4..6].to_vec();
    act(cluster, 3, Action::Command(Command::Join { seeds }));
    live(cluster, 8.0);
    bytes_to_all_zones_are_all_bytes(cluster, plan.network.ip);
    event_hash(cluster)
}

fn rough_plan(fidelity: Fidelity) -> Plan {
    Plan { network: rough(), ..Plan::new(24, fidelity) }
}

#[test]
fn a_run_repeats_on_any_number_of_shards() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        let plan = rough_plan(fidelity);
        let alone = story(&plan);
        for shards in [1, 2, 3, 5] {
            assert_eq!(story(&Plan { shards, ..plan.clone() }), alone, "{fidelity:?}, {shards} shards");
        }
        assert_ne!(story(&Plan { seed: 2, ..plan }), alone, "another seed gives another run");
    }
}

#[test]
fn the_memory_layout_of_views_does_not_change_the_run() {
    for node in ["delta-tree", "rumor", "full"].map(with_sync) {
        let compact = Plan { node, ..rough_plan(Fidelity::Message) };
        let dense = Plan { compact: false, ..compact.clone() };
        assert_eq!(story(&compact), story(&dense), "{:?}", compact.node);
    }
}

#[test]
fn the_length_of_steps_does_not_change_the_run() {
    let hash = |step: f64, steps: usize| {
        let mut cluster = Plan { shards: 2, ..rough_plan(Fidelity::Message) }.boot();
        for _ in 0..steps {
            live(cluster.as_mut(), step);
        }
        event_hash(cluster.as_mut())
    };
    assert_eq!(hash(10.0, 1), hash(0.125, 80));
}

#[test]
fn a_look_equals_the_sum_of_a_snapshot() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        let mut cluster = Plan { shards: 3, ..rough_plan(fidelity) }.boot();
        let cluster = cluster.as_mut();
        live(cluster, 2.0);
        act(cluster, 1, Action::Crash);
        act(cluster, 2, Action::Pause);
        act(cluster, 3, Action::Restart { moves: 0 });
        // Some acknowledgements are in flight, and some are overdue.
        live(cluster, 1.013);
        let sample = cluster.sample_progress().expect("a simulation cannot fail");
        let snapshot = cluster.snapshot().expect("a simulation cannot fail");
        let summed = ProgressSample::from(snapshot);
        assert_eq!((&sample.sent, &sample.nodes), (&summed.sent, &summed.nodes), "{fidelity:?}");
        assert!(sample.nodes[1].crashed && sample.nodes[0].alive > 0 && sample.sent.packets > 0);
    }
}

/// Several shards would make steps of 0 ns, and the run would never end.
#[test]
fn a_latency_of_a_nanosecond_needs_only_one_shard() {
    let mut plan = Plan { shards: 2, ..Plan::new(8, Fidelity::Message) };
    plan.network.latency = Duration::from_nanos(1);
    let mut cluster = plan.boot();
    live(cluster.as_mut(), 2.0);
    assert!(cluster.sample_progress().expect("a simulation cannot fail").sent.packets > 0);
}
