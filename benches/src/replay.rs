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

/// The end of a cycle has no writes, so that those of a broadcast tree arrive within their cycle.
const CYCLE_MARGIN: Duration = Replay::TREE_SPREAD;

/// Pre-generated reports in which every write reaches every node.
pub struct Replay {
    case: Case,
    writes: Vec<ReplayedWrite>,
    /// Indexed by node ID.
    writes_per_cycle: Vec<u64>,
    agents: Vec<ReplayedAgent>,
    /// How many cycles later a write can arrive. Reports are generated for the cycle with this number.
    lag_cycles: u32,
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
    /// How long `delta-tree` takes to reach all of 10,000 nodes. An agent reports most deliveries of a write at once.
    pub const TREE_SPREAD: Duration = Duration::from_millis(50);
    /// The same for most deliveries of `delta`. Each report has only a few of them for each write.
    pub const ROUNDS_SPREAD: Duration = Duration::from_secs(7);

    /// Generates reports for the scenario's cluster size, write rate and seed. Latencies are uniformly distributed
    /// up to `spread`.
    pub fn new(case: Case, agents: usize, spread: Duration) -> Self {
        let nodes = case.cluster.nodes;
        let count = (case.workload.writes_per_second * CYCLE.as_secs_f64()) as u32;
        let mut writes_per_cycle = vec![0; nodes];
        let mut writes = Vec::new();
        for number in 0..count {
            let writer = NodeId((mix(mix(case.run.seed) ^ u64::from(number)) % nodes as u64) as u32);
            writes_per_cycle[writer.index()] += 1;
            writes.push(ReplayedWrite {
                at: Time::ZERO + (CYCLE - CYCLE_MARGIN) * number / count,
                dot: Dot { writer, counter: writes_per_cycle[writer.index()] },
            });
        }

        let ranges = (0..agents).map(|agent| nodes * agent / agents..nodes * (agent + 1) / agents);
        let lag_cycles = spread.saturating_sub(CYCLE_MARGIN).div_duration_f64(CYCLE).ceil() as u32;
        let mut replay = Self { case, writes, writes_per_cycle, agents: Vec::new(), lag_cycles };
        replay.agents = ranges.map(|nodes| replay.agent(nodes, spread)).collect();
        replay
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

        let cycles = self.cycles();
        for cycle in 0..cycles + self.lag_cycles {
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
        let writes = if cycle < self.cycles() { &self.writes[..] } else { &[] };
        for write in writes.iter().filter(|write| report_index(write.at) == report as usize) {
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

        events.retain_mut(|timed| match &mut timed.event {
            Event::Wrote { request_id, dot } => {
                *request_id += u64::from(cycle) * self.writes.len() as u64;
                self.renumber(dot, cycle)
            }
            Event::Applied(dot) => self.renumber(dot, cycle),
            _ => true,
        });
        batches.retain_mut(|batch| self.renumber(&mut batch.dot, cycle));
        recorder.record_events(events, batches);
    }

    /// The number of cycles with writes.
    fn cycles(&self) -> u32 {
        self.case.phases.measure.div_duration_f64(CYCLE) as u32
    }

    /// Moves a write of the generated reports to another cycle, and returns whether it exists there.
    fn renumber(&self, dot: &mut Dot, cycle: u32) -> bool {
        let per_cycle = self.writes_per_cycle[dot.writer.index()];
        dot.counter = (dot.counter + u64::from(cycle) * per_cycle)
            .saturating_sub(u64::from(self.lag_cycles) * per_cycle);
        (1..=u64::from(self.cycles()) * per_cycle).contains(&dot.counter)
    }

    fn agent(&self, nodes: Range<usize>, spread: Duration) -> ReplayedAgent {
        let clock_ahead = Duration::from_millis(nodes.start as u64);
        let mut reports = vec![Vec::new(); REPORTS_PER_CYCLE as usize];
        for (request_id, write) in (1..).zip(&self.writes) {
            let writer = write.dot.writer;
            for node in nodes.clone().map(|node| NodeId(node as u32)) {
                let arrival =
                    write.at + if node == writer { Duration::ZERO } else { latency(writer, node, spread) };

                // What would arrive in a later cycle stands for the same write of an earlier one.
                let cycle_ns = CYCLE.as_nanos() as u64;
                let at = Time(arrival.nanos() % cycle_ns);
                let cycle = u64::from(self.lag_cycles) - arrival.nanos() / cycle_ns;
                let dot = Dot {
                    writer,
                    counter: write.dot.counter + cycle * self.writes_per_cycle[writer.index()],
                };

                let event =
                    if node == writer { Event::Wrote { request_id, dot } } else { Event::Applied(dot) };
                reports[report_index(at)].push(TimedEvent { at: at + clock_ahead, node, event });
            }
        }

        let reports = reports.into_iter().map(|mut events| {
            events.sort_by_key(|event| event.at);
            encode_report(&events, true).expect("events can be encoded")
        });
        ReplayedAgent { nodes, clock_ahead, reports: reports.collect() }
    }
}

/// Constant for each pair of nodes, so that a writer's writes arrive in order.
fn latency(writer: NodeId, node: NodeId, spread: Duration) -> Duration {
    Duration::from_nanos(mix(mix(writer.0.into()) ^ u64::from(node.0)) % spread.as_nanos() as u64)
}

fn report_index(at: Time) -> usize {
    (at.nanos() / REPORT_INTERVAL.as_nanos() as u64) as usize
}
