use super::student_quantile;

/// The mean of repetitions, with its 95 % confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The mean.
    pub mean: f64,
    /// Lower end of the interval. At least 0, because a metric with an interval cannot be negative.
    pub low: f64,
    /// Upper end of the interval.
    pub high: f64,
}

/// Quantile 97.5 % of the normal distribution.
const NORMAL_95: f64 = 1.96;

impl Interval {
    /// The interval of a mean with a known standard error.
    pub fn with_error(mean: f64, error: f64) -> Self {
        let half = NORMAL_95 * error;
        Self { mean, low: (mean - half).max(0.0), high: mean + half }
    }

    /// Student's interval: mean ± t · s / √n, with n − 1 degrees of freedom. A single value is its own interval.
    /// `None` without values.
    pub fn from_values(values: &[f64]) -> Option<Self> {
        let runs = values.len() as f64;
        if values.is_empty() {
            return None;
        }
        let mean = values.iter().sum::<f64>() / runs;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let half = if squares == 0.0 {
            0.0
        } else {
            student_quantile(0.05, runs - 1.0) * (squares / (runs - 1.0) / runs).sqrt()
        };
        Some(Self { mean, low: (mean - half).max(0.0), high: mean + half })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_uses_the_quantiles_of_published_tables() {
        // t(0.975) is 4.303 with 2 degrees of freedom, and 2.776 with 4. The standard errors are 1/√3 and √0.5.
        for (values, mean, half) in [
            (&[9.0, 10.0, 11.0][..], 10.0, 4.303 / 3.0_f64.sqrt()),
            (&[8.0, 9.0, 10.0, 11.0, 12.0], 10.0, 2.776 * 0.5_f64.sqrt()),
        ] {
            let interval = Interval::from_values(values).expect("there are values");
            assert_eq!(interval.mean, mean);
            assert!((interval.high - mean - half).abs() < 1e-3 && (mean - interval.low - half).abs() < 1e-3);
        }
        assert_eq!(Interval::from_values(&[5.0]), Some(Interval { mean: 5.0, low: 5.0, high: 5.0 }));
        assert_eq!(Interval::from_values(&[]), None);
        assert_eq!(Interval::from_values(&[0.0, 0.0, 3.0]).map(|interval| interval.low), Some(0.0));
    }
}
