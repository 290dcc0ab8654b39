//! Collects incorrect membership views as anomalies.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_results::{Anomaly, AnomalyKind};

use crate::time::micros_between;

/// Caps the members tracked per anomaly kind, since in a broken cluster every pair of nodes can be affected.
const MAX_MEMBERS: usize = 100;

/// The members that other nodes had an incorrect view of.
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
    /// Records an incorrect view of `member`. `at` is when the view arose, or the time of the event that
    /// `observer` missed.
    pub(super) fn record(&mut self, kind: AnomalyKind, member: NodeId, at: Time, observer: NodeId) {
        let same_kind = self.0.range((kind, NodeId(0))..=(kind, NodeId(u32::MAX)));
        if !self.0.contains_key(&(kind, member)) && same_kind.count() >= MAX_MEMBERS {
            return;
        }

        let new = || WrongView { at, first: observer, nodes: NodeSet::default(), count: 0 };
        let view = self.0.entry((kind, member)).or_insert_with(new);
        if !view.nodes.contains(observer) {
            view.nodes.insert(observer);
            view.count += 1;
        }
    }

    /// One anomaly for each member and kind. The measured phase began at `start`.
    pub(super) fn anomalies(&self, start: Time) -> impl Iterator<Item = Anomaly> {
        self.0.iter().map(move |(&(kind, member), view)| Anomaly {
            kind,
            at_us: micros_between(start, view.at),
            node: member.0,
            first_observer: view.first.0,
            nodes: view.count,
            write: None,
        })
    }
}
