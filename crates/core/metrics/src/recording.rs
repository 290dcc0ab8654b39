use rumormill_protocol::{Event, Time};

use crate::{Histograms, TimeSeries, collector::Observation, time::micros, truth::GroundTruth};

/// The detailed data behind the metrics of a variant. It is too large for `result.json`, so it is stored in
/// separate files.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The distributions behind the summaries.
    pub histograms: Histograms,
    /// The course of the run over time.
    pub series: TimeSeries,
    /// The changes of opinions in the measured phase and after it.
    pub status_changes: StatusChanges,
    /// The traffic of each node, by its number.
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
}

/// The opinions of nodes about each other, in the order of time.
#[derive(Clone, Debug, Default)]
pub struct StatusChanges {
    /// The first changes, at most [`STATUS_CHANGES_MAX`].
    pub changes: Vec<StatusChange>,
    /// The number of later ones.
    pub omitted: u64,
}

/// Maximum number of opinions that a run keeps. They take 4 MB in a file.
pub const STATUS_CHANGES_MAX: usize = 100_000;

/// A node changes its opinion of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusChange {
    /// Microseconds since the start of the measured phase.
    pub at_us: u64,
    /// The number of the node.
    pub node: u32,
    /// Its opinion from now on: `alive`, `suspect`, `dead` or `left`.
    pub status: &'static str,
    /// The number of the member.
    pub member: u32,
}

impl StatusChanges {
    /// Adds an observation if it is a change of an opinion after the warm-up.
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
    pub fn add(&mut self, opinion: StatusChange) {
        if self.changes.len() < STATUS_CHANGES_MAX {
            self.changes.push(opinion);
        } else {
            self.omitted += 1;
        }
    }
}
