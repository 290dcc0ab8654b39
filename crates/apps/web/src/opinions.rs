use std::collections::BTreeSet;

use rumormill_protocol::{NodeId, NodeSet};

/// For each member, counts the nodes that suspect it, and the nodes that have declared it dead.
#[derive(Default)]
pub(crate) struct OpinionCounts {
    suspected: OpinionTally,
    dead: OpinionTally,
    /// Members whose counts changed.
    changed: BTreeSet<NodeId>,
}

/// One opinion of all nodes.
#[derive(Default)]
struct OpinionTally {
    /// By node: the members of which it has this opinion.
    members: Vec<NodeSet>,
    /// By member: the number of nodes with this opinion.
    counts: Vec<u32>,
}

impl OpinionCounts {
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

    /// A stopped node has no opinions.
    pub(crate) fn forget(&mut self, node: NodeId) {
        for member in 0..self.suspected.counts.len() as u32 {
            if self.suspected.contains(node, NodeId(member)) || self.dead.contains(node, NodeId(member)) {
                self.record_alive(node, NodeId(member));
            }
        }
    }

    /// The members whose counts changed since the last call. For each, the number of nodes that suspect it, and of those that
    /// believe that it is dead.
    pub(crate) fn take_changed(&mut self) -> Vec<(NodeId, u32, u32)> {
        let mut changed = Vec::new();
        for member in std::mem::take(&mut self.changed) {
            changed.push((member, self.suspected.count(member), self.dead.count(member)));
        }
        changed
    }
}

impl OpinionTally {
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
    fn opinions_of_stopped_nodes_do_not_count() {
        let [one, two, three] = [1, 2, 3].map(NodeId);
        let mut opinions = OpinionCounts::default();
        opinions.record_suspicion(one, three);
        opinions.record_suspicion(two, three);
        assert_eq!(opinions.take_changed(), [(three, 2, 0)]);
        opinions.record_declared_dead(one, three);
        opinions.record_declared_dead(one, three);
        assert_eq!(opinions.take_changed(), [(three, 1, 1)]);
        opinions.forget(one);
        assert_eq!(opinions.take_changed(), [(three, 1, 0)]);
        opinions.record_alive(two, three);
        assert_eq!(opinions.take_changed(), [(three, 0, 0)]);
    }
}
