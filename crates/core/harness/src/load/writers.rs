use std::{collections::BTreeMap, ops::Range};

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Purpose, Random, Time, generator, stream};
use rumormill_scenario::Scenario;

/// The nodes that write. A node stops writing when a fault ends it. In a rolling restart of all writers,
/// restarted nodes write again.
pub(crate) struct Writers {
    /// The writers of the scenario. If they take turns, this is their order.
    nodes: Vec<NodeId>,
    /// The index of the writer whose turn comes next. `None` if each write has a random writer.
    turn: Option<usize>,
    /// By node, the time ranges in which it is down, in order.
    down: BTreeMap<NodeId, Vec<Range<Time>>>,
    /// The first time at which every writer has been down at least once. The end of time if some writer never goes down.
    all_hit: Time,
}

impl Writers {
    pub(crate) fn new(scenario: &Scenario, down: BTreeMap<NodeId, Vec<Range<Time>>>) -> Self {
        let mut nodes = scenario.writers.nodes().to_vec();
        let mut turn = None;
        if scenario.workload.in_turn {
            nodes.shuffle(&mut generator(stream(scenario.run.seed, Purpose::Turns, None)));
            turn = Some(0);
        }
        let first_down = |node| down.get(node).map_or(Time(u64::MAX), |down| down[0].start);
        let all_hit = nodes.iter().map(first_down).max().unwrap_or(Time(u64::MAX));
        Self { nodes, turn, down, all_hit }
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

    /// Whether a node of the boot takes commands at this time.
    pub(super) fn is_active(&self, node: NodeId, at: Time) -> bool {
        let latest = self.down.get(&node).and_then(|down| down.iter().rfind(|down| down.start <= at));
        latest.is_none_or(|down| at >= self.all_hit && at >= down.end)
    }
}
