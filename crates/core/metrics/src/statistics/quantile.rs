//! Estimates the error of a percentile.

use crate::Histogram;

/// The smallest number of independent samples beyond a percentile for which its error can be estimated.
const TAIL_SAMPLES_MIN: f64 = 3.0;

/// The standard error of a quantile of a histogram (Woodruff 1952, Journal of the American Statistical
/// Association 47). `share` is between 0 and 1, and `samples` is the number of independent samples.
///
/// The error is half the distance between the quantiles at one standard deviation √(q(1 − q)/n) below and
/// above. `None` if too few samples lie beyond the quantile.
pub fn quantile_error(histogram: &Histogram, share: f64, samples: u64) -> Option<f64> {
    let n = samples as f64;
    if histogram.count() == 0 || n * share.min(1.0 - share) < TAIL_SAMPLES_MIN {
        return None;
    }
    let deviation = (share * (1.0 - share) / n).sqrt();
    let at = |share: f64| histogram.counts().value_at_quantile(share.clamp(0.0, 1.0)) as f64;
    Some((at(share + deviation) - at(share - deviation)) / 2.0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_median_of_a_uniform_distribution_has_the_known_error() {
        // For a uniform distribution from 0 to L, the standard error of the median is L / (2 √n).
        let mut histogram = Histogram::default();
        (1..=1_000).for_each(|ms| histogram.record(Duration::from_millis(ms)));
        let error = quantile_error(&histogram, 0.5, 1_000).expect("enough samples");
        let expected = 1e6 / (2.0 * 1_000_f64.sqrt());
        assert!((error / expected - 1.0).abs() < 0.1, "{error} for {expected}");
        // The same times with a hundredth of the independent samples.
        let fewer = quantile_error(&histogram, 0.5, 10).expect("enough samples");
        assert!((fewer / expected - 10.0).abs() < 1.0, "{fewer}");
    }

    #[test]
    fn a_high_percentile_of_few_samples_has_no_error() {
        let mut histogram = Histogram::default();
        (1..=50).for_each(|ms| histogram.record(Duration::from_millis(ms)));
        assert_eq!(quantile_error(&histogram, 0.99, 50), None);
        assert_eq!(quantile_error(&Histogram::default(), 0.5, 50), None);
    }
}
