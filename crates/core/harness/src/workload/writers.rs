use std::{collections::BTreeMap, ops::Range};

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Purpose, Random, Time, generator, stream};
use rumormill_scenario::Scenario;

/// The nodes that write. Each one writes while it is up, also after a restart or a late join.
pub(crate) struct Writers {
    /// The writers of the scenario. If they take turns, this is their order.
    nodes: Vec<NodeId>,
    /// The index of the writer whose turn comes next. `None` if each write has a random writer.
    turn: Option<usize>,
    /// By node, the time ranges in which it is down or has not joined yet.
    down: BTreeMap<NodeId, Vec<Range<Time>>>,
}

impl Writers {
    pub(crate) fn new(scenario: &Scenario, down: BTreeMap<NodeId, Vec<Range<Time>>>) -> Self {
        let mut nodes: Vec<_> = (0..scenario.total_nodes() as u32).map(NodeId).collect();
        nodes.retain(|&node| scenario.writer_index(node).is_some());
        // The short steps of a load test have new nodes that never join.
        nodes.retain(|node| node.index() < scenario.cluster.nodes || down.contains_key(node));
        let mut turn = None;
        if scenario.workload.round_robin {
            nodes.shuffle(&mut generator(stream(scenario.run.seed, Purpose::Turns, None)));
            turn = Some(0);
        }
        Self { nodes, turn, down }
    }

    /// Whether any node writes at this time.
    pub(super) fn any_at(&self, at: Time) -> bool {
        self.nodes.iter().any(|&node| self.is_active(node, at))
    }

    /// A random node that writes at this time. There must be one.
    pub(super) fn draw(&self, random: &mut Random, at: Time) -> NodeId {
        loop {
            let node = self.nodes[random.random_range(0..self.nodes.len() as u32) as usize];
            if self.is_active(node, at) {
                return node;
            }
        }
    }

    /// The node whose turn it is, or a random one. There must be one that writes at this time.
    pub(super) fn next(&mut self, random: &mut Random, at: Time) -> NodeId {
        while let Some(turn) = self.turn {
            self.turn = Some((turn + 1) % self.nodes.len());
            if self.is_active(self.nodes[turn], at) {
                return self.nodes[turn];
            }
        }
        self.draw(random, at)
    }

    /// Whether a node takes commands at this time.
    pub(super) fn is_active(&self, node: NodeId, at: Time) -> bool {
        self.down.get(&node).is_none_or(|down| !down.iter().any(|down| down.contains(&at)))
    }
}
