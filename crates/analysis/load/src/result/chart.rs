//! Load test charts: sustained rate vs. a swept parameter, and latency and bandwidth vs. offered rate.

use rumormill_metrics::{Statistic, Threshold, bandwidth::WIRE, convergence::TIME_TO_ALL};
use rumormill_protocol::Unit;
use rumormill_report::{
    chart::{DataPoint, Drawing, Line, LineChart},
    summary::{Parameter, Value},
};

use super::{LoadResult, LoadStep, VariantLoad, last_step_per_rate};

impl LoadResult {
    /// One line per variant, plotting the sustained rate against `axis`.
    fn lines(&self, axis: &Parameter) -> Vec<Line> {
        let others: Vec<_> = self.parameters().into_iter().filter(|other| other.key != axis.key).collect();
        Line::group(self.variants.iter().filter(|variant| variant.is_conclusive()).filter_map(|variant| {
            let rate = variant.sustained_writes_per_second;
            let value = Value { is_lower_bound: variant.is_lower_bound(), ..Value::exact(rate) };
            let mut mark = DataPoint::new(axis.position(&variant.point)?, value);
            mark.range[1] = variant.breaking_point.map_or(rate, |[_, high]| high);
            Some((self.line_name(variant, &others), mark))
        }))
    }

    /// Names a line by its parameter values, prefixed with the variant if that is needed to tell lines apart.
    fn line_name(&self, variant: &VariantLoad, parameters: &[Parameter]) -> String {
        let mut parts: Vec<_> = parameters.iter().map(|parameter| parameter.phrase(&variant.point)).collect();
        if parts.is_empty()
            || self.variants.iter().any(|other| other.point == variant.point && other.name != variant.name)
        {
            parts.insert(0, variant.name.clone());
        }
        parts.join(", ")
    }

    /// Charts the sustained rate against a numeric sweep parameter, if there is one.
    pub(super) fn curve_chart(&self) -> Vec<Drawing<'_>> {
        let parameters = self.parameters();
        let Some(axis) = Parameter::axis(&parameters) else { return Vec::new() };
        let chart =
            LineChart::over(axis, "Sustained writes per second".to_owned(), Unit::Plain, self.lines(axis));
        vec![
            LineChart {
                captions: vec!["Whiskers extend to the rate at which the cluster fails.".to_owned()],
                ..chart
            }
            .drawing(),
        ]
    }

    pub(super) fn step_charts(&self) -> Vec<Drawing<'_>> {
        let parameters = self.parameters();
        let rows = self.variants.iter().map(|row| (self.line_name(row, &parameters), row.steps.clone()));
        let thresholds = self.step_thresholds.iter().filter_map(|text| Threshold::parse(text, false).ok());
        step_charts(&rows.collect::<Vec<_>>(), &thresholds.collect::<Vec<_>>())
    }
}

/// Charts latency and bandwidth against the offered rate, given the name and steps of each row.
pub(crate) fn step_charts(
    rows: &[(String, Vec<LoadStep>)],
    thresholds: &[Threshold],
) -> Vec<Drawing<'static>> {
    const X_NAME: &str = "offered writes per second";

    let p99 = step_lines(rows, |step| Some(step.convergence_p99?.us as f64));
    let latency = LineChart {
        kind: "load-latency",
        secondary_lines: step_lines(rows, |step| Some(step.convergence_p50?.us as f64)),
        ..LineChart::new(X_NAME, "Convergence: p99 (marks) and p50 (thin line)".to_owned(), Unit::Micros, p99)
    };

    let sent = step_lines(rows, |step| Some(step.bandwidth_bytes_per_second));
    let bandwidth =
        LineChart { kind: "load-bandwidth", ..LineChart::new(X_NAME, WIRE.metric().label, Unit::Rate, sent) };

    let charts = [(latency, TIME_TO_ALL.at(Statistic::P99)), (bandwidth, WIRE)].map(|(chart, metric)| {
        let own = thresholds.iter().filter(|threshold| threshold.metric().is(metric));
        let thresholds =
            own.filter_map(|threshold| Some((threshold.value()?, threshold.to_string()))).collect();
        LineChart { thresholds, ..chart }.drawing()
    });
    charts.into()
}

/// A line through the steps of each row.
fn step_lines(rows: &[(String, Vec<LoadStep>)], read: fn(&LoadStep) -> Option<f64>) -> Vec<Line> {
    let point = |step: &LoadStep| {
        let mut point = DataPoint::new(step.offered_per_second, Value::exact(read(step)?));
        point.has_failed = !step.passed;
        Some(point)
    };
    let lines = rows.iter().map(|(name, steps)| Line {
        name: name.clone(),
        points: last_step_per_rate(steps).into_iter().filter_map(point).collect(),
    });
    lines.collect()
}
