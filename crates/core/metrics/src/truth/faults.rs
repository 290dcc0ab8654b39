use std::time::Duration;

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_scenario::{FaultKind, PlannedFault};

/// How long nodes count as unhealthy after a fault. They need time to correct their view.
const RECOVERY_TIME: Duration = Duration::from_secs(1);

/// The times at which faults began and ended. Faults are numbered by their index in the plan.
#[derive(Debug)]
pub(crate) struct Faults {
    all: Vec<ActiveFault>,
    /// How long after its end a fault can still cause new false alarms.
    pub(crate) late_alarms: Duration,
}

/// A fault of the plan, and how far it has come.
#[derive(Debug)]
pub(crate) struct ActiveFault {
    pub(crate) planned: PlannedFault,
    pub(crate) began_at: Option<Time>,
    pub(crate) ended_at: Option<Time>,
}

impl Faults {
    pub(crate) fn new(faults: Vec<PlannedFault>) -> Self {
        let all = faults.into_iter().map(|planned| ActiveFault { planned, began_at: None, ended_at: None });
        Self { all: all.collect(), late_alarms: Duration::ZERO }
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

    /// The numbers of the faults that have ended, and can still cause new false alarms.
    pub(crate) fn recently_ended(&self, at: Time) -> impl Iterator<Item = usize> {
        (0..self.all.len()).filter(move |&number| {
            self.all[number].ended_at.is_some_and(|ended| at < ended + self.late_alarms)
        })
    }

    /// Whether a fault disturbs `node` in the view of `observer` without stopping it, or did so less than
    /// [`RECOVERY_TIME`] ago.
    pub(crate) fn disturb(&self, node: NodeId, observer: NodeId, at: Time) -> bool {
        self.all.iter().any(|fault| {
            let in_flight = fault.began_at.is_some_and(|began| at >= began)
                && fault.ended_at.is_none_or(|ended| at < ended + RECOVERY_TIME);
            in_flight
                && fault.disturbs()
                && fault.planned.hits(node, observer)
                && fault.began_at.is_some_and(|began| fault.planned.disturbs(node, at - began, RECOVERY_TIME))
        })
    }

    /// Whether a fault of the scenario ever hits this node. A join storm does not count. A fault between two groups hits a node
    /// only if `observer` is in the other group.
    pub(crate) fn ever_hits(&self, node: NodeId, observer: NodeId) -> bool {
        self.all.iter().any(|fault| fault.targets(node, observer))
    }

    /// The number of the fault that has hit this node last in the view of `observer`. `None` if none has begun.
    pub(crate) fn latest_hit(&self, node: NodeId, observer: NodeId) -> Option<usize> {
        let hits = self.all.iter().enumerate().filter(|(_, fault)| fault.targets(node, observer));
        let (_, latest) = hits.filter_map(|(index, fault)| Some((fault.began_at?, index))).max()?;
        Some(latest)
    }

    /// The end of the last fault that has disturbed one of two nodes in the view of the other. `now` if such a fault goes on.
    pub(crate) fn last_disturbed(&self, node: NodeId, other: NodeId, now: Time) -> Option<Time> {
        let begun = self.all.iter().filter(|fault| fault.disturbs() && fault.began_at.is_some());
        let near = begun.filter(|fault| fault.targets(node, other) || fault.targets(other, node));
        near.map(|fault| fault.ended_at.unwrap_or(now)).max()
    }

    /// All nodes that a fault of the scenario ever hits.
    pub(crate) fn all_hit(&self) -> NodeSet {
        self.all.iter().flat_map(|fault| fault.planned.nodes.iter().copied()).collect()
    }

    /// Whether a partition separates two nodes at this moment. Nodes with different keys count as connected, because users change
    /// keys on purpose, and expect no false positives.
    pub(crate) fn separate_now(&self, node: NodeId, other: NodeId) -> bool {
        let active = self.all.iter().filter(|fault| fault.is_active());
        let mut partitions = active.filter(|fault| fault.planned.kind == FaultKind::Partition);
        partitions.any(|fault| fault.planned.separates(node, other))
    }
}

impl ActiveFault {
    /// Whether this node is a target of the fault in the view of `observer`. A new node is none.
    fn targets(&self, node: NodeId, observer: NodeId) -> bool {
        let fault = &self.planned;
        match fault.apart {
            _ if fault.kind == FaultKind::JoinStorm => false,
            Some(_) => fault.hits(node, observer),
            None => fault.nodes.binary_search(&node).is_ok(),
        }
    }

    /// Whether the fault has begun and not ended.
    pub(crate) const fn is_active(&self) -> bool {
        self.began_at.is_some() && self.ended_at.is_none()
    }

    /// Whether the fault disturbs its nodes without ending them.
    pub(crate) fn disturbs(&self) -> bool {
        !self.planned.kind.stops_nodes() && self.planned.kind != FaultKind::JoinStorm
    }
}
