//! The charts of a load test: the sustained rate over a parameter, or latency and bandwidth over the rate of writes.

use rumormill_metrics::{Limit, Statistic, bandwidth::WIRE, convergence::T100};
use rumormill_protocol::Unit;
use rumormill_report::{
    Line, Parameter, Point,
    chart::{Drawing, LineChart},
    estimates::Estimate,
};

use super::{LoadResult, LoadStep};

impl LoadResult {
    /// The sustained rate of each variant over a parameter.
    pub(super) fn lines(&self, axis: &Parameter) -> Vec<Line> {
        let others: Vec<_> = self.parameters().into_iter().filter(|other| other.key != axis.key).collect();
        Line::group(self.answered_variants().filter_map(|variant| {
            let rate = variant.sustained_writes_per_second;
            let estimate = Estimate::single(
                rate,
                variant.breaks_between.map_or(rate, |[_, high]| high),
                variant.is_lower_bound(),
            );
            Some((
                self.name_among(variant, &others),
                Point::new(axis.number(axis.value_in(&variant.cell))?, estimate),
            ))
        }))
    }

    /// The curve of a list of numbers. Empty without one.
    pub(super) fn curve_chart(&self) -> Vec<Drawing<'_>> {
        let parameters = self.parameters();
        let Some(axis) = Parameter::axis(&parameters) else { return Vec::new() };
        let chart =
            LineChart::over(axis, "Sustained writes per second".to_owned(), Unit::Plain, self.lines(axis));
        vec![
            LineChart {
                caption: "A thin line reaches up to the rate that breaks the cluster.".to_owned(),
                ..chart
            }
            .drawing(),
        ]
    }

    /// The chart of latency, and that of bandwidth.
    pub(super) fn step_charts(&self) -> Vec<Drawing<'_>> {
        let slow = self.step_lines(|step| Some((step.offered_per_second, step.convergence_p99?.us as f64)));
        let latency = LineChart {
            kind: "load-latency",
            companions: self
                .step_lines(|step| Some((step.offered_per_second, step.convergence_p50?.us as f64))),
            ..LineChart::new(
                "offered writes per second",
                "Convergence: p99 (marks) and p50 (thin line)".to_owned(),
                Unit::Micros,
                slow,
            )
        };
        let sent = self.step_lines(|step| Some((step.offered_per_second, step.bandwidth_bytes_per_second)));
        let bandwidth = LineChart {
            kind: "load-bandwidth",
            ..LineChart::new("offered writes per second", WIRE.metric().label, Unit::Rate, sent)
        };
        let charts = [(latency, T100.at(Statistic::P99)), (bandwidth, WIRE)].map(|(chart, metric)| {
            let limits = self
                .limits
                .iter()
                .filter_map(|text| Limit::parse(text, false).ok())
                .filter(|limit| limit.metric().is(metric));
            let limits = limits.filter_map(|limit| Some((limit.value()?, limit.to_string()))).collect();
            LineChart { limits, ..chart }.drawing()
        });
        charts.into()
    }

    /// A line through the steps of each variant.
    fn step_lines(&self, place: fn(&LoadStep) -> Option<(f64, f64)>) -> Vec<Line> {
        let point = |step: &LoadStep| {
            let (x, y) = place(step)?;
            let mut point = Point::new(x, Estimate::single(y, y, false));
            point.is_broken = !step.kept;
            Some(point)
        };
        let line = |variant| Line {
            name: self.name(variant),
            points: variant.steps_by_rate().into_iter().filter_map(point).collect(),
        };
        self.variants.iter().map(line).collect()
    }
}
