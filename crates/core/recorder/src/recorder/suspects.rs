//! Counts suspected nodes for the time series.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, NodeSet};

use crate::truth::Pair;

/// For each member, the live nodes that suspect it or wrongly consider it dead. Unlike the false alarms in
/// the ground truth, this includes suspicions of nodes that really crashed.
#[derive(Debug, Default)]
pub(super) struct Suspects(BTreeMap<NodeId, NodeSet>);

impl Suspects {
    pub(super) fn raise(&mut self, pair: Pair) {
        self.0.entry(pair.member).or_default().insert(pair.observer);
    }

    pub(super) fn resolve(&mut self, pair: Pair) {
        if let Some(observers) = self.0.get_mut(&pair.member) {
            observers.remove(pair.observer);
        }
    }

    pub(super) fn remove_observer(&mut self, node: NodeId) {
        self.0.values_mut().for_each(|observers| observers.remove(node));
    }

    pub(super) fn count(&mut self) -> u64 {
        self.0.retain(|_, observers| observers.count() > 0);
        self.0.len() as u64
    }
}
