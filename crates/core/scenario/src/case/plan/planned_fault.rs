//! Faults with concrete target nodes, and queries about when and where they are active.

use std::{ops::Range, time::Duration};

use rand::seq::SliceRandom;
use rumormill_protocol::{NodeId, Random};

use crate::{Fault, FaultKind, FaultSettings, Recurrence, RestartAddress};

/// A fault whose target nodes have been selected.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedFault {
    /// Start time, relative to `phases.fault_lead_time` before the measured phase.
    pub at: Duration,
    /// What happens to the nodes.
    pub kind: FaultKind,
    /// How long each occurrence lasts, or `None` if the fault is permanent.
    pub duration: Option<Duration>,
    /// Kind-specific settings.
    pub settings: FaultSettings,
    /// The target nodes, sorted.
    pub nodes: Vec<NodeId>,
    /// For a fault with `between`, the sorted first group. The rest of `nodes` is the second.
    pub first_side: Option<Vec<NodeId>>,
    /// The per-node schedule, if the fault recurs.
    pub recurrence: Option<Recurrence>,
}

impl PlannedFault {
    /// The shortest restart that counts as a crash. It doesn't depend on the subject or on whether anyone noticed,
    /// because either would keep only the fast samples.
    pub const MIN_LONG_RESTART: Duration = Duration::from_secs(30);

    /// Expands `fault` into one planned fault, or several if it is rolled out gradually or restarts nodes
    /// repeatedly. `cluster` is the initial cluster size.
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
            let mut first_side =
                fault.other_side.as_ref().and(fault.nodes.listed_ids()).map(<[NodeId]>::to_vec);
            if let Some(side) = &mut first_side {
                side.sort_unstable();
            }
            planned.push(Self { first_side, recurrence, ..Self::new(fault, fault.at, nodes) });
        } else if fault.kind == FaultKind::Rekey {
            nodes.shuffle(random);
            let duration = fault.over / nodes.len().max(1) as u32;

            // Model each step as a partition between the rekeyed nodes and the rest, until all nodes are
            // rekeyed or `over` has elapsed.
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

    pub(crate) fn new(fault: &Fault, at: Duration, nodes: Vec<NodeId>) -> Self {
        let &Fault { kind, duration, ref settings, .. } = fault;
        Self { at, kind, duration, settings: settings.clone(), nodes, first_side: None, recurrence: None }
    }

    /// The total duration including repeats, or `None` if the fault is permanent.
    pub fn ends_after(&self) -> Option<Duration> {
        self.recurrence.as_ref().map_or(self.duration, |recurrence| Some(recurrence.repeat_for))
    }

    /// The end time of a non-recurring fault, or `None` if it is permanent.
    #[inline]
    pub fn end(&self) -> Option<Duration> {
        self.duration.map(|duration| self.at + duration)
    }

    /// Whether the fault stops nodes that later rejoin.
    pub const fn restarts(&self) -> bool {
        self.kind.stops_nodes() && self.duration.is_some()
    }

    /// Whether this is a restart whose detection is timed like that of a crash.
    pub fn is_long_restart(&self) -> bool {
        self.kind == FaultKind::Restart && self.duration >= Some(Self::MIN_LONG_RESTART)
    }

    /// Whether restarted nodes get a new address.
    pub fn changes_address(&self) -> bool {
        self.settings.address == RestartAddress::New
    }

    /// Whether the fault keeps its nodes down at any point in `span`.
    #[inline]
    pub(crate) fn keeps_down(&self, span: &Range<Duration>) -> bool {
        self.kind.stops_nodes() && self.at < span.end && self.end().is_none_or(|end| span.start < end)
    }

    /// Whether the fault keeps its nodes down throughout `span`.
    pub(crate) fn keeps_down_throughout(&self, span: &Range<Duration>) -> bool {
        self.kind.stops_nodes() && self.at <= span.start && self.end().is_none_or(|end| span.end <= end)
    }

    /// Whether the fault keeps `node` down at time `at`.
    #[inline]
    pub fn is_down(&self, node: NodeId, at: Duration) -> bool {
        self.keeps_down(&(at..at + Duration::from_nanos(1))) && self.nodes.binary_search(&node).is_ok()
    }

    /// Whether `node` is affected from the point of view of `observer`.
    ///
    /// With `between`, only the opposite group sees a node as affected. A partition also affects every node
    /// that `observer` can't reach.
    #[inline]
    pub fn affects(&self, node: NodeId, observer: NodeId) -> bool {
        let is_listed = self.first_side.is_none() && self.nodes.binary_search(&node).is_ok();
        let affects_link = self.first_side.is_some() || self.kind.is_partition();
        is_listed || affects_link && self.is_across(node, observer)
    }

    /// Whether the fault drops all packets between some nodes.
    pub fn cuts_links(&self) -> bool {
        self.kind.is_partition() || self.kind == FaultKind::Loss && self.settings.loss >= 1.0
    }

    /// Whether the fault is a partition that separates two nodes.
    #[inline]
    pub fn separates(&self, node: NodeId, other: NodeId) -> bool {
        self.kind.is_partition() && self.is_across(node, other)
    }

    /// Whether two nodes are on opposite sides of a network fault.
    #[inline]
    fn is_across(&self, node: NodeId, other: NodeId) -> bool {
        let side = self.first_side.as_ref().unwrap_or(&self.nodes);
        let is_opposite = side.binary_search(&node).is_ok() != side.binary_search(&other).is_ok();
        is_opposite
            && (self.first_side.is_none()
                || [node, other].iter().all(|node| self.nodes.binary_search(node).is_ok()))
    }

    /// When the occurrence that affects `node` at time `at` ends. `None` if there is none or it is permanent.
    pub fn active_until(&self, node: NodeId, at: Duration) -> Option<Duration> {
        let index = self.nodes.binary_search(&node).ok()?;
        let since = at.checked_sub(self.at)?;
        let end = match &self.recurrence {
            Some(recurrence) => recurrence.period_before(index, self.duration?, since)?.end,
            None => self.duration?,
        };
        (since < end).then_some(self.at + end)
    }

    /// Whether the fault is active on `node` at offset `since` from its start, or ended less than `grace`
    /// earlier.
    #[inline]
    pub fn is_active_on(&self, node: NodeId, since: Duration, grace: Duration) -> bool {
        let Ok(index) = self.nodes.binary_search(&node) else { return false };
        let period = match (self.duration, &self.recurrence) {
            (Some(duration), Some(recurrence)) => recurrence.period_before(index, duration, since),
            (duration, _) => Some(Duration::ZERO..duration.unwrap_or(Duration::MAX)),
        };
        period.is_some_and(|period| since < period.end.saturating_add(grace))
    }
}
