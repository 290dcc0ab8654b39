//! Compares the final state of all nodes with the events.

use std::collections::BTreeSet;

use rumormill_net::{Inspection, StateQuery, StateReport};
use rumormill_protocol::{Dot, NodeId, Status, Time};

use super::Recorder;
use crate::{
    collector::{Observation, consistency},
    truth::Pair,
};

impl Recorder<'_> {
    /// Nodes that are up after a restart.
    pub fn restarted_nodes(&self) -> Vec<NodeId> {
        self.truth
            .generations
            .transient_nodes()
            .filter(|&node| {
                self.truth.generations.generation(node) > 0 && self.truth.generations.is_up_now(node)
            })
            .collect()
    }

    /// Whether all live nodes know the current generation of these members.
    pub fn all_know_generations(&self, members: &[NodeId], inspections: &[Inspection]) -> bool {
        let up = inspections.iter().filter(|inspection| self.truth.generations.is_up_now(inspection.node));
        let mut known = up.flat_map(|inspection| members.iter().zip(&inspection.generations));
        known.all(|(&member, &generation)| generation >= self.truth.generations.generation(member))
    }

    /// All nodes that issued writes.
    pub fn writers(&self) -> Vec<NodeId> {
        self.truth.writes.writers()
    }

    /// Members whose status can be wrong at some observer: nodes that went down, joined late, or were ever
    /// suspected.
    pub fn members_to_inspect(&self) -> Vec<NodeId> {
        let members = self
            .truth
            .generations
            .transient_nodes()
            .chain(self.truth.false_suspicions.members())
            .chain(self.truth.false_positives.members());
        members.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Records the final status of these members at each node. Call it after the last event, and once per
    /// member.
    pub fn record_final_views(&mut self, at: Time, members: &[NodeId], inspections: &[Inspection]) {
        self.observe(at, Observation::Inspected { members, inspections });

        for inspection in inspections {
            let observer = inspection.node;
            if !self.is_up(observer) {
                continue;
            }
            for ((&member, &status), &generation) in
                members.iter().zip(&inspection.statuses).zip(&inspection.generations)
            {
                let pair = Pair { observer, member };
                self.observe(at, Observation::FinalView { pair, status, generation });

                if status == Status::Dead
                    && self.is_up(member)
                    && self.truth.generations.knows_generation(observer, member)
                {
                    if self.truth.false_positives.raise(at, observer, member) {
                        self.observe(at, Observation::FalsePositive(pair));
                    }
                    self.observe(at, Observation::FalsePositivePersists(pair));
                }
            }
        }
    }

    /// Records that a writer's initial writes up to `dot` must outlast its restarts.
    pub fn require_initial_writes(&mut self, dot: Dot) {
        self.truth.keys.require(dot);
    }

    /// Builds the query for comparing all live nodes' keys and values.
    pub fn state_query(&self, at: Time) -> StateQuery {
        self.truth.keys.query(at, &self.truth)
    }

    /// Whether live nodes have different state, although they can reach each other.
    pub fn states_differ(&self, report: &StateReport) -> bool {
        consistency::nodes_differ(report, &self.truth)
    }

    /// Whether writes are missing, and waiting would show if they are late or the nodes have diverged.
    pub fn may_still_converge(&self, now: Time, report: &StateReport) -> bool {
        self.collectors.consistency.may_still_converge(now, report, &self.truth)
    }

    /// Records the final keys and values of all live nodes. Call it after the last event.
    pub fn record_final_state(&mut self, at: Time, report: &StateReport) {
        self.observe(at, Observation::FinalState(report));
    }

    /// Records the final version of these writers' data at each node.
    pub fn record_final_versions(&mut self, writers: &[NodeId], inspections: &[Inspection]) {
        let counts =
            |node| self.truth.generations.is_up_now(node) && !self.truth.writes.ignored_nodes.contains(node);
        let mut counted: Vec<_> = inspections.iter().filter(|inspection| counts(inspection.node)).collect();
        // Most nodes agree, and repeating a version changes nothing.
        counted.dedup_by(|next, previous| next.versions == previous.versions);

        for inspection in counted {
            for (&writer, &version) in writers.iter().zip(&inspection.versions) {
                self.truth.writes.record_stored(writer, version);
            }
        }
    }
}
