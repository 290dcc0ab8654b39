//! The default settings give the figures of a careful measurement, at any cluster size.

use proptest::{prelude::*, sample::select, test_runner::TestCaseResult};
use rumormill_results::{Metric, Run, metric};

use crate::{
    common::Warnings,
    generator::{ANY, Menu, scenarios},
    program::run,
    runner::{Tally, check},
    scenario::Scenario,
    summaries::{mean, standard_deviation},
};

const FIGURES: [Metric; 2] = [metric::BANDWIDTH, metric::CONVERGENCE];

const TOLERANCE: f64 = 0.1;

/// The seeds that tell a difference from noise.
const SEEDS: i64 = 5;

/// The state is small, so that full-state gossip can be simulated packet by packet.
const FIXED: &str =
    "fidelity = 'auto'; workload.values = 'random'; cluster.owners = 'writers'; workload.writers = 4
    cluster.keys_per_node = 2";

const CONDITIONS: Menu<'_> = &[
    ("node.sync", 1.0, ANY),
    ("node.peers", 0.15, "'uniform'"),
    ("network.latency", 0.8, "'10ms', '25ms', '80ms'"),
    ("network.loss", 0.5, "0.005, 0.02, 0.05"),
    ("workload.writes_per_second", 1.0, "1, 2, 4"),
    ("workload.write_bytes", 0.5, "1000, 4000, 16000"),
];

fn with_sizes(sizes: &'static [i64]) -> impl Strategy<Value = Scenario> {
    (select(sizes), scenarios(FIXED, &[CONDITIONS])).prop_map(|(nodes, mut scenario)| {
        scenario.set("cluster.nodes", nodes);
        scenario
    })
}

fn measure(scenario: &Scenario) -> Result<Run, TestCaseError> {
    let outcome = run(scenario)?;
    Ok(outcome.result(&outcome.summary().runs[0]))
}

/// Checks that the figures of `other` are within the tolerance of those of `scenario`, beyond the noise of seeds.
fn agree(scenario: &Scenario, first: Run, other: &Scenario, pairs: &Tally) -> TestCaseResult {
    let mut sides = [vec![first], vec![measure(other)?]];
    // Only the edge of the budget may change a figure, and it says so.
    if sides.iter().any(|runs| runs[0].warns("no-congestion-control")) {
        return Ok(());
    }
    pairs.add();

    let values = |runs: &[Run], figure| Vec::from_iter(runs.iter().map(|run| run.metrics.or_zero(figure)));
    let excess = |sides: &[Vec<Run>; 2], figure| {
        let [one, other] = sides.each_ref().map(|runs| mean(&values(runs, figure)));
        (one - other).abs() - TOLERANCE * one.max(other)
    };
    if FIGURES.iter().all(|figure| excess(&sides, *figure) <= 0.0) {
        return Ok(());
    }

    for seed in 1..SEEDS {
        for (runs, scenario) in sides.iter_mut().zip([scenario, other]) {
            runs.push(measure(&scenario.with(&format!("seed = {seed}")))?);
        }
    }
    for figure in FIGURES {
        let [one, other] = sides.each_ref().map(|runs| values(runs, figure));
        let noise = 2.0 * standard_deviation(&one).hypot(standard_deviation(&other)) / (SEEDS as f64).sqrt();
        prop_assert!(excess(&sides, figure) <= noise, "{figure} is {one:?}, but {other:?}");
    }
    Ok(())
}

fn agrees_with_a_careful_run(scenario: &Scenario, pairs: &Tally) -> TestCaseResult {
    let default = measure(scenario)?;
    let careful = scenario.with(&format!(
        "fidelity = 'quic'; phases.warm_up = '{}s'; phases.measure = '{}s'",
        2.0 * default.details.warm_up_seconds + 60.0,
        3.0 * default.conditions.measured_seconds.round()
    ));
    agree(scenario, default, &careful, pairs)
}

fn has_no_cliff(scenario: &Scenario, pairs: &Tally) -> TestCaseResult {
    let nodes = scenario.number("cluster.nodes").expect("a size");
    agree(scenario, measure(scenario)?, &scenario.with(&format!("cluster.nodes = {}", nodes + 1.0)), pairs)
}

fn check_sizes(name: &str, sizes: &'static [i64], law: fn(&Scenario, &Tally) -> TestCaseResult) {
    let pairs = Tally::new("pairs of scenarios");
    check(name, 3, with_sizes(sizes), |scenario| law(scenario, &pairs));
}

#[test]
fn the_default_agrees_with_a_careful_run() {
    check_sizes("careful", &[8, 14], agrees_with_a_careful_run);
}

#[test]
#[ignore = "slow: simulates the packets of hundreds of nodes for minutes"]
fn the_default_agrees_with_a_careful_run_of_a_large_cluster() {
    check_sizes("careful-large", &[60, 201, 240], agrees_with_a_careful_run);
}

/// Up to this size, every join causes a new choice of neighbors.
#[test]
fn one_more_node_changes_little() {
    check_sizes("cliffs", &[16], has_no_cliff);
}

/// Up to these sizes, packets are always affordable, nodes cache a connection to every member, the default backend has
/// real nodes, and every message is compressed.
#[test]
#[ignore = "slow: simulates up to a thousand nodes"]
fn one_more_node_changes_little_in_a_large_cluster() {
    check_sizes("cliffs-large", &[200, 257, 300, 1_000], has_no_cliff);
}
