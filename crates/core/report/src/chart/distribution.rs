//! Histogram charts, with one row per variant on a shared axis.

use rumormill_protocol::{Unit, units};
use rumormill_results::{
    Histogram, Metric, Report, Statistic,
    format::{NO_VALUE, rate, time},
    metric,
};

use super::{
    Chart, Size, VARIANTS_MAX, color, colors,
    rows::{BOLD, truncate_name},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};
use crate::{
    Distribution,
    distribution::{bins, log_scale, range},
};

const ROW_HEIGHT_MIN: f64 = 62.0;
/// Height of the labels above a row's bars.
const TEXT_HEIGHT: f64 = 26.0;
/// Space for the axis labels.
const AXIS_HEIGHT: f64 = 20.0;
/// Approximate width of a bin.
const BIN_WIDTH: f64 = 8.0;
/// Approximate spacing between axis labels.
const TICK_SPACING: f64 = 80.0;
/// Spacing between labels in a row.
const GAP: f64 = 14.0;

/// The statistic that summarizes a distribution, marked by a vertical line.
struct Headline {
    metric: Metric,
    /// The label before the value.
    words: &'static str,
    caption: &'static str,
}

impl Headline {
    fn new(distribution: Distribution) -> Self {
        let (metric, words, caption) = match distribution {
            Distribution::Bandwidth => (
                metric::BANDWIDTH,
                "mean",
                "Bandwidth has one sample per node per second, and a line at the mean.",
            ),
            Distribution::Convergence => (
                metric::CONVERGENCE,
                "median",
                "Convergence has one sample per write, and a line at the median.",
            ),
            Distribution::Detection => (
                metric::DETECTION.at(Statistic::Max),
                "all know after",
                "Detection has one sample per observer per crash, and a line where every \
                 node has detected every crash.",
            ),
        };
        Self { metric, words, caption }
    }
}

/// Draws the chart, growing taller than `size` if needed. Returns `None` if no variant has samples.
pub(super) fn distribution(distribution: Distribution, report: &Report, size: Size) -> Option<Chart> {
    let all = &report.summary.rows;
    let colors = colors(all.iter().map(|row| row.variant.as_str()));
    let median = distribution.metric().at(Statistic::P50);

    let mut rows = Vec::new();
    for ((summary, histograms), color) in all.iter().zip(&report.histograms).zip(colors).take(VARIANTS_MAX) {
        if summary.metrics.has(median) {
            rows.push(Row { color, summary, histogram: histograms.get(distribution.metric()) });
        }
    }

    let range = range(rows.iter().filter_map(|row| row.histogram))?;
    let logarithmic = log_scale(&(range.start * 0.9..range.end * 1.1));
    let height = ((size.height - AXIS_HEIGHT) / rows.len() as f64).max(ROW_HEIGHT_MIN);
    let bottom = height * rows.len() as f64;
    let mut plot = Plot {
        svg: Svg::new(size.width, bottom + AXIS_HEIGHT),
        scale: logarithmic.unwrap_or_else(|| Scale::up_to(range.end)),
        row_height: height,
        distribution,
        headline: Headline::new(distribution),
    };

    plot.axis(bottom);
    for (line, row) in rows.iter().enumerate() {
        plot.row(height * line as f64, row);
    }

    let scale = if logarithmic.is_some() { ", log scale" } else { "" };
    Some(Chart {
        kind: distribution.name(),
        title: format!("{}{scale}", distribution.title()),
        captions: vec![plot.headline.caption.to_owned()],
        legend: Vec::new(),
        svg: plot.svg,
    })
}

struct Row<'a> {
    color: usize,
    summary: &'a rumormill_results::Row,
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
        let ticks = self.scale.ticks((self.svg.width() / TICK_SPACING) as usize);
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
        if let Some(measured) =
            row.summary.metrics.valid(self.headline.metric).filter(|measured| !measured.is_lower_bound)
        {
            let x = self.x(measured.number * self.headline.metric.histogram_scale());
            self.svg.line("interval", (x, top + TEXT_HEIGHT - 2.0), (x, base));
        }
    }

    /// Draws the name and headline on the left, and the percentiles on the right if they fit.
    fn texts(&mut self, y: f64, row: &Row<'_>) {
        let width = self.svg.width();
        let unit = self.headline.metric.unit;
        let value = row
            .summary
            .metrics
            .get(self.headline.metric)
            .map_or_else(|| NO_VALUE.to_owned(), |value| value.show(unit));

        let metric = format!("{} {value}", self.headline.words);
        let mut left = format!("{}: {metric}", row.summary.variant);
        if text_width(&left) * BOLD > width {
            left = format!(
                "{}: {value}",
                truncate_name(&row.summary.variant, width / BOLD - text_width(&value) - GAP)
            );
        }
        self.svg.text("label", Anchor::Start, (0.0, y), &left);

        let mut percentiles = Vec::new();
        for statistic in [Statistic::P50, Statistic::P90, Statistic::P99, Statistic::Max] {
            let metric = self.distribution.metric().at(statistic);
            if let Some(value) = row.summary.metrics.get(metric) {
                percentiles.push(format!("{} {}", statistic.key(), value.show(unit)));
            }
        }
        percentiles.extend(row.histogram.map(|histogram| format!("n = {}", units::count(histogram.count()))));
        let right = percentiles.join(", ");
        if text_width(&left) * BOLD + GAP + text_width(&right) <= width {
            self.svg.text("tick", Anchor::End, (width, y), &right);
        }
    }

    fn bars(&mut self, base: f64, row: &Row<'_>, histogram: &Histogram) {
        let bins = bins(histogram, self.scale, (self.svg.width() / BIN_WIDTH) as usize);
        let step = self.svg.width() / bins.len() as f64;
        let samples_max = bins.iter().map(|bin| bin.samples).max().unwrap_or(0).max(1) as f64;
        let class = format!("fill {}", color(row.color));

        for (position, bin) in bins.iter().enumerate().filter(|(_, bin)| bin.samples > 0) {
            let height = ((self.row_height - TEXT_HEIGHT) * bin.samples as f64 / samples_max).max(1.5);
            let up_to = self.distribution.unit().show(bin.up_to);
            let title =
                format!("{}: {} samples up to {up_to}", row.summary.variant, units::count(bin.samples));
            self.svg.rect(
                &class,
                (step * position as f64 + 0.5, base - height),
                (step - 1.0, height),
                &title,
            );
        }
    }
}
