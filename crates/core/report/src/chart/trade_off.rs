//! Plots one metric against another, with a mark for each row.

use itertools::Itertools;
use rumormill_results::{Better, Metric, Parameter, Row, Status, Summary, Threshold};
use rumormill_scenario::Setting;

use super::{
    Axis, Chart, Drawing, colors, group_by,
    lines::{Guide, Line, LineChart, Mark},
};
use crate::{link::row_links, scale::Scale};

/// Draws a line along the first setting for each combination of the others, and shades what fails a threshold.
pub(crate) fn trade_off<'a>(summary: &Summary, metrics: [Metric; 2]) -> Drawing<'a> {
    let parameters = summary.parameters();
    let (along, others) = parameters.split_at(1);
    let mut plot = empty_plot(summary, metrics);
    plot.chart.title = format!("Latency against {}", metrics[0].bare_noun());
    plot.chart.subtitle = format!("{} varies along each line", along[0].noun());
    if !others.is_empty() {
        plot.chart.subtitle += &format!(", and labels give the {}", nouns(others));
    }

    let link = row_links(summary);
    let groups = group_by(&summary.rows, |row| summary.row_label(row, others));
    for ((_, rows), color) in
        groups.iter().zip(colors(groups.iter().map(|(_, rows)| rows[0].variant.as_str())))
    {
        let marks = rows.iter().filter_map(|row| {
            let label = if others.is_empty() { values(row, along) } else { String::new() };
            Some(Mark { label, has_ring: summary.is_cheapest(row), link: link(row), ..mark(row, metrics)? })
        });
        let mut line = Line::through(rows[0].variant.clone(), color, marks.collect());
        if let Some(last) = line.marks.last_mut() {
            last.label += &values(rows[0], others);
        }
        for mark in line.marks.iter_mut().filter(|mark| mark.has_ring) {
            mark.label = format!("cheapest {}", mark.label).trim().to_owned();
        }
        plot.lines.push(Line { style: "thin", ..line });
    }

    let thresholds = summary.parsed_thresholds();
    let mut limits =
        thresholds.iter().filter(|limit| limit.tolerates(metrics[1]) && limit.selector().0.is_empty());
    if let Some(limit) = limits.find_map(Threshold::value) {
        let corner = (f64::MAX, f64::MAX);
        plot.guides.push(Guide {
            class: "fault-time",
            from: (f64::MIN, limit),
            to: corner,
            label: String::new(),
        });
    }
    plot.drawing()
}

/// Draws each variant's Pareto front over its settings, with one chart per combination of the other parameters.
pub(super) fn pareto_fronts<'a>(summary: &Summary, metrics: [Metric; 2]) -> Vec<Drawing<'a>> {
    let parameters = summary.parameters();
    let is_only = parameters.len() == 1 && !summary.has_variants();
    let is_tunable = parameters.iter().any(Parameter::is_node_setting) || has_several_configurations(summary);
    let has_order = is_tunable && metrics.iter().all(|metric| metric.better != Better::Neither);
    let (settings, conditions): (Vec<_>, Vec<_>) =
        parameters.into_iter().partition(|parameter| is_only || parameter.is_node_setting());

    let colors = colors(summary.rows.iter().map(|row| row.variant.as_str()));
    let rows: Vec<_> =
        summary.rows.iter().zip(colors).filter(|(row, _)| mark(row, metrics).is_some()).collect();
    let place = |row: &Row| conditions.iter().map(|fixed| fixed.phrase(&row.point)).join(", ");
    if rows.len() < 2 {
        return Vec::new();
    }

    let mut drawings = Vec::new();
    for (title, rows) in group_by(rows, |(row, _)| place(row)) {
        let mut plot = empty_plot(summary, metrics);
        plot.chart.title = title;
        plot.chart
            .captions
            .extend((!settings.is_empty()).then(|| format!("Labels name the {}.", nouns(&settings))));
        if has_order {
            let caption = "Lines follow each variant's Pareto front, and a ring marks its default.";
            plot.chart.captions.push(caption.to_owned());
        }

        for (variant, rows) in group_by(rows, |(row, _)| row.variant.clone()) {
            let marks = rows.iter().filter_map(|(row, _)| {
                let is_beaten = has_order && rows.iter().any(|(other, _)| dominates(other, row, metrics));
                let is_faded = is_beaten || costs(row, metrics).is_none();
                let has_ring = has_order && node_settings(row).next().is_none();
                Some(Mark { label: values(row, &settings), is_faded, has_ring, ..mark(row, metrics)? })
            });
            let (first, color) = rows[0];
            let is_model = first.cluster().is_some_and(|cluster| cluster.model_of.is_some());
            plot.lines.push(Line::through(
                variant + if is_model { " (model)" } else { "" },
                color,
                marks.collect(),
            ));
        }
        drawings.push(plot.drawing());
    }
    drawings
}

/// Whether the rows of a variant differ in their node settings. Combined results can do so without a sweep.
fn has_several_configurations(summary: &Summary) -> bool {
    let variants = group_by(&summary.rows, |row| row.variant.as_str());
    variants.iter().any(|(_, rows)| !rows.iter().map(|row| node_settings(row).collect_vec()).all_equal())
}

fn node_settings(row: &Row) -> impl Iterator<Item = &Setting> {
    let settings = row.cluster().into_iter().flat_map(|cluster| &cluster.settings);
    settings.filter(|setting| setting.key.starts_with("node."))
}

/// A chart whose axes fit all rows and thresholds.
fn empty_plot(summary: &Summary, metrics: [Metric; 2]) -> LineChart {
    let [x, y] = metrics.map(|metric| {
        let values = summary.rows.iter().filter_map(|row| row.metrics.valid(metric));
        let limits = Guide::thresholds(summary, metric).into_iter().map(|guide| guide.to.1.into());
        Axis::new(&metric.label(), metric.unit, Scale::fitting(values.chain(limits)))
    });
    let chart = Chart::new("trade-off", "", "");
    LineChart { chart, x, y, lines: Vec::new(), guides: Guide::thresholds(summary, metrics[1]) }
}

fn mark(row: &Row, [x, y]: [Metric; 2]) -> Option<Mark> {
    let mut mark = Mark::new(&row.name(), row.metrics.valid(x)?, y, row.metrics.valid(y)?);
    mark.tooltip += &format!(" at {}", mark.x.show(x.unit));
    Some(Mark { has_failed: row.status == Status::Fail, ..mark })
}

fn nouns(parameters: &[Parameter]) -> String {
    parameters.iter().map(Parameter::noun).join(" and the ")
}

fn values(row: &Row, parameters: &[Parameter]) -> String {
    parameters.iter().map(|parameter| parameter.label(&row.point.value(&parameter.key))).join(", ")
}

fn dominates(row: &Row, other: &Row, metrics: [Metric; 2]) -> bool {
    let both = costs(row, metrics).zip(costs(other, metrics));
    both.is_some_and(|(own, others)| own != others && own[0] <= others[0] && own[1] <= others[1])
}

/// Both values, negated where needed so that lower is better. `None` for a lower bound.
fn costs(row: &Row, [x, y]: [Metric; 2]) -> Option<[f64; 2]> {
    let sign = |metric: Metric| if metric.better == Better::Higher { -1.0 } else { 1.0 };
    Some([sign(x) * row.metrics.exact(x)?, sign(y) * row.metrics.exact(y)?])
}
