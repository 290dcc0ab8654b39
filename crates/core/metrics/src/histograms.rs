use std::collections::BTreeMap;

use derive_more::Display;

use crate::{Awaited, Histogram, Percentiles, Summary, Variant, bandwidth, convergence, detection, load};

/// The values whose complete distributions are stored beside a result.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[display("{}", self.path())]
pub enum Metric {
    /// [`Bandwidth::sent_bytes_per_second`](crate::Bandwidth::sent_bytes_per_second). It is in bytes, and all others are in microseconds.
    Bandwidth,
    /// [`Convergence::pairs_us`](crate::Convergence::pairs_us).
    ConvergencePairs,
    /// [`Convergence::t50_us`](crate::Convergence::t50_us).
    ConvergenceT50,
    /// [`Convergence::t90_us`](crate::Convergence::t90_us).
    ConvergenceT90,
    /// [`Convergence::t95_us`](crate::Convergence::t95_us).
    ConvergenceT95,
    /// [`Convergence::t99_us`](crate::Convergence::t99_us).
    ConvergenceT99,
    /// [`Convergence::t100_us`](crate::Convergence::t100_us).
    ConvergenceT100,
    /// [`Detection::first_suspect_us`](crate::Detection::first_suspect_us).
    FirstSuspect,
    /// [`Detection::first_dead_us`](crate::Detection::first_dead_us).
    FirstDead,
    /// [`Detection::all_dead_us`](crate::Detection::all_dead_us).
    AllDead,
    /// [`Detection::pairs_us`](crate::Detection::pairs_us).
    DetectionPairs,
    /// [`Variant::scheduler_lag_us`].
    SchedulerLag,
}

impl Metric {
    /// All metrics, in the order of the declaration.
    pub const ALL: [Self; 12] = [
        Self::Bandwidth,
        Self::ConvergencePairs,
        Self::ConvergenceT50,
        Self::ConvergenceT90,
        Self::ConvergenceT95,
        Self::ConvergenceT99,
        Self::ConvergenceT100,
        Self::FirstSuspect,
        Self::FirstDead,
        Self::AllDead,
        Self::DetectionPairs,
        Self::SchedulerLag,
    ];

    /// The path of the metric's summary in a variant.
    pub const fn path(self) -> &'static str {
        self.row().path()
    }

    /// The row of the metric's percentiles.
    pub const fn row(self) -> Percentiles {
        self.entry().0
    }

    /// The metric's summary in a variant.
    pub fn summary(self, variant: &Variant) -> &Summary {
        (self.entry().1)(variant)
    }

    const fn entry(self) -> (Percentiles, fn(&Variant) -> &Summary) {
        match self {
            Self::Bandwidth => (bandwidth::PER_SECOND, |of| &of.bandwidth.sent_bytes_per_second),
            Self::ConvergencePairs => (convergence::DELIVERY, |of| &of.convergence.pairs_us),
            Self::ConvergenceT50 => (convergence::T50, |of| &of.convergence.t50_us),
            Self::ConvergenceT90 => (convergence::T90, |of| &of.convergence.t90_us),
            Self::ConvergenceT95 => (convergence::T95, |of| &of.convergence.t95_us),
            Self::ConvergenceT99 => (convergence::T99, |of| &of.convergence.t99_us),
            Self::ConvergenceT100 => (convergence::T100, |of| &of.convergence.t100_us),
            Self::FirstSuspect => (detection::FIRST_SUSPECT, |of| &of.detection.first_suspect_us),
            Self::FirstDead => (detection::FIRST_DEAD, |of| &of.detection.first_dead_us),
            Self::AllDead => (detection::ALL_DEAD, |of| &of.detection.all_dead_us),
            Self::DetectionPairs => (detection::PAIRS, |of| &of.detection.pairs_us),
            Self::SchedulerLag => (load::SCHEDULER_LAG, |of| &of.scheduler_lag_us),
        }
    }
}

/// The distributions of one variant, at most one per [`Metric`]. The result contains only their summaries.
/// Each distribution takes about 220 kB.
#[derive(Clone, Debug, Default)]
pub struct Histograms {
    kept: BTreeMap<Metric, Histogram>,
}

impl Histograms {
    /// Stores the distribution of the times that were measured, if there were any. Returns a summary that also
    /// contains the events that did not happen before the end of the run.
    pub fn keep(&mut self, metric: Metric, times: impl Into<Awaited>) -> Summary {
        let times = times.into();
        let summary = times.summary();
        if summary.count > 0 {
            self.kept.insert(metric, times.into_came());
        }
        summary
    }

    /// The distribution of a metric, if it has any times.
    pub fn of(&self, metric: Metric) -> Option<&Histogram> {
        self.kept.get(&metric)
    }

    /// All stored distributions, in the order of [`Metric::ALL`].
    pub fn iter(&self) -> impl Iterator<Item = (Metric, &Histogram)> {
        self.kept.iter().map(|(&metric, histogram)| (metric, histogram))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_path_leads_to_the_summary_in_the_written_variant() {
        let mut variant =
            Variant::of_epidemic("one".into(), 1, crate::Verdict::default(), crate::Epidemic::default());
        variant.epidemic = None;
        variant.convergence.t99_us.p50 = 99;
        variant.detection.all_dead_us.p50 = 100;
        variant.scheduler_lag_us.p50 = 7;
        let json = serde_json::to_value(&variant).expect("a variant is plain data");
        for metric in Metric::ALL {
            let written = metric.path().split('.').fold(&json, |at, key| &at[key]);
            let summary: Summary = serde_json::from_value(written.clone()).expect("a summary");
            assert_eq!(&summary, metric.summary(&variant), "{metric}");
        }
    }

    #[test]
    fn empty_distributions_are_not_stored() {
        let mut kept = Histograms::default();
        assert_eq!(kept.keep(Metric::FirstDead, Histogram::default()), Summary::default());
        let mut one = Histogram::default();
        one.record(Duration::from_millis(5));
        assert_eq!(kept.keep(Metric::AllDead, one.clone()), one.summary());
        assert_eq!(kept.iter().map(|(metric, _)| metric).collect::<Vec<_>>(), [Metric::AllDead]);
    }
}
