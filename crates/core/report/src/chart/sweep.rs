//! Charts of a summary's rows: lines over a numeric parameter, and otherwise bars.

use rumormill_results::{
    Level, Metric, Parameter, Row, Status, Summary, Threshold, format::distinct, metric,
};

use super::{
    Chart, DataPoint, Drawing, Line, LineChart, Size, VARIANTS_MAX, colors, escape, frame::in_unit, group_by,
    is_flat, rows,
};

/// With more lines, a metric gets one chart per value of another parameter.
const LINES_MAX: usize = 5;
/// Maximum number of metrics charted at the top of a report.
const MAIN_METRICS_MAX: usize = 3;
const LATENCIES: [Metric; 2] = [metric::CONVERGENCE, metric::DETECTION];

pub(super) const STDDEV_CAPTION: &str = "Thin lines show one standard deviation across runs.";

/// A summary with the parameters that its rows vary.
pub(crate) struct Sweep<'a> {
    pub(super) summary: &'a Summary,
    pub(super) parameters: Vec<Parameter>,
    pub(super) has_variants: bool,
    thresholds: Vec<Threshold>,
}

impl<'a> Sweep<'a> {
    pub(crate) fn new(summary: &'a Summary) -> Self {
        Self {
            summary,
            parameters: summary.parameters(),
            has_variants: summary.has_variants(),
            thresholds: summary.parsed_thresholds(),
        }
    }

