use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use rumormill_harness::{Action, CounterSnapshot, TimedEvent};
use rumormill_metrics::{AgentResult, Histogram, MachineUsage};
use rumormill_protocol::{NodeId, Time};

use super::{
    WaitPolicy,
    connection::{Connection, ConnectionError},
};
use crate::{
    clock::OffsetEstimate,
    encoding::{Actions, EncodedEvents, SnapshotReader},
    location::Location,
    message::{AgentRequest, Query, QueryId, QueryResponse, Reply},
};

/// The most events of one agent that can wait for the recorder. Normally only the events of 200 ms wait.
const UNDRAINED_EVENTS_MAX: usize = 1 << 22;

/// The longest answer to a scheduled question. Hundreds of such answers can wait in memory.
const TIMED_ANSWER_BYTES: usize = 256 << 10;
/// The additional length for each node of the agent.
const TIMED_ANSWER_BYTES_PER_NODE: usize = 2 << 10;

/// The coordinator's data about one agent.
pub(super) struct AgentLink {
    pub(super) name: String,
    pub(super) location: Location,
    pub(super) connection: Connection,
    pub(super) nodes: Range<usize>,
    /// The agent in the result, as far as it is known.
    pub(super) result: AgentResult,
    actions: Actions,
    /// The clock of the agent's schedule minus that of the run. It never changes, so tasks keep their order.
    schedule_offset_ns: Option<i64>,
    /// The unanswered questions, each with the size limit of its answer in bytes.
    awaited: BTreeMap<QueryId, usize>,
    pub(super) answers: BTreeMap<QueryId, Received>,
    /// The events that were not drained yet.
    pub(super) events: Vec<TimedEvent>,
    /// All events until this time have arrived.
    pub(super) reported_until: Time,
    /// The start of the present wait for reports.
    waits_since: Option<Instant>,
    /// The last snapshot that the run has reached.
    pub(super) reached: CounterSnapshot,
    /// The machine's usage in the last `QueryResponse::ProgressSample` that the run has reached.
    pub(super) recent_usage: MachineUsage,
    snapshot: SnapshotReader,
    /// The lag in the last snapshot that the runner has read, and in that at the start of the measured phase.
    pub(super) lag: Histogram,
    pub(super) lag_at_start: Histogram,
    /// The agent's clock minus that of the run.
    offset_ns: i64,
    /// The agent's clock minus that of the coordinator.
    pub(super) pinged_offset_ns: i64,
    /// The first agent's clock minus that of this agent.
    pub(super) reference: Option<OffsetEstimate>,
    /// The largest possible error of an offset that was used.
    pub(super) uncertainty_ns_max: u64,
}

/// An answer that waits for its use.
pub(super) enum Received {
    /// A snapshot is delta-encoded, so it is decoded when it arrives. `QueryResponse::ProgressSample` adds the machine's usage.
    Snapshot(Box<(CounterSnapshot, Option<MachineUsage>)>),
    Other(QueryResponse),
}

impl AgentLink {
    pub(super) fn new(number: usize, name: &str, connection: Connection, nodes: Range<usize>) -> Self {
        Self {
            name: format!("agent {} ({name})", number + 1),
            location: Location::default(),
            connection,
            result: AgentResult {
                name: name.to_owned(),
                first_node: nodes.start as u64,
                nodes: nodes.len() as u64,
                ..AgentResult::default()
            },
            reached: SnapshotReader::new(nodes.len()).last,
            snapshot: SnapshotReader::new(nodes.len()),
            nodes,
            actions: Actions::default(),
            schedule_offset_ns: None,
            awaited: BTreeMap::new(),
            answers: BTreeMap::new(),
            events: Vec::new(),
            reported_until: Time::ZERO,
            waits_since: None,
            recent_usage: MachineUsage::default(),
            lag: Histogram::default(),
            lag_at_start: Histogram::default(),
            offset_ns: 0,
            pinged_offset_ns: 0,
            reference: None,
            uncertainty_ns_max: 0,
        }
    }

    /// Adds an action to the next message. Without a time, it takes effect when it arrives.
    pub(super) fn queue_action(&mut self, at: Option<Time>, node: NodeId, action: Action) {
        let due_ns = at.map_or(0, |at| self.due_ns(at));
        self.actions.push(due_ns, node, action);
        if self.actions.is_full() {
            self.flush();
        }
    }

    /// Sends the waiting actions.
    pub(super) fn flush(&mut self) {
        if let Some(actions) = self.actions.take() {
            self.connection.send_request(AgentRequest::Act(actions));
        }
    }

    /// Sends a question. Without a time, the agent answers when it arrives.
    pub(super) fn ask(&mut self, id: QueryId, at: Option<Time>, query: Query) {
        let due_ns = at.map_or(0, |at| self.due_ns(at));
        self.awaited.insert(
            id,
            if at.is_some() {
                TIMED_ANSWER_BYTES + TIMED_ANSWER_BYTES_PER_NODE * self.nodes.len()
            } else {
                usize::MAX
            },
        );
        self.connection.send_request(AgentRequest::Query { id, due_ns, query });
    }

