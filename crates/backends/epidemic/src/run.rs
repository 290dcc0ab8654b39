//! Runs the repetitions of an epidemic on all cores, and computes their statistics.

use rumormill_harness::{Progress, environment, repeat};
use rumormill_metrics::{
    EpidemicResult, EpidemicRun, EpidemicTheory, Problem, Rounds, SCHEMA_VERSION, StandardErrors, mean,
};
use rumormill_scenario::{EpidemicSettings, Scenario, Spread, StopRule};

use crate::{Epidemic, Trajectory};

/// Runs all repetitions, or as many as finish before an interruption.
///
/// # Panics
/// If the scenario describes a cluster.
pub fn simulate(scenario: &Scenario, progress: &mut dyn Progress) -> EpidemicRun {
    let settings = scenario.epidemic.as_ref().expect("the scenario is an epidemic");
    let nodes = scenario.cluster.nodes as u32;
    let seed = scenario.run.seed;

    let epidemic = Epidemic::new(settings, nodes);
    let trajectories = repeat(settings.repetitions, progress, |number, interrupted| {
        epidemic.interruptible_repetition(seed, number, interrupted)
    });
    let is_interrupted = (trajectories.len() as u64) < settings.repetitions;

    EpidemicRun {
        schema_version: SCHEMA_VERSION,
        seed,
        scenario: scenario.name.clone(),
        scenario_toml: Scenario { thresholds: Vec::new(), ..scenario.clone() }.to_toml(),
        environment: environment(),
        verdict: is_interrupted.then_some(Problem::Interrupted).into_iter().collect(),
        nodes: u64::from(nodes),
        epidemic: report(settings, nodes, &trajectories),
    }
}

fn report(settings: &EpidemicSettings, nodes: u32, trajectories: &[Trajectory]) -> EpidemicResult {
    let EpidemicSettings { spread, fanout, calls, stop, k, .. } = *settings;
    let stops = stop != StopRule::Never;

    let (copies_per_node, copies_error) =
        mean_fraction(trajectories, nodes, |trajectory| trajectory.copies_until_last);
    let (traffic, traffic_error) = mean_fraction(trajectories, nodes, |trajectory| trajectory.copies);
    // Count the nodes instead of subtracting from 1, which would leave a rounding error.
    let (residue, residue_error) =
        mean_fraction(trajectories, nodes, |trajectory| u64::from(nodes - trajectory.informed_nodes));
    let complete: Vec<f64> =
        trajectories.iter().map(|trajectory| f64::from(trajectory.informed_nodes == nodes)).collect();
    let (complete, complete_error) = mean(&complete);

    let mut theory = theory(settings, nodes);
    theory.residue_predicted_from_traffic = (stops && spread == Spread::Push).then(|| (-traffic).exp());

    EpidemicResult {
        spread: spread.name().to_owned(),
        fanout: u64::from(fanout),
        calls: calls.name().to_owned(),
        stop: stop.name().to_owned(),
        k: stops.then_some(u64::from(k)),
        repetitions: trajectories.len() as u64,
        rounds_to_50: rounds(trajectories, |trajectory| trajectory.reached[0]),
        rounds_to_90: rounds(trajectories, |trajectory| trajectory.reached[1]),
        rounds_to_99: rounds(trajectories, |trajectory| trajectory.reached[2]),
        rounds_to_100: rounds(trajectories, |trajectory| trajectory.reached[3]),
        rounds_to_last: rounds(trajectories, |trajectory| {
            (trajectory.informed_nodes > 1).then_some(trajectory.last_arrival)
        }),
        rounds_to_learn: rounds(trajectories, |trajectory| {
            (trajectory.informed_nodes > 1).then_some(trajectory.mean_arrival)
        }),
        known_by_round: known_by_round(nodes, trajectories),
        copies_per_node,
        residue,
        traffic,
        fully_informed_fraction: Some(complete),
        standard_errors: StandardErrors {
            copies_per_node: copies_error,
            residue: residue_error,
            traffic: traffic_error,
            fully_informed_fraction: complete_error,
        },
        theory,
    }
}

/// Returns the mean of `count` divided by `nodes`, and its standard error.
fn mean_fraction(trajectories: &[Trajectory], nodes: u32, count: impl Fn(&Trajectory) -> u64) -> (f64, f64) {
    mean(
        &trajectories
            .iter()
            .map(|trajectory| count(trajectory) as f64 / f64::from(nodes))
            .collect::<Vec<_>>(),
    )
}

fn rounds(trajectories: &[Trajectory], time: fn(&Trajectory) -> Option<f64>) -> Rounds {
    Rounds::over(trajectories.iter().filter_map(time).collect())
}

/// The mean fraction of informed nodes by round. A repetition that has ended keeps its last value.
fn known_by_round(nodes: u32, trajectories: &[Trajectory]) -> Vec<f64> {
    let rounds = trajectories.iter().map(|trajectory| trajectory.by_round.len()).max().unwrap_or(0);
    let mut known = vec![0.0; rounds];
    for trajectory in trajectories {
        for (round, known) in known.iter_mut().enumerate() {
            *known += f64::from(*trajectory.by_round.get(round).unwrap_or(&trajectory.informed_nodes));
        }
    }

    let all = f64::from(nodes) * trajectories.len() as f64;
    known.into_iter().map(|known| known / all).collect()
}

fn theory(settings: &EpidemicSettings, nodes: u32) -> EpidemicTheory {
    let theory = Epidemic::new(settings, nodes).theory();
    EpidemicTheory {
        rounds_to_50: theory.reached[0],
        rounds_to_90: theory.reached[1],
        rounds_to_99: theory.reached[2],
        rounds_to_100: theory.reached[3],
        rounds_formula: theory.reached_formula.map(str::to_owned),
        residue: theory.residue,
        residue_formula: theory.residue_formula.map(str::to_owned),
        residue_predicted_from_traffic: None,
    }
}
