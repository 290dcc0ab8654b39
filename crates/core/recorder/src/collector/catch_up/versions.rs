//! Which version of a writer's data each live node has.

use rumormill_protocol::{NodeId, NodeSet};

/// The live nodes, grouped by their version of one writer's data.
///
/// Nodes mostly agree, so this takes a few bits per node. A counter for each node and writer would take
/// 800 MB at 10,000 nodes.
#[derive(Debug)]
pub(super) struct WriterVersions {
    /// Sorted by version.
    groups: Vec<VersionGroup>,
}

#[derive(Debug)]
struct VersionGroup {
    version: u64,
    nodes: NodeSet,
    /// The size of `nodes`, which is too slow to count on every delivery.
    count: usize,
}

impl WriterVersions {
    pub(super) fn new(nodes: NodeSet, version: u64) -> Self {
        Self { groups: vec![VersionGroup { version, count: nodes.count(), nodes }] }
    }

    /// The newest version that any live node has.
    pub(super) fn newest(&self) -> u64 {
        self.groups.last().map_or(0, |group| group.version)
    }

    pub(super) const fn all_agree(&self) -> bool {
        self.groups.len() <= 1
    }

    /// The version of a live node.
    pub(super) fn of(&self, node: NodeId) -> u64 {
        self.groups.iter().rfind(|group| group.nodes.contains(node)).map_or(0, |group| group.version)
    }

    /// Whether `node` has `version` or a newer one.
    pub(super) fn has(&self, node: NodeId, version: u64) -> bool {
        self.groups[self.position(version)..].iter().any(|group| group.nodes.contains(node))
    }

    /// Raises a node's version and returns the previous one, or `None` if that wasn't older.
    pub(super) fn advance(&mut self, node: NodeId, version: u64) -> Option<u64> {
        let previous = self.remove_before(node, self.position(version))?;
        self.insert(node, version);
        Some(previous)
    }

    /// Adds a node that isn't in any group.
    pub(super) fn insert(&mut self, node: NodeId, version: u64) {
        let index = self.position(version);
        if self.groups.get(index).is_none_or(|group| group.version != version) {
            self.groups.insert(index, VersionGroup { version, nodes: NodeSet::default(), count: 0 });
        }
        self.groups[index].nodes.insert(node);
        self.groups[index].count += 1;
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.remove_before(node, self.groups.len());
    }

    /// Removes a node from the first `end` groups, and returns its version if it was there.
    fn remove_before(&mut self, node: NodeId, end: usize) -> Option<u64> {
        // Search backward, because nodes usually advance by one version.
        let index = self.groups[..end].iter().rposition(|group| group.nodes.contains(node))?;
        let group = &mut self.groups[index];
        let version = group.version;

        group.nodes.remove(node);
        group.count -= 1;
        if group.count == 0 {
            self.groups.remove(index);
        }
        Some(version)
    }

    fn position(&self, version: u64) -> usize {
        self.groups.partition_point(|group| group.version < version)
    }
}