    /// A time on the clock of the agent's schedule, which is never 0.
    fn due_ns(&self, at: Time) -> u64 {
        at.nanos().saturating_add_signed(self.schedule_offset_ns.unwrap_or(0)).max(1)
    }

    /// Reads the replies that have arrived, as far as `until` needs them.
    /// Returns whether all events and answers until then are there.
    pub(super) fn receive_until(
        &mut self,
        until: Time,
        own_clock_ns: u64,
        reference_offset_ns: Option<i64>,
        wait_policy: &WaitPolicy,
    ) -> Result<bool, ConnectionError> {
        while self.reported_until < until || self.awaited.keys().next().is_some_and(|id| id.at <= until) {
            if self.waits_since.get_or_insert_with(Instant::now).elapsed() > wait_policy.response_timeout() {
                return Err(ConnectionError::NoResponse);
            }
            match self.connection.next_reply(Duration::ZERO, wait_policy)? {
                Some(Reply::Report { events, until_ns, reference }) => {
                    self.reference = reference.or(self.reference);
                    self.update_offset(own_clock_ns, reference_offset_ns);
                    self.take_report(&events, until_ns).ok_or(ConnectionError::InvalidResponse)?;
                }
                Some(Reply::QueryResponse(id, answer)) => {
                    self.take_response(id, answer).ok_or(ConnectionError::InvalidResponse)?;
                }
                Some(_) => return Err(ConnectionError::InvalidResponse),
                None => return Ok(false),
            }
        }
        self.waits_since = None;
        Ok(true)
    }

    /// Returns `None` if the report is not valid.
    fn take_report(&mut self, encoding: &[u8], until_ns: Option<u64>) -> Option<()> {
        for event in postcard::from_bytes::<EncodedEvents>(encoding).ok()?.read()? {
            if !self.nodes.contains(&event.node.index()) || self.events.len() >= UNDRAINED_EVENTS_MAX {
                return None;
            }
            // A new estimate of the clock must not move an event before those that were recorded.
            self.events.push(TimedEvent { at: self.run_time(event.at).max(self.reported_until), ..event });
        }
        if let Some(until_ns) = until_ns {
            self.reported_until = self.reported_until.max(self.run_time(Time(until_ns)));
        }
        Some(())
    }

    /// Returns `None` if the answer is not valid.
    fn take_response(&mut self, id: QueryId, answer: QueryResponse) -> Option<()> {
        if postcard::to_stdvec(&answer).ok()?.len() > self.awaited.remove(&id)? {
            return None;
        }
        let mut snapshot = |encoding, usage| {
            if !self.snapshot.apply(encoding) {
                return None;
            }
            Some(Received::Snapshot(Box::new((self.snapshot.last.clone(), usage))))
        };
        let received = match answer {
            QueryResponse::Snapshot(encoding) => snapshot(encoding, None)?,
            QueryResponse::ProgressSample(encoding, usage) => snapshot(encoding, Some(usage.read()?))?,
            other => Received::Other(other),
        };
        self.answers.insert(id, received);
        Some(())
    }

    /// The agent's clock minus that of the coordinator.
    pub(super) fn estimate(&self, own_clock_ns: u64) -> Option<OffsetEstimate> {
        self.connection.clock().estimate(own_clock_ns)
    }

    /// Takes the newest estimate of the agent's clock.
    /// `reference_offset_ns` is the first agent's clock minus that of the run, if it counts.
    pub(super) fn update_offset(&mut self, own_clock_ns: u64, reference_offset_ns: Option<i64>) {
        let pinged = self.estimate(own_clock_ns).unwrap_or_default();
        // Agents without a reference run on this machine. Their clocks do not drift, so the first estimate holds.
        self.schedule_offset_ns.get_or_insert(reference_offset_ns.unwrap_or(pinged.offset_ns));
        let used = reference_offset_ns.zip(self.reference).map_or(pinged, |(offset_ns, reference)| {
            OffsetEstimate { offset_ns: offset_ns.saturating_sub(reference.offset_ns), ..reference }
        });
        self.pinged_offset_ns = pinged.offset_ns;
        self.offset_ns = used.offset_ns;
        self.uncertainty_ns_max = self.uncertainty_ns_max.max(used.uncertainty_ns);
    }

    /// Converts a time of the agent's clock.
    pub(super) fn run_time(&self, at: Time) -> Time {
        Time(at.nanos().saturating_add_signed(self.offset_ns.saturating_neg()))
    }

    /// Converts the times of a snapshot's stalls, and adds the stalls of the agent's machine.
    pub(super) fn in_run_time(&self, mut snapshot: CounterSnapshot) -> CounterSnapshot {
        for stall in &mut snapshot.stalls {
            stall.began = self.run_time(stall.began);
        }
        snapshot.stalls.extend(self.connection.clock().stalls());
        snapshot
    }

    /// Keeps the lag of the agent's snapshot, and its longest stall since `started_at`.
    pub(super) fn note_snapshot(&mut self, snapshot: &CounterSnapshot, started_at: Time) {
        self.lag = snapshot.lag.clone();
        let stalls = snapshot.stalls.iter().filter(|stall| stall.began + stall.lasted >= started_at);
        self.result.stall_us_max = stalls.map(|stall| stall.lasted.as_micros() as u64).max().unwrap_or(0);
    }
}
