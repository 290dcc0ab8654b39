//! The full distributions behind a result's percentiles.

use std::collections::BTreeMap;

use crate::{CensoredHistogram, DistributionSpec, Histogram, Summary, metrics};

/// The complete distributions of one variant, at most one for each of [`rows`](Self::rows).
/// The result contains only their summaries. Each distribution takes about 220 kB.
#[derive(Clone, Debug, Default)]
pub struct Histograms {
    /// Keyed by metric path.
    by_path: BTreeMap<&'static str, Histogram>,
    /// Convergence latency for each stage.
    pub stages: Vec<Histogram>,
}

impl Histograms {
    /// The metrics whose distributions are saved alongside a result, in catalog order.
    pub fn rows() -> impl Iterator<Item = DistributionSpec> {
        metrics().iter().filter_map(|metric| metric.histogram)
    }

    /// Stores the observed samples, if any, and returns a summary that includes the censored ones.
    pub fn insert_and_summarize(
        &mut self,
        spec: DistributionSpec,
        times: impl Into<CensoredHistogram>,
    ) -> Summary {
        assert!(Self::rows().any(|known| known == spec), "{} needs `with_histogram`", spec.path());

        let times = times.into();
        let summary = times.summary();
        if summary.count > 0 {
            self.by_path.insert(spec.path(), times.into_observed());
        }
        summary
    }

    /// A metric's distribution, if it has any samples.
    pub fn get(&self, spec: DistributionSpec) -> Option<&Histogram> {
        self.by_path.get(spec.path())
    }

    /// All stored distributions, in the order of [`rows`](Self::rows).
    pub fn iter(&self) -> impl Iterator<Item = (DistributionSpec, &Histogram)> {
        Self::rows().filter_map(|spec| Some((spec, self.get(spec)?)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{VariantResult, detection};

    #[test]
    fn histogram_paths_match_serialized_summaries() {
        let mut variant = VariantResult::default();
        variant.convergence.reach_99_us.p50 = 99;
        variant.detection.all_dead_us.p50 = 100;
        variant.scheduler_lag_us.p50 = 7;

        let json = serde_json::to_value(&variant).expect("serialization cannot fail");
        for metric in Histograms::rows() {
            let written = metric.path().split('.').fold(&json, |at, key| &at[key]);
            let summary: Summary = serde_json::from_value(written.clone()).expect("a summary");
            assert_eq!(summary, metric.summary(&variant), "{}", metric.path());
        }
    }

    #[test]
    fn empty_distributions_are_not_stored() {
        let mut histograms = Histograms::default();
        assert_eq!(
            histograms.insert_and_summarize(detection::FIRST_DEAD, Histogram::default()),
            Summary::default()
        );
        let mut times = Histogram::default();
        times.record(Duration::from_millis(5));
        assert_eq!(histograms.insert_and_summarize(detection::ALL_DEAD, times.clone()), times.summary());
        assert_eq!(histograms.iter().map(|(metric, _)| metric).collect::<Vec<_>>(), [detection::ALL_DEAD]);
    }
}
