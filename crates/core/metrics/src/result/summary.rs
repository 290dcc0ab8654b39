//! Histogram percentiles, as stored in a result.

use serde::{Deserialize, Serialize};

use crate::{Histogram, histogram::MAX_US};

/// The percentiles of a histogram. Times are in whole microseconds, and their keys end in `_us`.
/// All values are 0 if there are no samples.
///
/// Percentiles use the nearest rank and are rounded up to 3 significant digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Summary {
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
    /// The percentiles including events that had not happened when the run ended. Absent if all happened, and
    /// none took longer than the range of a histogram, which is one year.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lower_bounds: Option<LowerBounds>,
}

/// Percentiles in microseconds that include censored events. An event still outstanding at the end of the run
/// is recorded with the time elapsed so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LowerBounds {
    /// Number of missing events.
    pub missing: u64,
    /// Percentiles at or above this value are only lower bounds.
    pub censored_from: u64,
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

impl Summary {
    /// The number of samples, including those that only have a lower bound.
    pub fn samples(&self) -> u64 {
        self.count.saturating_add(self.lower_bounds.map_or(0, |all| all.missing))
    }

    /// The same summary, but percentiles and maximum include missing events.
    #[must_use]
    pub fn including_missing(&self) -> Self {
        match self.lower_bounds {
            Some(LowerBounds { p50, p90, p99, p999, max, .. }) => Self { p50, p90, p99, p999, max, ..*self },
            None => *self,
        }
    }

    /// Whether this percentile is only a lower bound.
    pub fn is_lower_bound(&self, percentile_us: u64) -> bool {
        self.lower_bounds.is_some_and(|all| percentile_us >= all.censored_from)
    }
}

impl Histogram {
    /// The summary of this histogram for a result.
    pub fn summary(&self) -> Summary {
        let counts = self.counts();
        if counts.is_empty() {
            return Summary::default();
        }

        let summary = Summary {
            count: counts.len(),
            min: counts.min(),
            mean: counts.mean().round() as u64,
            p50: counts.value_at_quantile(0.5),
            p90: counts.value_at_quantile(0.9),
            p99: counts.value_at_quantile(0.99),
            p999: counts.value_at_quantile(0.999),
            max: counts.max(),
            ..Summary::default()
        };

        // Samples beyond the histogram's range were clamped, so they are lower bounds.
        let Summary { p50, p90, p99, p999, max, .. } = summary;
        let lower_bounds = (max >= MAX_US).then_some(LowerBounds {
            missing: 0,
            censored_from: MAX_US,
            p50,
            p90,
            p99,
            p999,
            max,
        });
        Summary { lower_bounds, ..summary }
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
        assert_eq!(recorded([]).summary(), Summary::default());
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
        let expected = Summary { count: 1_000, min, mean, p50, p90, p99, p999, max, ..Summary::default() };
        assert_eq!(summary, expected);
    }

    #[test]
    fn single_sample_sets_all_percentiles_to_three_significant_digits() {
        let us = 7_654_321;
        let Summary { count, min, mean, p50, p90, p99, p999, max, .. } = recorded([us]).summary();
        assert_eq!(count, 1);
        for value in [min, mean, p50, p90, p99, p999, max] {
            assert!(value.abs_diff(us) * 1_000 <= us, "{value} is not {us} to 3 digits");
        }
        assert!(min <= us);
        assert!(us <= p50);
        assert_eq!(p50, max);
    }

    #[test]
    fn only_out_of_range_samples_become_lower_bounds() {
        const DAY_US: u64 = 86_400_000_000;
        let days = recorded([3 * DAY_US]).summary();
        assert!(days.max.abs_diff(3 * DAY_US) < DAY_US / 100, "{days:?}");
        assert!(!days.is_lower_bound(days.max), "{days:?}");
        let years = recorded([1, 2, 1_000 * DAY_US]).summary();
        assert!(years.is_lower_bound(years.max), "{years:?}");
        assert!(!years.is_lower_bound(years.p50), "{years:?}");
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
