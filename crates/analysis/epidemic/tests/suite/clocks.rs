//! Checks the asynchronous timing models against exact formulas and an independent simulation.

use std::{cmp::Reverse, collections::BinaryHeap};

use rand::{Rng, SeedableRng};
use rumormill_epidemic::{CallSchedule, Epidemic, Spread, StopRule, Trajectory};
use rumormill_protocol::Random;

fn trajectories(epidemic: Epidemic, repetitions: u64) -> Vec<Trajectory> {
    (0..repetitions).map(|number| epidemic.repetition(5, number)).collect()
}

/// The mean and its standard error.
fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt())
}

fn never(nodes: u32, spread: Spread, calls: CallSchedule) -> Epidemic {
    Epidemic { nodes, spread, fanout: 1, calls, stop: StopRule::Never, k: 1 }
}

#[test]
fn poisson_clocks_reach_all_nodes_at_the_predicted_time() {
    for (nodes, repetitions) in [(300, 3_000), (10_000, 50)] {
        for spread in [Spread::Push, Spread::Pull, Spread::PushPull] {
            let epidemic = never(nodes, spread, CallSchedule::Poisson);
            let trajectories = trajectories(epidemic, repetitions);
            let times: Vec<_> = trajectories.iter().map(|trajectory| trajectory.last_arrival).collect();
            let (mean, error) = mean(&times);
            let expected = epidemic.theory().rounds.expect("there is a formula for Poisson clocks").mean;
            assert!((mean - expected).abs() < 4.0 * error, "{epidemic:?}: {mean}, exactly {expected}");
        }
    }
}

#[test]
fn push_sends_as_many_copies_as_a_coupon_collector_draws() {
    for calls in [CallSchedule::Rounds, CallSchedule::Poisson, CallSchedule::Periodic] {
        let epidemic = never(300, Spread::Push, calls);
        let traffic: Vec<_> =
            trajectories(epidemic, 2_000).iter().map(|trajectory| trajectory.traffic).collect();
        let (mean, error) = mean(&traffic);
        let expected = epidemic.theory().traffic.expect("there is a formula for push").mean;
        assert!((mean - expected).abs() < 4.0 * error, "{calls:?}: {mean}, expected {expected}");
    }
}

#[test]
fn timers_with_random_phases_are_a_little_faster_than_poisson_clocks() {
    const NODES: u32 = 1_000;
    const REPETITIONS: u64 = 2_000;

    let trajectories = trajectories(never(NODES, Spread::Push, CallSchedule::Periodic), REPETITIONS);
    let times: Vec<_> = trajectories.iter().map(|trajectory| trajectory.last_arrival).collect();
    let mut random = Random::seed_from_u64(99);
    let others: Vec<_> = (0..REPETITIONS).map(|_| push_by_timers(NODES as usize, &mut random)).collect();

    let ((mean, error), (other, other_error)) = (mean(&times), mean(&others));
    assert!(
        (mean - other).abs() < 4.0 * error.hypot(other_error),
        "{mean}, but {other} in the other simulation"
    );
    // The exact value for Poisson clocks is 14.954.
    assert!(mean < 14.954 - 4.0 * error);
}

/// Simulates push with an event queue. Returns the time when the last node learns the rumor.
fn push_by_timers(nodes: usize, random: &mut Random) -> f64 {
    const PERIOD: u64 = 1 << 32;
    let phases: Vec<u64> = (0..nodes).map(|_| random.next_u64() % PERIOD).collect();
    let mut knows = vec![false; nodes];
    knows[0] = true;
    let mut queue = BinaryHeap::from([Reverse((phases[0], 0))]);
    let mut left = nodes - 1;

    while let Some(Reverse((now, node))) = queue.pop() {
        queue.push(Reverse((now + PERIOD, node)));
        let other = (node + 1 + (random.next_u64() % (nodes as u64 - 1)) as usize) % nodes;
        if knows[other] {
            continue;
        }

        knows[other] = true;
        left -= 1;
        if left == 0 {
            return now as f64 / PERIOD as f64;
        }

        let this_period = now - now % PERIOD + phases[other];
        queue.push(Reverse((if this_period > now { this_period } else { this_period + PERIOD }, other)));
    }
    unreachable!("nodes never stop calling");
}

#[test]
#[ignore = "slow: needs many large epidemics"]
fn feedback_with_a_coin_leaves_the_residue_of_the_differential_equation() {
    for k in [1, 2, 3] {
        let epidemic =
            Epidemic { stop: StopRule::FeedbackCoin, k, ..never(4_000, Spread::Push, CallSchedule::Poisson) };
        let residues: Vec<_> =
            trajectories(epidemic, 300).iter().map(|trajectory| trajectory.residue).collect();
        let (mean, error) = mean(&residues);
        let limit = epidemic.theory().residue.expect("there is a formula for feedback with a coin").mean;
        assert!((mean - limit).abs() < 4.0 * error, "k = {k}: {mean}, but the limit is {limit}");
    }
}

#[test]
fn a_repetition_depends_only_on_seed_and_number() {
    for calls in [CallSchedule::Rounds, CallSchedule::Poisson, CallSchedule::Periodic] {
        let epidemic = never(500, Spread::PushPull, calls);
        assert_eq!(epidemic.repetition(1, 7), epidemic.repetition(1, 7));
        assert_ne!(epidemic.repetition(1, 7).traffic, epidemic.repetition(1, 8).traffic);
        assert_ne!(epidemic.repetition(1, 7).traffic, epidemic.repetition(2, 7).traffic);
    }
}
