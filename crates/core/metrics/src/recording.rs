//! Detailed run data that is saved alongside `result.json`.

use rumormill_protocol::{Event, Time};

use crate::{Histograms, TimeSeries, collector::Observation, time::micros, truth::GroundTruth};

/// The detailed data behind the metrics of a variant. It is too large for `result.json`, so it is stored in
/// separate files.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The distributions behind the summaries.
    pub histograms: Histograms,
    /// The run's time series.
    pub series: TimeSeries,
    /// Membership status changes from the measured phase onward.
    pub status_changes: StatusChanges,
    /// Traffic, indexed by node ID.
    pub nodes: Vec<NodeTraffic>,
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
#[derive(Clone, Debug, Default)]
pub struct StatusChanges {
    /// The first changes, at most [`STATUS_CHANGES_MAX`].
    pub changes: Vec<StatusChange>,
    /// How many further changes were dropped.
    pub omitted: u64,
}

/// The most status changes that a run records, which take about 4 MB on disk.
pub const STATUS_CHANGES_MAX: usize = 100_000;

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
    /// Records `observation` if it is a status change after the warm-up.
    #[inline]
    pub(crate) fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        let Observation::Reported { node, event } = *observation else { return };
        let (status, member) = match event {
            Event::Alive(member) => ("alive", member),
            Event::Suspected(member) => ("suspect", member),
            Event::DeclaredDead(member) => ("dead", member),
            Event::Left(member) => ("left", member),
            _ => return,
        };

        if at >= truth.measured.start {
            self.add(StatusChange {
                at_us: micros(at - truth.measured.start),
                node: node.0,
                status,
                member: member.0,
            });
        }
    }

    /// Adds a change.
    pub fn add(&mut self, change: StatusChange) {
        if self.changes.len() < STATUS_CHANGES_MAX {
            self.changes.push(change);
        } else {
            self.omitted += 1;
        }
    }
}
