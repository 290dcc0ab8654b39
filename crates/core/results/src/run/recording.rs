//! Detailed run data that is saved alongside `result.json`.

use crate::{Histogram, Histograms, SeriesInterval};

/// The bulk data of a run. Only the histograms and the time series are read back from its files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recording {
    /// The samples behind the distributions.
    pub histograms: Histograms,
    /// The convergence latency in each stage.
    pub stage_histograms: Vec<Histogram>,
    /// The time series.
    pub series: Vec<SeriesInterval>,
    /// Convergence in each of 50 equal windows of the measured phase, omitting those without writes.
    pub windows: Vec<ConvergenceWindow>,
    /// Membership status changes from the measured phase onward.
    pub status_changes: StatusChanges,
    /// Traffic, indexed by node ID.
    pub nodes: Vec<NodeTraffic>,
}

/// The writes in one window of the measured phase.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConvergenceWindow {
    /// The start, relative to that of the measured phase.
    pub from_us: u64,
    /// Writes that were due in the window.
    pub writes: u64,
    /// The mean fraction of live nodes that these writes reached.
    pub reliability: f64,
    /// How many of them missed a receiver, apart from those that were lost with the nodes that held them.
    pub undelivered_writes: u64,
    /// `duplicates` in the enclosing tenth of the phase.
    pub duplicates_per_write: Option<f64>,
    /// `control-messages` in the enclosing tenth of the phase.
    pub control_messages_per_write: Option<f64>,
}

/// The traffic of one node in the measured phase. Bytes include UDP and IP headers.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeTraffic {
    /// The name of its zone. `None` without zones.
    pub zone: Option<String>,
    /// How long the node was up.
    pub up_seconds: f64,
    /// Bytes that it sent, including those that the network lost.
    pub sent_wire_bytes: u64,
    /// Bytes that it received.
    pub received_wire_bytes: u64,
    /// Messages that it sent in the `delta` category.
    pub delta_messages: u64,
}

/// Changes to the nodes' membership views, in chronological order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatusChanges {
    /// The first changes, at most [`MAX_STATUS_CHANGES`].
    pub changes: Vec<StatusChange>,
    /// How many further changes were dropped.
    pub omitted: u64,
}

/// The most status changes that a run records, which take about 4 MB on disk.
pub const MAX_STATUS_CHANGES: usize = 100_000;

/// A change in one node's view of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusChange {
    /// Microseconds since the start of the measured phase.
    pub at_us: u64,
    /// The observer's ID.
    pub node: u32,
    /// The new status: `alive`, `suspect`, `dead` or `left`.
    pub status: &'static str,
    /// The member's ID.
    pub member: u32,
}

impl StatusChanges {
    /// Adds a change.
    pub fn add(&mut self, change: StatusChange) {
        if self.changes.len() < MAX_STATUS_CHANGES {
            self.changes.push(change);
        } else {
            self.omitted += 1;
        }
    }
}
