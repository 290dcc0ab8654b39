//! A t test that also uses the error estimates of single runs.

use rumormill_metrics::statistics::{student_quantile, student_tail};

/// The two-sided tail probability of a 95 % confidence interval.
const NOISE_LEVEL: f64 = 0.05;

/// The standard deviation of one run. It combines the error estimates of the runs with the differences
/// between repetitions.
///
/// The variance is a weighted mean of both, as in the moderated t test of Smyth (2004, Statistical
/// Applications in Genetics and Molecular Biology 3:3, section 3). The runs' own estimate is the prior. So
/// single runs can be compared, and repetitions gradually replace the prior.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Moderated {
    /// The standard deviation of one run.
    deviation: f64,
    /// The degrees of freedom of `deviation`.
    freedom: f64,
    first_runs: usize,
    second_runs: usize,
}

impl Moderated {
    /// Estimates how much one metric varies by chance, from its values in the runs of both sides. `own` is the
    /// variance that each single run estimated, with its degrees of freedom. `None` if there is neither such an
    /// estimate nor a repetition.
    pub(crate) fn new(sides: [&[f64]; 2], own: Option<(f64, f64)>) -> Option<Self> {
        let between: f64 = sides.iter().map(|side| squares(side)).sum();
        let between_freedom: usize = sides.iter().map(|side| side.len().saturating_sub(1)).sum();
        let (own_variance, own_freedom) = own.unwrap_or((0.0, 0.0));
        let freedom = own_freedom + between_freedom as f64;
        let empty = sides.iter().any(|side| side.is_empty());
        (freedom > 0.0 && !empty).then(|| Self {
            deviation: ((own_freedom * own_variance + between) / freedom).sqrt(),
            freedom,
            first_runs: sides[0].len(),
            second_runs: sides[1].len(),
        })
    }

    /// Like [`new`](Self::new), for runs of which each has a counterpart with the same writes and faults. Only the
    /// differences between the counterparts count, so `deviation` excludes what both have in common. `None` with
    /// fewer than two pairs.
    pub(crate) fn from_pairs(first: &[f64], second: &[f64]) -> Option<Self> {
        let differences: Vec<f64> = first.iter().zip(second).map(|(first, second)| second - first).collect();
        let pairs = differences.len();
        (pairs > 1).then(|| {
            let freedom = (pairs - 1) as f64;
            Self {
                deviation: (squares(&differences) / freedom / 2.0).sqrt(),
                freedom,
                first_runs: pairs,
                second_runs: pairs,
            }
        })
    }

    /// The standard error of the difference between the means of both sides.
    fn error(&self) -> f64 {
        self.deviation * (1.0 / self.first_runs as f64 + 1.0 / self.second_runs as f64).sqrt()
    }

    /// The p-value of a difference between the means.
    pub(crate) fn tail(&self, difference: f64) -> f64 {
        if difference == 0.0 { 1.0 } else { student_tail(difference / self.error(), self.freedom) }
    }

    /// The difference between the means that equal programs stay below in 95 of 100 comparisons.
    pub(crate) fn noise(&self) -> f64 {
        student_quantile(NOISE_LEVEL, self.freedom) * self.error()
    }
}

/// The sum of the squared differences from the mean.
fn squares(values: &[f64]) -> f64 {
    let mean = values.iter().sum::<f64>() / values.len().max(1) as f64;
    values.iter().map(|value| (value - mean).powi(2)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Student's own data ("The probable error of a mean", Biometrika 1908): additional hours of sleep with
    /// two drugs. R's `t.test(var.equal = TRUE)` gives t = −1.8608 and p = 0.0792 for 18 degrees of freedom.
    #[test]
    fn without_own_estimates_it_is_the_two_sample_t_test() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];
        let moderated = Moderated::new([&first, &second], None).expect("enough runs");
        let difference = (second.iter().sum::<f64>() - first.iter().sum::<f64>()) / 10.0;
        assert!((difference / moderated.error() - 1.8608).abs() < 1e-4);
        assert!((moderated.tail(difference) - 0.07919).abs() < 1e-5);
    }

    /// Student gave both drugs to the same people. R's `t.test(paired = TRUE)` gives t = −4.0621 and p = 0.002833 for
    /// 9 degrees of freedom.
    #[test]
    fn pairs_are_tested_by_their_differences() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];
        let paired = Moderated::from_pairs(&first, &second).expect("enough pairs");
        assert!((1.58 / paired.error() - 4.0621).abs() < 1e-4);
        assert!((paired.tail(1.58) - 0.002_833).abs() < 1e-6);
        assert_eq!(Moderated::from_pairs(&first[..1], &second[..1]), None);
    }

    #[test]
    fn own_estimates_and_repetitions_are_weighted_by_their_degrees_of_freedom() {
        assert_eq!(Moderated::new([&[1.0], &[2.0]], None), None);
        assert_eq!(Moderated::new([&[1.0], &[]], Some((1.0, 9.0))), None);
        let alone = Moderated::new([&[1.0], &[2.0]], Some((4.0, 9.0))).expect("an estimate");
        assert_eq!((alone.deviation, alone.freedom), (2.0, 9.0));
        // (9 · 4 + 2 · 1/2) / 11 = 37/11.
        let both = Moderated::new([&[1.0, 2.0], &[5.0, 6.0]], Some((4.0, 9.0))).expect("an estimate");
        assert_eq!(both.freedom, 11.0);
        assert!((both.deviation.powi(2) - 37.0 / 11.0).abs() < 1e-12);
    }
}
