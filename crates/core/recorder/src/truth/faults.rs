//! Tracks which faults are active and which nodes they affect.

use std::time::Duration;

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_scenario::{FaultKind, PlannedFault};

use super::Generations;

/// How long nodes count as unhealthy after a fault. They need time to correct their view.
const RECOVERY_TIME: Duration = Duration::from_secs(1);

/// The times at which faults began and ended. Faults are numbered by their index in the plan.
#[derive(Debug)]
pub(crate) struct Faults {
    all: Vec<ActiveFault>,
    /// How long after its end a fault can still cause new false alarms.
    pub(crate) grace_period: Duration,
}

/// A planned fault and its progress.
#[derive(Debug)]
pub(crate) struct ActiveFault {
    pub(crate) planned: PlannedFault,
    pub(crate) began_at: Option<Time>,
    pub(crate) ended_at: Option<Time>,
}

impl Faults {
    pub(crate) fn new(faults: Vec<PlannedFault>) -> Self {
        let all = faults.into_iter().map(|planned| ActiveFault { planned, began_at: None, ended_at: None });
        Self { all: all.collect(), grace_period: Duration::ZERO }
    }

    pub(crate) fn all(&self) -> &[ActiveFault] {
        &self.all
    }

    pub(crate) fn begin(&mut self, number: usize, at: Time) -> &PlannedFault {
        self.all[number].began_at = Some(at);
        &self.all[number].planned
    }

    pub(crate) fn end(&mut self, number: usize, at: Time) -> &PlannedFault {
        self.all[number].ended_at = Some(at);
        &self.all[number].planned
    }

    /// The indices of faults that ended recently enough to still cause false alarms.
    pub(crate) fn recently_ended(&self, at: Time) -> impl Iterator<Item = usize> {
        (0..self.all.len()).filter(move |&number| {
            self.all[number].ended_at.is_some_and(|ended| at < ended + self.grace_period)
        })
    }

    /// Whether `fault` is one step of a key rotation, and another follows.
    pub(crate) fn rekey_continues(&self, fault: &PlannedFault) -> bool {
        let mut steps = self.all().iter().filter(|next| next.planned.kind == FaultKind::Rekey);
        fault.kind == FaultKind::Rekey && steps.any(|next| Some(next.planned.at) == fault.end())
    }

    /// Whether a fault impairs `node` from `observer`'s point of view, or did so within [`RECOVERY_TIME`].
    pub(crate) fn impairs(&self, node: NodeId, observer: NodeId, at: Time) -> bool {
        self.all.iter().any(|fault| {
            let is_active = fault.began_at.is_some_and(|began| at >= began)
                && fault.ended_at.is_none_or(|ended| at < ended + RECOVERY_TIME);
            is_active
                && fault.impairs_nodes()
                && fault.planned.affects(node, observer)
                && fault
                    .began_at
                    .is_some_and(|began| fault.planned.is_active_on(node, at - began, RECOVERY_TIME))
        })
    }

    /// Whether any fault other than a join storm targets `node`. A fault between two groups only does so if
    /// `observer` is in the other group.
    pub(crate) fn ever_targets(&self, node: NodeId, observer: NodeId) -> bool {
        self.all.iter().any(|fault| fault.targets(node, observer))
    }

    /// When the last fault that impaired communication between the two nodes ended, or `now` if it is still
    /// active.
    pub(crate) fn last_impaired(&self, node: NodeId, other: NodeId, now: Time) -> Option<Time> {
        let begun = self.all.iter().filter(|fault| fault.impairs_nodes() && fault.began_at.is_some());
        let relevant = begun.filter(|fault| fault.targets(node, other) || fault.targets(other, node));
        relevant.map(|fault| fault.ended_at.unwrap_or(now)).max()
    }

    /// All nodes that a scenario fault ever affects.
    pub(crate) fn all_targets(&self) -> NodeSet {
        self.all.iter().flat_map(|fault| fault.planned.nodes.iter().copied()).collect()
    }

    /// Whether every live node started empty during a partition, with no older node on its side to learn from.
    pub(crate) fn has_only_stranded_nodes(&self, generations: &Generations) -> bool {
        let active =
            self.all.iter().filter(|fault| fault.is_active() && fault.planned.kind == FaultKind::Partition);
        let mut partitions = active.filter_map(|fault| Some((&fault.planned, fault.began_at?)));
        generations.count_up() > 0
            && partitions.any(|(partition, began_at)| {
                let is_new = |node| generations.generation_began_at(node).is_some_and(|at| at > began_at);
                let is_stranded = |node| {
                    is_new(node)
                        && generations.ids().all(|other| is_new(other) || partition.separates(node, other))
                };
                generations.ids().filter(|&node| generations.is_up_now(node)).all(is_stranded)
            })
    }

    /// Whether a partition currently separates the two nodes. Mismatched encryption keys don't count because
    /// users expect key rotation not to cause false positives.
    pub(crate) fn are_partitioned(&self, node: NodeId, other: NodeId) -> bool {
        let active = self.all.iter().filter(|fault| fault.is_active());
        let mut partitions = active.filter(|fault| fault.planned.kind == FaultKind::Partition);
        partitions.any(|fault| fault.planned.separates(node, other))
    }
}

impl ActiveFault {
    /// Whether the fault targets `node` from `observer`'s point of view. Joining nodes are not targets.
    fn targets(&self, node: NodeId, observer: NodeId) -> bool {
        let fault = &self.planned;
        match fault.first_side {
            _ if fault.kind == FaultKind::JoinStorm => false,
            Some(_) => fault.affects(node, observer),
            None => fault.nodes.binary_search(&node).is_ok(),
        }
    }

    /// Whether the fault has begun and not ended.
    pub(crate) const fn is_active(&self) -> bool {
        self.began_at.is_some() && self.ended_at.is_none()
    }

    /// Whether the fault degrades its nodes without stopping them.
    pub(crate) fn impairs_nodes(&self) -> bool {
        !self.planned.kind.stops_nodes() && self.planned.kind != FaultKind::JoinStorm
    }
}
