//! Decides whether an attempt breaks an invariant more often than chance explains.

use rumormill_metrics::statistics::fisher;

use crate::{
    case::TestCase,
    runner::{Halt, Seeds, TrialRunner},
};

/// The number of seeds behind each statement.
pub(crate) const SEEDS: u64 = 20;

/// The number of seeds that are enough for an attempt that nearly always breaks an invariant.
pub(crate) const FEW_SEEDS: u64 = 5;

/// The number of seeds for an attempt that rarely breaks an invariant.
pub(crate) const MANY_SEEDS: u64 = 100;

/// An attempt is the cause of a broken invariant if the p-value is below this level.
pub(crate) const SIGNIFICANCE_LEVEL: f64 = 0.05;

/// Above this p-value, more runs are unlikely to prove that the attempt is the cause. Two hits in 20 runs stay below
/// it, because a fault that breaks a quarter of all runs often has no more hits.
const FUTILITY_P_VALUE: f64 = 0.5;

/// An attempt that breaks a smaller share of its runs is hard to repeat and to explain.
const RARE_FRACTION: f64 = 1.0 / 8.0;

/// How many runs a test may take.
#[derive(Clone, Copy)]
pub(crate) enum Effort {
    /// Most attempts that break nothing end after a few runs.
    Usual,
    /// The test does not end after a few runs, because a rate of a quarter often has no hit in them.
    Patient,
    /// The test has [`MANY_SEEDS`] runs.
    Thorough,
}

/// How often runs broke an invariant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ViolationRate {
    /// The number of runs that broke it.
    pub(crate) hits: u64,
    /// The number of all runs.
    pub(crate) runs: u64,
}

impl ViolationRate {
    pub(crate) const fn add(&mut self, other: Self) {
        self.hits += other.hits;
        self.runs += other.runs;
    }

    /// The probability that chance explains the difference between two rates (Fisher's exact test).
    pub(crate) fn fisher(self, other: Self) -> f64 {
        fisher((self.hits, self.runs), (other.hits, other.runs))
    }
}

/// Counts runs. Each item says whether its run broke the invariant.
impl FromIterator<bool> for ViolationRate {
    fn from_iter<I: IntoIterator<Item = bool>>(runs: I) -> Self {
        let mut rate = Self::default();
        for is_violated in runs {
            rate.add(Self { hits: u64::from(is_violated), runs: 1 });
        }
        rate
    }
}

impl TrialRunner<'_> {
    /// Whether an attempt breaks an invariant in significantly more runs than its baseline does, and again with new seeds.
    pub(crate) fn proves(&mut self, case: &TestCase, invariant: usize, effort: Effort) -> Result<bool, Halt> {
        let counts: &[u64] = match effort {
            Effort::Usual => &[FEW_SEEDS, SEEDS, 3 * SEEDS],
            Effort::Patient => &[SEEDS, 3 * SEEDS],
            Effort::Thorough => &[MANY_SEEDS],
        };
        Ok(self.confirms(case, invariant, Seeds::Search, counts)?
            && self.confirms(case, invariant, Seeds::Check, counts)?)
    }

    /// Tests an attempt with one of these numbers of runs after the other, until it is clear whether it breaks an invariant.
    pub(crate) fn confirms(
        &mut self,
        case: &TestCase,
        invariant: usize,
        seeds: Seeds,
        counts: &[u64],
    ) -> Result<bool, Halt> {
        for &count in counts {
            self.test(std::slice::from_ref(case), seeds, count)?;
            let rate = self.hits(case, invariant, seeds);
            // Other seeds have chosen the attempt, so a few runs without a hit do not refute it.
            let is_chosen = seeds == Seeds::Check && count < SEEDS;
            if rate.hits == 0 && !is_chosen {
                return Ok(false);
            }
            let baseline = match case.baseline() {
                Some(baseline) => {
                    self.test(std::slice::from_ref(&baseline), seeds, count)?;
                    self.hits(&baseline, invariant, seeds)
                }
                // A cluster without faults should never break.
                None => ViolationRate { hits: 0, runs: rate.runs },
            };
            let is_more = rate.hits * baseline.runs > baseline.hits * rate.runs;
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

    /// Whether a smaller attempt breaks an invariant often enough to replace a find. Below [`RARE_FRACTION`], it needs
    /// at least half the rate of the find.
    pub(crate) fn can_replace(&self, smaller: &TestCase, finding: &TestCase, invariant: usize) -> bool {
        let fraction = |case| {
            let mut rate = self.hits(case, invariant, Seeds::Search);
            rate.add(self.hits(case, invariant, Seeds::Check));
            rate.hits as f64 / rate.runs.max(1) as f64
        };
        fraction(smaller) >= RARE_FRACTION.min(fraction(finding) / 2.0)
    }

    /// Runs an attempt with seeds that decide nothing. If none of them breaks the invariant, it takes more.
    pub(crate) fn measure_rate(&mut self, case: &TestCase, invariant: usize) -> Result<(), Halt> {
        let cases = std::slice::from_ref(case);
        self.test(cases, Seeds::Rate, SEEDS)?;
        if self.hits(case, invariant, Seeds::Rate).hits == 0 {
            self.test(cases, Seeds::Rate, MANY_SEEDS)?;
        }
        Ok(())
    }
}
