use std::ops::Range;

use rumormill_harness::Stall;
use rumormill_metrics::{AgentResult, ClockOffset};
use rumormill_protocol::Time;

use super::connection::Connection;
use crate::{
    clock::OffsetEstimate,
    form::{Actions, SnapshotReader},
    location::Location,
};

/// The coordinator's data about one agent.
pub(super) struct AgentLink {
    pub(super) name: String,
    pub(super) location: Location,
    /// Address of its nodes.
    pub(super) address: String,
    pub(super) connection: Connection,
    pub(super) nodes: Range<usize>,
    pub(super) actions: Actions,
    pub(super) snapshot: SnapshotReader,
    pub(super) late_us_max: u64,
    pub(super) offsets: Vec<ClockOffset>,
    /// The largest possible error of an offset that was used.
    pub(super) uncertainty_ns_max: u64,
    pub(super) lost: bool,
    /// Due time of the last action, on the run's clock and on the agent's clock.
    last_due: (Time, u64),
}

impl AgentLink {
    pub(super) fn new(number: usize, name: &str, connection: Connection, nodes: Range<usize>) -> Self {
        Self {
            name: format!("agent {} ({name})", number + 1),
            location: Location::default(),
            address: String::new(),
            connection,
            snapshot: SnapshotReader::new(nodes.len()),
            nodes,
            actions: Actions::default(),
            late_us_max: 0,
            offsets: Vec::new(),
            uncertainty_ns_max: 0,
            lost: false,
            last_due: (Time::ZERO, 0),
        }
    }

    /// The due time of an action on the agent's clock. The order of actions is kept, even if the estimate of
    /// the clock changes in between.
    pub(super) fn schedule_in_order(&mut self, at: Time, due_ns: u64) -> u64 {
        let (last_at, last_due_ns) = self.last_due;
        if at < last_at {
            return due_ns;
        }
        self.last_due = (at, due_ns.max(last_due_ns));
        self.last_due.1
    }

    pub(super) fn estimate(&self, now_ns: u64) -> Option<OffsetEstimate> {
        self.connection.clock().estimate(now_ns)
    }

    /// Returns the agent's clock minus the clock of this host, and records the uncertainty of this estimate.
    pub(super) fn estimate_offset_ns(&mut self, now_ns: u64) -> i64 {
        let known = self.estimate(now_ns).unwrap_or_default();
        self.uncertainty_ns_max = self.uncertainty_ns_max.max(known.uncertainty_ns);
        known.offset_ns
    }

    /// The stalls of the agent's node threads and of its machine, in the time of this run.
    pub(super) fn collect_stalls(&mut self, now_ns: u64) -> Vec<Stall> {
        let offset_ns = self.estimate_offset_ns(now_ns);
        let thread_stalls = self.snapshot.last.stalls.iter().map(|stall| Stall {
            began: Time(stall.began.nanos().saturating_add_signed(offset_ns.saturating_neg())),
            ..*stall
        });
        thread_stalls.chain(self.connection.clock().stalls().iter().copied()).collect()
    }

    /// The agent in the result.
    pub(super) fn report(&self) -> AgentResult {
        AgentResult {
            host: self.location.host.clone(),
            address: self.address.clone(),
            first_node: self.nodes.start as u64,
            nodes: self.nodes.len() as u64,
            lost: self.lost,
            clock: self.offsets.clone(),
            ..AgentResult::default()
        }
    }
}
