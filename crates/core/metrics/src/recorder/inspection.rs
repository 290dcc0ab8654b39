//! Compares the final state of all nodes with the events.

use std::{collections::BTreeSet, time::Duration};

use rumormill_metrics::ConcernKind;
use rumormill_protocol::{NodeId, Status, Time};

use super::{Recorder, truth};
use crate::Inspection;

/// The time after which all nodes must know a new one.
const JOINS_WITHIN: Duration = Duration::from_secs(30);

impl Recorder {
    /// Nodes that are up after a restart.
    pub(crate) fn restarted(&self) -> Vec<NodeId> {
        self.lives
            .passing()
            .filter(|&node| self.lives.life(node) > 0 && self.lives.is_up_at_end(node))
            .collect()
    }

    /// Whether all live nodes know the current generation of these members.
    pub(crate) fn know_new_lives(&self, members: &[NodeId], inspections: &[Inspection]) -> bool {
        let up = inspections.iter().filter(|inspection| self.lives.is_up_at_end(inspection.node));
        let mut known = up.flat_map(|inspection| members.iter().zip(&inspection.lives));
        known.all(|(&member, &life)| life >= self.lives.life(member))
    }

    /// All nodes that made writes.
    pub(crate) fn writers(&self) -> Vec<NodeId> {
        self.writes.writers()
    }

    /// Members whose status can be wrong at some observer: nodes that went down, joined late, or were ever
    /// suspected.
    pub(crate) fn doubted(&self) -> Vec<NodeId> {
        let doubted = self.lives.passing().chain(self.suspicions.members()).chain(self.deaths.members());
        doubted.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Records the final status of these members at each node. Call it after the last event, and once per
    /// member.
    pub(crate) fn inspected_members(&mut self, at: Time, members: &[NodeId], inspections: &[Inspection]) {
        truth::add(&mut self.membership, &self.lives, members, inspections);
        for inspection in inspections {
            if !self.lives.is_up_at_end(inspection.node) {
                continue;
            }
            let throughout = self.lives.is_throughout(inspection.node);
            let observer = inspection.node;
            for ((&member, &status), &life) in members.iter().zip(&inspection.statuses).zip(&inspection.lives)
            {
                let is_gone = matches!(status, Status::Dead | Status::Left);
                if self.lives.is_up_at_end(member)
                    && let Some(restarted) = self.lives.restarted(member)
                    && (is_gone || status != Status::Unknown && life < self.lives.life(member))
                {
                    self.concerns.note(ConcernKind::RestartUnknown, member, restarted, observer);
                }
                if status == Status::Unknown
                    && self.lives.is_up_at_end(member)
                    && !self.has_partial_views
                    && let Some(joined) =
                        self.lives.joined(member).filter(|joined| *joined + JOINS_WITHIN < at)
                {
                    self.concerns.note(ConcernKind::JoinUnknown, member, joined, observer);
                }
                if !self.lives.is_up_at_end(member) {
                    // Some protocols forget dead members after a while.
                    let has_forgotten = status == Status::Unknown && self.failures.is_known(observer, member);
                    if throughout
                        && status != Status::Dead
                        && !has_forgotten
                        && let Some(crashed) = self.failures.missed(member)
                    {
                        self.concerns.note(ConcernKind::CrashUnnoticed, member, crashed, observer);
                    }
                    continue;
                }
                if status == Status::Dead && self.lives.has_heard(observer, member) {
                    if self.deaths.hold(at, observer, member) {
                        self.falsely_dead(at, observer, member);
                    }
                    self.false_deaths.persists(at, [observer, member], &self.faults, &self.zones);
                }
                if is_gone && !self.faults.separate_now(observer, member) {
                    self.misjudged.persists(member);
                }
            }
        }
    }

    /// Records the final version of these writers' data at each node.
    pub(crate) fn inspected_writers(&mut self, writers: &[NodeId], inspections: &[Inspection]) {
        let counts = |node| self.lives.is_up_at_end(node) && !self.writes.ignored.contains(node);
        let counted: Vec<_> = inspections.iter().filter(|inspection| counts(inspection.node)).collect();
        for inspection in counted {
            for (&writer, &version) in writers.iter().zip(&inspection.versions) {
                self.writes.held(writer, version);
            }
        }
    }
}
