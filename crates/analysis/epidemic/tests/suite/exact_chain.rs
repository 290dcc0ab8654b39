//! Compares the simulation with exact probabilities. With synchronous rounds and without stopping, the number
//! of nodes that know the rumor is a Markov chain. Its transition probabilities come from hypergeometric and
//! binomial distributions.

use rumormill_epidemic::{CallSchedule, Epidemic, Spread, StopRule};

#[test]
#[ignore = "slow: needs many large epidemics"]
fn push_at_1_000_nodes() {
    let chain = Chain::new(1_000, Spread::Push, 1);
    assert!((chain.mean() - 18.038).abs() < 0.001);
    assert_eq!(chain.percentile(0.99), 22);
    chain.check(3_000);
}

#[test]
#[ignore = "slow: needs many large epidemics"]
fn push_pull_at_1_000_nodes() {
    let chain = Chain::new(1_000, Spread::PushPull, 1);
    assert!((chain.mean() - 9.151).abs() < 0.001);
    assert_eq!(chain.percentile(0.99), 10);
    chain.check(3_000);
}

#[test]
fn pull_at_1_000_nodes() {
    Chain::new(1_000, Spread::Pull, 1).check(3_000);
}

#[test]
#[ignore = "slow: needs 90,000 epidemics"]
fn every_fanout_at_150_nodes() {
    for spread in [Spread::Push, Spread::Pull, Spread::PushPull] {
        for fanout in 2..=4 {
            Chain::new(150, spread, fanout).check(10_000);
        }
    }
}

#[test]
fn the_smallest_cluster_and_the_largest_fanout() {
    for spread in [Spread::Push, Spread::Pull, Spread::PushPull] {
        Chain::new(2, spread, 1).check(100);
        Chain::new(40, spread, 39).check(100);
    }
    Chain::new(3, Spread::Push, 1).check(10_000);
}

#[test]
fn push_and_push_pull_at_10_000_nodes_have_the_published_means() {
    for (spread, mean, sd) in [(Spread::Push, 23.66, 1.35), (Spread::PushPull, 11.60, 0.54)] {
        let epidemic = Epidemic {
            nodes: 10_000,
            spread,
            fanout: 1,
            calls: CallSchedule::Rounds,
            stop: StopRule::Never,
            k: 1,
        };
        let tolerance = 0.005 + 4.0 * sd / 200.0_f64.sqrt();
        let times = (0..200).map(|number| epidemic.repetition(3, number).last_arrival);
        let measured = times.sum::<f64>() / 200.0;
        assert!((measured - mean).abs() < tolerance, "{spread:?}: {measured}, exactly {mean}");
    }
}

/// The distribution of the number of rounds until all nodes know the rumor.
struct Chain {
    epidemic: Epidemic,
    /// Indexed by round: the probability that the last node is informed in that round.
    rounds: Vec<f64>,
}

impl Chain {
    fn new(nodes: usize, spread: Spread, fanout: usize) -> Self {
        let steps: Vec<_> = (1..nodes).map(|informed| step(nodes, informed, spread, fanout)).collect();
        let mut informed = vec![0.0; nodes + 1];
        informed[1] = 1.0;
        let mut rounds = vec![0.0];

        while rounds.iter().sum::<f64>() < 1.0 - 1e-9 {
            let mut next = vec![0.0; nodes + 1];
            for (step, (count, probability)) in steps.iter().zip((1..).zip(&informed[1..nodes])) {
                // Tiny probabilities are skipped because they would take most of the time.
                if *probability < 1e-15 {
                    continue;
                }
                for (learned, chance) in step.iter().enumerate() {
                    next[count + learned] += probability * chance;
                }
            }
            rounds.push(next[nodes]);
            next[nodes] = 0.0;
            informed = next;
        }

        let nodes = nodes as u32;
        let fanout = fanout as u32;
        let epidemic =
            Epidemic { nodes, spread, fanout, calls: CallSchedule::Rounds, stop: StopRule::Never, k: 1 };
        Self { epidemic, rounds }
    }

    fn moment(&self, power: i32) -> f64 {
        self.rounds.iter().enumerate().map(|(rounds, chance)| (rounds as f64).powi(power) * chance).sum()
    }

    fn mean(&self) -> f64 {
        self.moment(1)
    }

    fn percentile(&self, fraction: f64) -> usize {
        let mut sum = 0.0;
        self.rounds
            .iter()
            .take_while(|chance| {
                sum += **chance;
                sum < fraction
            })
            .count()
    }

