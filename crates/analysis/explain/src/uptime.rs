//! Tracks when each node is up.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use crate::trace::{LifecycleEvent, LifecycleKind};

/// Each node's starts and stops, in chronological order. A node with none is up for the whole run.
pub(crate) struct Uptime(BTreeMap<NodeId, Vec<Transition>>);

struct Transition {
    at: Time,
    is_start: bool,
}

impl Uptime {
    /// Groups chronologically ordered lifecycle events by node.
    pub(crate) fn new(lifecycle_events: &[LifecycleEvent]) -> Self {
        let mut nodes = BTreeMap::<NodeId, Vec<Transition>>::new();
        for start in lifecycle_events {
            let is_start = matches!(start.kind, LifecycleKind::Joins(_));
            nodes.entry(start.node).or_default().push(Transition { at: start.at, is_start });
        }
        Self(nodes)
    }

    /// Whether `node` is up at `at`. Warm-booted nodes are up until they stop, while others are down until
    /// they join.
    pub(crate) fn is_up(&self, node: NodeId, at: Time) -> bool {
        let Some(transitions) = self.0.get(&node) else { return true };
        match transitions.iter().rfind(|transition| transition.at <= at) {
            Some(last) => last.is_start,
            None => !transitions[0].is_start,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_down_before_its_join_and_between_a_crash_and_its_restart() {
        let start = |at, node, kind| LifecycleEvent { at: Time(at), node: NodeId(node), kind };
        let uptime = Uptime::new(&[
            start(10, 1, LifecycleKind::Crashes),
            start(20, 2, LifecycleKind::Joins(Vec::new())),
            start(30, 1, LifecycleKind::Joins(Vec::new())),
            start(30, 2, LifecycleKind::Leaves),
        ]);

        let up_states = |node| [5, 15, 25, 35].map(|at| uptime.is_up(NodeId(node), Time(at)));
        assert_eq!(up_states(0), [true, true, true, true]);
        assert_eq!(up_states(1), [true, false, false, true]);
        assert_eq!(up_states(2), [false, false, true, false]);
    }
}
