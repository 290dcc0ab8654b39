use std::{ops::Range, time::Duration};

use rand::seq::SliceRandom;
use rumormill_protocol::{NodeId, Random};

use crate::{Fault, FaultKind, FaultSettings, Recurrence, RestartAddress};

/// A fault with the nodes that it hits.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedFault {
    /// Start, relative to the beginning of the measured phase, or to `phases.fault_lead_time` before it.
    pub at: Duration,
    /// Kind of the fault.
    pub kind: FaultKind,
    /// Duration, or that of each period if the fault recurs. `None` for a fault that does not end.
    pub duration: Option<Duration>,
    /// The other settings.
    pub settings: FaultSettings,
    /// The nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// If the fault affects only packets between two groups of `nodes`, this is the first group, in ascending
    /// order.
    pub apart: Option<Vec<NodeId>>,
    /// For a recurring fault: when it hits each node.
    pub recurrence: Option<Recurrence>,
}

impl PlannedFault {
    /// Plans one fault for all these nodes, or one per node if the nodes are hit one after the other. `cluster` is the number of
    /// nodes after the boot.
    pub(crate) fn plan(
        fault: &Fault,
        mut nodes: Vec<NodeId>,
        cluster: usize,
        random: &mut Random,
    ) -> Vec<Self> {
        let recurrence =
            if fault.recurs() { Some(Recurrence::draw(&fault.settings, nodes.len(), random)) } else { None };
        let mut planned = Vec::new();
        if fault.kind.stops_nodes()
            && let Some(recurrence) = &recurrence
            && let Some(duration) = fault.duration
        {
            // Each recurrence is a separate restart.
            for (index, node) in nodes.into_iter().enumerate() {
                for period in recurrence.periods(index, duration) {
                    let at = fault.at + period.start;
                    planned.push(Self {
                        duration: Some(period.end - period.start),
                        ..Self::new(fault, at, vec![node])
                    });
                }
            }
        } else if fault.over.is_zero() {
            let mut apart = fault.other_side.as_ref().and(fault.nodes.named()).map(<[NodeId]>::to_vec);
            if let Some(side) = &mut apart {
                side.sort_unstable();
            }
            planned.push(Self { apart, recurrence, ..Self::new(fault, fault.at, nodes) });
        } else if fault.kind == FaultKind::Rekey {
            nodes.shuffle(random);
            let duration = fault.over / nodes.len().max(1) as u32;
            // Each time, the nodes with the new key do not reach the others. This ends when all nodes have it, or after `over`.
            for turn in 1..=nodes.len().min(cluster - 1) {
                let mut rekeyed = nodes[..turn].to_vec();
                rekeyed.sort_unstable();
                let at = fault.at + duration * (turn as u32 - 1);
                planned.push(Self { duration: Some(duration), ..Self::new(fault, at, rekeyed) });
            }
        } else {
            nodes.shuffle(random);
            let turns = nodes.len() as u32;
            for (turn, node) in (0..turns).zip(nodes) {
                planned.push(Self::new(fault, fault.at + fault.over * turn / turns, vec![node]));
            }
        }
        planned
    }

    fn new(fault: &Fault, at: Duration, nodes: Vec<NodeId>) -> Self {
        let &Fault { kind, duration, ref settings, .. } = fault;
        Self { at, kind, duration, settings: settings.clone(), nodes, apart: None, recurrence: None }
    }

    /// Takes a node out of the fault. A fault without nodes does nothing.
    pub fn spare(&mut self, spared: NodeId) {
        let Ok(index) = self.nodes.binary_search(&spared) else { return };
        self.nodes.remove(index);
        if let Some(recurrence) = &mut self.recurrence {
            recurrence.remove(index);
        }
        if let Some(side) = &mut self.apart {
            side.retain(|node| *node != spared);
            if side.is_empty() || side.len() == self.nodes.len() {
                self.nodes.clear();
            }
        }
    }

    /// The time after which the fault has ended at all nodes. `None` for a fault that does not end.
    pub fn ends_after(&self) -> Option<Duration> {
        self.recurrence.as_ref().map_or(self.duration, |recurrence| Some(recurrence.repeat_for))
    }

    /// The end of a fault that does not recur. `None` if it does not end.
    #[inline]
    pub fn end(&self) -> Option<Duration> {
        self.duration.map(|duration| self.at + duration)
    }

    /// Whether restarted nodes get a new address.
    pub fn moves(&self) -> bool {
        self.settings.address == RestartAddress::New
    }

    /// Whether the fault keeps nodes down at some moment of this time.
    #[inline]
    pub(crate) fn keeps_down(&self, span: &Range<Duration>) -> bool {
        self.kind.stops_nodes() && self.at < span.end && self.end().is_none_or(|end| span.start < end)
    }

    /// Whether the fault keeps its nodes down for the whole of this time.
    pub(crate) fn outlasts(&self, span: &Range<Duration>) -> bool {
        self.kind.stops_nodes() && self.at <= span.start && self.end().is_none_or(|end| span.end <= end)
    }

    /// Whether the fault keeps this node down at this time.
    #[inline]
    pub fn is_down(&self, node: NodeId, at: Duration) -> bool {
        self.keeps_down(&(at..at + Duration::from_nanos(1))) && self.nodes.binary_search(&node).is_ok()
    }

    /// Whether the fault hits a node in the view of `observer`. A fault between two groups hits their nodes only
    /// in the view of the other group. A partition also hits all nodes that `observer` cannot reach.
    #[inline]
    pub fn hits(&self, node: NodeId, observer: NodeId) -> bool {
        let is_listed = self.apart.is_none() && self.nodes.binary_search(&node).is_ok();
        let disturbs_link = self.apart.is_some() || self.kind.is_partition();
        is_listed || disturbs_link && self.is_across(node, observer)
    }

    /// Whether the fault is a partition that separates two nodes.
    #[inline]
    pub fn separates(&self, node: NodeId, other: NodeId) -> bool {
        self.kind.is_partition() && self.is_across(node, other)
    }

    /// Whether a fault of the network affects packets between two nodes.
    #[inline]
    fn is_across(&self, node: NodeId, other: NodeId) -> bool {
        let side = self.apart.as_ref().unwrap_or(&self.nodes);
        let is_apart = side.binary_search(&node).is_ok() != side.binary_search(&other).is_ok();
        is_apart
            && (self.apart.is_none()
                || [node, other].iter().all(|node| self.nodes.binary_search(node).is_ok()))
    }

    /// The end of the period in which the fault disturbs a node at this time. `None` if there is no such
    /// period, or if it never ends.
    pub fn end_of_disturbance(&self, node: NodeId, at: Duration) -> Option<Duration> {
        let index = self.nodes.binary_search(&node).ok()?;
        let since = at.checked_sub(self.at)?;
        let end = match &self.recurrence {
            Some(recurrence) => recurrence.period_before(index, self.duration?, since)?.end,
            None => self.duration?,
        };
        (since < end).then_some(self.at + end)
    }

    /// Whether the fault disturbs a node at the time `since` after its start. A disturbance that ended less
    /// than `before` ago also counts.
    #[inline]
    pub fn disturbs(&self, node: NodeId, since: Duration, before: Duration) -> bool {
        let Ok(index) = self.nodes.binary_search(&node) else { return false };
        let period = match (self.duration, &self.recurrence) {
            (Some(duration), Some(recurrence)) => recurrence.period_before(index, duration, since),
            (duration, _) => Some(Duration::ZERO..duration.unwrap_or(Duration::MAX)),
        };
        period.is_some_and(|period| since < period.end.saturating_add(before))
    }
}
