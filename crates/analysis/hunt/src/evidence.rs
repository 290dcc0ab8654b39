//! Tests whether a case violates an invariant significantly more often than its baseline.

use statrs::function::factorial::ln_binomial;

use crate::{
    case::TestCase,
    runner::{RunPurpose, StopReason, TrialRunner},
};

/// The standard sample size, also used for reported rates.
pub(crate) const SEEDS: u64 = 20;

/// A sample size that suffices for a case that nearly always fails.
pub(crate) const FEW_SEEDS: u64 = 5;

/// The sample size for a case that rarely fails.
pub(crate) const MANY_SEEDS: u64 = 100;

/// A case is accepted as the cause of a violation if the p-value is below this level.
pub(crate) const SIGNIFICANCE_LEVEL: f64 = 0.05;

/// Above this p-value, more runs are unlikely to reach significance. Two violations in 20 runs stay below it,
/// because a fault with a true rate of 25% often shows no more than that.
const FUTILITY_P_VALUE: f64 = 0.5;

/// A case that fails in a smaller fraction of runs is hard to reproduce and explain.
const RARE_FRACTION: f64 = 1.0 / 8.0;

/// How many runs a test may take.
#[derive(Clone, Copy)]
pub(crate) enum SamplingEffort {
    /// Gives up if the first [`FEW_SEEDS`] runs show no violation.
    Quick,
    /// Starts with [`SEEDS`] runs, because a smaller sample often misses a 25% violation rate.
    Standard,
    /// Always uses [`MANY_SEEDS`] runs.
    Thorough,
}

/// How many runs violated an invariant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ViolationRate {
    pub(crate) violations: u64,
    pub(crate) runs: u64,
}

impl ViolationRate {
    pub(crate) const fn add(&mut self, other: Self) {
        self.violations += other.violations;
        self.runs += other.runs;
    }

    /// The p-value for the difference between two rates (Fisher's exact test).
    pub(crate) fn fisher(self, other: Self) -> f64 {
        fisher((self.violations, self.runs), (other.violations, other.runs))
    }
}

/// Tallies runs, where `true` marks a violation.
impl FromIterator<bool> for ViolationRate {
    fn from_iter<I: IntoIterator<Item = bool>>(runs: I) -> Self {
        let mut rate = Self::default();
        for is_violated in runs {
            rate.add(Self { violations: u64::from(is_violated), runs: 1 });
        }
        rate
    }
}

impl TrialRunner<'_> {
    /// How many of a case's runs for the given purpose violated an invariant.
    pub(crate) fn violation_rate(
        &self,
        case: &TestCase,
        invariant: usize,
        purpose: RunPurpose,
    ) -> ViolationRate {
        self.runs(case, purpose).map(|(_, run)| run.violated[invariant]).collect()
    }

    /// Whether a case violates an invariant significantly more often than its baseline, both with the search
    /// seeds and with fresh ones.
    pub(crate) fn is_proven_cause(
        &mut self,
        case: &TestCase,
        invariant: usize,
        effort: SamplingEffort,
    ) -> Result<bool, StopReason> {
        let counts: &[u64] = match effort {
            SamplingEffort::Quick => &[FEW_SEEDS, SEEDS, 3 * SEEDS],
            SamplingEffort::Standard => &[SEEDS, 3 * SEEDS],
            SamplingEffort::Thorough => &[MANY_SEEDS],
        };
        Ok(self.fails_more_than_baseline(case, invariant, RunPurpose::Search, counts)?
            && self.fails_more_than_baseline(case, invariant, RunPurpose::Check, counts)?)
    }

    /// Runs a sequential test with the sample sizes in `counts`, stopping as soon as the outcome is clear.
    pub(crate) fn fails_more_than_baseline(
        &mut self,
        case: &TestCase,
        invariant: usize,
        purpose: RunPurpose,
        counts: &[u64],
    ) -> Result<bool, StopReason> {
        for &count in counts {
            self.test(std::slice::from_ref(case), purpose, count)?;
            let rate = self.violation_rate(case, invariant, purpose);

            // The case has already failed with other seeds, so a few clean runs don't refute it.
            let is_preselected = purpose == RunPurpose::Check && count < SEEDS;
            if rate.violations == 0 && !is_preselected {
                return Ok(false);
            }

            let baseline = match case.baseline() {
                Some(baseline) => {
                    self.test(std::slice::from_ref(&baseline), purpose, count)?;
                    self.violation_rate(&baseline, invariant, purpose)
                }
                // A fault-free cluster should have no violations.
                None => ViolationRate { violations: 0, runs: rate.runs },
            };

            let is_more = rate.violations * baseline.runs > baseline.violations * rate.runs;
            let p_value = if is_more { rate.fisher(baseline) } else { 1.0 };
            if p_value < SIGNIFICANCE_LEVEL {
                return Ok(true);
            }
            if count >= SEEDS && p_value > FUTILITY_P_VALUE {
                break;
            }
        }
        Ok(false)
    }

    /// Whether a smaller case fails often enough to replace a finding. Below [`RARE_FRACTION`], it needs at
    /// least half the finding's rate.
    pub(crate) fn can_replace(&self, smaller: &TestCase, finding: &TestCase, invariant: usize) -> bool {
        let fraction = |case| {
            let mut rate = self.violation_rate(case, invariant, RunPurpose::Search);
            rate.add(self.violation_rate(case, invariant, RunPurpose::Check));
            rate.violations as f64 / rate.runs.max(1) as f64
        };
        fraction(smaller) >= RARE_FRACTION.min(fraction(finding) / 2.0)
    }

    /// Measures an unbiased violation rate with seeds that played no part in the search, using a larger
    /// sample if the first has no violation.
    pub(crate) fn measure_rate(&mut self, case: &TestCase, invariant: usize) -> Result<(), StopReason> {
        let cases = std::slice::from_ref(case);
        self.test(cases, RunPurpose::Rate, SEEDS)?;
        if self.violation_rate(case, invariant, RunPurpose::Rate).violations == 0 {
            self.test(cases, RunPurpose::Rate, MANY_SEEDS)?;
        }
        Ok(())
    }
}

/// The two-sided p-value of Fisher's exact test, computed as twice the smaller tail. Each argument is
/// `(successes, trials)`.
pub(crate) fn fisher(first: (u64, u64), second: (u64, u64)) -> f64 {
    let (a, m) = first;
    let (b, n) = second;
    let a = a.min(m);
    let b = b.min(n);

    let hits = a + b;
    let all = ln_binomial(m + n, hits);
    let probability = |k: u64| (ln_binomial(m, k) + ln_binomial(n, hits - k) - all).exp();

    let hits_min = hits.saturating_sub(n);
    let hits_max = hits.min(m);
    let low: f64 = (hits_min..=a).map(probability).sum();
    let high: f64 = (a..=hits_max).map(probability).sum();
    (2.0 * low.min(high)).min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn p_values_match_fishers_tea_tasting_example() {
        // The Design of Experiments (1935): the probability of at least 3 right of 4 is 17/70.
        assert!((fisher((3, 4), (1, 4)) - 34.0 / 70.0).abs() < 1e-9);
        assert!((fisher((4, 4), (0, 4)) - 2.0 / 70.0).abs() < 1e-9);
        assert_eq!(fisher((0, 10), (0, 10)), 1.0);
    }

    #[test]
    fn large_samples_approach_the_binomial_distribution() {
        // With probability 2⁻¹⁰, one side has all 10 hits. The other side has the same probability.
        let p = fisher((0, 1_000_000), (10, 1_000_000));
        assert!((p - 2.0 / 1024.0).abs() < 2e-5, "{p}");
    }
}
