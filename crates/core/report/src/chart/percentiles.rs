//! HdrHistogram-style percentile plots.

use rumormill_results::{Report, format::percent};

use super::{
    Chart, Size, VARIANTS_MAX, color, colors,
    frame::{Axis, Frame, in_unit},
    scale::Scale,
};
use crate::Distribution;

/// The maximum number of nines on an axis, as in 99.9999%.
const NINES_MAX: f64 = 6.0;
/// The number of segments per line.
const SEGMENTS: u32 = 100;
/// Values below this percentile are drawn at the lower edge.
const FIRST_FRACTION: f64 = 0.05;
/// The max/min ratio at which the y-axis becomes logarithmic.
const LOG_SCALE_RATIO: f64 = 20.0;

/// Plots each row's merged histogram. Returns `None` unless some row has two samples.
pub(crate) fn percentiles(distribution: Distribution, report: &Report, size: Size) -> Option<Chart> {
    let names = report.summary.rows.iter().take(VARIANTS_MAX).map(|row| row.variant.as_str());
    let mut lines = Vec::new();
    for ((name, number), histograms) in names.clone().zip(colors(names)).zip(&report.histograms) {
        lines.extend(histograms.get(distribution.metric()).map(|histogram| (name, number, histogram)));
    }

    let histograms = lines.iter().map(|(.., histogram)| histogram);
    let count_max = histograms.clone().map(|histogram| histogram.count()).max().filter(|&count| count > 1)?;
    let smallest = histograms.clone().map(|histogram| histogram.quantile(FIRST_FRACTION)).min()?.max(1);
    let largest = histograms.map(|histogram| histogram.quantile(1.0)).max()?;

    let (factor, label) = in_unit(distribution.unit());
    let scale = Scale::fitting(smallest as f64 * factor, largest as f64 * factor, LOG_SCALE_RATIO);
    let nines = Scale::Nines((count_max as f64).log10().ceil().clamp(2.0, NINES_MAX));
    let y = Axis { scale, label, name: if matches!(scale, Scale::Log(..)) { "log scale" } else { "" } };
    let mut frame = Frame::new(&Axis { scale: nines, label: percent, name: "percentile" }, &y, size);

    for &(name, number, histogram) in &lines {
        // Stop at the highest percentile that the sample count supports.
        let last = 1.0 - 1.0 / histogram.count() as f64;
        let point = |fraction| (fraction, histogram.quantile(fraction) as f64 * factor);
        let positions =
            (0..=SEGMENTS).map(|step| nines.position(last) * f64::from(step) / f64::from(SEGMENTS));
        frame
            .path(&format!("line {}", color(number)), positions.map(|position| point(nines.value(position))));

        for fraction in [0.5, 0.9, 0.99, 0.999].into_iter().filter(|&fraction| fraction <= last) {
            let value = distribution.unit().show(histogram.quantile(fraction) as f64);
            let title = format!("{name}, {}: {value}", percent(fraction));
            frame.svg.marker(number, false, frame.to_pixels(point(fraction)), &title, "");
        }
    }

    let (subject, _) = distribution.title().split_once([',', ':'])?;
    Some(Chart {
        kind: "percentiles",
        title: subject.to_owned(),
        captions: Vec::new(),
        legend: lines.iter().map(|&(name, number, _)| (color(number), name.to_owned())).collect(),
        svg: frame.svg,
    })
}
