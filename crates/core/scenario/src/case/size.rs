//! How the size of the cluster changes during the measured phase.

use std::{ops::RangeInclusive, time::Duration};

use rumormill_protocol::NodeId;

use crate::{Case, FaultKind};

/// A node starting or stopping.
struct Change {
    /// From the start of the measured phase.
    at: Duration,
    /// 1 or -1.
    step: isize,
    node: NodeId,
    /// Whether it is a crash or part of a restart, rather than a join or a final leave.
    is_outage: bool,
}

impl Case {
    /// The smallest and the largest size that joins and leaves give the cluster. An outage doesn't shrink it, and a
    /// node that replaces a crashed one doesn't grow it.
    pub fn size_range(&self) -> RangeInclusive<usize> {
        let mut members = self.cluster.nodes;
        let mut live = members;
        let mut smallest = members;
        let mut largest = members;
        for simultaneous in self.changes().chunk_by(|first, second| first.at == second.at) {
            let resizing = simultaneous.iter().filter(|change| !change.is_outage);
            members = members.saturating_add_signed(resizing.map(|change| change.step).sum());
            live = live.saturating_add_signed(simultaneous.iter().map(|change| change.step).sum());
            smallest = smallest.min(members);
            largest = largest.max(live);
        }
        smallest..=largest
    }

    /// The number of writers that are up, averaged over the measured phase. `None` if it is constant.
    pub fn mean_live_writers(&self) -> Option<f64> {
        let changes = self.changes().into_iter().filter(|change| self.writer_index(change.node).is_some());
        let effects = changes
            .map(|change| change.step as f64 * (1.0 - change.at.div_duration_f64(self.phases.measure)));
        effects.reduce(|sum, effect| sum + effect).map(|sum| self.writers().len() as f64 + sum)
    }

    /// The changes before the end of the measured phase, in order of time.
    fn changes(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        for (events, step) in [(&self.plan().joins, 1), (&self.plan().leaves, -1)] {
            changes.extend(events.iter().map(|&(at, node)| Change { at, step, node, is_outage: false }));
        }

        for fault in &self.plan().faults {
            let steps = match fault.kind {
                FaultKind::JoinStorm => [Some((fault.at, 1)), None],
                kind if kind.stops_nodes() => [Some((fault.at, -1)), fault.end().map(|end| (end, 1))],
                _ => continue,
            };
            let is_outage = fault.kind == FaultKind::Crash || fault.restarts();
            for (at, step) in steps.into_iter().flatten() {
                let at = at.saturating_sub(self.phases.fault_lead_time);
                changes.extend(fault.nodes.iter().map(|&node| Change { at, step, node, is_outage }));
            }
        }

        changes.retain(|change| change.at < self.phases.measure);
        changes.sort_by_key(|change| change.at);
        changes
    }
}
