//! Confidence intervals for a mean over repetitions.

use rumormill_metrics::statistics::student_quantile;

/// An estimate of the mean over all seeds, with its 95% confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Interval {
    pub(crate) mean: f64,
    /// Clamped at 0, because none of these metrics can be negative.
    pub(crate) low: f64,
    pub(crate) high: f64,
}

/// The two-sided tail probability of the interval.
const TAIL_95: f64 = 0.05;

/// The 97.5% quantile of the standard normal distribution.
const NORMAL_95: f64 = 1.96;

impl Interval {
    /// The interval of a mean with a known standard error.
    pub(crate) fn with_error(mean: f64, error: f64) -> Self {
        Self::around(mean, NORMAL_95 * error)
    }

    /// The standard error for which [`with_error`](Self::with_error) gives this interval.
    pub(crate) fn error(&self) -> f64 {
        (self.high - self.mean) / NORMAL_95
    }

    /// The interval `mean ± half`.
    fn around(mean: f64, half: f64) -> Self {
        Self { mean, low: (mean - half).max(0.0), high: mean + half }
    }

    /// The ratio of this estimate to an independent one. `None` if `base` is 0.
    pub(crate) fn relative_to(&self, base: &Self) -> Option<Self> {
        let mean = self.mean / base.mean;
        let half = (self.high - self.mean).hypot((base.high - base.mean) * mean) / base.mean;
        (base.mean > 0.0).then(|| Self::around(mean, half))
    }

    /// Student's t-interval: mean ± t · s / √n, with n − 1 degrees of freedom. It has zero width for a single
    /// value, and is `None` if there are no values.
    pub(crate) fn from_values(values: &[f64]) -> Option<Self> {
        let runs = values.len() as f64;
        if values.is_empty() {
            return None;
        }

        let mean = values.iter().sum::<f64>() / runs;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let half = if squares == 0.0 {
            0.0
        } else {
            student_quantile(TAIL_95, runs - 1.0) * (squares / (runs - 1.0) / runs).sqrt()
        };
        Some(Self::around(mean, half))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_uses_the_quantiles_of_published_tables() {
        // t(0.975) is 4.303 with 2 degrees of freedom, and 2.776 with 4. The standard errors are 1/√3 and
        // √0.5.
        for (values, mean, half) in [
            (&[9.0, 10.0, 11.0][..], 10.0, 4.303 / 3.0_f64.sqrt()),
            (&[8.0, 9.0, 10.0, 11.0, 12.0], 10.0, 2.776 * 0.5_f64.sqrt()),
        ] {
            let interval = Interval::from_values(values).expect("sample is not empty");
            assert_eq!(interval.mean, mean);
            assert!((interval.high - mean - half).abs() < 1e-3, "{interval:?}");
            assert!((mean - interval.low - half).abs() < 1e-3, "{interval:?}");
        }

        assert_eq!(Interval::from_values(&[5.0]), Some(Interval { mean: 5.0, low: 5.0, high: 5.0 }));
        assert_eq!(Interval::from_values(&[]), None);
        assert_eq!(Interval::from_values(&[0.0, 0.0, 3.0]).map(|interval| interval.low), Some(0.0));
    }
}
