//! An agent during the run: executes actions and queries when they are due, and pushes event reports.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fmt::Display,
    ops::Range,
    sync::{Arc, mpsc::Sender},
    time::Duration,
};

use rumormill_coordinator::{Action, Cluster, MemoryWatch, TimedEvent, UsageMeter, UsageSampler};
use rumormill_protocol::{Error, NodeId, Time, WarmBoot};
use rumormill_results::{AgentResult, Histogram, MachineUsage};
use tracing::{debug, trace};

use super::{AgentClock, REPORT_INTERVAL_NS, packet_round::PacketRound, probes::ProbeThread};
use crate::{
    clock::OffsetEstimate,
    encoding::{EncodedActions, EncodedInspections, EncodedSnapshot, SnapshotWriter, encode_report},
    message::{Query, QueryId, QueryResponse, Reply, UsageJson},
};

/// Progress queries that arrive later than this are skipped, because the sample would be misdated.
const MAX_SAMPLE_LATENESS_NS: u64 = 200_000_000;

/// Minimum window for a usage report, because the kernel counts CPU time in coarse ticks.
const MIN_GAUGE_NS: u64 = 900_000_000;

/// Maximum number of stalls per snapshot.
const MAX_STALLS: usize = 8_192;

/// The number of times that [`origin_ns`] reads both clocks.
const ORIGIN_SAMPLES: usize = 16;

pub(super) struct RunningAgent {
    cluster: Box<dyn Cluster>,
    nodes: Range<u32>,
    warm: Arc<WarmBoot>,
    uses_batches: bool,
    clock: AgentClock,
    /// The cluster's time zero on the agent's clock.
    origin: Duration,
    probes: Option<ProbeThread>,
    /// The reference clock minus this agent's. Fixed between reports, so that tasks and events use the same
    /// offset.
    reference: Option<OffsetEstimate>,
    replies: Sender<Reply>,
    /// Pending tasks, ordered by due time and then by arrival.
    schedule: BTreeMap<(u64, u64), Task>,
    task_count: u64,
    next_report_ns: u64,
    /// How late writes, joins and leaves have run in the measured phase, in microseconds.
    commands_late: Histogram,
    faults_late_us_max: u64,
    packet_round: PacketRound,
    snapshot: SnapshotWriter,
    usage_meter: Option<UsageMeter>,
    usage: MachineUsage,
    memory: MemoryWatch,
    gauge: UsageSampler,
    /// The latest reading of `gauge`.
    recent_usage: MachineUsage,
    recent_usage_at_ns: u64,
}

enum Task {
    Act(NodeId, Action),
    Query(QueryId, Query),
}

impl RunningAgent {
    pub(super) fn new(
        cluster: Box<dyn Cluster>,
        nodes: Range<u32>,
        warm: Arc<WarmBoot>,
        uses_batches: bool,
        clock: AgentClock,
        probes: Option<ProbeThread>,
        replies: Sender<Reply>,
    ) -> Self {
        Self {
            origin: Duration::from_nanos(origin_ns(cluster.as_ref(), clock)),
            cluster,
            nodes,
            warm,
            uses_batches,
            clock,
            reference: probes.as_ref().and_then(ProbeThread::reference),
            probes,
            replies,
            schedule: BTreeMap::new(),
            task_count: 0,
            next_report_ns: 0,
            commands_late: Histogram::default(),
            faults_late_us_max: 0,
            packet_round: PacketRound::default(),
            snapshot: SnapshotWriter::default(),
            usage_meter: None,
            usage: MachineUsage::default(),
            memory: MemoryWatch::start(),
            gauge: UsageSampler::start(),
            recent_usage: MachineUsage::default(),
            recent_usage_at_ns: clock.now_ns(),
        }
    }

    /// The time until the next task or report.
    pub(super) fn next_due(&self) -> Duration {
        let task_ns = self
            .schedule
            .first_key_value()
            .map_or(u64::MAX, |((due_ns, _), _)| due_ns.saturating_add_signed(-self.offset_ns()));
        Duration::from_nanos(task_ns.min(self.next_report_ns).saturating_sub(self.clock.now_ns()))
    }

    fn offset_ns(&self) -> i64 {
        self.reference.map_or(0, |reference| reference.offset_ns)
    }

    /// The current time on the reference clock. Tasks are scheduled on it because they can be queued for
    /// minutes, during which the local clock drifts.
    fn schedule_ns(&self) -> u64 {
        self.clock.now_ns().saturating_add_signed(self.offset_ns())
    }

    pub(super) fn schedule_actions(&mut self, encoding: EncodedActions) -> Result<(), Error> {
        let actions = encoding.read(&self.warm).ok_or_else(|| Error::failed("invalid action batch"))?;
        trace!(actions = actions.len(), "received actions");
        for (due_ns, node, action) in actions {
            if !(self.nodes.contains(&node.0)) {
                return Err(Error::failed(format!("{node} does not belong to this agent")));
            }
            self.add(due_ns, Task::Act(node, action));
        }
        Ok(())
    }

    pub(super) fn schedule_query(&mut self, id: QueryId, due_ns: u64, query: Query) {
        if query == Query::ProgressSample
            && self.schedule_ns().saturating_sub(due_ns) > MAX_SAMPLE_LATENESS_NS
        {
            return self.send(Reply::QueryResponse(id, QueryResponse::MissedSample));
        }
        self.add(due_ns, Task::Query(id, query));
    }

    fn add(&mut self, due_ns: u64, task: Task) {
        self.task_count += 1;
        let due_ns = if due_ns == 0 { self.schedule_ns() } else { due_ns };
        self.schedule.insert((due_ns, self.task_count), task);
    }

