//! Load test charts: sustained rate vs. a swept parameter, and latency and bandwidth vs. offered rate.

use rumormill_metrics::{Statistic, Threshold, bandwidth::WIRE, convergence::TIME_TO_ALL};
use rumormill_protocol::Unit;
use rumormill_report::{
    chart::{DataPoint, Drawing, Line, LineChart},
    summary::{Parameter, Value},
};

use super::{LoadResult, LoadStep, VariantLoad};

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

    /// Charts latency and bandwidth against the offered rate.
    pub(super) fn step_charts(&self) -> Vec<Drawing<'_>> {
        let p99 = self.step_lines(|step| Some((step.offered_per_second, step.convergence_p99?.us as f64)));
        let latency = LineChart {
            kind: "load-latency",
            secondary_lines: self
                .step_lines(|step| Some((step.offered_per_second, step.convergence_p50?.us as f64))),
            ..LineChart::new(
                "offered writes per second",
                "Convergence: p99 (marks) and p50 (thin line)".to_owned(),
                Unit::Micros,
                p99,
            )
        };

        let sent = self.step_lines(|step| Some((step.offered_per_second, step.bandwidth_bytes_per_second)));
        let bandwidth = LineChart {
            kind: "load-bandwidth",
            ..LineChart::new("offered writes per second", WIRE.metric().label, Unit::Rate, sent)
        };

        let charts = [(latency, TIME_TO_ALL.at(Statistic::P99)), (bandwidth, WIRE)].map(|(chart, metric)| {
            let thresholds = self
                .step_thresholds
                .iter()
                .filter_map(|text| Threshold::parse(text, false).ok())
                .filter(|threshold| threshold.metric().is(metric));
            let thresholds = thresholds
                .filter_map(|threshold| Some((threshold.value()?, threshold.to_string())))
                .collect();
            LineChart { thresholds, ..chart }.drawing()
        });
        charts.into()
    }

    /// A line through the steps of each variant.
    fn step_lines(&self, coordinates: fn(&LoadStep) -> Option<(f64, f64)>) -> Vec<Line> {
        let point = |step: &LoadStep| {
            let (x, y) = coordinates(step)?;
            let mut point = DataPoint::new(x, Value::exact(y));
            point.has_failed = !step.passed;
            Some(point)
        };
        let line = |variant| Line {
            name: self.line_name(variant, &self.parameters()),
            points: variant.steps_by_rate().into_iter().filter_map(point).collect(),
        };
        self.variants.iter().map(line).collect()
    }
}
