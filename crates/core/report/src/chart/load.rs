//! Load test charts: sustained rate vs. a swept parameter, and throughput and latency vs. offered rate.

use rumormill_results::{Metric, Parameter, Row, Summary, Unit, metric};

use super::{
    Axis, Chart, Drawing,
    lines::{Guide, LineChart, Mark},
    sweep::lines,
};
use crate::{
    link::{RowLink, row_links},
    scale::Scale,
};

/// The latency axis ends at this multiple of what passes, because an overloaded step can take any time.
const LATENCY_RANGE: f64 = 3.0;

/// On a linear axis, a test whose rates are this many times lower than another's would be squeezed into a corner.
const LOG_SCALE_RATIO: f64 = 10.0;

/// Charts the sustained rate against a numeric sweep parameter, if there is one.
pub(crate) fn sustained_chart(summary: &Summary) -> Option<Drawing<'static>> {
    let mut others = summary.parameters();
    let axis = Parameter::axis(&others)?.clone();
    others.retain(|other| other.key != axis.key);

    let link = row_links(summary);
    let lines = lines(summary.load_tests().iter().filter(|test| test.is_conclusive()).filter_map(|test| {
        let value = test.value(metric::SUSTAINED)?;
        let mark = Mark::new(&test.name(), axis.position(&test.point)?, metric::SUSTAINED, value);
        let row = summary.reported_step(test)?;
        Some((summary.row_label(row, &others), vec![Mark { link: link(row), ..mark }]))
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
pub(crate) fn step_charts(summary: &Summary) -> Vec<Drawing<'static>> {
    linked_step_charts(summary, &row_links(summary))
}

/// The same for a test in progress, whose steps have no pages yet.
pub fn live_step_charts(summary: &Summary) -> Vec<Drawing<'static>> {
    linked_step_charts(summary, &|_| None)
}

fn linked_step_charts(summary: &Summary, link: &dyn Fn(&Row) -> Option<RowLink>) -> Vec<Drawing<'static>> {
    let chart = Chart::new("load-throughput", "Throughput", "writes delivered per second");
    let mut throughput = step_chart(summary, metric::DELIVERED, chart, link);
    let [start, end] = [0.0, 1.0].map(|position| throughput.x.scale.value(position));
    throughput.y = Axis::new("", Unit::Plain, throughput.x.scale);
    throughput.guides.push(Guide {
        class: "stage",
        from: (start, start),
        to: (end, end),
        label: String::new(),
    });
    throughput.chart.captions.push("On the dotted diagonal, every offered write is delivered.".to_owned());

    let chart = Chart::of("load-latency", metric::CONVERGENCE_P99, summary);
    let latency = step_chart(summary, metric::CONVERGENCE_P99, chart, link);
    vec![throughput.drawing(), latency.drawing()]
}

fn step_chart(
    summary: &Summary,
    metric: Metric,
    mut chart: Chart,
    link: &dyn Fn(&Row) -> Option<RowLink>,
) -> LineChart {
    let parameters = summary.parameters();
    let mut marks = Vec::new();
    let mut has_omitted_steps = false;
    for (index, test) in summary.load_tests().iter().enumerate() {
        let mut highest_failure = 0.0;
        for (step, row) in summary.steps_by_rate(index) {
            let Some(value) = summary.shown_value(row, metric) else { continue };
            // A brief step can pass beyond the limit.
            if test.confirmed && step.has_passed() && step.rate > test.highest_passing {
                continue;
            }

            if metric.is_latency() && !step.has_passed() {
                if value.is_lower_bound && value.number < highest_failure {
                    has_omitted_steps = true;
                    continue;
                }
                highest_failure = value.number.max(highest_failure);
            }

            let mark = Mark::new(&row.name(), step.rate, metric, value);
            let mark = Mark { has_failed: !step.has_passed(), link: link(row), ..mark };
            marks.push((summary.row_label(row, &parameters), vec![mark]));
        }
    }
    if has_omitted_steps {
        chart
            .captions
            .push("A step that was cut short is left out if a lower rate has a higher p99.".to_owned());
    }
    let mut lines = lines(marks.into_iter());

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
