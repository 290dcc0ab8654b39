//! Histograms with right-censored samples.

use std::time::Duration;

use crate::{Histogram, SampleCount, Statistic, Value, histogram::MAX_US};

/// Relative error up to which a percentile counts as known.
const PRECISION: f64 = 0.01;

/// A latency histogram that also counts events still outstanding at the end of the run.
///
/// Dropping those would make a slow protocol look fast, because only its quickest events would be recorded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CensoredHistogram {
    /// The events that happened.
    pub observed: Histogram,
    /// How long the others had been outstanding.
    pub censored: Histogram,
}

impl CensoredHistogram {
    /// Records an event that happened after this time.
    #[inline]
    pub fn record_observed(&mut self, after: Duration) {
        self.observed.record(after);
    }

    /// Records an event that had not happened after this time, when the run ended.
    #[inline]
    pub fn record_censored(&mut self, waited: Duration) {
        self.censored.record(waited);
    }

    /// Records a value in any unit. A censored one was still growing when the run ended.
    #[inline]
    pub fn record_value(&mut self, value: u64, is_censored: bool) {
        let histogram = if is_censored { &mut self.censored } else { &mut self.observed };
        histogram.record_value(value);
    }

    /// The number of events that happened.
    pub fn count(&self) -> u64 {
        self.observed.count()
    }

    /// The number of samples of each kind.
    pub fn counts(&self) -> SampleCount {
        SampleCount { observed: self.observed.count(), missing: self.censored.count() }
    }

    /// Combines observed and censored samples, so every percentile is a lower bound on the true one.
    pub fn at_least(&self) -> Histogram {
        let mut all = self.observed.clone();
        all.add(&self.censored);
        all
    }

    /// The statistics of all samples. Those that the censored ones could still raise are lower bounds.
    pub(crate) fn statistics(&self) -> Vec<(Statistic, Value)> {
        let all = self.at_least();
        if all.count() == 0 {
            return Vec::new();
        }

        // Samples beyond the histogram's range were clamped, so they are lower bounds too.
        let mut censored_from = MAX_US;
        let mut statistics = Vec::new();
        for &statistic in Statistic::ALL {
            let Some(fraction) = statistic.quantile() else { continue };
            let number = all.quantile(fraction);
            if self.censored.count() > 0 && self.is_lower_bound(&all, fraction) {
                censored_from = censored_from.min(number);
            }
            statistics.push((statistic, Value::from(number)));
        }
        for (_, value) in &mut statistics {
            value.is_lower_bound = value.number >= censored_from as f64;
        }

        let is_lower_bound = all.counts().max() >= censored_from;
        statistics
            .push((Statistic::Mean, Value { is_lower_bound, ..Value::exact(all.counts().mean().round()) }));
        statistics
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
}

impl From<Histogram> for CensoredHistogram {
    fn from(observed: Histogram) -> Self {
        Self { observed, censored: Histogram::default() }
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::Statistic::{Max, Mean, P50, P99};

    /// A statistic of these samples, and whether it is a lower bound.
    fn read(observed: impl IntoIterator<Item = u64>, censored: &[u64], wanted: Statistic) -> (f64, bool) {
        let mut histogram = CensoredHistogram::default();
        observed.into_iter().for_each(|value| histogram.record_value(value, false));
        censored.iter().for_each(|&value| histogram.record_value(value, true));

        let (_, value) =
            histogram.statistics().into_iter().find(|(statistic, _)| *statistic == wanted).expect("samples");
        (value.number, value.is_lower_bound)
    }

    #[test]
    fn censored_samples_use_elapsed_time_as_lower_bound() {
        assert_eq!(read(1..=3, &[30; 6], P50), (30.0, true));
        assert_eq!(read(1..=3, &[30; 6], Mean), (21.0, true));
        assert_eq!(read(1..=9, &[20], P99), (20.0, true));
    }

    #[test]
    fn one_missing_event_of_many_only_affects_the_maximum() {
        assert_eq!([P50, P99, Max].map(|wanted| read(1..=1_000, &[5], wanted).1), [false, false, true]);
    }

    #[test]
    fn the_median_is_known_if_only_the_slowest_event_is_missing() {
        for observed in 1..100 {
            assert_eq!(read(1..=observed, &[200], P50), ((observed / 2 + 1) as f64, false));
        }
    }

    #[test]
    fn without_missing_events_only_samples_out_of_range_are_lower_bounds() {
        assert!(Statistic::ALL.iter().all(|&wanted| !read([1, MAX_US / 100], &[], wanted).1));
        assert_eq!(
            [Mean, P50, Max].map(|wanted| read([1, 2, 3 * MAX_US], &[], wanted).1),
            [true, false, true]
        );
        assert_eq!(CensoredHistogram::default().statistics(), []);
    }
}
