//! Replays agents' reports through the coordinator's decoding, clock correction, ordering and recording.

use std::{ops::Range, time::Duration};

use rumormill_fleet::{EventQueue, encode_report};
use rumormill_protocol::{Dot, Event, Key, NodeId, Time, mix};
use rumormill_recorder::{InitialState, Recorder, TimedEvent};
use rumormill_scenario::Case;

use crate::messages::VALUE_BYTES;

const REPORT_INTERVAL: Duration = Duration::from_millis(200);
const REPORTS_PER_CYCLE: u32 = 10;

/// Ten minutes of reports would take 18 GB, so they repeat after this time with new write counters.
const CYCLE: Duration = REPORT_INTERVAL.saturating_mul(REPORTS_PER_CYCLE);

/// Latencies are uniformly distributed up to this limit.
const MAX_LATENCY: Duration = Duration::from_millis(50);

/// Pre-generated reports in which every write reaches every node.
pub struct Replay {
    case: Case,
    writes: Vec<ReplayedWrite>,
    /// Indexed by node ID.
    writes_per_cycle: Vec<u64>,
    agents: Vec<ReplayedAgent>,
}

struct ReplayedWrite {
    at: Time,
    dot: Dot,
}

struct ReplayedAgent {
    nodes: Range<usize>,
    clock_ahead: Duration,
    /// The encoded parts of each report.
    reports: Vec<Vec<Vec<u8>>>,
}

impl Replay {
    /// Generates reports for the scenario's cluster size, write rate and seed.
    pub fn new(case: Case, agents: usize) -> Self {
        let nodes = case.cluster.nodes;
        let count = (case.workload.writes_per_second * CYCLE.as_secs_f64()) as u32;
        let mut writes_per_cycle = vec![0; nodes];
        let mut writes = Vec::new();
        for number in 0..count {
            let writer = NodeId((mix(mix(case.run.seed) ^ u64::from(number)) % nodes as u64) as u32);
            writes_per_cycle[writer.index()] += 1;
            writes.push(ReplayedWrite {
                at: Time::ZERO + (CYCLE - MAX_LATENCY) * number / count,
                dot: Dot { writer, counter: writes_per_cycle[writer.index()] },
            });
        }

        let ranges = (0..agents).map(|agent| nodes * agent / agents..nodes * (agent + 1) / agents);
        let agents = ranges.map(|nodes| ReplayedAgent::new(nodes, &writes)).collect();
        Self { case, writes, writes_per_cycle, agents }
    }

    /// The control traffic that the reports of all agents cause.
    pub fn bytes_per_second(&self) -> f64 {
        let parts = self.agents.iter().flat_map(|agent| &agent.reports).flatten();
        parts.map(Vec::len).sum::<usize>() as f64 / CYCLE.as_secs_f64()
    }

    /// Records the measured phase and returns the number of deliveries.
    ///
    /// # Panics
    /// Panics if the recorder misses a delivery.
    pub fn run(&self) -> u64 {
        let nodes = self.case.cluster.nodes;
        let state = InitialState { nodes, initial_versions: vec![0; nodes], ..InitialState::default() };
        let mut recorder = Recorder::new(&self.case, &state);
        let mut queues: Vec<_> =
            self.agents.iter().map(|agent| EventQueue::new(agent.nodes.clone())).collect();

        let cycles = self.case.phases.measure.div_duration_f64(CYCLE) as u32;
        for cycle in 0..cycles {
            for report in 0..REPORTS_PER_CYCLE {
                self.record_reports(cycle, report, &mut queues, &mut recorder);
            }
        }

        let writes = u64::from(cycles) * self.writes.len() as u64;
        assert!(recorder.is_settled(), "all nodes have all writes");
        assert_eq!(recorder.take_recent_write_stats().delivered_writes.round() as u64, writes);
        writes * (nodes as u64 - 1)
    }

    /// Records one report of each agent.
    fn record_reports(
        &self,
        cycle: u32,
        report: u32,
        queues: &mut [EventQueue],
        recorder: &mut Recorder<'_>,
    ) {
        let shift = self.case.phases.warm_up + CYCLE * cycle;
        let now = Time::ZERO + shift + REPORT_INTERVAL * (report + 1);
        for write in self.writes.iter().filter(|write| report_index(write.at) == report as usize) {
            recorder.schedule_write(
                write.dot.writer,
                write.at + shift,
                &Key::from("k0"),
                Some(&[0; VALUE_BYTES]),
            );
        }

        let mut events = Vec::new();
        let mut batches = Vec::new();
        for (agent, queue) in self.agents.iter().zip(queues) {
            let offset_ns = agent.clock_ahead.as_nanos() as i64 - shift.as_nanos() as i64;
            for part in &agent.reports[report as usize] {
                queue.push(part, offset_ns, Time::ZERO).expect("the report is valid");
            }
            events.extend(queue.drain_events(now));
            batches.extend(queue.drain_batches(now));
        }

        for timed in &mut events {
            match &mut timed.event {
                Event::Wrote { request_id, dot } => {
                    *request_id += u64::from(cycle) * self.writes.len() as u64;
                    self.renumber(dot, cycle);
                }
                Event::Applied(dot) => self.renumber(dot, cycle),
                _ => {}
            }
        }
        for batch in &mut batches {
            self.renumber(&mut batch.dot, cycle);
        }
        recorder.record_events(events, batches);
    }

    fn renumber(&self, dot: &mut Dot, cycle: u32) {
        dot.counter += u64::from(cycle) * self.writes_per_cycle[dot.writer.index()];
    }
}

impl ReplayedAgent {
    fn new(nodes: Range<usize>, writes: &[ReplayedWrite]) -> Self {
        let clock_ahead = Duration::from_millis(nodes.start as u64);
        let mut reports = vec![Vec::new(); REPORTS_PER_CYCLE as usize];
        for (request_id, &ReplayedWrite { at, dot }) in (1..).zip(writes) {
            for node in nodes.clone().map(|node| NodeId(node as u32)) {
                let (at, event) = if node == dot.writer {
                    (at, Event::Wrote { request_id, dot })
                } else {
                    (at + latency(dot.writer, node), Event::Applied(dot))
                };
                reports[report_index(at)].push(TimedEvent { at: at + clock_ahead, node, event });
            }
        }

        let reports = reports.into_iter().map(|mut events| {
            events.sort_by_key(|event| event.at);
            encode_report(&events, true).expect("events can be encoded")
        });
        Self { nodes, clock_ahead, reports: reports.collect() }
    }
}

/// Constant for each pair of nodes, so that a writer's writes arrive in order.
fn latency(writer: NodeId, node: NodeId) -> Duration {
    Duration::from_nanos(mix(mix(writer.0.into()) ^ u64::from(node.0)) % MAX_LATENCY.as_nanos() as u64)
}

fn report_index(at: Time) -> usize {
    (at.nanos() / REPORT_INTERVAL.as_nanos() as u64) as usize
}
