//! Generates slightly simpler versions of a failing test case.

use std::time::Duration;

use rumormill_coordinator::SpecialNodes;
use rumormill_scenario::{Direction, Fault, FaultSettings, NodeSelector};

use crate::case::{FIRST_FAULT_AT, TestCase, all_durations};

/// The smallest cluster in which a node can crash and the others can disagree about it.
const MIN_NODES: usize = 3;

/// For faults with up to this many targets, shrinking tries removing each target in turn.
const MAX_SPARED: usize = 8;

/// The same faults in smaller clusters, the smallest first.
pub(crate) fn smaller_clusters(case: &TestCase) -> Vec<TestCase> {
    let sizes = MIN_NODES.max(2 * case.affected_nodes() + 1)..case.nodes;
    sizes.map(|nodes| TestCase { nodes, ..case.clone() }).collect()
}

/// Cases that are simpler in one respect: one fewer fault, fewer targets, a shorter duration, no recurrence,
/// a symmetric fault, an earlier start, or a younger cluster.
pub(crate) fn simplifications(case: &TestCase, special_nodes: &[SpecialNodes]) -> Vec<TestCase> {
    let mut candidates = Vec::new();
    for (index, fault) in case.faults.iter().enumerate() {
        let with = |fault: Option<Fault>| {
            let mut faults = case.faults.clone();
            faults.splice(index..=index, fault);
            TestCase { faults, ..case.clone() }
        };

        // Even the last fault is worth removing, since the follow-up crash alone may be the trigger. An aged
        // cluster keeps it, because its baseline needs the same fault.
        if case.faults.len() > 1 || case.age.is_none() {
            candidates.push(with(None));
        }

        let affected_nodes = fault.nodes.count(case.nodes);
        if affected_nodes > 1 {
            for special_nodes in special_nodes
                .iter()
                .filter(|special_nodes| special_nodes.nodes.len() == 1 && !special_nodes.are_seeds)
            {
                candidates.push(with(Some(Fault {
                    nodes: NodeSelector::Nodes(special_nodes.nodes.clone()),
                    ..fault.clone()
                })));
            }
            for nodes in fewer_targets(&fault.nodes, affected_nodes) {
                candidates.push(with(Some(Fault { nodes, ..fault.clone() })));
            }
        }

        if fault.recurs() {
            let FaultSettings { every, repeat_for, timing, .. } = FaultSettings::default();
            let settings = FaultSettings { every, repeat_for, timing, ..fault.settings.clone() };
            candidates.push(with(Some(Fault { settings, ..fault.clone() })));
        }

        let shorter = all_durations().rfind(|shorter| Some(*shorter) < fault.duration);
        if let Some(shorter) = shorter
            && !fault.recurs()
        {
            candidates.push(with(Some(Fault { duration: Some(shorter), ..fault.clone() })));
        }

        if fault.settings.direction != Direction::Both {
            let settings = FaultSettings { direction: Direction::Both, ..fault.settings.clone() };
            candidates.push(with(Some(Fault { settings, ..fault.clone() })));
        }
        if fault.at > FIRST_FAULT_AT {
            candidates.push(with(Some(Fault { at: FIRST_FAULT_AT, ..fault.clone() })));
        }
    }

    if let Some(age) = case.age.filter(|age| *age >= Duration::from_secs(1)) {
        candidates.push(TestCase { age: Some(age / 2), ..case.clone() });
    }
    candidates
}

/// Smaller target sets: half as many random nodes, each half of the named nodes, and all but one node.
fn fewer_targets(targets: &NodeSelector, affected_nodes: usize) -> Vec<NodeSelector> {
    let mut candidates = vec![NodeSelector::Count(affected_nodes / 2)];
    let Some(named) = targets.listed_ids() else {
        if (3..=MAX_SPARED).contains(&affected_nodes) {
            candidates.push(NodeSelector::Count(affected_nodes - 1));
        }
        return candidates;
    };

    let (first, second) = named.split_at(affected_nodes / 2);
    candidates.extend([first, second].map(|half| NodeSelector::Nodes(half.to_vec())));
    if (3..=MAX_SPARED).contains(&affected_nodes) {
        for spared in (0..affected_nodes).rev() {
            let mut rest = named.to_vec();
            rest.remove(spared);
            candidates.push(NodeSelector::Nodes(rest));
        }
    }
    candidates
}
