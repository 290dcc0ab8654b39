use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, NodeSet, Time};

use crate::{Anomaly, AnomalyKind, time::micros_between};

/// Maximum number of members whose anomalies of one kind are kept. In a broken cluster, every pair of nodes can have one.
const MEMBERS_MAX: usize = 100;

/// The members of which other nodes had a wrong opinion.
#[derive(Debug, Default)]
pub(super) struct WrongViews(BTreeMap<(AnomalyKind, NodeId), WrongView>);

#[derive(Debug)]
struct WrongView {
    at: Time,
    first: NodeId,
    nodes: NodeSet,
    count: u64,
}

impl WrongViews {
    /// `observer` has a wrong opinion of `member`. `at` is the time when the first node had it, or of the event that it missed.
    pub(super) fn record(&mut self, kind: AnomalyKind, member: NodeId, at: Time, observer: NodeId) {
        // A partition separates many pairs, and all have the same reason.
        let members_max = if kind == AnomalyKind::DeclaredDeadByPartition { 1 } else { MEMBERS_MAX };
        let same_kind = self.0.range((kind, NodeId(0))..=(kind, NodeId(u32::MAX)));
        if !self.0.contains_key(&(kind, member)) && same_kind.count() >= members_max {
            return;
        }
        let new = || WrongView { at, first: observer, nodes: NodeSet::default(), count: 0 };
        let sighting = self.0.entry((kind, member)).or_insert_with(new);
        if !sighting.nodes.contains(observer) {
            sighting.nodes.insert(observer);
            sighting.count += 1;
        }
    }

    /// One anomaly for each member and kind. The measured phase began at `start`.
    pub(super) fn anomalies(&self, start: Time) -> impl Iterator<Item = Anomaly> {
        self.0.iter().map(move |(&(kind, member), sighting)| Anomaly {
            kind,
            at_us: micros_between(start, sighting.at),
            node: member.0,
            first: sighting.first.0,
            nodes: sighting.count,
            write: None,
        })
    }
}
