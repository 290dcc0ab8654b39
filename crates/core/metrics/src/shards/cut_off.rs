use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use crate::CensoredHistogram;

/// The nodes that a partition separates from most primaries. A cut-off primary accepts writes until it notices
/// the partition. If another node replaces it, these writes are lost.
#[derive(Debug, Default)]
pub(super) struct CutOff {
    nodes: BTreeMap<NodeId, CutOffNode>,
    /// How long the replaced primaries of earlier partitions accepted writes.
    earlier: CensoredHistogram,
}

#[derive(Debug)]
struct CutOffNode {
    since: Time,
    /// When it stopped to accept writes. This is `since` if it never did.
    until: Option<Time>,
    is_replaced: bool,
}

impl CutOff {
    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.nodes.contains_key(&node)
    }

    /// The nodes that are cut off now.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    /// A partition begins or ends for a node. Returns whether this is a change.
    pub(super) fn set(&mut self, at: Time, node: NodeId, is_cut_off: bool, accepts_writes: bool) -> bool {
        if is_cut_off == self.contains(node) {
            return false;
        }
        if is_cut_off {
            let until = (!accepts_writes).then_some(at);
            self.nodes.insert(node, CutOffNode { since: at, until, is_replaced: false });
        } else {
            self.record_stop(at, node);
            let returned = self.nodes.remove(&node);
            if let Some(returned) = &returned {
                returned.add_to(&mut self.earlier, at);
            }
        }
        true
    }

    /// A node does not accept writes any more.
    pub(super) fn record_stop(&mut self, at: Time, node: NodeId) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.until.get_or_insert(at);
        }
    }

    /// Another node serves the shard of this one.
    pub(super) fn mark_replaced(&mut self, node: NodeId) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.is_replaced = true;
        }
    }

    /// For each cut-off primary that was replaced, how long it accepted writes, in a run that ended at `end`.
    pub(super) fn lost_writes(&self, end: Time) -> CensoredHistogram {
        let mut all = self.earlier.clone();
        for node in self.nodes.values() {
            node.add_to(&mut all, end);
        }
        all
    }
}

impl CutOffNode {
    fn add_to(&self, times: &mut CensoredHistogram, end: Time) {
        match self.until {
            _ if !self.is_replaced => {}
            Some(until) if until > self.since => times.record_observed(until - self.since),
            Some(_) => {}
            None => times.record_censored(end - self.since),
        }
    }
}
