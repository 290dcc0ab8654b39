//! The percentiles of a histogram.

use serde::{Deserialize, Serialize};

use crate::Histogram;

/// The percentiles of a histogram. Times are in whole microseconds, and their keys end in `_us`.
/// All values are 0 if there are no samples.
///
/// Percentiles use the nearest rank and are rounded up to 3 significant digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Percentiles {
    /// Number of samples.
    pub count: u64,
    /// Minimum.
    pub min: u64,
    /// Arithmetic mean, rounded.
    pub mean: u64,
    /// Median.
    pub p50: u64,
    /// 90th percentile.
    pub p90: u64,
    /// 99th percentile.
    pub p99: u64,
    /// 99.9th percentile.
    pub p999: u64,
    /// Maximum.
    pub max: u64,
}

impl Histogram {
    /// Computes the percentiles.
    pub fn summary(&self) -> Percentiles {
        let counts = self.counts();
        if counts.is_empty() {
            return Percentiles::default();
        }

        Percentiles {
            count: counts.len(),
            min: counts.min(),
            mean: counts.mean().round() as u64,
            p50: counts.value_at_quantile(0.5),
            p90: counts.value_at_quantile(0.9),
            p99: counts.value_at_quantile(0.99),
            p999: counts.value_at_quantile(0.999),
            max: counts.max(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn recorded(times_us: impl IntoIterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::default();
        for us in times_us {
            histogram.record(Duration::from_micros(us));
        }
        histogram
    }

    #[test]
    fn an_empty_histogram_has_only_zeros() {
        assert_eq!(recorded([]).summary(), Percentiles::default());
    }

    #[test]
    fn the_numbers_from_1_to_1000_have_the_expected_percentiles() {
        let summary = recorded(1..=1_000).summary();
        let min = 1;
        let mean = 501;
        let p50 = 500;
        let p90 = 900;
        let p99 = 990;
        let p999 = 999;
        let max = 1_000;
        let expected = Percentiles { count: 1_000, min, mean, p50, p90, p99, p999, max };
        assert_eq!(summary, expected);
    }

    #[test]
    fn single_sample_sets_all_percentiles_to_three_significant_digits() {
        let us = 7_654_321;
        let Percentiles { count, min, mean, p50, p90, p99, p999, max, .. } = recorded([us]).summary();
        assert_eq!(count, 1);
        for value in [min, mean, p50, p90, p99, p999, max] {
            assert!(value.abs_diff(us) * 1_000 <= us, "{value} is not {us} to 3 digits");
        }
        assert!(min <= us);
        assert!(us <= p50);
        assert_eq!(p50, max);
    }

    #[test]
    fn merged_histograms_equal_one_with_all_times() {
        let slow = recorded((1..500).map(|n| n * 1_000));
        let fast = recorded(1..10_000);
        let mut sum = slow;
        sum.add(&fast);
        let together = recorded((1..500).map(|n| n * 1_000).chain(1..10_000));
        assert_eq!(sum.summary(), together.summary());
    }
}
