use std::collections::BTreeMap;

use crate::{CensoredHistogram, Histogram, Percentiles, Summary, metrics};

/// The complete distributions of one variant, at most one for each of [`rows`](Self::rows).
/// The result contains only their summaries. Each distribution takes about 220 kB.
#[derive(Clone, Debug, Default)]
pub struct Histograms {
    /// By the path of the row.
    by_path: BTreeMap<&'static str, Histogram>,
    /// For each stage, the times until all nodes had its writes.
    pub stages: Vec<Histogram>,
}

impl Histograms {
    /// The rows whose distributions are stored beside a result, in the order of the catalogue.
    pub fn rows() -> impl Iterator<Item = Percentiles> {
        metrics().iter().filter_map(|metric| metric.histogram)
    }

    /// Stores the distribution of the times that were measured, if there were any. Returns a summary that also
    /// contains the events that did not happen before the end of the run.
    pub fn keep(&mut self, row: Percentiles, times: impl Into<CensoredHistogram>) -> Summary {
        assert!(Self::rows().any(|known| known == row), "the row {} lacks `with_histogram`", row.path());
        let times = times.into();
        let summary = times.summary();
        if summary.count > 0 {
            self.by_path.insert(row.path(), times.into_observed());
        }
        summary
    }

    /// The distribution of a row, if it has any times.
    pub fn get(&self, row: Percentiles) -> Option<&Histogram> {
        self.by_path.get(row.path())
    }

    /// All stored distributions, in the order of [`rows`](Self::rows).
    pub fn iter(&self) -> impl Iterator<Item = (Percentiles, &Histogram)> {
        Self::rows().filter_map(|row| Some((row, self.get(row)?)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{VariantResult, detection};

    #[test]
    fn a_path_leads_to_the_summary_in_the_written_variant() {
        let mut variant = VariantResult::default();
        variant.convergence.t99_us.p50 = 99;
        variant.detection.all_dead_us.p50 = 100;
        variant.scheduler_lag_us.p50 = 7;
        let json = serde_json::to_value(&variant).expect("a variant is plain data");
        for metric in Histograms::rows() {
            let written = metric.path().split('.').fold(&json, |at, key| &at[key]);
            let summary: Summary = serde_json::from_value(written.clone()).expect("a summary");
            assert_eq!(summary, metric.summary(&variant), "{}", metric.path());
        }
    }

    #[test]
    fn empty_distributions_are_not_stored() {
        let mut kept = Histograms::default();
        assert_eq!(kept.keep(detection::FIRST_DEAD, Histogram::default()), Summary::default());
        let mut times = Histogram::default();
        times.record(Duration::from_millis(5));
        assert_eq!(kept.keep(detection::ALL_DEAD, times.clone()), times.summary());
        assert_eq!(kept.iter().map(|(metric, _)| metric).collect::<Vec<_>>(), [detection::ALL_DEAD]);
    }
}
