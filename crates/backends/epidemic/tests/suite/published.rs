//! Compares the simulation with the tables of Demers et al., "Epidemic Algorithms for Replicated Database
//! Maintenance" (PODC 1987). They use 1,000 nodes and a fanout of 1, without a connection limit.

use rumormill_epidemic::{Epidemic, Trajectory};
use rumormill_scenario::{CallSchedule, Spread, StopRule};

const NODES: u32 = 1_000;

/// The paper doesn't state its number of repetitions, so we assume a small one to estimate its sampling
/// error.
const PAPER_REPETITIONS: f64 = 25.0;

const REPETITIONS: u64 = 1_000;

/// A table row: k, residue and traffic. Each value is paired with its rounding error.
type Row = (u32, [f64; 2], [f64; 2]);

#[test]
fn push_with_feedback_and_counter() {
    let rows = [
        (1, [0.18, 0.005], [1.7, 0.05]),
        (2, [0.037, 0.000_5], [3.3, 0.05]),
        (3, [0.011, 0.000_5], [4.5, 0.05]),
        (4, [0.003_6, 0.000_05], [5.6, 0.05]),
        (5, [0.001_2, 0.000_05], [6.7, 0.05]),
    ];
    rows.into_iter().for_each(|row| compare(Spread::Push, StopRule::FeedbackCounter, row));
}

#[test]
fn push_blind_with_coin() {
    let rows = [
        (1, [0.96, 0.005], [0.04, 0.005]),
        (2, [0.20, 0.005], [1.6, 0.05]),
        (3, [0.060, 0.000_5], [2.8, 0.05]),
        (4, [0.021, 0.000_5], [3.9, 0.05]),
        (5, [0.008, 0.000_5], [4.9, 0.05]),
    ];
    rows.into_iter().for_each(|row| compare(Spread::Push, StopRule::BlindCoin, row));
}

#[test]
fn pull_with_feedback_and_counter() {
    let rows = [
        (1, [3.1e-2, 0.05e-2], [2.7, 0.05]),
        (2, [5.8e-4, 0.05e-4], [4.5, 0.05]),
        (3, [4.0e-6, 0.05e-6], [6.1, 0.05]),
    ];
    rows.into_iter().for_each(|row| compare(Spread::Pull, StopRule::FeedbackCounter, row));
}

/// Until the last of a million nodes knows the rumor, nodes send 4.27 copies each on average. The standard
/// deviation between runs is 0.5.
#[test]
fn push_pull_costs_four_copies_at_a_million_nodes() {
    let spread = Spread::PushPull;
    let calls = CallSchedule::Rounds;
    let stop = StopRule::Never;
    let epidemic = Epidemic { nodes: 1_000_000, spread, fanout: 1, calls, stop, k: 1 };
    let copies = (0..6).map(|number| epidemic.repetition(1, number).copies_until_last as f64 / 1e6);
    let mean = copies.sum::<f64>() / 6.0;
    assert!((mean - 4.27).abs() < 4.0 * 0.5 / 6.0_f64.sqrt(), "{mean}");
}

/// In push, each copy goes to a random node, so all copies miss a given node with the probability e^−m, where
/// m is the number of copies per node.
#[test]
fn push_residue_follows_from_its_traffic() {
    let stops =
        [StopRule::FeedbackCounter, StopRule::FeedbackCoin, StopRule::BlindCounter, StopRule::BlindCoin];
    for (stop, k) in stops.into_iter().flat_map(|stop| [(stop, 2), (stop, 3)]) {
        let ratios: Vec<_> = trajectories(Spread::Push, stop, k, 200)
            .iter()
            .map(|trajectory| residue(trajectory) / (-traffic(trajectory)).exp())
            .collect();
        let (mean, sd) = moments(&ratios);

        // The formula is a limit for many nodes. With 1,000 nodes the error is some thousandths.
        assert!(
            (mean - 1.0).abs() < 4.0 * sd / 200.0_f64.sqrt() + 0.02,
            "{} {k}: {mean} times e^-m",
            stop.name()
        );
    }
}

fn compare(spread: Spread, stop: StopRule, (k, residues, traffics): Row) {
    let trajectories = trajectories(spread, stop, k, REPETITIONS);
    let name = format!("{} {} {k}", spread.name(), stop.name());
    assert_matches_paper(&format!("{name}, residue"), trajectories.iter().map(residue), residues);
    assert_matches_paper(&format!("{name}, traffic"), trajectories.iter().map(traffic), traffics);
}

fn assert_matches_paper(name: &str, values: impl Iterator<Item = f64>, [published, half_digit]: [f64; 2]) {
    let (mean, sd) = moments(&values.collect::<Vec<_>>());
    let error = sd * (1.0 / REPETITIONS as f64 + 1.0 / PAPER_REPETITIONS).sqrt();
    assert!((mean - published).abs() < half_digit + 4.0 * error, "{name}: {mean}, published {published}");
}

fn trajectories(spread: Spread, stop: StopRule, k: u32, repetitions: u64) -> Vec<Trajectory> {
    let epidemic = Epidemic { nodes: NODES, spread, fanout: 1, calls: CallSchedule::Rounds, stop, k };
    (0..repetitions).map(|number| epidemic.repetition(1, number)).collect()
}

fn residue(trajectory: &Trajectory) -> f64 {
    1.0 - f64::from(trajectory.informed_nodes) / f64::from(NODES)
}

fn traffic(trajectory: &Trajectory) -> f64 {
    trajectory.copies as f64 / f64::from(NODES)
}

/// Mean and standard deviation.
fn moments(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, variance.sqrt())
}
