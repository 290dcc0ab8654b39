//! Benchmarks for the event recorder and its histograms.

use std::{hint::black_box, time::Duration};

use rumormill_protocol::{Dot, Event, Key, NodeId, Time, mix};
use rumormill_recorder::{InitialState, Recorder, TimedEvent};
use rumormill_results::Histogram;
use rumormill_scenario::Case;

use crate::{Benchmark, Replay, Work, messages::VALUE_BYTES, scenario};

const NODES: u32 = 1_000;
const AGENTS: usize = 5;
const WRITES: u32 = 100;
const CRASHES: u32 = 10;
const EVENT_INTERVAL: Duration = Duration::from_micros(20);

const LATENCIES: u64 = 1_000;
/// Binary exponents of the latencies in microseconds, spanning about 1 ms to 1 s.
const LATENCY_BITS: std::ops::Range<u64> = 10..20;

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    vec![
        Benchmark::new("recorder/100 writes to 1000 nodes", || {
            let scenario = cluster("writes");
            move || record_writes(&scenario)
        })
        .counted_once(),
        Benchmark::new("recorder/10 crashes among 1000 nodes", || {
            let scenario = cluster("crash");
            move || record_crashes(&scenario)
        })
        .counted_once(),
        Benchmark::new("coordinator/200 writes to 1000 nodes", replay_reports).counted_once(),
        Benchmark::new("histogram/record 1000", record_latencies).with_work(Work::Elements(1_000)),
        Benchmark::new("histogram/merge", merge_histograms),
    ]
}

fn cluster(preset: &str) -> Case {
    scenario(preset, &["on=sim", &format!("cluster.nodes={NODES}")])
}

fn recorder(scenario: &Case) -> Recorder<'_> {
    let nodes = NODES as usize;
    Recorder::new(
        scenario,
        &InitialState { nodes, initial_versions: vec![0; nodes], ..InitialState::default() },
    )
}

fn record_writes(scenario: &Case) {
    let mut recorder = recorder(scenario);
    let mut at = Time::ZERO + scenario.phases.warm_up;
    let key = Key::from("k0");

    for writer in (0..WRITES).map(NodeId) {
        let request_id = recorder.schedule_write(writer, at, &key, Some(&[0; VALUE_BYTES]));
        let dot = Dot { writer, counter: 1 };
        recorder.record_event(TimedEvent { at, node: writer, event: Event::Wrote { request_id, dot } });
        assert!(!recorder.is_settled(), "the recorder waits for the write");

        for node in (0..NODES).map(NodeId).filter(|&node| node != writer) {
            at += EVENT_INTERVAL;
            recorder.record_event(TimedEvent { at, node, event: Event::Applied(dot) });
        }
    }

    assert!(recorder.is_settled(), "all nodes have all writes");
}

fn record_crashes(scenario: &Case) {
    let mut recorder = recorder(scenario);
    let crash = &scenario.plan().faults[0];
    assert_eq!(crash.nodes.len(), CRASHES as usize, "1% of the nodes crash");

    let mut at = Time::ZERO + scenario.phases.warm_up + crash.at;
    recorder.begin_fault(0, at);
    assert!(!recorder.is_settled(), "the recorder waits for the detection");

    for &crashed in &crash.nodes {
        for event in [Event::Suspected(crashed), Event::DeclaredDead(crashed)] {
            for node in (0..NODES).map(NodeId) {
                at += EVENT_INTERVAL;
                recorder.record_event(TimedEvent { at, node, event });
            }
        }
    }

    assert!(recorder.is_settled(), "all nodes have detected all crashes");
}

fn replay_reports() -> impl FnMut() -> u64 {
    let settings = [&format!("cluster.nodes={NODES}"), "workload.writes_per_second=20", "phases.measure=10s"];
    let replay = Replay::new(scenario("writes", &settings), AGENTS, Replay::TREE_SPREAD);
    move || replay.run()
}

fn record_latencies() -> impl FnMut() {
    let latencies_us = latencies_us();
    let mut histogram = Histogram::default();
    move || {
        for &latency_us in black_box(&latencies_us) {
            histogram.record_value(latency_us);
        }
    }
}

fn merge_histograms() -> impl FnMut() {
    let mut part = Histogram::default();
    for latency_us in latencies_us() {
        part.record_value(latency_us);
    }
    let mut total = Histogram::default();
    move || total.add(black_box(&part))
}

/// Pseudorandom latencies, spread evenly across powers of two.
fn latencies_us() -> Vec<u64> {
    let mut latencies_us = Vec::new();
    for (index, bits) in (0..LATENCIES).zip(LATENCY_BITS.cycle()) {
        let lowest_us = 1 << bits;
        latencies_us.push(lowest_us + mix(index) % lowest_us);
    }
    latencies_us
}
