//! Turns the programs' log lines into events.

use std::time::Duration;

use rumormill_coordinator::TimedEvent;
use rumormill_protocol::{Error, NodeId, Status, Time};
use tracing::debug;

use super::{MatchedLines, ProgramCluster};
use crate::{line_kind::LineKind, log::LogLine, node::ProgramNode, write_template};

/// Suspicions this soon after a restart are ignored, because they may stem from a probe sent before it.
/// memberlist probes once per second.
const LATE_PROBE: Duration = Duration::from_secs(1);

impl ProgramCluster {
    pub(super) fn handle_log_line(&mut self, line: &LogLine) -> Result<(), Error> {
        let &LogLine { at, node: id, generation, line_kind, ref subject } = line;
        let is_subject_known = match line_kind {
            LineKind::Alive | LineKind::Suspect | LineKind::Dead | LineKind::Left => {
                self.member(subject).is_some()
            }
            LineKind::Value | LineKind::Rejected => write_template::parse(subject).is_some(),
            LineKind::Ready | LineKind::Identity | LineKind::Refute => true,
        };
        let found = self.matches.entry(line_kind).or_default();
        *found = MatchedLines { lines: found.lines + 1, subject: subject.clone(), is_subject_known };

        // Ignore leftover output from a process that is gone.
        let node = &mut self.nodes[id.index()];
        if node.generation != generation || node.has_ended {
            if let Some(dot) = write_template::parse(subject).filter(|_| line_kind == LineKind::Value) {
                node.advance_version(dot);
            }
            return Ok(());
        }

        let event = match line_kind {
            LineKind::Ready => {
                if !std::mem::replace(&mut node.is_ready, true) {
                    debug!(node = %id, "program is ready");
                    node.run_post_start(&self.context).map_err(|error| {
                        Error::system("cannot run the recipe's post-start commands", error)
                    })?;
                    if generation > 0 {
                        self.handle_restart(id, at);
                    }
                    self.presume_membership(id, at);
                }
                None
            }
            LineKind::Identity => {
                self.nodes_by_name.insert(subject.clone(), id);
                None
            }
            LineKind::Refute => {
                self.handle_refutation(id, at);
                None
            }
            LineKind::Value => write_template::parse(subject)
                .and_then(|dot| node.record_write(dot, self.context.recipe.numbers_writes())),
            LineKind::Rejected => write_template::parse(subject).and_then(|dot| node.record_rejection(dot)),
            LineKind::Alive | LineKind::Suspect | LineKind::Dead | LineKind::Left => {
                if let Some(member) = self.member(subject) {
                    self.apply_status(at, id, line_kind, member);
                }
                None
            }
        };

        self.events.extend(event.map(|event| TimedEvent { at, node: id, event }));
        Ok(())
    }

    /// Updates node `id`'s view of `member`.
    fn apply_status(&mut self, at: Time, id: NodeId, line_kind: LineKind, member: NodeId) {
        let ProgramNode { restarted_at, has_ended, .. } = self.nodes[member.index()];
        let view = &mut self.nodes[id.index()].view;

        if line_kind == LineKind::Suspect {
            if member == id || restarted_at.is_some_and(|back| at < back + LATE_PROBE) {
                return;
            }

            // Report the suspicion only once it is refuted or the member is declared dead. See `Suspicions`.
            if !has_ended && self.context.recipe.events.refute.is_some() {
                if view.status(member) == Status::Alive {
                    self.suspicions.begin(at, id, member);
                }
                return;
            }
        }

        let Some(event) = view.apply_status(line_kind, member) else { return };
        if line_kind == LineKind::Dead {
            self.events.extend(self.suspicions.record_declared_dead(id, member));
        }
        self.events.push(TimedEvent { at, node: id, event });
    }

    /// Looks up a member by name, address or identity, with or without a port.
    fn member(&self, subject: &str) -> Option<NodeId> {
        self.nodes_by_name
            .get(subject)
            .or_else(|| self.nodes_by_name.get(subject.rsplit_once(':')?.0))
            .copied()
    }

    /// Handles a restarted node that is ready.
    fn handle_restart(&mut self, id: NodeId, at: Time) {
        self.nodes[id.index()].restarted_at = Some(at);
        for node in self.nodes.iter().filter(|node| node.process.is_some()) {
            let event = node.view.apply_restart(id);
            self.events.extend(event.map(|event| TimedEvent { at, node: node.id, event }));
        }
    }

    /// If the program doesn't report membership, assumes that a newly ready node and all other ready nodes
    /// know each other.
    fn presume_membership(&mut self, id: NodeId, at: Time) {
        if self.context.recipe.reports_members() {
            return;
        }
        let ready: Vec<NodeId> = self.nodes.iter().filter(|node| node.is_ready).map(|node| node.id).collect();
        for other in ready {
            for (node, member) in [(id, other), (other, id)] {
                let event = self.nodes[node.index()].view.apply_status(LineKind::Alive, member);
                self.events.extend(event.map(|event| TimedEvent { at, node, event }));
            }
        }
    }

    /// Marks a refuting node as alive in every view, because programs don't log when they accept a
    /// refutation.
    fn handle_refutation(&mut self, suspect: NodeId, at: Time) {
        let refuted = self.suspicions.record_refutation(at, suspect);
        let refuted = refuted.filter(|[began, _]| !self.nodes[began.node.index()].has_ended);
        self.events.extend(refuted.into_iter().flatten());
        for node in self.nodes.iter_mut().filter(|node| node.view.status(suspect) == Status::Suspect) {
            let event = node.view.apply_status(LineKind::Alive, suspect);
            self.events.extend(event.map(|event| TimedEvent { at, node: node.id, event }));
        }
    }
}
