//! All faults that a search tries, in their order. The plan does not depend on the clock or on the budget.

use std::{fmt, time::Duration};

use rumormill_protocol::{Purpose, generator, stream, text::list};
use rumormill_scenario::Scenario;

use crate::{
    case::{Checks, TestCase},
    fault_space::FaultSpace,
};

/// The number of runs that decide whether an attempt deserves more of them.
const SCREENING_RUNS: u64 = 3;

/// The number of random combinations, and how many of them are tested together.
const COMBINATIONS: usize = 64;
const COMBINATIONS_PER_STEP: usize = 16;

/// The size of a cluster for faults that no small cluster shows.
const MORE_NODES: usize = 32;

/// In a cluster of more than twice this size, a search first tests those faults that break a cluster of this size.
const SCREENING_NODES: usize = 50;

/// The factor by which a budget exceeds the estimated time.
const BUDGET_MARGIN: f64 = 1.5;

/// Steps that a search finishes even after a find, because one of them can show something worse.
pub(crate) type Stage = Vec<Step>;

/// Attempts that are tested together.
pub(crate) struct Step {
    /// The faults in words, such as `long outages`.
    pub(crate) subject: &'static str,
    pub(crate) cases: Vec<TestCase>,
    /// The number of runs of each attempt.
    pub(crate) runs: u64,
    /// The requested cluster size, if the attempts use a smaller cluster to save time. Only attempts that break an
    /// invariant run again with this size.
    pub(crate) screens_for: Option<usize>,
}

impl Step {
    pub(crate) fn new(subject: &'static str, cases: Vec<TestCase>) -> Self {
        let mut all = cases.clone();
        for case in cases {
            // After another crash, fewer than two nodes would be healthy, and could not declare each other dead.
            if case.checks.crash && case.hit() + 3 > case.nodes {
                all.push(TestCase { checks: Checks { crash: false, ..case.checks }, ..case });
            }
        }
        // The runs of an old cluster take long, and its mistakes do not depend on chance.
        let runs = if all.iter().any(|case| case.age.is_some()) { 1 } else { SCREENING_RUNS };
        Self { subject, cases: all, runs, screens_for: None }
    }

    /// The step as a scout for a cluster of this size, unless it has this size.
    fn for_size(self, nodes: usize) -> Self {
        let is_smaller = self.cases.iter().any(|case| case.nodes != nodes);
        Self { screens_for: is_smaller.then_some(nodes), ..self }
    }
}

/// The stages for clusters of these sizes, in ascending order. The faults of the scenario come first. `is_fixed`
/// tells whether the user chose the size.
pub(crate) fn stages(
    fault_space: &FaultSpace,
    scenario: &Scenario,
    sizes: &[usize],
    is_fixed: bool,
) -> Vec<Stage> {
    let mut stages = Vec::new();
    if !scenario.faults.is_empty() {
        let own = TestCase::new(scenario.cluster.nodes, scenario.faults.clone());
        stages.push(vec![Step::new("the faults of the scenario", vec![own])]);
    }
    stages.extend(sizes.iter().map(|&nodes| default_faults(fault_space, nodes)));
    let nodes = sizes[sizes.len() - 1];
    stages.push(vec![Step::new("faults during an outage", fault_space.pairs(nodes))]);
    stages.push(steps("faults of several nodes", fault_space.several(nodes)));
    if !is_fixed {
        stages.push(steps("faults in a larger cluster", fault_space.singles(MORE_NODES)));
    }
    let mut random = generator(stream(scenario.run.seed, Purpose::Faults, None));
    for _ in 0..COMBINATIONS / COMBINATIONS_PER_STEP {
        let combined =
            (0..COMBINATIONS_PER_STEP).map(|_| fault_space.combination(nodes, &mut random)).collect();
        stages.push(vec![Step::new("random combinations", combined)]);
    }
    stages
}

/// The faults that each cluster meets sooner or later.
fn default_faults(fault_space: &FaultSpace, nodes: usize) -> Stage {
    let mut stage = vec![Step::new("runs without a fault", vec![TestCase::new(nodes, Vec::new())])];
    if nodes > 2 * SCREENING_NODES {
        let small = fault_space.singles(SCREENING_NODES).concat();
        stage.push(Step::new("faults in a smaller cluster", small).for_size(nodes));
    }
    stage.extend(steps("faults of one node", fault_space.singles(nodes)));
    stage.push(Step::new("repeated restarts", fault_space.repeated_restarts(nodes)));
    stage.push(Step::new("long outages", fault_space.long_outages(nodes)));
    stage.push(Step::new("restarts in an old cluster", fault_space.late_restarts(nodes)).for_size(nodes));
    stage
}

fn steps(subject: &'static str, cases: Vec<Vec<TestCase>>) -> Stage {
    cases.into_iter().map(|cases| Step::new(subject, cases)).collect()
}

/// The work that a search has left, because its budget ended or the user interrupted it.
#[derive(Clone, Debug)]
pub struct Unfinished {
    /// The parts of the plan that are not complete, such as `long outages`. Empty if only the tests of broken runs are missing.
    pub untried: Vec<&'static str>,
    /// The estimated time of the whole search on this machine.
    pub needs: Duration,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.untried.is_empty() {
            out.write_str("The search ended before it had examined all broken runs.")?;
        } else {
            let untried: Vec<_> = self.untried.iter().map(|&subject| subject.to_owned()).collect();
            write!(out, "The search ended before its plan. Not or only partly tried: {}.", list(&untried))?;
        }
        write!(out, " The whole plan needs about {} on this machine.", budget_option(self.needs))
    }
}

/// The option that gives a search enough time for work of this estimated duration, such as `--budget 3m`.
pub(crate) fn budget_option(estimate: Duration) -> String {
    format!("--budget {}m", (estimate.as_secs_f64() * BUDGET_MARGIN / 60.0).ceil().max(1.0))
}
