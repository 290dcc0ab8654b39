//! Per-agent state in the coordinator: queued actions, pending queries, events and clock offsets.

use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Action, CounterSnapshot};
use rumormill_protocol::{Error, NodeId, Time};
use rumormill_results::{AgentResult, Histogram, MachineUsage};

use super::{
    WaitPolicy,
    connection::{Connection, invalid_response},
};
use crate::{
    EventQueue,
    clock::OffsetEstimate,
    encoding::{ActionBatch, SnapshotReader},
    location::ProcessLocation,
    message::{AgentRequest, Query, QueryId, QueryResponse, Reply},
};

/// Base size limit for a response to a scheduled query. Hundreds of them can be queued at once.
const SCHEDULED_RESPONSE_BYTES: usize = 256 << 10;
const SCHEDULED_RESPONSE_BYTES_PER_NODE: usize = 2 << 10;

/// The coordinator's view of one agent.
pub(super) struct AgentHandle {
    pub(super) name: String,
    pub(super) location: ProcessLocation,
    pub(super) connection: Connection,
    pub(super) nodes: Range<usize>,
    /// The agent's entry in the result, filled in as the run progresses.
    pub(super) result: AgentResult,
    actions: ActionBatch,
    /// The agent's scheduling clock minus the run clock. Set once, so that tasks keep their order.
    schedule_offset_ns: Option<i64>,
    /// Outstanding queries, each with its response size limit in bytes.
    awaited: BTreeMap<QueryId, usize>,
    pub(super) responses: BTreeMap<QueryId, PendingResponse>,
    /// Events not yet drained by the recorder.
    pub(super) events: EventQueue,
    /// All events until this time have arrived.
    pub(super) reported_until: Time,
    /// When the current wait for reports began.
    waits_since: Option<Instant>,
    /// The latest snapshot as of the cluster's current time.
    pub(super) current_snapshot: CounterSnapshot,
    /// Machine usage from the latest progress sample as of the cluster's current time.
    pub(super) recent_usage: MachineUsage,
    snapshot: SnapshotReader,
    /// Scheduler lag in the last snapshot that the runner read.
    pub(super) lag: Histogram,
    /// Its value at the start of the phase being measured, if there is one.
    pub(super) lag_at_start: Option<Histogram>,
    /// The agent's clock minus the run clock.
    offset_ns: i64,
    /// The agent's clock minus that of the coordinator.
    pub(super) pinged_offset_ns: i64,
    /// The first agent's clock minus that of this agent.
    pub(super) reference: Option<OffsetEstimate>,
    /// The largest error bound of any offset used so far.
    pub(super) uncertainty_ns_max: u64,
}

/// A response that has not been consumed yet.
pub(super) enum PendingResponse {
    /// Snapshots are delta-encoded, so they must be decoded on arrival. Progress samples include machine
    /// usage.
    Snapshot(Box<(CounterSnapshot, Option<MachineUsage>)>),
    Other(QueryResponse),
}

impl AgentHandle {
    pub(super) fn new(number: usize, name: &str, connection: Connection, nodes: Range<usize>) -> Self {
        Self {
            name: format!("agent {} ({name})", number + 1),
            location: ProcessLocation::default(),
            connection,
            result: AgentResult {
                name: name.to_owned(),
                first_node: nodes.start as u64,
                nodes: nodes.len() as u64,
                ..AgentResult::default()
            },
            current_snapshot: SnapshotReader::new(nodes.len()).last,
            snapshot: SnapshotReader::new(nodes.len()),
            events: EventQueue::new(nodes.clone()),
            nodes,
            actions: ActionBatch::default(),
            schedule_offset_ns: None,
            awaited: BTreeMap::new(),
            responses: BTreeMap::new(),
            reported_until: Time::ZERO,
            waits_since: None,
            recent_usage: MachineUsage::default(),
            lag: Histogram::default(),
            lag_at_start: None,
            offset_ns: 0,
            pinged_offset_ns: 0,
            reference: None,
            uncertainty_ns_max: 0,
        }
    }

    /// Queues an action for time `at`, or for immediate execution if `None`.
    pub(super) fn queue_action(&mut self, at: Option<Time>, node: NodeId, action: Action) {
        let due_ns = at.map_or(0, |at| self.due_ns(at));
        self.actions.push(due_ns, node, action);
        if self.actions.is_full() {
            self.flush();
        }
    }

    /// Sends the queued actions.
    pub(super) fn flush(&mut self) {
        if let Some(actions) = self.actions.take() {
            self.connection.send_request(AgentRequest::Act(actions));
        }
    }

    /// Sends a query to be answered at time `at`, or immediately if `None`.
    pub(super) fn ask(&mut self, id: QueryId, at: Option<Time>, query: Query) {
        let due_ns = at.map_or(0, |at| self.due_ns(at));
        self.awaited.insert(
            id,
            if at.is_some() {
                SCHEDULED_RESPONSE_BYTES + SCHEDULED_RESPONSE_BYTES_PER_NODE * self.nodes.len()
            } else {
                usize::MAX
            },
        );
        self.connection.send_request(AgentRequest::Query { id, due_ns, query });
    }

