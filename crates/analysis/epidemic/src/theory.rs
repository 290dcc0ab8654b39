//! Analytical predictions from the literature.

use crate::{CallSchedule, Epidemic, Spread, StopRule};

/// The means that the literature predicts for an epidemic, where it has a formula.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Theory {
    /// Time until all nodes know the rumor.
    pub rounds: Option<Prediction>,
    /// Fraction of nodes that never learn the rumor.
    pub residue: Option<Prediction>,
    /// Copies of the rumor sent per node.
    pub traffic: Option<Prediction>,
}

/// A predicted mean.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Prediction {
    /// The value.
    pub mean: f64,
    /// Its formula, in which N is the number of nodes and H is the harmonic number.
    pub formula: &'static str,
}

/// The smallest cluster for which the asymptotic formulas are accurate.
const LARGE_CLUSTER_NODES: u32 = 50;

impl Epidemic {
    /// Computes the predicted values.
    ///
    /// The rounds for Poisson clocks are exact. The other formulas are asymptotic, so they are omitted below 50
    /// nodes or above a fanout of √N, where they are off by half a round or more.
    pub fn theory(&self) -> Theory {
        if self.stop == StopRule::Never {
            return Theory { rounds: self.rounds(), residue: None, traffic: self.traffic_until_all() };
        }

        // Each push goes to a random node, so m copies per node all miss a given one with probability e^−m.
        let Some((exponent, formula)) = self.residue_equation() else { return Theory::default() };
        let residue = smallest_residue(exponent);
        Theory {
            rounds: None,
            residue: Some(Prediction { mean: residue, formula }),
            traffic: Some(Prediction { mean: exponent * (1.0 - residue), formula: "-ln s" }),
        }
    }

    fn is_asymptotic(&self) -> bool {
        self.nodes >= LARGE_CLUSTER_NODES && u64::from(self.fanout).pow(2) <= u64::from(self.nodes)
    }

    /// For synchronous rounds, see Doerr and Kostrygin (2017), "Randomized rumor spreading revisited". The
    /// additive constants come from the exact Markov chain.
    fn rounds(&self) -> Option<Prediction> {
        if self.calls == CallSchedule::Rounds && !self.is_asymptotic() {
            return None;
        }

        let nodes = f64::from(self.nodes);
        let fanout = f64::from(self.fanout);
        let (mean, formula) = match (self.calls, self.spread, self.fanout) {
            (CallSchedule::Rounds, Spread::Push, _) => {
                (nodes.log(fanout + 1.0) + nodes.ln() / fanout + 1.0, "log(fanout+1) N + ln N / fanout + 1")
            }
            (CallSchedule::Rounds, Spread::Pull, 1) => {
                (nodes.log2() + nodes.ln().log2() + 1.0, "log2 N + log2 ln N + 1")
            }
            (CallSchedule::Rounds, Spread::PushPull, 1) => {
                (nodes.log(3.0) + nodes.ln().log2() + 0.1, "log3 N + log2 ln N + 0.1")
            }
            // While i nodes know the rumor, the next one learns it at the rate i (N−i) / (N−1) per direction.
            (CallSchedule::Poisson, Spread::PushPull, 1) => (self.coupons_per_node(), "H(N-1) (N-1) / N"),
            (CallSchedule::Poisson, _, 1) => (2.0 * self.coupons_per_node(), "2 H(N-1) (N-1) / N"),
            _ => return None,
        };
        Some(Prediction { mean, formula })
    }

    /// Pushing until everyone knows is the coupon collector's problem. The last synchronous round is completed,
    /// which adds half a round of calls as long as a round is short compared with the spread of that time.
    fn traffic_until_all(&self) -> Option<Prediction> {
        if self.spread != Spread::Push || self.fanout > 1 || !self.is_asymptotic() {
            return None;
        }

        let mean = self.coupons_per_node();
        Some(match self.calls {
            CallSchedule::Rounds => Prediction { mean: mean + 0.5, formula: "H(N-1) (N-1) / N + 0.5" },
            CallSchedule::Poisson | CallSchedule::Periodic => {
                Prediction { mean, formula: "H(N-1) (N-1) / N" }
            }
        })
    }