    pub(crate) fn main_charts(&self) -> Vec<Drawing<'_>> {
        self.main_metrics().into_iter().flat_map(|metric| self.charts(metric)).collect()
    }

    /// The latency charts that aren't among the main ones.
    pub(crate) fn latency_charts(&self) -> Vec<Drawing<'_>> {
        let main = self.main_metrics();
        let metrics = LATENCIES.into_iter().filter(|metric| !main.contains(metric));
        metrics.flat_map(|metric| self.charts(metric)).collect()
    }

    /// The charts of all other important metrics that differ between rows.
    pub(crate) fn other_charts(&self) -> Vec<Drawing<'_>> {
        let mut main = self.main_metrics();
        main.extend(LATENCIES);
        let level = if self.parameters.len() == 1 { Level::Listed } else { Level::Main };
        let metrics = Metric::all().filter(|&metric| {
            let values = self.summary.rows.iter().filter_map(|row| Some(row.metrics.valid(metric)?.number));
            metric.level >= level && metric.is_compared() && !main.contains(&metric) && !is_flat(values)
        });
        metrics.flat_map(|metric| self.charts(metric)).collect()
    }

    /// The primary metric and those with a threshold. Bars leave room for the latencies as well.
    fn main_metrics(&self) -> Vec<Metric> {
        let mut metrics = if self.summary.has_crashes() {
            vec![metric::DETECTION, metric::BANDWIDTH]
        } else {
            vec![metric::BANDWIDTH]
        };
        metrics.extend(self.thresholds.iter().map(Threshold::metric));
        if Parameter::axis(&self.parameters).is_none() {
            metrics.extend(LATENCIES);
        }
        distinct(metrics).into_iter().take(MAIN_METRICS_MAX).collect()
    }

    /// The charts of one metric, which share their vertical axis.
    pub(super) fn charts(&self, metric: Metric) -> Vec<Drawing<'_>> {
        let Some(axis) = Parameter::axis(&self.parameters) else {
            return vec![Box::new(move |size| self.bars(metric, size))];
        };

        let rows = &self.summary.rows;
        let has_many_lines =
            self.has_variants || self.parameters.len() > 2 && rows.len() > LINES_MAX * axis.values.len();
        let panel = self.parameters.iter().find(|other| has_many_lines && other.key != axis.key);
        let known: Vec<_> = panel.into_iter().chain([axis]).collect();

        let mut charts = Vec::new();
        for (place, rows) in group_by(rows, |row| panel.map(|panel| panel.phrase(&row.point) + ": ")) {
            let marks = rows
                .into_iter()
                .flat_map(|row| marks(row, metric, axis).map(|mark| (self.name(row, &known), mark)));
            let chart = LineChart::over(
                axis,
                place.unwrap_or_default() + &metric.label(),
                metric.unit,
                Line::group(marks),
            );
            charts.push(LineChart {
                thresholds: self.bounds(metric),
                captions: self.captions(metric),
                ..chart
            });
        }

        let y_axis_includes: Vec<_> = charts.iter().flat_map(LineChart::values).collect();
        charts
            .into_iter()
            .map(|chart| LineChart { y_axis_includes: y_axis_includes.clone(), ..chart }.drawing())
            .collect()
    }

    /// A label that distinguishes `row` from the others, omitting the `known` parameters.
    pub(super) fn name(&self, row: &Row, known: &[&Parameter]) -> String {
        let others =
            self.parameters.iter().filter(|parameter| known.iter().all(|other| other.key != parameter.key));
        let mut words: Vec<_> = others.map(|parameter| parameter.phrase(&row.point)).collect();
        if self.has_variants || words.is_empty() {
            words.insert(0, row.variant.clone());
        }
        words.join(", ")
    }

    /// The value and the text of each threshold on a metric.
    pub(super) fn bounds(&self, metric: Metric) -> Vec<(f64, String)> {
        let thresholds = self.thresholds.iter().filter(|threshold| threshold.metric() == metric);
        thresholds.filter_map(|threshold| Some((threshold.value()?, threshold.to_string()))).collect()
    }

    fn captions(&self, metric: Metric) -> Vec<String> {
        let has_stddev = self
            .summary
            .rows
            .iter()
            .filter_map(|row| row.metrics.valid(metric))
            .any(|value| value.stddev.is_some());
        if has_stddev { vec![STDDEV_CAPTION.to_owned()] } else { Vec::new() }
    }

    /// A bar for each row with a valid value, or `None` with fewer than two.
    fn bars(&self, metric: Metric, size: Size) -> Option<Chart> {
        let (factor, label) = in_unit(metric.unit);
        let series = group_by(&self.summary.rows, |row| {
            if self.has_variants { row.variant.clone() } else { self.name(row, &[]) }
        });

        let mut bars = Vec::new();
        for ((_, members), color) in series.iter().zip(colors(series.iter().map(|(name, _)| name.as_str()))) {
            for row in members {
                let Some(value) = row.metrics.valid(metric) else { continue };
                let [low, high] = value.range().map(|end| end * factor);
                bars.push(rows::Row {
                    color,
                    name: self.name(row, &[]),
                    text: value.show(metric.unit),
                    value: value.number * factor,
                    low,
                    high,
                    is_lower_bound: value.is_lower_bound,
                });
            }
        }
        if bars.len() < 2 {
            return None;
        }

        let mut captions = self.captions(metric);
        if bars.len() > VARIANTS_MAX {
            captions.push(format!("The chart shows the first {VARIANTS_MAX} of {} bars.", bars.len()));
            bars.truncate(VARIANTS_MAX);
        }
        let bounds = self.bounds(metric);
        captions.extend(bounds.iter().map(|(_, text)| format!("Red line: {text}.")));

        let bounds: Vec<_> = bounds.iter().map(|(value, _)| value * factor).collect();
        let (svg, scale) = rows::rows(&bars, &bounds, label, size)?;
        Some(Chart {
            kind: "bars",
            title: format!("{}{scale}", metric.label()),
            captions,
            legend: Vec::new(),
            svg,
        })
    }
}

/// A row that lacks the axis' key is drawn as a level line.
fn marks(row: &Row, metric: Metric, axis: &Parameter) -> impl Iterator<Item = DataPoint> {
    let own = row.point.value(&axis.key);
    let values = axis.values.iter().filter(move |value| own.is_empty() || **value == own);
    values.filter_map(move |value| mark(row, metric, axis.number(value)?))
}

fn mark(row: &Row, metric: Metric, position: f64) -> Option<DataPoint> {
    let mut mark = DataPoint::new(position, row.metrics.valid(metric)?);
    mark.has_failed = row.status == Status::Fail;
    mark.attributes = format!(
        r#"data-row="{}" data-metric="{}" data-value="{}""#,
        escape(&row.name()),
        escape(&metric.name()),
        row.metrics.number(metric)?
    );
    Some(mark)
}
