//! Tracks member discovery by nodes that join during the run.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use super::{Generations, Pending};

/// The nodes that joined during the run, and the members that they know.
/// Stores one bit for each pair of a new node and another node.
#[derive(Debug, Default)]
pub(crate) struct Joins(BTreeMap<NodeId, Join>);

#[derive(Debug)]
pub(crate) struct Join {
    pub(crate) at: Time,
    /// Members that the new node has reported alive.
    pub(crate) knows: Pending,
    /// Whether the new node has gone down since its join.
    pub(crate) gone: bool,
}

impl Joins {
    pub(crate) const fn all(&self) -> &BTreeMap<NodeId, Join> {
        &self.0
    }

    pub(crate) fn record_join(&mut self, at: Time, node: NodeId, generations: &Generations) {
        let knows = Pending::new(at, generations.count_always_up());
        self.0.insert(node, Join { at, knows, gone: false });
    }

    /// Stops waiting for a node that went down. `was_always_up` is set if this is the first time for an
    /// initial node.
    pub(crate) fn record_down(&mut self, at: Time, node: NodeId, was_always_up: bool) {
        if let Some(join) = self.0.get_mut(&node) {
            join.gone = true;
        }
        if was_always_up {
            for join in self.0.values_mut().filter(|join| !join.gone) {
                join.knows.stop_awaiting(at, node);
            }
        }
    }

    pub(crate) fn record_alive(
        &mut self,
        at: Time,
        observer: NodeId,
        member: NodeId,
        generations: &Generations,
    ) {
        if let Some(join) = self.0.get_mut(&observer) {
            join.knows.mark_seen(at, member, generations.is_always_up(member));
        }
    }

    /// Whether a new node and all always-up nodes know each other. Also true if the new node has left.
    pub(crate) fn is_integrated(&self, node: NodeId, generations: &Generations) -> bool {
        self.0.get(&node).is_some_and(|join| {
            join.gone || join.knows.completed_at().is_some() && generations.is_known_to_all(node)
        })
    }
}
