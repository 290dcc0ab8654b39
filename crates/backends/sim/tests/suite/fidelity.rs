//! Compares the byte counts of the QUIC model with those of QUIC's state machines.

use std::time::Duration;

use rand::RngExt;
use rumormill_coordinator::{Action, Cluster};
use rumormill_net::{NetworkConfig, TrafficCounters};
use rumormill_protocol::{Command, Event, IpVersion, Time, seeded_rng};

use crate::support::{Fidelity, Plan, act, run_for, with_sync};

/// The traffic of all nodes together.
fn sent(cluster: &mut dyn Cluster) -> TrafficCounters {
    let snapshot = cluster.snapshot().expect("a simulation cannot fail");
    let mut sum = TrafficCounters::default();
    snapshot.nodes.iter().for_each(|node| sum.add(&node.traffic_counters));
    sum
}

/// Returns the traffic during boot, and during the following minute at two writes per second.
fn minute(plan: &Plan) -> (TrafficCounters, TrafficCounters) {
    let mut cluster = plan.boot();
    let cluster = cluster.as_mut();
    run_for(cluster, 5.0);
    let booting = sent(cluster);

    for number in 0..120 {
        let put =
            Command::Put { request_id: 1, key: "key".into(), value: [number as u8; 128].as_slice().into() };
        act(cluster, number * 7 % plan.nodes, Action::Command(put));
        run_for(cluster, 0.5);
    }
    let steady = sent(cluster).since(&booting);
    (booting, steady)
}

fn relative_error(model: u64, real: u64) -> f64 {
    model as f64 / real as f64 - 1.0
}

/// Compares byte and packet counts. `booting` and `steady` are the relative tolerances for each phase.
fn assert_fidelities_agree(name: &str, plan: &Plan, booting: f64, steady: f64) {
    let quic = minute(&Plan { fidelity: Fidelity::Quic, ..plan.clone() });
    let message = minute(&Plan { fidelity: Fidelity::Message, ..plan.clone() });
    let phases = [("boot", &message.0, &quic.0, booting), ("minute", &message.1, &quic.1, steady)];
    for (phase, model, real, tolerance) in phases {
        let bytes = relative_error(model.wire_bytes(plan.network.ip), real.wire_bytes(plan.network.ip));
        let packets = relative_error(model.packets, real.packets);
        assert!(bytes.abs() < tolerance, "{name}, {phase}: {bytes:+.3} of bytes");
        assert!(packets.abs() < tolerance, "{name}, {phase}: {packets:+.3} of packets");
    }
}

#[test]
fn model_matches_quic_with_low_latency() {
    assert_fidelities_agree("near", &Plan::new(30, Fidelity::Quic), 0.01, 0.01);
}

#[test]
fn model_matches_quic_with_high_latency_and_loss() {
    let far = NetworkConfig {
        latency: Duration::from_millis(20),
        jitter: Duration::from_millis(10),
        ..NetworkConfig::default()
    };
    // The model omits some handshake ACKs and retransmissions that jitter causes.
    assert_fidelities_agree(
        "far",
        &Plan { network: far.clone(), ..Plan::new(30, Fidelity::Quic) },
        0.1,
        0.02,
    );
    let lossy = NetworkConfig { loss: 0.01, ..far };
    assert_fidelities_agree("1% loss", &Plan { network: lossy, ..Plan::new(30, Fidelity::Quic) }, 0.13, 0.03);
}

#[test]
fn model_matches_quic_with_uniform_peers() {
    let node = with_sync("rumor");
    // Connections are short-lived, and the model omits some of their final ACKs.
    assert_fidelities_agree("uniform", &Plan { node, ..Plan::new(40, Fidelity::Quic) }, 0.01, 0.06);
}

#[test]
fn model_matches_quic_with_full_state() {
    let node = with_sync("full");
    assert_fidelities_agree("full", &Plan { node, ..Plan::new(30, Fidelity::Quic) }, 0.01, 0.01);
}

/// The wire bytes that each node has sent.
fn sent_by_each(cluster: &mut dyn Cluster) -> Vec<u64> {
    let snapshot = cluster.snapshot().expect("a simulation cannot fail");
    snapshot.nodes.iter().map(|node| node.traffic_counters.wire_bytes(IpVersion::V4)).collect()
}

#[test]
fn no_node_exceeds_network_rate() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        let mut plan = Plan::new(8, fidelity);
        plan.network.rate_bits_per_second = Some(1_000_000);
        let mut cluster = plan.boot();
        let cluster = cluster.as_mut();

        let mut before = sent_by_each(cluster);
        let mut random = seeded_rng(1);
        for _ in 0..10 {
            for writer in 0..4 {
                // Values that zstd cannot compress.
                let value: Vec<u8> = std::iter::repeat_with(|| random.random()).take(60_000).collect();
                let put = Command::Put { request_id: 1, key: "key".into(), value: value.into() };
                act(cluster, writer, Action::Command(put));
            }
            run_for(cluster, 1.0);

            let now = sent_by_each(cluster);
            for (now, before) in now.iter().zip(&before) {
                // A part of the first packet may belong to the previous second, and some acknowledgments are
                // counted late.
                assert!(now - before <= 127_500, "{fidelity:?}: {} in a second", now - before);
            }
            before = now;
        }

        assert!(before.iter().max() > Some(&500_000), "{fidelity:?}: the nodes must load the link");
    }
}

/// The times at which two nodes receive a write of 1,000 bytes from the third one.
fn arrivals_of_a_write(fidelity: Fidelity) -> Vec<Time> {
    let mut plan = Plan::new(3, fidelity);
    plan.network.rate_bits_per_second = Some(1_000_000);
    let mut cluster = plan.boot();
    let cluster = cluster.as_mut();
    run_for(cluster, 3.0);

    let mut random = seeded_rng(1);
    let value: Vec<u8> = std::iter::repeat_with(|| random.random()).take(1_000).collect();
    act(cluster, 0, Action::Command(Command::Put { request_id: 1, key: "key".into(), value: value.into() }));
    let events = run_for(cluster, 1.0);
    events.iter().filter(|timed| matches!(timed.event, Event::Applied(_))).map(|timed| timed.at).collect()
}

#[test]
fn a_rate_limit_serializes_messages() {
    let message = arrivals_of_a_write(Fidelity::Message);
    let quic = arrivals_of_a_write(Fidelity::Quic);
    assert_eq!((message.len(), quic.len()), (2, 2));
    // Each message takes 9 ms, so the second one arrives 9 ms after the first.
    let differ = |(message, quic): (&Time, &Time)| message.nanos().abs_diff(quic.nanos()) > 2_000_000;
    assert!(!message.iter().zip(&quic).any(differ), "{message:?} vs. {quic:?}");
}
