//! The order in which a search tries faults. The plan is independent of the time budget.

use std::{fmt, time::Duration};

use rumormill_protocol::{RandomStream, derive_seed, seeded_rng};
use rumormill_results::text::list;
use rumormill_scenario::Case;

use crate::{
    case::{HealthChecks, TestCase},
    fault_space::FaultSpace,
};

/// The number of runs used to decide whether a case deserves a closer look.
const SCREENING_RUNS: u64 = 3;

/// The number of random combinations, and how many of them are tested together.
const COMBINATIONS: usize = 64;
const COMBINATIONS_PER_STEP: usize = 16;

/// The cluster size for bugs that small clusters don't expose.
const LARGE_CLUSTER_NODES: usize = 32;

/// For clusters more than twice this size, faults are first screened at this size to save time.
const SCREENING_NODES: usize = 50;

/// The safety factor between the estimated time and the suggested budget.
const BUDGET_MARGIN: f64 = 1.5;

/// A group of steps that is completed even after a finding, because a later step may reveal something worse.
pub(crate) type SearchStage = Vec<CaseBatch>;

/// A batch of test cases.
pub(crate) struct CaseBatch {
    /// A label for the batch, such as `long outages`.
    pub(crate) subject: &'static str,
    pub(crate) cases: Vec<TestCase>,
    /// The number of runs per case.
    pub(crate) runs: u64,
    /// The requested cluster size, if the cases use a smaller one to save time. Only failing cases are rerun
    /// at full size.
    pub(crate) requested_nodes: Option<usize>,
}

impl CaseBatch {
    pub(crate) fn new(subject: &'static str, cases: Vec<TestCase>) -> Self {
        let mut all = cases.clone();
        for case in cases {
            // A false positive needs two healthy nodes. If the follow-up crash would leave fewer, also try
            // the case without it.
            if case.checks.crash && case.affected_nodes() + 3 > case.nodes {
                all.push(TestCase { checks: HealthChecks { crash: false, ..case.checks }, ..case });
            }
        }

        // Aged clusters are slow to simulate, and their bugs don't depend on the seed.
        let runs = if all.iter().any(|case| case.age.is_some()) { 1 } else { SCREENING_RUNS };
        Self { subject, cases: all, runs, requested_nodes: None }
    }

    /// Marks the step as screening for a cluster of `nodes`, unless it already uses that size.
    fn for_size(self, nodes: usize) -> Self {
        let is_smaller = self.cases.iter().any(|case| case.nodes != nodes);
        Self { requested_nodes: is_smaller.then_some(nodes), ..self }
    }
}

/// Plans the stages for the given ascending cluster sizes, starting with the scenario's own faults.
/// `is_fixed` means that the user chose the size.
pub(crate) fn stages(
    fault_space: &FaultSpace,
    scenario: &Case,
    sizes: &[usize],
    is_fixed: bool,
) -> Vec<SearchStage> {
    let mut stages = Vec::new();
    if !scenario.faults.is_empty() {
        let own = TestCase::new(scenario.cluster.nodes, scenario.faults.clone());
        stages.push(vec![CaseBatch::new("the scenario's faults", vec![own])]);
    }
    stages.extend(sizes.iter().map(|&nodes| default_faults(fault_space, nodes)));

    let nodes = sizes[sizes.len() - 1];
    stages.push(vec![CaseBatch::new("faults during an outage", fault_space.overlapping_faults(nodes))]);
    stages.push(steps("multi-node faults", fault_space.multi_node(nodes)));
    if !is_fixed {
        stages.push(steps("faults in a larger cluster", fault_space.single_node(LARGE_CLUSTER_NODES)));
    }

    let mut random = seeded_rng(derive_seed(scenario.run.seed, RandomStream::Faults, None));
    for _ in 0..COMBINATIONS / COMBINATIONS_PER_STEP {
        let combined =
            (0..COMBINATIONS_PER_STEP).map(|_| fault_space.combination(nodes, &mut random)).collect();
        stages.push(vec![CaseBatch::new("random combinations", combined)]);
    }
    stages
}

/// The faults that every cluster encounters sooner or later.
fn default_faults(fault_space: &FaultSpace, nodes: usize) -> SearchStage {
    let mut stage = vec![CaseBatch::new("fault-free runs", vec![TestCase::new(nodes, Vec::new())])];
    if nodes > 2 * SCREENING_NODES {
        let small = fault_space.single_node(SCREENING_NODES).concat();
        stage.push(CaseBatch::new("faults in a smaller cluster", small).for_size(nodes));
    }
    stage.extend(steps("single-node faults", fault_space.single_node(nodes)));
    stage.push(CaseBatch::new("repeated restarts", fault_space.repeated_restarts(nodes)));
    stage.push(CaseBatch::new("long outages", fault_space.long_outages(nodes)));
    stage.push(
        CaseBatch::new("restarts in a long-running cluster", fault_space.restarts_after_long_uptime(nodes))
            .for_size(nodes),
    );
    stage
}

fn steps(subject: &'static str, cases: Vec<Vec<TestCase>>) -> SearchStage {
    cases.into_iter().map(|cases| CaseBatch::new(subject, cases)).collect()
}

/// The work remaining after a search ran out of budget or was interrupted.
#[derive(Clone, Debug)]
pub struct RemainingWork {
    /// The incomplete parts of the plan, such as `long outages`. Empty if only the analysis of failing runs
    /// remains.
    pub untried: Vec<&'static str>,
    /// The estimated duration of the full search on this machine.
    pub estimated_duration: Duration,
}

impl fmt::Display for RemainingWork {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.untried.is_empty() {
            out.write_str("The search stopped before it had examined all failing runs.")?;
        } else {
            let untried: Vec<_> = self.untried.iter().map(|&subject| subject.to_owned()).collect();
            write!(out, "The search stopped early. Not fully tested: {}.", list(&untried))?;
        }
        write!(out, " A full search needs about {} on this machine.", budget_option(self.estimated_duration))
    }
}

/// Suggests an option with enough time for `estimate`, such as `--budget 3m`.
pub(crate) fn budget_option(estimate: Duration) -> String {
    format!("--budget {}m", (estimate.as_secs_f64() * BUDGET_MARGIN / 60.0).ceil().max(1.0))
}
