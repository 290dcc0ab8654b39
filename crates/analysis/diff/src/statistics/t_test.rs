//! Two-sided t-tests for a difference between two means.

use rumormill_results::mean;

use super::student::student_tail;

/// The mean of at least two values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SampleMean {
    pub(crate) mean: f64,
    pub(crate) standard_error: f64,
    pub(crate) count: usize,
}

impl SampleMean {
    pub(crate) fn new(values: &[f64]) -> Self {
        let (mean, standard_error) = mean(values);
        Self { mean, standard_error, count: values.len() }
    }

    const fn degrees_of_freedom(self) -> f64 {
        self.count as f64 - 1.0
    }
}

/// The p-value for paired samples.
pub(crate) fn paired_t_test(old: &[f64], new: &[f64]) -> f64 {
    let differences: Vec<f64> = old.iter().zip(new).map(|(old, new)| new - old).collect();
    let difference = SampleMean::new(&differences);
    p_value(difference.mean, difference.standard_error, difference.degrees_of_freedom())
}

/// The p-value for independent samples whose variances may differ (Welch 1947, Biometrika 34).
pub(crate) fn welch_t_test(old: SampleMean, new: SampleMean) -> f64 {
    let standard_error = old.standard_error.hypot(new.standard_error);
    let weights =
        [old, new].map(|side| (side.standard_error / standard_error).powi(4) / side.degrees_of_freedom());
    p_value(new.mean - old.mean, standard_error, weights.iter().sum::<f64>().recip())
}

fn p_value(difference: f64, standard_error: f64, degrees_of_freedom: f64) -> f64 {
    if standard_error == 0.0 {
        return if difference == 0.0 { 1.0 } else { 0.0 };
    }
    if degrees_of_freedom > 0.0 { student_tail(difference / standard_error, degrees_of_freedom) } else { 1.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Student's sleep data, with the p-values of R's `t.test`.
    #[test]
    fn p_values_match_r() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];

        assert!((paired_t_test(&first, &second) - 0.002_833).abs() < 1e-6);
        assert!((welch_t_test(SampleMean::new(&first), SampleMean::new(&second)) - 0.079_39).abs() < 1e-5);
    }

    #[test]
    fn without_variance_any_difference_is_significant() {
        let [ones, twos] = [[1.0; 3], [2.0; 3]].map(|values| SampleMean::new(&values));

        assert_eq!(welch_t_test(ones, ones), 1.0);
        assert_eq!(welch_t_test(ones, twos), 0.0);
    }
}
