//! Load test charts: sustained rate vs. a swept parameter, and latency and bandwidth vs. offered rate.

use rumormill_protocol::Unit;
use rumormill_results::{LoadResult, LoadStep, Metric, Parameter, Row, Statistic, Summary, Value, metric};

use super::{DataPoint, Drawing, Line, LineChart, Sweep};

/// Charts the sustained rate against a numeric sweep parameter, if there is one.
pub(crate) fn sustained_charts(summary: &Summary) -> Vec<Drawing<'static>> {
    let parameters = summary.parameters();
    let Some(axis) = Parameter::axis(&parameters) else { return Vec::new() };
    let others: Vec<_> = parameters.iter().filter(|other| other.key != axis.key).cloned().collect();

    let marks = summary.load.iter().filter(|test| test.is_conclusive()).filter_map(|test| {
        let value = Value { is_lower_bound: test.is_lower_bound(), ..Value::exact(test.sustained) };
        let mut mark = DataPoint::new(axis.position(&test.point)?, value);
        mark.range[1] = test.lowest_failing.unwrap_or(test.sustained);
        Some((line_name(summary, test, &others), mark))
    });
    let chart = LineChart::over(axis, metric::SUSTAINED.label(), Unit::Plain, Line::group(marks));
    let captions = vec!["Whiskers extend to the rate at which the cluster fails.".to_owned()];
    vec![LineChart { captions, ..chart }.drawing()]
}

/// Charts the latency and the bandwidth of a load test's steps against their rate.
pub fn step_charts(summary: &Summary) -> Vec<Drawing<'static>> {
    let chart = |kind, metric: Metric, title| LineChart {
        kind,
        thresholds: Sweep::new(summary).bounds(metric),
        ..LineChart::new("offered writes per second", title, metric.unit, step_lines(summary, metric))
    };

    let title = "Convergence: p99 (marks) and p50 (thin line)".to_owned();
    let latency = LineChart {
        secondary_lines: step_lines(summary, metric::CONVERGENCE),
        ..chart("load-latency", metric::CONVERGENCE.at(Statistic::P99), title)
    };
    vec![latency.drawing(), chart("load-bandwidth", metric::BANDWIDTH, metric::BANDWIDTH.label()).drawing()]
}

fn step_lines(summary: &Summary, metric: Metric) -> Vec<Line> {
    let point = |(step, row): (&LoadStep, &Row)| {
        let mut point = DataPoint::new(step.rate, row.metrics.get(metric)?);
        point.has_failed = !step.has_passed();
        Some(point)
    };
    let lines = summary.load.iter().enumerate().map(|(index, test)| Line {
        name: line_name(summary, test, &summary.parameters()),
        points: summary.steps_by_rate(index).into_iter().filter_map(point).collect(),
    });
    lines.collect()
}

/// Names a line by its parameter values, prefixed with the variant if that is needed to tell lines apart.
fn line_name(summary: &Summary, test: &LoadResult, parameters: &[Parameter]) -> String {
    let mut parts: Vec<_> = parameters.iter().map(|parameter| parameter.phrase(&test.point)).collect();
    if parts.is_empty()
        || summary.load.iter().any(|other| other.point == test.point && other.variant != test.variant)
    {
        parts.insert(0, test.variant.clone());
    }
    parts.join(", ")
}
