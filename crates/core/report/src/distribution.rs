//! Bins and axes for histograms, shared by the terminal and charts.

use rumormill_results::{Histogram, Metric, metric};

use crate::scale::{LOG_SCALE_RATIO, Scale};

/// The distributions that every report shows, in order.
pub const MAIN_HISTOGRAMS: [Metric; 3] = [metric::BANDWIDTH, metric::CONVERGENCE, metric::DETECTION];

/// An axis for these histograms of a metric, in the metric's unit. It is logarithmic only if a linear one would
/// squeeze half of some histogram into its first bin.
pub(crate) fn shared_scale(metric: Metric, histograms: &[&Histogram]) -> Scale {
    let quantiles = |fraction| {
        histograms.iter().map(move |histogram| histogram.quantile(fraction) as f64 / metric.histogram_scale())
    };
    let highest = quantiles(1.0).fold(0.0, f64::max);
    let median = quantiles(0.5).filter(|&median| median > 0.0).fold(highest, f64::min);
    if highest <= LOG_SCALE_RATIO * median {
        return Scale::up_to(highest);
    }

    let lowest = quantiles(0.0).fold(median, f64::min).max(median / LOG_SCALE_RATIO);
    Scale::Log(0.8 * lowest, 1.2 * highest)
}

/// Counts samples in `count` bins evenly spaced along `scale`. Outliers go in the first or last bin.
pub(crate) fn bins(metric: Metric, histogram: &Histogram, scale: Scale, count: usize) -> Vec<u64> {
    let mut bins = vec![0; count];
    for (value, samples) in histogram.entries() {
        let position = scale.position(value as f64 / metric.histogram_scale());
        bins[((position * count as f64) as usize).min(count - 1)] += samples;
    }
    bins
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(values: &[u64]) -> Histogram {
        let mut histogram = Histogram::default();
        values.iter().for_each(|&value| histogram.record_value(value));
        histogram
    }

    #[test]
    fn each_sample_is_in_one_bin() {
        let histogram = histogram(&[0, 1, 9, 11, 99, 101, 1_000]);
        assert_eq!(bins(metric::BANDWIDTH, &histogram, Scale::Log(1.0, 1_000.0), 3), [3, 2, 2]);
    }

    #[test]
    fn a_few_small_samples_need_no_log_axis() {
        let [small, large] = [&[1, 10, 11], &[1, 500, 900]].map(|values| histogram(values));
        assert!(matches!(shared_scale(metric::BANDWIDTH, &[&large]), Scale::Linear(0.0, _)));
        assert!(matches!(shared_scale(metric::BANDWIDTH, &[&small, &large]), Scale::Log(..)));
    }
}