    /// Converts to the agent's scheduling clock. Never returns 0, which means "immediately".
    fn due_ns(&self, at: Time) -> u64 {
        at.nanos().saturating_add_signed(self.schedule_offset_ns.unwrap_or(0)).max(1)
    }

    /// Processes queued replies without blocking. Returns whether all events and responses up to `until` have
    /// arrived.
    pub(super) fn receive_until(
        &mut self,
        until: Time,
        own_clock_ns: u64,
        reference_offset_ns: Option<i64>,
        wait_policy: &WaitPolicy,
    ) -> Result<bool, Error> {
        while self.reported_until < until || self.awaited.keys().next().is_some_and(|id| id.at <= until) {
            if self.waits_since.get_or_insert_with(Instant::now).elapsed() > wait_policy.response_timeout() {
                return Err(Error::failed("the agent did not respond"));
            }

            match self.connection.next_reply(Duration::ZERO, wait_policy)? {
                Some(Reply::Report { events, until_ns, reference }) => {
                    self.reference = reference.or(self.reference);
                    self.update_offset(own_clock_ns, reference_offset_ns);
                    self.take_report(&events, until_ns).ok_or_else(invalid_response)?;
                }
                Some(Reply::QueryResponse(id, response)) => {
                    self.take_response(id, response).ok_or_else(invalid_response)?;
                }
                Some(_) => return Err(invalid_response()),
                None => return Ok(false),
            }
        }

        self.waits_since = None;
        Ok(true)
    }

    /// Returns `None` if the report is not valid.
    fn take_report(&mut self, encoding: &[u8], until_ns: Option<u64>) -> Option<()> {
        self.events.push(encoding, self.offset_ns, self.reported_until)?;
        if let Some(until_ns) = until_ns {
            self.reported_until = self.reported_until.max(self.run_time(Time(until_ns)));
        }
        Some(())
    }

    /// Returns `None` if the answer is not valid.
    fn take_response(&mut self, id: QueryId, response: QueryResponse) -> Option<()> {
        if postcard::to_vec(&response).ok()?.len() > self.awaited.remove(&id)? {
            return None;
        }

        let mut snapshot = |encoding, usage| {
            if !self.snapshot.apply(encoding) {
                return None;
            }
            Some(PendingResponse::Snapshot(Box::new((self.snapshot.last.clone(), usage))))
        };
        let received = match response {
            QueryResponse::Snapshot(encoding) => snapshot(encoding, None)?,
            QueryResponse::ProgressSample(encoding, usage) => snapshot(encoding, Some(usage.read()?))?,
            other => PendingResponse::Other(other),
        };

        self.responses.insert(id, received);
        Some(())
    }

    /// The agent's clock minus that of the coordinator.
    pub(super) fn estimate(&self, own_clock_ns: u64) -> Option<OffsetEstimate> {
        self.connection.clock().estimate(own_clock_ns)
    }

    /// Adopts the latest clock estimate. `reference_offset_ns` is the first agent's clock minus the run
    /// clock, if that agent is the reference.
    pub(super) fn update_offset(&mut self, own_clock_ns: u64, reference_offset_ns: Option<i64>) {
        let pinged = self.estimate(own_clock_ns).unwrap_or_default();
        // Agents without a reference run on this machine and don't drift, so the first estimate stays valid.
        self.schedule_offset_ns.get_or_insert(reference_offset_ns.unwrap_or(pinged.offset_ns));

        let used = reference_offset_ns.zip(self.reference).map_or(pinged, |(offset_ns, reference)| {
            OffsetEstimate { offset_ns: offset_ns.saturating_sub(reference.offset_ns), ..reference }
        });
        self.pinged_offset_ns = pinged.offset_ns;
        self.offset_ns = used.offset_ns;
        self.uncertainty_ns_max = self.uncertainty_ns_max.max(used.uncertainty_ns);
    }

    /// Converts from the agent's clock to the run clock.
    pub(super) fn run_time(&self, at: Time) -> Time {
        Time(at.nanos().saturating_add_signed(self.offset_ns.saturating_neg()))
    }

    /// Converts a snapshot's stalls to the run clock and adds those detected by pings.
    pub(super) fn in_run_time(&self, mut snapshot: CounterSnapshot) -> CounterSnapshot {
        for stall in &mut snapshot.stalls {
            stall.began = self.run_time(stall.began);
        }
        snapshot.stalls.extend(self.connection.clock().stalls());
        snapshot
    }

    /// Records the snapshot's scheduler lag and its longest stall since `started_at`.
    pub(super) fn record_snapshot(&mut self, snapshot: &CounterSnapshot, started_at: Time) {
        self.lag = snapshot.lag.clone();
        if let Some(start) = &self.lag_at_start {
            self.result.scheduler_lag_us = self.lag.since(start).summary();
        }

        let stalls = snapshot.stalls.iter().filter(|stall| stall.began + stall.lasted >= started_at);
        self.result.stall_us_max = stalls.map(|stall| stall.lasted.as_micros() as u64).max().unwrap_or(0);
    }
}
