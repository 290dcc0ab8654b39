//! Analytical predictions from the literature.

use rumormill_scenario::{CallSchedule, Spread, StopRule};

use crate::{Epidemic, MILESTONES_PERCENT, trajectory::fraction};

/// The values that the literature predicts for an epidemic, if there are any.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Theory {
    /// Mean time until each of [`MILESTONES_PERCENT`] knows the rumor.
    pub reached: [Option<f64>; MILESTONES_PERCENT.len()],
    /// Formula of these times. N is the number of nodes.
    pub reached_formula: Option<&'static str>,
    /// Fraction of nodes that never learn the rumor.
    pub residue: Option<f64>,
    /// Formula of this fraction. k is the parameter of the stop rule.
    pub residue_formula: Option<&'static str>,
}

/// The smallest cluster for which the asymptotic formulas are accurate.
const LARGE_CLUSTER_NODES: u32 = 50;

impl Epidemic {
    /// Computes the predicted values.
    ///
    /// The formulas for synchronous rounds and for the residue are asymptotic. Round counts are omitted below
    /// 50 nodes or above a fanout of √N, where they are off by half a round or more. The formulas for Poisson
    /// clocks are exact.
    pub fn theory(&self) -> Theory {
        let mut theory = Theory::default();
        if self.stop == StopRule::Never {
            theory.residue = Some(0.0);
            theory.residue_formula = Some("none, because nodes never stop");
            self.predict_rounds(&mut theory);
        } else if self.spread == Spread::Push {
            self.predict_residue(&mut theory);
        }
        theory
    }

    fn predict_rounds(&self, theory: &mut Theory) {
        let is_asymptotic =
            self.nodes >= LARGE_CLUSTER_NODES && u64::from(self.fanout).pow(2) <= u64::from(self.nodes);
        if self.calls == CallSchedule::Rounds && !is_asymptotic {
            return;
        }

        let nodes = f64::from(self.nodes);
        let fanout = f64::from(self.fanout);
        let until_all = match (self.calls, self.spread) {
            (CallSchedule::Rounds, Spread::Push) => {
                theory.reached_formula = Some("log(fanout+1) N + ln N / fanout + 1");
                nodes.ln() / (fanout + 1.0).ln() + nodes.ln() / fanout + 1.0
            }
            (CallSchedule::Rounds, Spread::Pull) if self.fanout == 1 => {
                theory.reached_formula = Some("log2 N + log2 ln N + 1");
                nodes.log2() + nodes.ln().log2() + 1.0
            }
            (CallSchedule::Rounds, Spread::PushPull) if self.fanout == 1 => {
                theory.reached_formula = Some("log3 N + log2 ln N + 0.1");
                nodes.ln() / 3.0_f64.ln() + nodes.ln().log2() + 0.1
            }
            (CallSchedule::Poisson, spread) if self.fanout == 1 => {
                // A node is called as often as it calls, so using both directions doubles the speed.
                let (directions, formula) = match spread {
                    Spread::Push | Spread::Pull => (1.0, "sum of (N-1) / (i (N-i)) over i that know"),
                    Spread::PushPull => (2.0, "half the sum of (N-1) / (i (N-i)) over i that know"),
                };
                theory.reached_formula = Some(formula);
                let wanted = MILESTONES_PERCENT.map(|percent| fraction(self.nodes, percent));
                theory.reached = wanted.map(|wanted| Some(poisson(self.nodes, wanted) / directions));
                return;
            }
            _ => return,
        };

        theory.reached[MILESTONES_PERCENT.len() - 1] = Some(until_all);
    }

    fn predict_residue(&self, theory: &mut Theory) {
        let k = f64::from(self.k);
        let (exponent, formula) = match self.stop {
            StopRule::FeedbackCoin if self.fanout == 1 => {
                (k + 1.0, "s = e^(-(k+1) (1-s)), where nodes call one after the other")
            }
            StopRule::BlindCounter | StopRule::BlindCoin => {
                (k * f64::from(self.fanout), "s = e^(-k fanout (1-s))")
            }
            _ => return,
        };

        theory.residue_formula = Some(formula);
        theory.residue = Some(smallest_residue(exponent));
    }
}

/// The mean time until `wanted` nodes know the rumor. While i nodes know it, the next node learns it at the
/// rate i (N−i) / (N−1). The time until all know it is 2 (N−1)/N · H(N−1).
fn poisson(nodes: u32, wanted: u32) -> f64 {
    let all = f64::from(nodes);
    (1..wanted).map(f64::from).map(|informed| (all - 1.0) / (informed * (all - informed))).sum()
}

/// The smallest solution of s = e^(−c (1−s)) between 0 and 1. It is below 1 only for c > 1.
fn smallest_residue(c: f64) -> f64 {
    /// Maximum number of iterations. They converge slowly if c is close to 1. The remaining error is far
    /// below the differences between runs.
    const STEPS_MAX: usize = 100_000;
    const TOLERANCE: f64 = 1e-15;

    if c <= 1.0 {
        return 1.0;
    }

    let mut residue = 0.0;
    for _ in 0..STEPS_MAX {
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
            let predicted = epidemic(nodes, spread, CallSchedule::Rounds, StopRule::Never, 1).reached[3];
            assert!(
                predicted.is_some_and(|predicted| (predicted - mean).abs() < 0.2),
                "{spread} {nodes}: {predicted:?}, exactly {mean}"
            );
        }
    }

    #[test]
    fn asymptotic_formulas_are_omitted_for_small_clusters() {
        let predicted = |nodes, fanout| {
            let spread = Spread::Push;
            let calls = CallSchedule::Rounds;
            let stop = StopRule::Never;
            Epidemic { nodes, spread, fanout, calls, stop, k: 1 }.theory().reached[3]
        };
        assert!(predicted(50, 7).is_some());
        assert!(predicted(1_000_000, 1_000).is_some());
        assert_eq!([predicted(49, 1), predicted(50, 8), predicted(1_000, 999)], [None; 3]);
    }

    #[test]
    fn poisson_clocks_have_the_closed_form() {
        let theory = epidemic(10_000, Spread::Push, CallSchedule::Poisson, StopRule::Never, 1);
        assert!(theory.reached[3].is_some_and(|mean| (mean - 19.573).abs() < 0.0005));
        let both = epidemic(10_000, Spread::PushPull, CallSchedule::Poisson, StopRule::Never, 1);
        for (push, both) in theory.reached.iter().zip(both.reached) {
            assert_eq!(push.map(|rounds| rounds / 2.0), both);
        }
    }

    #[test]
    fn residue_is_20_percent_for_k_1_and_6_percent_for_k_2() {
        for (k, residue) in [(1, 0.20), (2, 0.06)] {
            let theory = epidemic(1_000, Spread::Push, CallSchedule::Rounds, StopRule::FeedbackCoin, k);
            assert!(theory.residue.is_some_and(|s| (s - residue).abs() < 0.005));
        }
    }
}
