//! Load test charts: sustained rate vs. a swept parameter, and throughput and latency vs. offered rate.

use rumormill_results::{Metric, Parameter, Summary, Unit, Value, metric};

use super::{
    Axis, Chart, Drawing,
    lines::{Guide, LineChart, Mark},
    sweep::lines,
};
use crate::scale::Scale;

/// The latency axis ends at this multiple of what passes, because an overloaded step can take any time.
const LATENCY_RANGE: f64 = 3.0;

/// On a linear axis, a test whose rates are this many times lower than another's would be squeezed into a corner.
const LOG_SCALE_RATIO: f64 = 10.0;

/// Charts the sustained rate against a numeric sweep parameter, if there is one.
pub(crate) fn sustained_chart(summary: &Summary) -> Option<Drawing<'static>> {
    let mut others = summary.parameters();
    let axis = Parameter::axis(&others)?.clone();
    others.retain(|other| other.key != axis.key);

    let lines = lines(summary.load_tests().iter().filter(|test| test.is_conclusive()).filter_map(|test| {
        let value = Value { is_lower_bound: test.is_lower_bound(), ..Value::exact(test.sustained) };
        let mark = Mark::new(&test.name(), axis.position(&test.point)?, metric::SUSTAINED, value);
        Some((summary.row_label(summary.reported_step(test)?, &others), vec![mark]))
    }));
    let y = Axis::new(
        "",
        Unit::Plain,
        Scale::fitting(lines.iter().flat_map(|line| &line.marks).map(|mark| mark.y)),
    );
    let chart = Chart::new("lines", "Sustained rate", "writes per second");
    Some(LineChart { chart, x: Axis::over(&axis), y, lines, guides: Vec::new() }.drawing())
}

/// Charts the throughput and the latency of a load test's steps against their rate.
pub fn step_charts(summary: &Summary) -> Vec<Drawing<'static>> {
    let chart = Chart::new("load-throughput", "Throughput", "writes delivered per second");
    let mut throughput = step_chart(summary, metric::DELIVERED, chart);
    let [start, end] = [0.0, 1.0].map(|position| throughput.x.scale.value(position));
    throughput.y = Axis::new("", Unit::Plain, throughput.x.scale);
    throughput.guides.push(Guide {
        class: "stage",
        from: (start, start),
        to: (end, end),
        label: String::new(),
    });
    throughput.chart.captions.push("On the dotted diagonal, every offered write is delivered.".to_owned());

    let latency =
        step_chart(summary, metric::CONVERGENCE_P99, Chart::of("load-latency", metric::CONVERGENCE_P99));
    vec![throughput.drawing(), latency.drawing()]
}

fn step_chart(summary: &Summary, metric: Metric, chart: Chart) -> LineChart {
    let parameters = summary.parameters();
    let steps = (0..summary.load_tests().len()).flat_map(|index| {
        let test = &summary.load_tests()[index];
        // A brief step can pass beyond the limit.
        summary
            .steps_by_rate(index)
            .into_iter()
            .filter(|(step, _)| !test.confirmed || !step.has_passed() || step.rate <= test.highest_passing)
    });
    let mut lines = lines(steps.filter_map(|(step, row)| {
        let mark = Mark::new(&row.name(), step.rate, metric, row.metrics.get(metric)?);
        Some((summary.row_label(row, &parameters), vec![Mark { has_failed: !step.has_passed(), ..mark }]))
    }));

    let mut guides = Guide::thresholds(summary, metric);
    let limit = guides.iter().map(|guide| guide.to.1).fold(0.0, f64::max);
    let marks = lines.iter().flat_map(|line| &line.marks);
    let rate_scale = rate_scale(summary, marks.clone().map(|mark| mark.x.number));
    let passing =
        marks.clone().filter(|mark| !mark.has_failed).map(|mark| mark.y.number).fold(limit, f64::max);
    let top = marks.map(|mark| mark.y.number).fold(limit, f64::max).min(LATENCY_RANGE * passing);

    for line in &mut lines {
        line.path
            .retain(|&(rate, _)| line.marks.iter().any(|mark| mark.x.number == rate && !mark.has_failed));
        for mark in line.marks.iter_mut().filter(|mark| mark.y.number > top) {
            mark.label = mark.y.show(metric.unit);
        }
    }
    for guide in &mut guides {
        // The failing steps are on the right.
        std::mem::swap(&mut guide.from, &mut guide.to);
    }
    if let [test] = summary.load_tests()
        && test.confirmed
    {
        let at = test.sustained;
        guides.push(Guide {
            class: "recovery",
            from: (at, 0.0),
            to: (at, f64::MAX),
            label: "sustained".into(),
        });
        let mut marks = lines.iter().flat_map(|line| &line.marks).filter(|mark| mark.has_failed);
        let failing = marks.find(|mark| mark.x.number > test.highest_passing);
        guides.extend(failing.map(|mark| Guide {
            class: "fault-time",
            from: (mark.x.number, f64::MAX),
            to: (f64::MAX, 0.0),
            label: "fails".into(),
        }));
    }

    let x = Axis::new("writes offered per second", Unit::Plain, rate_scale);
    LineChart { chart, x, y: Axis::new("", metric.unit, Scale::up_to(top)), lines, guides }
}

fn rate_scale(summary: &Summary, rates: impl Iterator<Item = f64> + Clone) -> Scale {
    let sustained = summary.load_tests().iter().map(|test| test.sustained).filter(|rate| *rate > 0.0);
    let ratio = sustained.clone().fold(0.0, f64::max) / sustained.fold(f64::INFINITY, f64::min);

    let highest = rates.clone().fold(0.0, f64::max);
    match rates.reduce(f64::min) {
        Some(lowest) if ratio >= LOG_SCALE_RATIO => Scale::Log(0.8 * lowest, 1.2 * highest),
        _ => Scale::up_to(highest),
    }
}
