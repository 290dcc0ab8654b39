//! The three main histograms (bandwidth, convergence and detection), shared by the terminal and charts.

use std::ops::Range;

use rumormill_protocol::Unit;
use rumormill_results::{Histogram, Metric, metric};

use crate::scale::Scale;

/// The max/min ratio at which bins become logarithmic.
const LOG_SCALE_RATIO: f64 = 20.0;

/// One of the three main histograms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distribution {
    /// One sample per node per second.
    Bandwidth,
    /// One sample per write.
    Convergence,
    /// One sample per crashed node per observer. A run has too few crashes for one sample per crash to be
    /// useful.
    Detection,
}

impl Distribution {
    /// All distributions, in display order.
    pub const ALL: [Self; 3] = [Self::Bandwidth, Self::Convergence, Self::Detection];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bandwidth => "bandwidth",
            Self::Convergence => "convergence",
            Self::Detection => "detection",
        }
    }

    /// Explains why this histogram is empty, for an error message.
    pub const fn without_samples(self) -> &'static str {
        match self {
            Self::Bandwidth => "the run has no bandwidth histogram",
            Self::Convergence => "no write reached all nodes\nhint: plot a run whose writes converge",
            Self::Detection => "no node failure was detected\nhint: plot a run with a crash",
        }
    }

    /// A heading that also describes the samples.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Bandwidth => "Bandwidth sent per node, in one-second samples",
            Self::Convergence => "Convergence: time until all nodes have a write",
            Self::Detection => "Detection per observer: time until one node knows of a crash",
        }
    }

    pub(crate) const fn metric(self) -> Metric {
        match self {
            Self::Bandwidth => metric::BANDWIDTH,
            Self::Convergence => metric::CONVERGENCE,
            Self::Detection => metric::DETECTION_PER_OBSERVER,
        }
    }

    pub(crate) const fn unit(self) -> Unit {
        match self {
            Self::Bandwidth => Unit::Rate,
            Self::Convergence | Self::Detection => Unit::Micros,
        }
    }
}

/// The range of nonzero values across `histograms`, or `None` if there are none.
pub(crate) fn range<'a>(histograms: impl IntoIterator<Item = &'a Histogram>) -> Option<Range<f64>> {
    let values = histograms.into_iter().flat_map(Histogram::entries).map(|(value, _)| value as f64);
    values
        .filter(|&value| value > 0.0)
        .map(|value| value..value)
        .reduce(|all, range| all.start.min(range.start)..all.end.max(range.end))
}

/// A logarithmic scale for a wide range of values. `None` for a narrow one.
pub(crate) fn log_scale(range: &Range<f64>) -> Option<Scale> {
    (range.end / range.start >= LOG_SCALE_RATIO).then_some(Scale::Log(range.start, range.end))
}

/// A histogram bin, which starts where the previous one ends.
pub(crate) struct Bin {
    /// The inclusive upper bound.
    pub(crate) up_to: f64,
    pub(crate) samples: u64,
}

/// Counts samples in `count` bins evenly spaced along `scale`. Outliers go in the first or last bin.
pub(crate) fn bins(histogram: &Histogram, scale: Scale, count: usize) -> Vec<Bin> {
    let mut bins: Vec<_> =
        (1..=count).map(|end| Bin { up_to: scale.value(end as f64 / count as f64), samples: 0 }).collect();
    for (value, samples) in histogram.entries() {
        // Allow for the histogram rounding values up by as much as 0.1%.
        let index = bins.partition_point(|bin| bin.up_to < value as f64 * 0.999);
        bins[index.min(count - 1)].samples += samples;
    }
    bins
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sample_is_in_the_first_bin_that_reaches_it() {
        let mut histogram = Histogram::default();
        [0, 1, 9, 11, 99, 101, 1_000].into_iter().for_each(|value| histogram.record_value(value));
        let scale =
            range([&histogram]).and_then(|range| log_scale(&range)).expect("the values are far apart");
        let samples: Vec<_> = bins(&histogram, scale, 3).iter().map(|bin| bin.samples).collect();
        assert_eq!(samples, [3, 2, 2]);
    }
}
