use std::time::Duration;

use rumormill_harness::{Error, SpecialNodes};
use rumormill_scenario::{Direction, Fault, FaultSettings, Victims};

use crate::{
    attempt::{Attempt, BEGIN},
    laboratory::Laboratory,
    ladder::SECONDS,
};

/// The smallest cluster in which a node can crash and the others can disagree about it.
const NODES_MIN: usize = 3;

impl Laboratory<'_> {
    /// Makes an attempt smaller as long as the rest still breaks the invariant. Returns all steps, and the smallest one is the last.
    pub(crate) fn shrink(
        &mut self,
        attempt: Attempt,
        invariant: usize,
        is_fixed: bool,
    ) -> Result<Vec<Attempt>, Error> {
        let mut steps = vec![attempt];
        'smaller: loop {
            let smallest = &steps[steps.len() - 1];
            for simpler in simplifications(smallest, &self.special) {
                if self.confirm(&simpler, invariant)? {
                    steps.push(simpler);
                    continue 'smaller;
                }
            }
            break;
        }
        let smallest = steps[steps.len() - 1].clone();
        for nodes in NODES_MIN.max(2 * smallest.hit() + 1)..if is_fixed { 0 } else { smallest.nodes } {
            let smaller = Attempt { nodes, ..smallest.clone() };
            if self.confirm(&smaller, invariant)? {
                steps.push(smaller);
                break;
            }
        }
        Ok(steps)
    }
}

/// Attempts that are a little simpler: one fault less, fewer nodes, a shorter time, both directions, faults that begin together, or a younger
/// cluster.
fn simplifications(attempt: &Attempt, special: &[SpecialNodes]) -> Vec<Attempt> {
    let mut all = Vec::new();
    for (index, fault) in attempt.faults.iter().enumerate() {
        let with = |fault: Option<Fault>| {
            let mut faults = attempt.faults.clone();
            faults.splice(index..=index, fault);
            Attempt { faults, ..attempt.clone() }
        };
        // Without its only fault, an attempt is its own baseline, or it needs the crash alone.
        if attempt.faults.len() > 1 || attempt.age.is_none() {
            all.push(with(None));
        }
        let hit = fault.nodes.count(attempt.nodes);
        if hit > 1 {
            for special in special.iter().filter(|special| special.nodes.len() == 1 && !special.are_seeds) {
                all.push(with(Some(Fault { nodes: Victims::Nodes(special.nodes.clone()), ..fault.clone() })));
            }
            all.push(with(Some(Fault { nodes: Victims::Count(hit / 2), ..fault.clone() })));
        }
        let shorter =
            SECONDS.map(Duration::from_secs).into_iter().rfind(|shorter| Some(*shorter) < fault.lasts);
        if let Some(shorter) = shorter.filter(|_| !fault.recurs()) {
            all.push(with(Some(Fault { lasts: Some(shorter), ..fault.clone() })));
        }
        if fault.settings.direction != Direction::Both {
            let settings = FaultSettings { direction: Direction::Both, ..fault.settings.clone() };
            all.push(with(Some(Fault { settings, ..fault.clone() })));
        }
        if fault.at > BEGIN {
            all.push(with(Some(Fault { at: BEGIN, ..fault.clone() })));
        }
    }
    if let Some(age) = attempt.age {
        all.push(Attempt { age: Some(age / 2), ..attempt.clone() });
    }
    all
}
