//! A thin wrapper around HDR histograms.

mod censored;
mod percentiles;

use std::{collections::BTreeMap, time::Duration};

use hdrhistogram::Histogram as Hdr;
use smart_default::SmartDefault;

use crate::{Metric, metric};

pub use self::{censored::CensoredHistogram, percentiles::Percentiles};

/// The range of most exported histograms.
const DAY_US: u64 = 86_400_000_000;

/// The largest recordable value, one year. Larger values are clamped and reported as lower bounds.
pub(crate) const MAX_US: u64 = 365 * DAY_US;

/// Times in microseconds, or numbers of bytes, with 3 significant digits. Histograms are merged by adding
/// their counts. The size grows with the longest time, from 16 kB for 2 ms to 230 kB for one day.
#[derive(Clone, Debug, PartialEq, SmartDefault)]
pub struct Histogram {
    #[default(Hdr::new(3).expect("hdrhistogram accepts a precision of 3 digits"))]
    counts: Hdr<u64>,
}

impl Histogram {
    /// Records one time, rounded down to microseconds.
    #[inline]
    pub fn record(&mut self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.record_n(us, 1);
    }

    /// Records one value in the unit of the histogram.
    #[inline]
    pub fn record_value(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Adds the counts of another histogram.
    pub fn add(&mut self, other: &Self) {
        self.counts.add(&other.counts).expect("the histogram grows automatically");
    }

    /// The times recorded since `earlier`, which is a copy of this histogram.
    ///
    /// # Panics
    /// If `earlier` contains times that this histogram does not.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut counts = self.counts.clone();
        counts.subtract(&earlier.counts).expect("an earlier copy has no times that this one lacks");
        Self { counts }
    }

    /// The number of recorded times.
    pub fn count(&self) -> u64 {
        self.counts.len()
    }

    /// The number of values up to `value`, within the precision of the histogram.
    pub fn count_at_most(&self, value: f64) -> u64 {
        self.counts.count_between(0, self.counts.lowest_equivalent((value as u64).saturating_add(1)) - 1)
    }

    /// The value at quantile `fraction`, which ranges from 0 to 1.
    pub fn quantile(&self, fraction: f64) -> u64 {
        self.counts.value_at_quantile(fraction.max(f64::MIN_POSITIVE))
    }

    /// The value that a quantile would give for this sample, which is at most 0.1% higher.
    pub fn rounded(&self, value: u64) -> u64 {
        self.counts.highest_equivalent(value)
    }

    /// Reads an exported histogram. `None` if its precision or its range differs.
    pub fn from_counts(counts: Hdr<u64>) -> Option<Self> {
        let mut all = Self::default();
        let has_same_precision = counts.low() == all.counts.low() && counts.sigfig() == all.counts.sigfig();
        if !has_same_precision || counts.lowest_equivalent(counts.max()) > MAX_US {
            return None;
        }
        all.counts.add(counts).ok()?;
        Some(all)
    }

    /// The recorded `(value, count)` pairs, used to send a histogram to another process.
    pub fn entries(&self) -> Vec<(u64, u64)> {
        let recorded = self.counts.iter_recorded();
        recorded.map(|value| (value.value_iterated_to(), value.count_at_value())).collect()
    }

    /// Adds times in microseconds, each with its count. Counts saturate.
    pub fn add_entries(&mut self, entries: impl IntoIterator<Item = (u64, u64)>) {
        for (us, count) in entries {
            self.record_n(us, count);
        }
    }

    #[inline]
    fn record_n(&mut self, us: u64, count: u64) {
        self.counts.record_n(us.min(MAX_US), count).expect("the histogram grows automatically");
    }

    /// Copies the counts into a histogram with a fixed range of one day, or one year if needed, so that equal
    /// samples always export identically.
    pub fn with_full_range(&self) -> Hdr<u64> {
        let range_us = if self.counts.max() <= DAY_US { DAY_US } else { MAX_US };
        let mut counts =
            Hdr::new_with_bounds(1, range_us, 3).expect("hdrhistogram accepts these constant bounds");
        counts.add(&self.counts).expect("every recorded time is within the range");
        counts
    }

    /// The underlying histogram, for exporters.
    pub const fn counts(&self) -> &Hdr<u64> {
        &self.counts
    }
}

/// The samples of each distribution.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Histograms(BTreeMap<&'static str, CensoredHistogram>);

impl Histograms {
    /// The metrics that are distributions.
    pub fn metrics() -> impl Iterator<Item = Metric> {
        metric::TABLE.iter().copied().filter(|row| row.kind == metric::Kind::Distribution)
    }

    /// Replaces a distribution's samples, or removes it if there are none.
    pub fn set(&mut self, metric: Metric, samples: impl Into<CensoredHistogram>) {
        let samples = samples.into();
        if samples.counts().total() > 0 {
            self.0.insert(metric.base_name, samples);
        } else {
            self.0.remove(metric.base_name);
        }
    }

    /// All samples of a distribution, if it has any.
    pub fn samples(&self, metric: Metric) -> Option<&CensoredHistogram> {
        self.0.get(metric.base_name)
    }

    /// The observed samples of a distribution, if it has any.
    pub fn get(&self, metric: Metric) -> Option<&Histogram> {
        Some(&self.samples(metric)?.observed).filter(|observed| observed.count() > 0)
    }

    /// All distributions, in the order of the table.
    pub fn iter(&self) -> impl Iterator<Item = (Metric, &CensoredHistogram)> {
        Self::metrics().filter_map(|metric| Some((metric, self.samples(metric)?)))
    }

    /// Whether no distribution has a sample.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_rebuild_the_same_histogram() {
        let mut original = Histogram::default();
        let mut rebuilt = Histogram::default();
        [0, 1, 77, 77, 5_000, 1_234_567, u64::from(u32::MAX)]
            .into_iter()
            .for_each(|us| original.record(Duration::from_micros(us)));
        rebuilt.add_entries(original.entries());
        assert_eq!(original.counts(), rebuilt.counts());
        assert_eq!(original.summary(), rebuilt.summary());
    }

    #[test]
    fn counts_and_quantiles_are_inverse() {
        let mut histogram = Histogram::default();
        (1..=5_000).for_each(|index| histogram.record(Duration::from_micros(index * index % 9_999_991)));
        for fraction in [0.01, 0.5, 0.99, 1.0] {
            let us = histogram.quantile(fraction) as f64;
            let wanted = fraction * histogram.count() as f64;
            assert!(histogram.count_at_most(us) as f64 >= wanted, "{fraction}");
            assert!((histogram.count_at_most(us - 1.0) as f64) < wanted, "{fraction}");
        }
        assert_eq!((histogram.count_at_most(0.0), Histogram::default().quantile(0.5)), (0, 0));
    }

    #[test]
    fn since_subtracts_an_earlier_snapshot() {
        let mut all = Histogram::default();
        (1..=500).for_each(|us| all.record(Duration::from_micros(us)));
        let earlier = all.clone();
        let mut phase = Histogram::default();
        for us in [3, 1_000, 70_000] {
            all.record(Duration::from_micros(us));
            phase.record(Duration::from_micros(us));
        }

        assert_eq!(all.since(&earlier).summary(), phase.summary());
        assert_eq!(all.since(&all).count(), 0);
        assert_eq!(all.since(&Histogram::default()).summary(), all.summary());
    }
}