    /// The mean number of random calls that it takes to reach each of N−1 nodes, divided by N.
    fn coupons_per_node(&self) -> f64 {
        let harmonic: f64 = (1..self.nodes).map(|term| 1.0 / f64::from(term)).sum();
        harmonic * f64::from(self.nodes - 1) / f64::from(self.nodes)
    }

    /// The constant c of s = e^(−c (1−s)), and that equation (Demers et al. 1987, section 1.4).
    fn residue_equation(&self) -> Option<(f64, &'static str)> {
        if self.spread != Spread::Push || !self.is_asymptotic() {
            return None;
        }

        let k = f64::from(self.k);
        match self.stop {
            StopRule::FeedbackCoin if self.fanout == 1 => {
                Some((k + 1.0, "s = e^(-(k+1) (1-s)), if nodes call one after the other"))
            }
            StopRule::BlindCounter | StopRule::BlindCoin => {
                Some((k * f64::from(self.fanout), "s = e^(-k fanout (1-s))"))
            }
            _ => None,
        }
    }
}

/// The smallest solution of s = e^(−c (1−s)) between 0 and 1. It is below 1 only for c > 1.
fn smallest_residue(c: f64) -> f64 {
    /// Maximum number of iterations. They converge slowly if c is close to 1. The remaining error is far
    /// below the differences between runs.
    const MAX_STEPS: usize = 100_000;
    const TOLERANCE: f64 = 1e-15;

    if c <= 1.0 {
        return 1.0;
    }

    let mut residue = 0.0;
    for _ in 0..MAX_STEPS {
        let next = (-c * (1.0 - residue)).exp();
        if next - residue < TOLERANCE {
            break;
        }
        residue = next;
    }
    residue
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epidemic(nodes: u32, spread: Spread, calls: CallSchedule, stop: StopRule, k: u32) -> Theory {
        Epidemic { nodes, spread, fanout: 1, calls, stop, k }.theory()
    }

    #[test]
    fn formulas_for_rounds_are_close_to_the_exact_means() {
        for (spread, nodes, mean) in [
            (Spread::Push, 1_000, 18.03),
            (Spread::Push, 1_000_000, 34.89),
            (Spread::PushPull, 1_000, 9.16),
            (Spread::PushPull, 1_000_000, 16.31),
        ] {
            let predicted = epidemic(nodes, spread, CallSchedule::Rounds, StopRule::Never, 1).rounds;
            assert!(
                predicted.is_some_and(|predicted| (predicted.mean - mean).abs() < 0.2),
                "{spread:?} {nodes}: {predicted:?}, exactly {mean}"
            );
        }
    }

    #[test]
    fn asymptotic_formulas_are_omitted_for_small_clusters() {
        let predicted = |nodes, fanout| {
            let spread = Spread::Push;
            let calls = CallSchedule::Rounds;
            let stop = StopRule::Never;
            Epidemic { nodes, spread, fanout, calls, stop, k: 1 }.theory().rounds
        };
        assert!(predicted(50, 7).is_some());
        assert!(predicted(1_000_000, 1_000).is_some());
        assert_eq!([predicted(49, 1), predicted(50, 8), predicted(1_000, 999)], [None; 3]);
    }

    #[test]
    fn poisson_clocks_have_the_closed_form() {
        let theory = epidemic(10_000, Spread::Push, CallSchedule::Poisson, StopRule::Never, 1);
        assert!(theory.rounds.is_some_and(|rounds| (rounds.mean - 19.573).abs() < 0.0005));
    }

    #[test]
    fn residue_is_20_percent_for_k_1_and_6_percent_for_k_2() {
        for (k, residue) in [(1, 0.20), (2, 0.06)] {
            let theory = epidemic(1_000, Spread::Push, CallSchedule::Rounds, StopRule::FeedbackCoin, k);
            assert!(theory.residue.is_some_and(|s| (s.mean - residue).abs() < 0.005));
        }
    }
}
