//! Two-sided t-tests for a difference between two means.

use statrs::function::beta::{beta_reg, inv_beta_reg};

use crate::mean;

/// The mean of at least two values.
#[derive(Clone, Copy, Debug)]
pub(super) struct SampleMean {
    mean: f64,
    standard_error: f64,
    count: usize,
}

impl SampleMean {
    pub(super) fn new(values: &[f64]) -> Self {
        let (mean, standard_error) = mean(values);
        Self { mean, standard_error, count: values.len() }
    }

    const fn degrees_of_freedom(self) -> f64 {
        self.count as f64 - 1.0
    }
}

/// The estimated difference between two means.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TTest {
    difference: f64,
    standard_error: f64,
    degrees_of_freedom: f64,
}

impl TTest {
    /// Compares paired samples.
    pub(super) fn paired(old: &[f64], new: &[f64]) -> Self {
        let differences: Vec<f64> = old.iter().zip(new).map(|(old, new)| new - old).collect();
        let sample @ SampleMean { mean, standard_error, .. } = SampleMean::new(&differences);
        Self { difference: mean, standard_error, degrees_of_freedom: sample.degrees_of_freedom() }
    }

    /// Compares independent samples whose variances may differ (Welch 1947, Biometrika 34).
    pub(super) fn welch(old: SampleMean, new: SampleMean) -> Self {
        let standard_error = old.standard_error.hypot(new.standard_error);
        let weights =
            [old, new].map(|side| (side.standard_error / standard_error).powi(4) / side.degrees_of_freedom());
        let degrees_of_freedom = weights.iter().sum::<f64>().recip();
        Self { difference: new.mean - old.mean, standard_error, degrees_of_freedom }
    }

    /// The chance of a difference at least this large if the means are really equal.
    pub fn p_value(self) -> f64 {
        let Self { difference, standard_error, degrees_of_freedom } = self;
        if standard_error == 0.0 {
            return if difference == 0.0 { 1.0 } else { 0.0 };
        }
        if degrees_of_freedom > 0.0 {
            student_tail(difference / standard_error, degrees_of_freedom)
        } else {
            1.0
        }
    }

    /// The confidence interval of the difference, which excludes 0 if the p-value is below `significance`.
    pub fn interval(self, significance: f64) -> [f64; 2] {
        let margin = self.standard_error * critical_value(significance, self.degrees_of_freedom.max(1.0));
        [self.difference - margin, self.difference + margin]
    }
}

/// The two-sided tail probability of Student's t with `freedom` degrees of freedom.
///
/// The value is I_x(ν/2, 1/2) with x = ν/(ν + t²) (Abramowitz and Stegun 26.7.1).
fn student_tail(t: f64, freedom: f64) -> f64 {
    if t.is_nan() { 1.0 } else { beta_reg(freedom / 2.0, 0.5, freedom / (freedom + t * t)) }
}

/// The inverse of [`student_tail`].
fn critical_value(probability: f64, freedom: f64) -> f64 {
    (freedom / inv_beta_reg(freedom / 2.0, 0.5, probability) - freedom).sqrt()
}

#[cfg(test)]
mod tests {
    use std::f64::consts::PI;

    use super::*;

    /// Student's sleep data, with the p-values of R's `t.test`.
    #[test]
    fn p_values_match_r() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];

        assert!((TTest::paired(&first, &second).p_value() - 0.002_833).abs() < 1e-6);
        assert!(
            (TTest::welch(SampleMean::new(&first), SampleMean::new(&second)).p_value() - 0.079_39).abs()
                < 1e-5
        );

        let [low, high] = TTest::paired(&first, &second).interval(0.05);
        assert!((low - 0.700_114).abs() < 1e-5 && (high - 2.459_886).abs() < 1e-5, "{low} to {high}");
    }

    #[test]
    fn without_variance_any_difference_is_significant() {
        let [ones, twos] = [[1.0; 3], [2.0; 3]].map(|values| SampleMean::new(&values));

        assert_eq!(TTest::welch(ones, ones).p_value(), 1.0);
        assert_eq!(TTest::welch(ones, twos).p_value(), 0.0);
    }

    #[test]
    fn quantiles_are_those_of_published_tables() {
        // Two-sided 5% and 1% points of Student's t.
        let table = [
            (1.0, 12.706, 63.657),
            (2.0, 4.303, 9.925),
            (4.0, 2.776, 4.604),
            (9.0, 2.262, 3.250),
            (30.0, 2.042, 2.750),
            (120.0, 1.980, 2.617),
        ];
        for (freedom, five_percent, one_percent) in table {
            assert!((student_tail(five_percent, freedom) - 0.05).abs() < 1e-4, "{freedom}");
            assert!((student_tail(one_percent, freedom) - 0.01).abs() < 1e-4, "{freedom}");
        }
    }

    #[test]
    fn tails_have_closed_forms_for_one_and_two_degrees() {
        for t in [0.1, 1.0, 3.0, 20.0, 1_000.0] {
            let cauchy = 1.0 - 2.0 / PI * f64::atan(t);
            let two_degrees = 1.0 - t / (2.0 + t * t).sqrt();
            assert!((student_tail(t, 1.0) - cauchy).abs() < 1e-12, "{t}");
            assert!((student_tail(t, 2.0) - two_degrees).abs() < 1e-12, "{t}");
        }
        assert_eq!(student_tail(0.0, 5.0), 1.0);
    }
}
