//! Aggregates the nodes' membership views into per-member counts.

use std::collections::BTreeSet;

use rumormill_protocol::{NodeId, NodeSet};

/// For each member, counts the nodes that suspect it, and the nodes that have declared it dead.
#[derive(Default)]
pub(crate) struct StatusCounts {
    suspected: StatusTally,
    dead: StatusTally,
    /// Members whose counts changed.
    changed: BTreeSet<NodeId>,
}

/// Tracks one status across all views.
#[derive(Default)]
struct StatusTally {
    /// For each node, the members that it sees in this status.
    members: Vec<NodeSet>,
    /// For each member, how many nodes see it in this status.
    counts: Vec<u32>,
}

impl StatusCounts {
    pub(crate) fn record_suspicion(&mut self, node: NodeId, member: NodeId) {
        self.change(node, member, true, false);
    }

    pub(crate) fn record_declared_dead(&mut self, node: NodeId, member: NodeId) {
        self.change(node, member, false, true);
    }

    pub(crate) fn record_alive(&mut self, node: NodeId, member: NodeId) {
        self.change(node, member, false, false);
    }

    fn change(&mut self, node: NodeId, member: NodeId, suspected: bool, dead: bool) {
        self.suspected.set(node, member, suspected);
        self.dead.set(node, member, dead);
        self.changed.insert(member);
    }

    /// Removes a stopped node's view from the counts.
    pub(crate) fn forget(&mut self, node: NodeId) {
        for member in 0..self.suspected.counts.len() as u32 {
            if self.suspected.contains(node, NodeId(member)) || self.dead.contains(node, NodeId(member)) {
                self.record_alive(node, NodeId(member));
            }
        }
    }

    /// Returns `(member, suspected_by, declared_dead_by)` for each member updated since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<(NodeId, u32, u32)> {
        let mut changed = Vec::new();
        for member in std::mem::take(&mut self.changed) {
            changed.push((member, self.suspected.count(member), self.dead.count(member)));
        }
        changed
    }
}

impl StatusTally {
    fn contains(&self, node: NodeId, member: NodeId) -> bool {
        self.members.get(node.index()).is_some_and(|members| members.contains(member))
    }

    fn count(&self, member: NodeId) -> u32 {
        self.counts.get(member.index()).copied().unwrap_or_default()
    }

    fn set(&mut self, node: NodeId, member: NodeId, holds: bool) {
        if self.counts.len() <= member.index() {
            self.counts.resize(member.index() + 1, 0);
        }
        if self.contains(node, member) == holds {
            return;
        }

        if self.members.len() <= node.index() {
            self.members.resize(node.index() + 1, NodeSet::default());
        }
        if holds {
            self.members[node.index()].insert(member);
            self.counts[member.index()] += 1;
        } else {
            self.members[node.index()].remove(member);
            self.counts[member.index()] -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_of_stopped_nodes_do_not_count() {
        let [one, two, three] = [1, 2, 3].map(NodeId);
        let mut statuses = StatusCounts::default();
        statuses.record_suspicion(one, three);
        statuses.record_suspicion(two, three);
        assert_eq!(statuses.take_changed(), [(three, 2, 0)]);
        statuses.record_declared_dead(one, three);
        statuses.record_declared_dead(one, three);
        assert_eq!(statuses.take_changed(), [(three, 1, 1)]);
        statuses.forget(one);
        assert_eq!(statuses.take_changed(), [(three, 1, 0)]);
        statuses.record_alive(two, three);
        assert_eq!(statuses.take_changed(), [(three, 0, 0)]);
    }
}
