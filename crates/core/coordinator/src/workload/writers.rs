//! Chooses the node that issues each write.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::Case;

/// A scenario's writers. Each is eligible whenever it is up, including after a restart or a late join.
pub(crate) struct Writers {
    /// In round-robin order, if that is enabled.
    nodes: Vec<NodeId>,
    /// The round-robin cursor, or `None` if writers are chosen at random.
    turn: Option<usize>,
    /// The intervals during which each node is down or hasn't joined yet.
    down: BTreeMap<NodeId, Vec<Range<Time>>>,
}

impl Writers {
    pub(crate) fn new(case: &Case, down: BTreeMap<NodeId, Vec<Range<Time>>>) -> Self {
        let mut nodes: Vec<_> = (0..case.total_nodes() as u32).map(NodeId).collect();
        nodes.retain(|&node| case.writer_index(node).is_some());
        // Skip late joiners that never get to join, as happens in the short steps of a load test.
        nodes.retain(|node| node.index() < case.cluster.nodes || down.contains_key(node));

        let mut turn = None;
        if case.workload.round_robin {
            nodes.shuffle(&mut seeded_rng(derive_seed(case.run.seed, RandomStream::Turns, None)));
            turn = Some(0);
        }
        Self { nodes, turn, down }
    }

    /// Whether any writer is up at time `at`.
    pub(super) fn any_at(&self, at: Time) -> bool {
        self.nodes.iter().any(|&node| self.is_active(node, at))
    }

    /// Picks a random writer that is up at time `at`. There must be at least one.
    pub(super) fn draw(&self, random: &mut Random, at: Time) -> NodeId {
        loop {
            let node = self.nodes[random.random_range(0..self.nodes.len() as u32) as usize];
            if self.is_active(node, at) {
                return node;
            }
        }
    }

    /// Picks the next writer, round-robin or at random. At least one must be up at time `at`.
    pub(super) fn next(&mut self, random: &mut Random, at: Time) -> NodeId {
        while let Some(turn) = self.turn {
            self.turn = Some((turn + 1) % self.nodes.len());
            if self.is_active(self.nodes[turn], at) {
                return self.nodes[turn];
            }
        }
        self.draw(random, at)
    }

    /// Whether `node` is up at time `at`.
    pub(super) fn is_active(&self, node: NodeId, at: Time) -> bool {
        self.stays_up(node, at..=at)
    }

    /// Whether `node` is up throughout `span`.
    pub(super) fn stays_up(&self, node: NodeId, span: RangeInclusive<Time>) -> bool {
        let mut outages = self.down.get(&node).into_iter().flatten();
        outages.all(|down| down.end <= *span.start() || *span.end() < down.start)
    }
}
