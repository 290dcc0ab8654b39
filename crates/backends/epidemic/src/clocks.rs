use rand::Rng;
use rumormill_protocol::Random;
use rumormill_scenario::Calls;

use crate::{population::Population, targets::random_below};

/// Lets nodes call each other until the epidemic has ended.
pub(crate) fn run(calls: Calls, population: &mut Population<'_>, random: &mut Random) {
    match calls {
        Calls::Rounds => rounds(population, random),
        Calls::Poisson => poisson(population, random),
        Calls::Periodic => periodic(population, random),
    }
}

fn rounds(population: &mut Population<'_>, random: &mut Random) {
    let mut round = 0.0;
    while !population.is_over() {
        round += 1.0;
        population.call_all(random);
        population.end_all_cycles(random);
        population.advance(round);
    }
}

/// All clocks together form one Poisson process. Each event belongs to a random node.
fn poisson(population: &mut Population<'_>, random: &mut Random) {
    let nodes = population.nodes();
    let mut now = 0.0;
    while !population.is_over() {
        now += exponential(random) / f64::from(nodes);
        let node = random_below(nodes, random);
        tick(node, now, population, random);
    }
}

/// Nodes are numbered in the order of their phases. This does not change the statistics, because all random
/// choices treat nodes equally.
fn periodic(population: &mut Population<'_>, random: &mut Random) {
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

fn tick(node: u32, now: f64, population: &mut Population<'_>, random: &mut Random) {
    if !population.has_cause_to_call(node) {
        return;
    }
    population.call(node, random);
    population.end_cycle(node, random);
    population.advance(now);
}

/// Uniformly distributed phases between 0 and 1, in ascending order. They are the arrivals of a Poisson
/// process, scaled by the time of the next arrival.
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
    // Greater than 0 and at most 1, so that the logarithm exists.
    let chance = ((random.next_u64() >> 11) + 1) as f64 * UNIT;
    -chance.ln()
}
