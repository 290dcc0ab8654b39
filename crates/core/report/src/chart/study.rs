//! Chooses the charts of a study.

use rumormill_metrics::{Level, Metric, Record, VariantResult, statistics::Interval};

use super::{
    Chart, Drawing, LineChart, Size, VARIANTS_MAX, colours, distribution,
    frame::in_unit,
    map::map,
    rounds,
    rows::{Row, rows},
};
use crate::{
    Distribution,
    distribution::range,
    parameter::Parameter,
    study::{CONVERGENCE, DETECTION, Shape, Study, curve::spread, group_by, limits},
};

/// With more lines, a metric has a chart for each value of another parameter.
const LINES_MAX: usize = 5;

/// Values that differ by less than this factor make a flat line.
pub(super) const FLAT_FACTOR: f64 = 1.05;

/// The most charts that stand beside each other.
const MAIN_CHARTS_MAX: usize = 3;

/// The charts that show the answer of a study with several rows, and its limits.
pub(crate) fn main_charts<'a>(study: &'a Study<'a>) -> Vec<Drawing<'a>> {
    let mut metrics = vec![study.metric.clone()];
    metrics.extend(limits::all(study).iter().map(|limit| limit.metric().clone()));
    match study.shape() {
        Shape::Map(parameters) if metrics.len() == 1 => {
            return vec![Box::new(move |size| Some(map(study, parameters, size)))];
        }
        Shape::Ratio => metrics.extend([CONVERGENCE.metric(), DETECTION.metric()]),
        _ => metrics
            .retain(|metric| is_informative(study, metric) || !limits::of_metric(study, metric).is_empty()),
    }
    if metrics.is_empty() {
        metrics
            .extend(study.index.metrics(Level::Matrix).find(|metric| is_informative(study, metric)).cloned());
    }
    let distinct = group_by(&metrics, |metric| metric.path.clone()).into_iter().take(MAIN_CHARTS_MAX);
    distinct.flat_map(|(_, same)| metric_charts(study, same[0])).collect()
}

/// The three histograms, or the course of an epidemic. A histogram is left out if it would be a single bar.
pub(crate) fn histogram_charts<'a>(variants: &'a [VariantResult], records: &'a [Record]) -> Vec<Drawing<'a>> {
    let mut drawings: Vec<Drawing<'a>> = vec![Box::new(move |size| rounds(variants, records, size))];
    for which in Distribution::ALL {
        let values = range(records.iter().filter_map(|record| which.histogram(record)));
        if values.is_some_and(|values| values.end >= FLAT_FACTOR * values.start) {
            drawings.push(Box::new(move |size| distribution(which, variants, records, size)));
        }
    }
    drawings
}

/// Whether the charts of a metric would show more than one bar or flat lines.
pub(crate) fn is_informative(study: &Study<'_>, metric: &Metric) -> bool {
    let means = study.rows().filter_map(|row| Some(row.valid_estimate(metric)?.interval.mean));
    if study.parameters.len() == 1
        && *metric != study.metric
        && let Some(axis) = Parameter::axis(&study.parameters)
    {
        return study.lines(metric, axis, None).iter().any(|line| line.spread() >= FLAT_FACTOR);
    }
    spread(means) >= FLAT_FACTOR
}

/// The charts of one metric: lines over a parameter that has numbers, and otherwise bars. All have the same vertical axis.
pub(crate) fn metric_charts<'a>(study: &'a Study<'a>, metric: &Metric) -> Vec<Drawing<'a>> {
    let Some(axis) = Parameter::axis(&study.parameters) else {
        let metric = metric.clone();
        return vec![Box::new(move |size| bars(study, &metric, size))];
    };
    let mut charts = Vec::new();
    for (axis, fixed) in panels(study, axis) {
        let place = fixed.map(|(parameter, value)| format!("{}: ", parameter.phrase(value)));
        let title = place.unwrap_or_default() + &metric.label;
        let chart = LineChart::over(axis, title, metric.unit, study.lines(metric, axis, fixed));
        charts.push(LineChart { limits: limits::of_metric(study, metric), ..chart });
    }
    let covered: Vec<_> = charts.iter().flat_map(LineChart::values).collect();
    charts.into_iter().map(|chart| LineChart { covered: covered.clone(), ..chart }.drawing()).collect()
}

/// For each chart: the parameter on its horizontal axis, and the fixed value of another parameter.
/// A map gets one chart for each parameter, at the middle value of the other parameter.
fn panels<'a>(
    study: &'a Study<'_>,
    axis: &'a Parameter,
) -> Vec<(&'a Parameter, Option<(&'a Parameter, &'a str)>)> {
    let middle =
        |parameter: &'a Parameter| Some((parameter, parameter.values[parameter.values.len() / 2].as_str()));
    if let (Shape::Map(_), [first, second]) = (study.shape(), &study.parameters[..])
        && first.is_numeric()
        && second.is_numeric()
    {
        return vec![(first, middle(second)), (second, middle(first))];
    }
    let has_many = study.has_variants()
        || study.parameters.len() > 2 && study.rows().count() > LINES_MAX * axis.values.len();
    match study.parameters.iter().find(|other| has_many && other.key != axis.key) {
        Some(other) => other.values.iter().map(|value| (axis, Some((other, value.as_str())))).collect(),
        None => vec![(axis, None)],
    }
}

/// A bar with its interval for each valid row. `None` with fewer than two.
fn bars(study: &Study<'_>, metric: &Metric, size: Size) -> Option<Chart> {
    let (factor, label) = in_unit(metric.unit);
    let series = group_by(study.rows(), |row| {
        if study.has_variants() { row.variant.to_owned() } else { study.name(row, &[]) }
    });
    let mut bars = Vec::new();
    for ((_, members), colour) in series.iter().zip(colours(series.iter().map(|(name, _)| name.as_str()))) {
        for row in members {
            let Some(estimate) = row.valid_estimate(metric) else { continue };
            let Interval { mean, low, high } = estimate.times(factor).interval;
            let name = study.name(row, &[]);
            bars.push(Row {
                colour,
                name,
                text: estimate.shown(metric.unit),
                value: mean,
                low,
                high,
                is_bound: estimate.is_bound,
            });
        }
    }
    if bars.len() < 2 {
        return None;
    }

    let mut caption = "Thin lines are 95 % confidence intervals.".to_owned();
    if bars.len() > VARIANTS_MAX {
        caption += &format!(" The chart has the first {VARIANTS_MAX} of {} bars.", bars.len());
        bars.truncate(VARIANTS_MAX);
    }
    let limits = limits::of_metric(study, metric);
    caption.extend(limits.iter().map(|(_, text)| format!(" A red line is the limit {text}.")));
    let limits: Vec<_> = limits.iter().map(|(value, _)| value * factor).collect();
    let (svg, scale) = rows(&bars, &limits, label, size)?;
    Some(Chart {
        kind: "intervals",
        title: format!("{}{scale}", metric.label),
        caption,
        legend: Vec::new(),
        svg,
    })
}
