//! The attempts that are a little smaller than a find.

use std::time::Duration;

use rumormill_harness::SpecialNodes;
use rumormill_scenario::{Direction, Fault, FaultSettings, NodeSelector};

use crate::{
    case::{FIRST_FAULT_AT, TestCase},
    fault_space::all_durations,
};

/// The smallest cluster in which a node can crash and the others can disagree about it.
const NODES_MIN: usize = 3;

/// If a fault hits at most this number of nodes, a search tries to spare each one.
const SPARED_MAX: usize = 8;

/// The same faults in smaller clusters, the smallest first.
pub(crate) fn smaller_clusters(case: &TestCase) -> Vec<TestCase> {
    let sizes = NODES_MIN.max(2 * case.hit() + 1)..case.nodes;
    sizes.map(|nodes| TestCase { nodes, ..case.clone() }).collect()
}

/// Attempts that are a little simpler: one fault less, fewer nodes, a shorter time, no recurrence, both directions,
/// faults that begin together, or a younger cluster.
pub(crate) fn simplifications(case: &TestCase, special: &[SpecialNodes]) -> Vec<TestCase> {
    let mut candidates = Vec::new();
    for (index, fault) in case.faults.iter().enumerate() {
        let with = |fault: Option<Fault>| {
            let mut faults = case.faults.clone();
            faults.splice(index..=index, fault);
            TestCase { faults, ..case.clone() }
        };
        // Without its only fault, an attempt is its own baseline, or it needs the crash alone.
        if case.faults.len() > 1 || case.age.is_none() {
            candidates.push(with(None));
        }
        let hit = fault.nodes.count(case.nodes);
        if hit > 1 {
            for special in special.iter().filter(|special| special.nodes.len() == 1 && !special.are_seeds) {
                candidates.push(with(Some(Fault {
                    nodes: NodeSelector::Nodes(special.nodes.clone()),
                    ..fault.clone()
                })));
            }
            for nodes in fewer_victims(&fault.nodes, hit) {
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

/// Fewer than these `hit` nodes: half as many random nodes, each half of the named nodes, and all but one.
fn fewer_victims(victims: &NodeSelector, hit: usize) -> Vec<NodeSelector> {
    let mut candidates = vec![NodeSelector::Count(hit / 2)];
    let Some(named) = victims.named() else {
        if (3..=SPARED_MAX).contains(&hit) {
            candidates.push(NodeSelector::Count(hit - 1));
        }
        return candidates;
    };
    let (first, second) = named.split_at(hit / 2);
    candidates.extend([first, second].map(|half| NodeSelector::Nodes(half.to_vec())));
    if (3..=SPARED_MAX).contains(&hit) {
        for spared in (0..hit).rev() {
            let mut rest = named.to_vec();
            rest.remove(spared);
            candidates.push(NodeSelector::Nodes(rest));
        }
    }
    candidates
}