    /// Runs all due tasks, then sends a report if one is due.
    pub(super) fn handle_timeout(&mut self) -> Result<(), Error> {
        let now_ns = self.clock.now_ns();
        let schedule_ns = now_ns.saturating_add_signed(self.offset_ns());
        while let Some(entry) = self.schedule.first_entry().filter(|entry| entry.key().0 <= schedule_ns) {
            match entry.remove_entry() {
                ((due_ns, _), Task::Act(node, action)) => self.act(due_ns, node, action)?,
                (_, Task::Query(id, query)) => {
                    let response = self.respond(query)?;
                    self.send(Reply::QueryResponse(id, response));
                    // Report now, because the coordinator needs all earlier events to use the response.
                    self.next_report_ns = 0;
                }
            }
        }

        if now_ns >= self.next_report_ns {
            self.next_report_ns = now_ns + REPORT_INTERVAL_NS;
            self.report(now_ns)?;
            if self.memory.poll(0) {
                return Err(Error::failed(AgentResult::OUT_OF_MEMORY));
            }
        }
        Ok(())
    }

    fn act(&mut self, due_ns: u64, node: NodeId, action: Action) -> Result<(), Error> {
        let late_us = self.schedule_ns().saturating_sub(due_ns) / 1_000;
        if matches!(action, Action::Command(_)) {
            self.commands_late.record_value(late_us);
        } else {
            self.faults_late_us_max = self.faults_late_us_max.max(late_us);
        }
        self.cluster.act(node, action)
    }

    fn respond(&mut self, query: Query) -> Result<QueryResponse, Error> {
        Ok(match query {
            Query::Snapshot => QueryResponse::Snapshot(self.take_snapshot()?),
            Query::ProgressSample => {
                let snapshot = self.take_snapshot()?;
                if self.clock.now_ns() >= self.recent_usage_at_ns + MIN_GAUGE_NS {
                    self.recent_usage_at_ns = self.clock.now_ns();
                    self.recent_usage = self.gauge.take_report();
                }
                QueryResponse::ProgressSample(
                    snapshot,
                    UsageJson::new(&self.recent_usage).map_err(encoding_error)?,
                )
            }
            Query::SentBytes(ip) => QueryResponse::SentBytes(self.cluster.sent_wire_bytes(ip)?),
            Query::BeginUsage => {
                debug!("starting the measured phase");
                self.commands_late = Histogram::default();
                self.cluster.begin_usage();
                self.usage_meter = Some(UsageMeter::start());
                QueryResponse::BeginUsage
            }
            Query::EndUsage => {
                // An interrupted coordinator may send this query twice.
                if let Some(meter) = self.usage_meter.take() {
                    self.usage = self.cluster.end_usage(meter.stop());
                }
                QueryResponse::EndUsage(UsageJson::new(&self.usage).map_err(encoding_error)?)
            }
            Query::BootTimes => {
                let times = self.cluster.boot_times()?.into_iter();
                QueryResponse::BootTimes(times.map(|up_at| up_at.map(|at| at + self.origin)).collect())
            }
            Query::Inspect { members, writers } => QueryResponse::Inspect(
                EncodedInspections::from_inspections(&self.cluster.inspect(&members, &writers)?),
            ),
            Query::State(query) => QueryResponse::State(self.cluster.query_state(&query)?),
            Query::EndRound => QueryResponse::EndRound {
                commands_late_us: std::mem::take(&mut self.commands_late).entries(),
                faults_late_us_max: std::mem::take(&mut self.faults_late_us_max),
                packets_sent: self.packet_round.end_sending(self.cluster.packet_counts()?),
            },
            Query::PacketsReceived => {
                QueryResponse::PacketsReceived(self.packet_round.end_receiving(self.cluster.packet_counts()?))
            }
        })
    }

    fn take_snapshot(&mut self) -> Result<EncodedSnapshot, Error> {
        let mut snapshot = self.cluster.snapshot()?;

        // The coordinator limits the response size, so keep only the longest stalls.
        snapshot.stalls.sort_by_key(|stall| Reverse(stall.lasted));
        snapshot.stalls.truncate(MAX_STALLS);
        for stall in &mut snapshot.stalls {
            stall.began += self.origin;
        }

        Ok(self.snapshot.write(snapshot))
    }

    /// Sends all pending events. Every task due by `until_ns` must have run.
    fn report(&mut self, until_ns: u64) -> Result<(), Error> {
        let mut events = Vec::new();
        self.cluster
            .drain_events(&mut |event| events.push(TimedEvent { at: event.at + self.origin, ..event }));
        trace!(events = events.len(), "sending events");

        let reference =
            std::mem::replace(&mut self.reference, self.probes.as_ref().and_then(ProbeThread::reference));
        let parts = encode_report(&events, self.uses_batches).map_err(encoding_error)?;
        for (remaining, events) in (0..parts.len()).rev().zip(parts) {
            self.send(Reply::Report { events, until_ns: (remaining == 0).then_some(until_ns), reference });
        }
        Ok(())
    }

    fn send(&self, reply: Reply) {
        // The main loop notices a closed connection.
        let _ = self.replies.send(reply);
    }
}

/// Returns the cluster's time zero on the agent's clock, from the tightest of several paired readings.
fn origin_ns(cluster: &dyn Cluster, clock: AgentClock) -> u64 {
    let mut shortest = u64::MAX;
    let mut origin = 0;
    for _ in 0..ORIGIN_SAMPLES {
        let before = clock.now_ns();
        let cluster_ns = (cluster.now() - Time::ZERO).as_nanos() as u64;
        let after = clock.now_ns();
        if after - before < shortest {
            shortest = after - before;
            origin = before.midpoint(after).saturating_sub(cluster_ns);
        }
    }

    origin
}

fn encoding_error(cause: impl Display) -> Error {
    Error::system("cannot encode a report", cause)
}
