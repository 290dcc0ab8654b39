//! Timing models that decide when nodes call each other.

use rand::Rng;
use rumormill_protocol::Random;

use crate::{CallSchedule, population::Population, targets::random_below};

/// Lets nodes call each other until the epidemic has ended.
pub(crate) fn run(calls: CallSchedule, population: &mut Population, random: &mut Random) {
    match calls {
        CallSchedule::Rounds => rounds(population, random),
        CallSchedule::Poisson => poisson(population, random),
        CallSchedule::Periodic => periodic(population, random),
    }
}

fn rounds(population: &mut Population, random: &mut Random) {
    let mut round = 0.0;
    while !population.is_over() {
        round += 1.0;
        population.call_all(random);
        population.end_all_cycles(random);
        population.advance(round);
    }
}

/// Independent Poisson clocks superpose into one Poisson process whose events go to uniformly random nodes.
fn poisson(population: &mut Population, random: &mut Random) {
    let nodes = population.nodes();
    let mut now = 0.0;
    while !population.is_over() {
        now += exponential(random) / f64::from(nodes);
        let node = random_below(nodes, random);
        tick(node, now, population, random);
    }
}

/// Nodes tick in ID order. Since they are interchangeable, sorting their phases doesn't bias the result.
fn periodic(population: &mut Population, random: &mut Random) {
    let phases = phases(population.nodes(), random);
    let mut period = 0.0;
    while !population.is_over() {
        for (node, phase) in (0..).zip(&phases) {
            tick(node, period + phase, population, random);
            if population.is_over() {
                return;
            }
        }
        period += 1.0;
    }
}

fn tick(node: u32, now: f64, population: &mut Population, random: &mut Random) {
    if !population.should_call(node) {
        return;
    }
    population.call(node, random);
    population.end_cycle(node, random);
    population.advance(now);
}

/// Draws sorted uniform phases in 0..1 without sorting, by normalizing the arrival times of a Poisson
/// process.
fn phases(nodes: u32, random: &mut Random) -> Vec<f64> {
    let mut sum = 0.0;
    let mut phases: Vec<f64> = (0..nodes)
        .map(|_| {
            sum += exponential(random);
            sum
        })
        .collect();

    sum += exponential(random);
    for phase in &mut phases {
        *phase /= sum;
    }
    phases
}

/// The time until the next event of a Poisson process with rate 1.
fn exponential(random: &mut Random) -> f64 {
    const UNIT: f64 = 1.0 / (1u64 << 53) as f64;
    // Draw from (0, 1] to keep the logarithm finite.
    let uniform = ((random.next_u64() >> 11) + 1) as f64 * UNIT;
    -uniform.ln()
}
