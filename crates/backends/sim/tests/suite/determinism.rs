//! A run depends on its seed, but not on sharding, step size or memory layout.

use std::time::Duration;

use rumormill_coordinator::{Action, ClockRate, ProgressSample};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Command, IpVersion};

use crate::support::{Fidelity, Plan, act, assert_zone_bytes_add_up, event_hash, run_for, with_sync, zones};

/// A network with every kind of impairment.
fn impaired_network() -> NetworkConfig {
    NetworkConfig {
        ip: IpVersion::V4,
        latency: Duration::from_millis(5),
        jitter: Duration::from_millis(8),
        loss: 0.02,
        loss_burst: 2.0,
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
fn run_with_faults(plan: &Plan) -> String {
    let mut cluster = plan.boot();
    let cluster = cluster.as_mut();
    run_for(cluster, 3.0);

    for node in 0..plan.nodes / 2 {
        let put =
            Command::Put { request_id: 1, key: "key".into(), value: [node as u8; 300].as_slice().into() };
        act(cluster, node, Action::Command(put));
        run_for(cluster, 0.037);
    }

    act(cluster, 4, Action::ClockRate(ClockRate::from_fraction(1.3)));
    act(cluster, 1, Action::Crash);
    act(cluster, 2, Action::Pause);
    run_for(cluster, 4.0);

    act(cluster, 2, Action::Resume);
    act(cluster, 4, Action::ClockRate(ClockRate::from_fraction(0.7)));
    act(cluster, 3, Action::Restart { address_changes: 0 });
    let seeds = cluster.contacts()[4..6].to_vec();
    act(cluster, 3, Action::Command(Command::Join { seeds }));
    run_for(cluster, 8.0);

    assert_zone_bytes_add_up(cluster, plan.network.ip);
    event_hash(cluster)
}

fn impaired_plan(fidelity: Fidelity) -> Plan {
    Plan { network: impaired_network(), ..Plan::new(24, fidelity) }
}

#[test]
fn runs_are_identical_for_any_shard_count() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        let plan = impaired_plan(fidelity);
        let single_threaded = run_with_faults(&plan);
        for shards in [1, 2, 3, 5] {
            assert_eq!(
                run_with_faults(&Plan { shards, ..plan.clone() }),
                single_threaded,
                "{fidelity:?}, {shards} shards"
            );
        }
        assert_ne!(
            run_with_faults(&Plan { seed: 2, ..plan }),
            single_threaded,
            "another seed gives another run"
        );
    }
}

#[test]
fn the_memory_layout_of_views_does_not_change_the_run() {
    for node in ["delta-tree", "rumor", "full"].map(with_sync) {
        let compact = Plan { node, ..impaired_plan(Fidelity::Message) };
        let dense = Plan { compact: false, ..compact.clone() };
        assert_eq!(run_with_faults(&compact), run_with_faults(&dense), "{:?}", compact.node);
    }
}

#[test]
fn the_length_of_steps_does_not_change_the_run() {
    let hash = |step: f64, steps: usize| {
        let mut cluster = Plan { shards: 2, ..impaired_plan(Fidelity::Message) }.boot();
        for _ in 0..steps {
            run_for(cluster.as_mut(), step);
        }
        event_hash(cluster.as_mut())
    };
    assert_eq!(hash(10.0, 1), hash(0.125, 80));
}

#[test]
fn a_progress_sample_equals_the_sum_of_a_snapshot() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        let mut cluster = Plan { shards: 3, ..impaired_plan(fidelity) }.boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 2.0);

        act(cluster, 1, Action::Crash);
        act(cluster, 2, Action::Pause);
        act(cluster, 3, Action::Restart { address_changes: 0 });
        // Some acknowledgments are in flight, and some are overdue.
        run_for(cluster, 1.013);

        let sample = cluster.sample_progress().expect("a simulation cannot fail");
        let snapshot = cluster.snapshot().expect("a simulation cannot fail");
        let summed = ProgressSample::from(snapshot);
        assert_eq!((&sample.sent, &sample.nodes), (&summed.sent, &summed.nodes), "{fidelity:?}");
        assert!(sample.nodes[1].crashed);
        assert!(sample.nodes[0].alive > 0);
        assert!(sample.sent.packets > 0);
    }
}

/// With several shards, the step size would round to 0 ns and the run would hang.
#[test]
fn a_latency_of_a_nanosecond_needs_only_one_shard() {
    let mut plan = Plan { shards: 2, ..Plan::new(8, Fidelity::Message) };
    plan.network.latency = Duration::from_nanos(1);
    let mut cluster = plan.boot();
    run_for(cluster.as_mut(), 2.0);
    assert!(cluster.sample_progress().expect("a simulation cannot fail").sent.packets > 0);
}
