//! Statistics over per-node values.

use serde::{Deserialize, Serialize};

/// The distribution of a metric over nodes. All values are 0 without nodes.
///
/// Percentiles use the nearest rank: percentile q of n ascending values is the value at position ⌈q·n⌉,
/// counted from 1, so each percentile is the value of a real node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeDistribution {
    /// Arithmetic mean.
    pub mean: f64,
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Maximum.
    pub max: f64,
}

impl NodeDistribution {
    /// The distribution of these values, none of which may be NaN.
    pub fn over(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let Some(&max) = values.last() else { return Self::default() };
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        Self { mean, p50: nearest_rank(&values, 50), p99: nearest_rank(&values, 99), max }
    }
}

/// Returns a percentile of a sorted, non-empty slice. The rank is computed with integers to avoid rounding
/// errors.
fn nearest_rank(sorted: &[f64], percent: usize) -> f64 {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted[rank.max(1) - 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_values_all_metrics_are_0() {
        assert_eq!(NodeDistribution::over(Vec::new()), NodeDistribution::default());
    }

    #[test]
    fn a_single_value_is_the_mean_and_all_percentiles() {
        assert_eq!(
            NodeDistribution::over(vec![3.5]),
            NodeDistribution { mean: 3.5, p50: 3.5, p99: 3.5, max: 3.5 }
        );
    }

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let hundred = (1..=100).rev().map(f64::from).collect();
        assert_eq!(
            NodeDistribution::over(hundred),
            NodeDistribution { mean: 50.5, p50: 50.0, p99: 99.0, max: 100.0 }
        );
        let odd = vec![5.0, 1.0, 4.0, 2.0, 3.0];
        assert_eq!(NodeDistribution::over(odd), NodeDistribution { mean: 3.0, p50: 3.0, p99: 5.0, max: 5.0 });
    }
}