    /// Compares the simulation with the exact mean, and with the fraction of runs up to the 99th percentile.
    fn check(&self, repetitions: u64) {
        let epidemic = self.epidemic;
        let times: Vec<_> =
            (0..repetitions).map(|number| epidemic.repetition(11, number).last_arrival).collect();
        let repetitions = repetitions as f64;

        let mean = times.iter().sum::<f64>() / repetitions;
        let sd = (self.moment(2) - self.mean().powi(2)).max(0.0).sqrt();
        let expected = self.mean();
        assert!(
            (mean - expected).abs() <= 4.0 * sd / repetitions.sqrt() + 1e-6,
            "{epidemic:?}: {mean}, exactly {expected}"
        );

        let p99 = self.percentile(0.99);
        let within = self.rounds[..=p99].iter().sum::<f64>();
        let measured = times.iter().filter(|time| **time <= p99 as f64).count() as f64 / repetitions;
        let sd = (within * (1.0 - within)).max(0.0).sqrt();
        assert!(
            (measured - within).abs() <= 4.0 * sd / repetitions.sqrt() + 1e-6,
            "{epidemic:?}: {measured} up to {p99} rounds, but the exact fraction is {within}"
        );
    }
}

/// The probabilities for the number of nodes that learn the rumor in a round that begins with `informed`
/// nodes.
fn step(nodes: usize, informed: usize, spread: Spread, fanout: usize) -> Vec<f64> {
    let uninformed = nodes - informed;
    let pushed = match spread {
        Spread::Pull => vec![1.0],
        Spread::Push | Spread::PushPull => pushed(nodes, informed, fanout),
    };
    if spread == Spread::Push {
        return pushed;
    }

    // A node that received no push still pulls the rumor, unless it only calls uninformed nodes.
    let all_pulls_miss: f64 = (0..fanout)
        .map(|call| (uninformed as f64 - 1.0 - call as f64).max(0.0) / (nodes - 1 - call) as f64)
        .product();
    let mut learned = vec![0.0; uninformed + 1];
    for (pushed, chance) in pushed.iter().enumerate() {
        for (pulled, fraction) in binomial(uninformed - pushed, 1.0 - all_pulls_miss).into_iter().enumerate()
        {
            learned[pushed + pulled] += chance * fraction;
        }
    }
    learned
}

/// The probabilities for the number of nodes that learn the rumor from callers that know it. The callers are
/// processed sequentially.
fn pushed(nodes: usize, informed: usize, fanout: usize) -> Vec<f64> {
    let uninformed = nodes - informed;
    let mut pushed = vec![1.0];
    for _ in 0..informed {
        let mut next = vec![0.0; (pushed.len() + fanout).min(uninformed + 1)];
        for (before, chance) in pushed.iter().enumerate().filter(|(_, chance)| **chance > 1e-18) {
            let left = uninformed - before;
            for new in 0..=fanout.min(left) {
                next[before + new] += chance * hypergeometric(nodes - 1, left, fanout, new);
            }
        }
        pushed = next;
    }
    pushed
}

/// The probability of `hits` marked nodes among `drawn` different ones. There are `all` nodes, and `marked`
/// of them are marked.
fn hypergeometric(all: usize, marked: usize, drawn: usize, hits: usize) -> f64 {
    if drawn - hits > all - marked {
        return 0.0;
    }
    choose(marked, hits) * choose(all - marked, drawn - hits) / choose(all, drawn)
}

fn choose(from: usize, count: usize) -> f64 {
    (0..count).map(|at| (from - at) as f64 / (at + 1) as f64).product()
}

fn binomial(trials: usize, probability: f64) -> Vec<f64> {
    if probability >= 1.0 {
        return (0..=trials).map(|hits| f64::from(u8::from(hits == trials))).collect();
    }

    // Starts at the most likely value and normalizes at the end because the values at both ends may be too
    // small for a floating-point number.
    let odds = probability / (1.0 - probability);
    let mode = (((trials + 1) as f64 * probability) as usize).min(trials);
    let mut terms = vec![0.0; trials + 1];
    terms[mode] = 1.0;
    for hits in mode..trials {
        terms[hits + 1] = terms[hits] * odds * (trials - hits) as f64 / (hits + 1) as f64;
    }
    for hits in (0..mode).rev() {
        terms[hits] = terms[hits + 1] / odds * (hits + 1) as f64 / (trials - hits) as f64;
    }

    let sum: f64 = terms.iter().sum();
    terms.into_iter().map(|term| term / sum).collect()
}
