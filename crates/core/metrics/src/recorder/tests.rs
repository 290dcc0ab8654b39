mod conflicts;
mod detection;
mod faults;
mod restarts;
mod staleness;
mod turnover;
mod writes;

use std::{collections::BTreeMap, time::Duration};

use rumormill_metrics::{Convergence, Detection, Histograms};
use rumormill_protocol::{Dot, Refusal, Status};
use rumormill_scenario::FaultSettings;

use super::*;
use crate::{Inspection, TransitTimes};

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
    let lasts = match kind {
        FaultKind::Crash | FaultKind::Leave | FaultKind::JoinStorm => None,
        FaultKind::Partition => Some(Duration::from_secs(5)),
        _ => Some(Duration::from_secs(1)),
    };
    let (at, nodes) = (Duration::ZERO, nodes.iter().copied().map(NodeId).collect());
    PlannedFault { at, kind, lasts, settings: FaultSettings::default(), nodes, apart: None, recurrence: None }
}

/// A recorder for three nodes with these faults. The test starts the faults.
fn faulty(faults: &[(FaultKind, u32)]) -> Recorder {
    let faults = faults.iter().map(|&(kind, node)| planned(kind, &[node])).collect();
    Recorder::new(3, 0, ms(1_000)..ms(11_000), BOOTED, faults)
}

fn feed(recorder: &mut Recorder, events: &[(u64, u32, Event)]) {
    for &(at, node, event) in events {
        recorder.event(Stamped { at: ms(at), node: NodeId(node), event, delivery: None });
    }
}

/// A restarted or new node gets the initial writes of the nodes of the boot.
fn fetch(recorder: &mut Recorder, at: u64, node: u32, residents: u32) {
    (0..residents).for_each(|writer| feed(recorder, &[(at, node, Event::Applied(dot(writer, 0)))]));
}

fn wrote(number: u64, dot: Dot) -> Event {
    Event::Wrote { number, dot }
}

fn dot(writer: u32, number: u64) -> Dot {
    Dot { writer: NodeId(writer), counter: BOOTED + number }
}

fn inspect(recorder: &mut Recorder, node: u32, statuses: [Status; 3], version: u64) {
    inspect_lives(recorder, node, statuses, [0; 3], version);
}

fn inspect_lives(recorder: &mut Recorder, node: u32, statuses: [Status; 3], lives: [u32; 3], version: u64) {
    let inspection = Inspection {
        node: NodeId(node),
        statuses: statuses.to_vec(),
        lives: lives.to_vec(),
        versions: vec![BOOTED + version],
    };
    recorder.inspected_members(ms(11_000), &[0, 1, 2].map(NodeId), std::slice::from_ref(&inspection));
    recorder.inspected_writers(&[NodeId(0)], &[inspection]);
}

fn converged(recorder: &Recorder) -> Convergence {
    recorder.convergence(END, &mut Histograms::default(), &mut BTreeMap::new())
}

fn detected(recorder: &Recorder) -> Detection {
    recorder.detection(END, &mut Histograms::default(), &mut BTreeMap::new())
}

fn near(us: u64, expected_us: u64) -> bool {
    us.abs_diff(expected_us) * 1_000 <= expected_us
}

fn knows(at: u64, observer: u32, member: u32) -> (u64, u32, Event) {
    (at, observer, Event::Alive(NodeId(member)))
}
