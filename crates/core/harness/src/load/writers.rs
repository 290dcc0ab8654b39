use std::{collections::BTreeMap, ops::Range};

use rand::RngExt;
use rumormill_protocol::{NodeId, Random, Time};

/// The nodes that write. A node stops writing when a fault ends it. In a rolling restart of all nodes,
/// restarted nodes write again.
pub(crate) struct Writers {
    /// Number of nodes that are there at the start.
    nodes: u32,
    /// By node, the time ranges in which it is down, in order.
    down: BTreeMap<NodeId, Vec<Range<Time>>>,
    /// The first time at which every node has been down at least once. The end of time if some node never goes down.
    all_hit: Time,
}

impl Writers {
    pub(crate) fn new(nodes: usize, down: BTreeMap<NodeId, Vec<Range<Time>>>) -> Self {
        let starts = down.iter().filter(|(node, _)| node.index() < nodes).map(|(_, down)| down[0].start);
        let last = starts.clone().max().filter(|_| starts.count() == nodes);
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        Self { nodes, all_hit: last.unwrap_or(Time(u64::MAX)), down }
    }

    /// The nodes that write at this time.
    pub(super) fn active_at(&self, at: Time) -> impl Iterator<Item = NodeId> {
        (0..self.nodes).map(NodeId).filter(move |&node| self.is_writing(node, at))
    }

    /// A random node that writes at this time. There must be one.
    pub(super) fn draw(&self, random: &mut Random, at: Time) -> NodeId {
        loop {
            let node = NodeId(random.random_range(0..self.nodes));
            if self.is_writing(node, at) {
                return node;
            }
        }
    }

    fn is_writing(&self, node: NodeId, at: Time) -> bool {
        let latest = self.down.get(&node).and_then(|down| down.iter().rfind(|down| down.start <= at));
        latest.is_none_or(|down| at >= self.all_hit && at >= down.end)
    }
}
