//! The times at which nodes are up.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use crate::trace::{LifecycleEvent, LifecycleKind};

/// The starts and stops of each node, in the order of time. A node without any is up during the whole run.
pub(crate) struct Uptime(BTreeMap<NodeId, Vec<Transition>>);

/// A node starts or stops.
struct Transition {
    at: Time,
    is_start: bool,
}

impl Uptime {
    /// Sorts starts and stops by node. They must be in the order of time.
    pub(crate) fn new(starts: &[LifecycleEvent]) -> Self {
        let mut nodes = BTreeMap::<NodeId, Vec<Transition>>::new();
        for start in starts {
            let is_start = matches!(start.kind, LifecycleKind::Joins(_));
            nodes.entry(start.node).or_default().push(Transition { at: start.at, is_start });
        }
        Self(nodes)
    }

    /// Whether a node is up at this time. A node of a warm boot is up until it stops, and other nodes are down until they join.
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
