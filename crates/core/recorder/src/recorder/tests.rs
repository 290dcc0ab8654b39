//! Helpers for feeding hand-written event sequences to a recorder.

mod catch_up;
mod churn;
mod conflicts;
mod detection;
mod eviction;
mod faults;
mod outcomes;
mod restarts;
mod throughput;
mod writes;

use std::{sync::LazyLock, time::Duration};

use rumormill_net::{Inspection, NodeSnapshot};
use rumormill_node::NodeSettings;
use rumormill_protocol::{Dot, Event, RejectReason, Status};
use rumormill_results::{AnomalyKind, Run, Verdict};
use rumormill_scenario::{FaultSettings, PlannedFault, Protocols, RUMORMILL, ScenarioBuilder};

use super::*;
use crate::{CounterSnapshot, INITIAL_WRITE, RunOutcome, TimedEvent, traffic::Traffic, validity::Facts};

type Recorder = super::Recorder<'static>;

/// A scenario with the settings of rumormill's own node.
pub(crate) fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    let mut builder = ScenarioBuilder::new(protocols);
    builder.apply_preset("idle").expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder
}

/// Tests set up nodes, times and faults themselves, so the scenario only enables the conflict collector.
static SCENARIO: LazyLock<Case> = LazyLock::new(|| {
    let mut scenario = builder().finish().expect("a valid scenario");
    scenario = scenario
        .derive(|settings| {
            settings.workload.hot_keys = 1;
        })
        .expect("valid settings");
    scenario
});

const BOOTED: u64 = 8;

fn ms(ms: u64) -> Time {
    Time::ZERO + Duration::from_millis(ms)
}

/// The end of the run and of the measured phase.
const END: Time = Time(11_000_000_000);

/// A recorder for three nodes, measured from 1 s to 11 s.
fn recorder(events: &[(u64, u32, Event)]) -> Recorder {
    let mut recorder = faulty(&[]);
    feed(&mut recorder, events);
    recorder
}

fn planned(kind: FaultKind, nodes: &[u32]) -> PlannedFault {
    let duration = match kind {
        FaultKind::Crash | FaultKind::Leave | FaultKind::JoinStorm => None,
        FaultKind::Partition => Some(Duration::from_secs(5)),
        _ => Some(Duration::from_secs(1)),
    };
    let at = Duration::ZERO;
    let nodes = nodes.iter().copied().map(NodeId).collect();
    PlannedFault {
        at,
        kind,
        duration,
        settings: FaultSettings::default(),
        nodes,
        first_side: None,
        recurrence: None,
    }
}

/// A recorder for three nodes with these faults. The test starts the faults.
fn faulty(faults: &[(FaultKind, u32)]) -> Recorder {
    let faults = faults.iter().map(|&(kind, node)| planned(kind, &[node])).collect();
    cluster(3, 0, faults)
}

/// A recorder for `initial_nodes` initial nodes and `newcomers` that join later, measured from 1 s to 11 s.
fn cluster(initial_nodes: usize, newcomers: usize, faults: Vec<PlannedFault>) -> Recorder {
    let truth = GroundTruth::new(
        initial_nodes,
        newcomers,
        ms(1_000)..END,
        vec![BOOTED; initial_nodes + newcomers],
        faults,
    );
    Recorder::with_truth(&SCENARIO, InitialState::default(), truth)
}

fn feed(recorder: &mut Recorder, events: &[(u64, u32, Event)]) {
    for &(at, node, event) in events {
        recorder.record_event(TimedEvent { at: ms(at), node: NodeId(node), event });
    }
}

/// Delivers all initial writes to a new or restarted node.
fn apply_initial_writes(recorder: &mut Recorder, at: u64, node: u32, initial_nodes: u32) {
    (0..initial_nodes).for_each(|writer| feed(recorder, &[(at, node, Event::Applied(dot(writer, 0)))]));
}

fn wrote(request_id: u64, dot: Dot) -> Event {
    Event::Wrote { request_id, dot }
}

fn dot(writer: u32, number: u64) -> Dot {
    Dot { writer: NodeId(writer), counter: BOOTED + number }
}

fn inspect(recorder: &mut Recorder, node: u32, statuses: [Status; 3], version: u64) {
    inspect_generations(recorder, node, statuses, [0; 3], version);
}

fn inspect_generations(
    recorder: &mut Recorder,
    node: u32,
    statuses: [Status; 3],
    generations: [u32; 3],
    version: u64,
) {
    let inspection = Inspection {
        node: NodeId(node),
        statuses: statuses.to_vec(),
        generations: generations.to_vec(),
        versions: vec![BOOTED + version],
    };
    recorder.record_final_views(ms(11_000), &[0, 1, 2].map(NodeId), std::slice::from_ref(&inspection));
    recorder.record_final_versions(&[NodeId(0)], &[inspection]);
}

/// The result if the run ends at [`END`] without further events.
fn result(recorder: &Recorder) -> Run {
    judged_result(recorder, |_| Verdict::default())
}

fn judged_result(recorder: &Recorder, judge: fn(&Facts<'_>) -> Verdict) -> Run {
    let snapshot = CounterSnapshot {
        nodes: vec![NodeSnapshot::default(); recorder.truth.generations.nodes()],
        ..CounterSnapshot::default()
    };
    let before = TimedSnapshot { at: ms(1_000), snapshot: snapshot.clone() };
    let outcome = RunOutcome { snapshot: TimedSnapshot { at: END, snapshot }, ..RunOutcome::default() };
    let traffic = Traffic::between(&SCENARIO, &recorder.truth, before, outcome.snapshot.clone());
    recorder.measure(&outcome, &traffic, judge)
}

fn near(us: u64, expected_us: u64) -> bool {
    us.abs_diff(expected_us) * 1_000 <= expected_us
}

fn sees_alive(at: u64, observer: u32, member: u32) -> (u64, u32, Event) {
    (at, observer, Event::Alive(NodeId(member)))
}

/// Checks that a latency has a single sample of about `expected_us`, which is a lower bound if `is_missing`.
#[track_caller]
fn assert_sample(
    recorder: &Recorder,
    latency: rumormill_results::Metric,
    expected_us: u64,
    is_missing: bool,
) {
    let run = result(recorder);
    assert_eq!((run.samples(latency).total(), run.samples(latency).missing), (1, is_missing.into()));
    assert!(near(run.metrics.micros(latency), expected_us), "{:?}", run.metrics.get(latency));
}

/// The largest sample of a latency, without the lower bounds of missing events.
fn slowest_us(run: &Run, latency: rumormill_results::Metric) -> u64 {
    run.recording.histograms.get(latency).expect("samples").summary().max
}
