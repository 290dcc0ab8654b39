//! The large chart of one of the three histograms. Each variant has a row, and all rows have the same axis.

use rumormill_metrics::{
    Histogram, Metric, Record, Statistic, VariantResult, bandwidth, convergence, detection,
};
use rumormill_protocol::{Unit, units};

use super::{
    Chart, VARIANTS_MAX, colour,
    frame::{rate, time},
    rows::{BOLD, truncate_name},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};
use crate::{
    Distribution,
    distribution::{bins, log_scale, range},
    metrics::format_metric,
};

/// Height of a row, if there are several and if there is one.
const ROW: f64 = 62.0;
const ONLY_ROW: f64 = 130.0;
/// Height of the texts above the bars of a row.
const TEXTS: f64 = 26.0;
/// Space below the rows for the labels of the axis.
const BOTTOM: f64 = 20.0;
/// Approximate width of a bin, and the room of a label on the axis.
const BIN: f64 = 8.0;
const TICK: f64 = 80.0;
/// Distance of two texts in a row.
const GAP: f64 = 14.0;

/// The metric that stands for a distribution, and that a vertical line marks.
struct Headline {
    metric: Metric,
    /// Words before the value.
    words: &'static str,
    caption: &'static str,
}

impl Headline {
    fn new(distribution: Distribution) -> Self {
        let (row, words, caption) = match distribution {
            Distribution::Bandwidth => (
                bandwidth::WIRE,
                "mean",
                "One sample for each node and second. The vertical line is the mean.",
            ),
            Distribution::Convergence => (
                convergence::T100.at(Statistic::P50),
                "median",
                "One sample for each write. The vertical line is the median.",
            ),
            Distribution::Detection => (
                detection::ALL_DEAD.at(Statistic::Max),
                "all know after",
                "One sample for each pair of a live and a dead node. At the vertical line, all nodes know of all deaths.",
            ),
        };
        Self { metric: row.metric(), words, caption }
    }
}

/// The chart with this width in CSS pixels. `None` if no variant has samples.
pub(crate) fn distribution(
    distribution: Distribution,
    variants: &[VariantResult],
    records: &[Record],
    width: f64,
) -> Option<Chart> {
    let mut rows = Vec::new();
    for (index, (variant, record)) in variants.iter().zip(records).take(VARIANTS_MAX).enumerate() {
        if let Some(percentiles) = distribution.percentiles(variant) {
            rows.push(Row { index, variant, percentiles, histogram: distribution.histogram(record) });
        }
    }
    let range = range(rows.iter().filter_map(|row| row.histogram))?;
    let logarithmic = log_scale(&(range.start * 0.9..range.end * 1.1));
    let height = if rows.len() == 1 { ONLY_ROW } else { ROW };
    let bottom = height * rows.len() as f64;
    let mut plot = Plot {
        svg: Svg::new(width, bottom + BOTTOM),
        scale: logarithmic.unwrap_or_else(|| Scale::up_to(range.end)),
        row_height: height,
        distribution,
        headline: Headline::new(distribution),
    };
    plot.axis(bottom);
    for (line, row) in rows.iter().enumerate() {
        plot.row(height * line as f64, row);
    }
    let scale = if logarithmic.is_some() { " The axis is logarithmic." } else { "" };
    Some(Chart {
        kind: distribution.name(),
        title: distribution.title().to_owned(),
        caption: format!("{}{scale}", plot.headline.caption),
        legend: Vec::new(),
        svg: plot.svg,
    })
}

struct Row<'a> {
    /// The position of the variant, which decides its colour.
    index: usize,
    variant: &'a VariantResult,
    percentiles: Vec<String>,
    /// `None` if no event had happened when the run ended.
    histogram: Option<&'a Histogram>,
}

struct Plot {
    svg: Svg,
    scale: Scale,
    row_height: f64,
    distribution: Distribution,
    headline: Headline,
}

impl Plot {
    fn x(&self, value: f64) -> f64 {
        self.scale.position(value) * self.svg.width()
    }

    fn axis(&mut self, bottom: f64) {
        let label =
            |value: f64| if self.distribution.unit() == Unit::Rate { rate(value) } else { time(value / 1e6) };
        let ticks = self.scale.ticks((self.svg.width() / TICK) as usize);
        let ticks: Vec<_> = ticks.into_iter().map(|tick| (self.x(tick), label(tick))).collect();
        self.svg.axis(ticks, (0.0, bottom));
    }

    fn row(&mut self, top: f64, row: &Row<'_>) {
        let base = top + self.row_height;
        self.texts(top + 19.0, row);
        if let Some(histogram) = row.histogram {
            self.bars(base, row, histogram);
        }
        self.svg.line("axis", (0.0, base), (self.svg.width(), base));
        if let Some(measured) = self.headline.metric.get(row.variant).filter(|measured| !measured.is_bound) {
            let x = self.x(measured.value);
            self.svg.line("interval", (x, top + TEXTS - 2.0), (x, base));
        }
    }

    /// The name and the main metric on the left. The percentiles follow on the right if there is room.
    fn texts(&mut self, y: f64, row: &Row<'_>) {
        let width = self.svg.width();
        let metric = format!("{} {}", self.headline.words, format_metric(row.variant, &self.headline.metric));
        let left = format!(
            "{}: {metric}",
            truncate_name(&row.variant.name, width / BOLD - text_width(&metric) - GAP)
        );
        self.svg.text("label", Anchor::Start, (0.0, y), &left);
        let mut right = row.percentiles.join(", ");
        let missing = self.distribution.missing_count(row.variant);
        if missing > 0 {
            right += &format!(", {} not by the end", units::count(missing));
        }
        if text_width(&left) * BOLD + GAP + text_width(&right) <= width {
            self.svg.text("tick", Anchor::End, (width, y), &right);
        }
    }

    fn bars(&mut self, base: f64, row: &Row<'_>, histogram: &Histogram) {
        let bins = bins(histogram, self.scale, (self.svg.width() / BIN) as usize);
        let step = self.svg.width() / bins.len() as f64;
        let samples_max = bins.iter().map(|bin| bin.samples).max().unwrap_or(0).max(1) as f64;
        let class = format!("fill {}", colour(row.index));
        for (position, bin) in bins.iter().enumerate().filter(|(_, bin)| bin.samples > 0) {
            let height = ((self.row_height - TEXTS) * bin.samples as f64 / samples_max).max(1.5);
            let up_to = self.distribution.unit().show(bin.up_to);
            let title = format!("{}: {} samples up to {up_to}", row.variant.name, units::count(bin.samples));
            self.svg.rect(
                &class,
                (step * position as f64 + 0.5, base - height),
                (step - 1.0, height),
                &title,
            );
        }
    }
}
