//! Compares the simulation with published results. The tables are those of Demers et al., "Epidemic Algorithms
//! for Replicated Database Maintenance" (PODC 1987), with 1,000 nodes, a fanout of 1 and no connection limit.

use rumormill_epidemic::{CallSchedule, Epidemic, Spread, StopRule, Trajectory};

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

#[test]
#[ignore = "slow: repeats every row many times"]
fn the_last_arrival_matches_all_three_tables() {
    for (spread, stop, rounds_by_k) in [
        (Spread::Push, StopRule::FeedbackCounter, &[16.8, 16.9, 17.4, 17.5, 17.7][..]),
        (Spread::Push, StopRule::BlindCoin, &[38.0, 33.0, 32.0, 32.0, 32.0]),
        (Spread::Pull, StopRule::FeedbackCounter, &[17.63, 15.39, 14.0]),
    ] {
        assert_delays(spread, stop, rounds_by_k, |run| run.last_arrival);
    }
}

/// For push, the paper appears to count every copy that reaches a node in the round in which it first hears the
/// rumor, whereas we count each node once. An independent simulation matched all ten published means within 3%
/// by counting copies. Where counting nodes differs by more than 10%, we expect that simulation's value: for
/// all of table 1 (published: 11.0, 12.1, 12.5, 12.7, 12.8), and for k ≥ 3 in table 2 (15, 14.1, 13.8).
#[test]
#[ignore = "slow: repeats every row many times"]
fn the_mean_arrival_matches_all_three_tables_apart_from_duplicates() {
    for (spread, stop, rounds_by_k) in [
        (Spread::Push, StopRule::FeedbackCounter, &[9.8, 9.9, 10.0, 10.0, 10.0][..]),
        (Spread::Push, StopRule::BlindCoin, &[19.0, 17.0, 13.3, 12.4, 11.8]),
        (Spread::Pull, StopRule::FeedbackCounter, &[9.97, 10.07, 10.08]),
    ] {
        assert_delays(spread, stop, rounds_by_k, |run| run.mean_arrival);
    }
}

/// Kermarrec, Massoulié and Ganesh, "Probabilistic reliable dissemination in large-scale systems" (2003),
/// theorem 1: with a fanout of ln n + c, a message reaches all nodes with probability exp(−exp(−c)).
#[test]
#[ignore = "slow: needs 6,000 epidemics of 10,000 nodes"]
fn forwarding_once_reaches_everyone_with_a_double_exponential_probability() {
    for (fanout, published) in [(9, 0.291), (10, 0.635), (12, 0.940)] {
        let epidemic = Epidemic {
            nodes: 10_000,
            spread: Spread::Push,
            fanout,
            calls: CallSchedule::Rounds,
            stop: StopRule::BlindCounter,
            k: 1,
        };
        let complete = (0..2_000).filter(|&number| epidemic.repetition(1, number).residue == 0.0).count();
        assert_within_a_tenth(&format!("fanout {fanout}"), complete as f64 / 2_000.0, published);
    }
}

/// Pittel, "On spreading a rumor" (1987): push reaches all nodes in log₂ n + ln n + O(1) rounds.
#[test]
fn push_needs_logarithmically_many_rounds() {
    for (nodes, published) in [(1_000, 16.87), (10_000, 22.50), (100_000, 28.12)] {
        let epidemic = Epidemic {
            nodes,
            spread: Spread::Push,
            fanout: 1,
            calls: CallSchedule::Rounds,
            stop: StopRule::Never,
            k: 1,
        };
        let rounds: Vec<_> = (0..100).map(|number| epidemic.repetition(1, number).last_arrival).collect();
        assert_within_a_tenth(&format!("{nodes} nodes"), moments(&rounds).0, published);
    }
}

/// Until the last of a million nodes knows the rumor, nodes send 4.27 copies each on average. The standard
/// deviation between runs is 0.5.
#[test]
fn push_pull_costs_four_copies_at_a_million_nodes() {
    let spread = Spread::PushPull;
    let calls = CallSchedule::Rounds;
    let stop = StopRule::Never;
    let epidemic = Epidemic { nodes: 1_000_000, spread, fanout: 1, calls, stop, k: 1 };
    let copies = (0..6).map(|number| epidemic.repetition(1, number).traffic);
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
            .map(|trajectory| trajectory.residue / (-trajectory.traffic).exp())
            .collect();
        let (mean, sd) = moments(&ratios);

        // The formula is a limit for many nodes. With 1,000 nodes the error is some thousandths.
        assert!((mean - 1.0).abs() < 4.0 * sd / 200.0_f64.sqrt() + 0.02, "{stop:?} {k}: {mean} times e^-m");
    }
}

fn assert_delays(spread: Spread, stop: StopRule, rounds_by_k: &[f64], delay: fn(&Trajectory) -> f64) {
    for (k, &expected) in (1..).zip(rounds_by_k) {
        let delays: Vec<_> = trajectories(spread, stop, k, REPETITIONS).iter().map(delay).collect();
        assert_within_a_tenth(&format!("{spread:?} {stop:?} {k}"), moments(&delays).0, expected);
    }
}

fn assert_within_a_tenth(name: &str, measured: f64, expected: f64) {
    assert!((measured / expected - 1.0).abs() <= 0.1, "{name}: {measured}, expected {expected}");
}

fn compare(spread: Spread, stop: StopRule, (k, residues, traffics): Row) {
    let trajectories = trajectories(spread, stop, k, REPETITIONS);
    let name = format!("{spread:?} {stop:?} {k}");
    assert_matches_paper(&format!("{name}, residue"), trajectories.iter().map(|run| run.residue), residues);
    assert_matches_paper(&format!("{name}, traffic"), trajectories.iter().map(|run| run.traffic), traffics);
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

/// Mean and standard deviation.
fn moments(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, variance.sqrt())
}
