//! The three histograms of a run: bandwidth, convergence and detection.
//! The terminal and the charts show them with the same words.

use std::ops::Range;

use rumormill_metrics::{Histogram, Percentiles, bandwidth, convergence, detection};
use rumormill_protocol::Unit;

use crate::scale::Scale;

/// From this ratio of the largest to the smallest value on, bins have a logarithmic scale.
const LOG_SCALE_RATIO: f64 = 20.0;

/// One of the three main histograms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distribution {
    /// One sample for each node and second.
    Bandwidth,
    /// One sample for each write.
    Convergence,
    /// One sample for each pair of a dead node and a live one. A run has too few deaths for a histogram of the last observers.
    Detection,
}

impl Distribution {
    /// All three, in the order of reports.
    pub const ALL: [Self; 3] = [Self::Bandwidth, Self::Convergence, Self::Detection];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bandwidth => "bandwidth",
            Self::Convergence => "convergence",
            Self::Detection => "detection",
        }
    }

    /// The reason why a run has no samples.
    pub const fn without_samples(self) -> &'static str {
        match self {
            Self::Bandwidth => "the run has no histogram of bandwidth",
            Self::Convergence => "no write of the run reached all nodes",
            Self::Detection => "the run has no dead node that another one detected",
        }
    }

    /// The name with the meaning of a sample.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Bandwidth => "Bandwidth per node, in one-second samples",
            Self::Convergence => "Convergence: time until all nodes have a write",
            Self::Detection => "Detection per observer: time until one node knows of a crash",
        }
    }

    pub(crate) const fn metric(self) -> Percentiles {
        match self {
            Self::Bandwidth => bandwidth::PER_SECOND,
            Self::Convergence => convergence::T100,
            Self::Detection => detection::PAIRS,
        }
    }

    pub(crate) const fn unit(self) -> Unit {
        match self {
            Self::Bandwidth => Unit::Rate,
            Self::Convergence | Self::Detection => Unit::Micros,
        }
    }
}

/// The smallest value above 0 and the largest value of some histograms. `None` if all values are 0.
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

/// A part of a histogram. It begins where the one before ends.
pub(crate) struct Bin {
    /// The largest value.
    pub(crate) up_to: f64,
    pub(crate) samples: u64,
}

/// Divides a scale into `count` equal parts, and counts the samples of each.
/// The first and the last bin also have all samples beyond the scale.
pub(crate) fn bins(histogram: &Histogram, scale: Scale, count: usize) -> Vec<Bin> {
    let mut bins: Vec<_> =
        (1..=count).map(|end| Bin { up_to: scale.value(end as f64 / count as f64), samples: 0 }).collect();
    for (value, samples) in histogram.entries() {
        // The histogram rounds values up, by at most a thousandth.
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
