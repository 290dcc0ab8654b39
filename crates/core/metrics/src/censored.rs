//! Histograms with right-censored samples.

use std::time::Duration;

use crate::{Histogram, LowerBounds, Summary, histogram::MAX_US};

/// The percentiles of a [`Summary`].
const PERCENTILES: [f64; 4] = [0.5, 0.9, 0.99, 0.999];

/// Relative error up to which a percentile counts as known.
const PRECISION: f64 = 0.01;

/// A latency histogram that also counts events still outstanding at the end of the run.
///
/// Dropping those would make a slow protocol look fast, because only its quickest events would be recorded.
#[derive(Clone, Debug, Default)]
pub struct CensoredHistogram {
    pub(crate) observed: Histogram,
    censored: Histogram,
}

impl CensoredHistogram {
    /// Records an event that happened after this time.
    pub fn record_observed(&mut self, after: Duration) {
        self.observed.record(after);
    }

    /// Records an event that had not happened after this time, when the run ended.
    pub fn record_censored(&mut self, waited: Duration) {
        self.censored.record(waited);
    }

    /// Records a value in any unit. A censored one was still growing when the run ended.
    pub(crate) fn record_value(&mut self, value: u64, is_censored: bool) {
        let histogram = if is_censored { &mut self.censored } else { &mut self.observed };
        histogram.record_value(value);
    }

    /// The number of events that happened.
    pub fn count(&self) -> u64 {
        self.observed.count()
    }

    /// Combines observed and censored samples, so every percentile is a lower bound on the true one.
    pub fn at_least(&self) -> Histogram {
        let mut all = self.observed.clone();
        all.add(&self.censored);
        all
    }

    /// The summary for a result.
    pub fn summary(&self) -> Summary {
        let missing = self.censored.count();
        let lower_bounds = (missing > 0).then(|| {
            let all = self.at_least();
            let Summary { p50, p90, p99, p999, max, .. } = all.summary();
            let from = PERCENTILES.into_iter().find(|fraction| self.is_lower_bound(&all, *fraction));
            let from = from.map_or(max, |fraction| all.counts().value_at_quantile(fraction));
            LowerBounds { missing, censored_from: from.min(MAX_US), p50, p90, p99, p999, max }
        });

        let observed = self.observed.summary();
        Summary { lower_bounds: lower_bounds.or(observed.lower_bounds), ..observed }
    }

    /// Whether censored samples could raise this percentile.
    fn is_lower_bound(&self, all: &Histogram, fraction: f64) -> bool {
        let rank = fraction * all.count() as f64;
        // Aim for the middle of the rank so that a rounding error can't select the next sample.
        let fraction_of_observed = (rank.ceil() - 0.5) / self.observed.count() as f64;
        rank > self.observed.count() as f64
            || self.observed.quantile(fraction_of_observed) as f64
                > all.quantile(fraction) as f64 * (1.0 + PRECISION)
    }

    /// The times of the events that happened.
    pub fn into_observed(self) -> Histogram {
        self.observed
    }
}

impl From<Histogram> for CensoredHistogram {
    fn from(observed: Histogram) -> Self {
        Self { observed, censored: Histogram::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn is_about(us: u64, seconds: u64) -> bool {
        us.abs_diff(seconds * 1_000_000) <= seconds * 1_000
    }

    #[test]
    fn censored_samples_use_elapsed_time_as_lower_bound() {
        let mut histogram = CensoredHistogram::default();
        for after in 1..=4 {
            histogram.record_observed(s(after));
        }
        (0..6).for_each(|_| histogram.record_censored(s(30)));

        let summary = histogram.summary();
        let all = histogram.summary().including_missing();
        assert_eq!((summary.count, summary.lower_bounds.map(|all| all.missing)), (4, Some(6)));
        assert!(is_about(all.p50, 30), "{summary:?}");
        assert!(is_about(all.max, 30), "{summary:?}");
        assert!(summary.is_lower_bound(all.p50));
        assert!(!summary.is_lower_bound(summary.max));

        let observed = histogram.into_observed().summary();
        assert_eq!(
            Summary { lower_bounds: None, ..summary },
            observed,
            "the other values are those of the observed samples"
        );
    }

    #[test]
    fn missing_events_do_not_change_lower_percentiles() {
        let mut histogram = CensoredHistogram::default();
        (1..=9).for_each(|after| histogram.record_observed(s(after)));
        histogram.record_censored(s(20));
        let all = histogram.summary().including_missing();
        assert!(is_about(all.p50, 5), "{all:?}");
        assert!(!all.is_lower_bound(all.p50), "{all:?}");
        assert!(is_about(all.p99, 20), "{all:?}");
        assert!(all.is_lower_bound(all.p99), "{all:?}");
    }

    #[test]
    fn one_missing_event_of_many_does_not_change_the_median() {
        let mut histogram = CensoredHistogram::default();
        (1..=1_000).for_each(|after| histogram.record_observed(Duration::from_millis(after)));
        histogram.record_censored(Duration::from_millis(5));
        let all = histogram.summary().including_missing();
        assert!(!all.is_lower_bound(all.p50), "{all:?}");
        assert!(!all.is_lower_bound(all.p99), "{all:?}");
        assert!(all.is_lower_bound(all.max), "{all:?}");
    }

    #[test]
    fn the_median_is_known_if_only_the_slowest_event_is_missing() {
        for observed in 1..100 {
            let mut histogram = CensoredHistogram::default();
            (1..=observed).for_each(|after| histogram.record_observed(s(after)));
            histogram.record_censored(s(200));
            let all = histogram.summary().including_missing();
            assert!(!all.is_lower_bound(all.p50), "{observed} events: {all:?}");
        }
    }

    #[test]
    fn without_missing_events_the_summary_is_that_of_the_histogram() {
        let mut all = Histogram::default();
        (1..=100).for_each(|after| all.record(s(after)));
        assert_eq!(CensoredHistogram::from(all.clone()).summary(), all.summary());
        assert_eq!(CensoredHistogram::default().summary(), Summary::default());
    }
}
