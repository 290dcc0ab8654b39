//! The curves of a sweep: each metric over a numeric parameter.

use rumormill_results::{Level, Metric, Parameter, Row, Status, Summary};

use super::{
    Axis, Chart, Drawing, MAX_VARIANTS, colors, group_by,
    lines::{Guide, Line, LineChart, Mark},
};
use crate::{
    link::{RowLink, row_links},
    scale::Scale,
};

/// With more lines, a metric gets one chart per value of another parameter.
const MAX_LINES: usize = 5;
/// Values that differ by less than this factor aren't worth a chart.
const FLAT_FACTOR: f64 = 1.05;

/// The important metrics that differ between rows.
pub(crate) fn varying_metrics(summary: &Summary) -> impl Iterator<Item = Metric> {
    let level = if summary.parameters().len() == 1 { Level::Listed } else { Level::Main };
    Metric::all().filter(move |&metric| {
        let values = summary.rows.iter().filter_map(|row| Some(row.metrics.valid(metric)?.number));
        metric.level >= level
            && metric.is_compared()
            && values.clone().fold(0.0, f64::max) > FLAT_FACTOR * values.fold(f64::INFINITY, f64::min)
    })
}

/// The charts of one metric, which share their vertical axis. `axis` must be numeric.
pub(crate) fn curves<'a>(summary: &Summary, axis: &Parameter, metric: Metric) -> Vec<Drawing<'a>> {
    let rows = &summary.rows;
    let mut others = summary.parameters();
    others.retain(|other| other.key != axis.key);

    let has_many_lines =
        summary.has_variants() || others.len() > 1 && rows.len() > MAX_LINES * axis.values.len();
    let panel = if has_many_lines && !others.is_empty() { Some(others.remove(0)) } else { None };

    let guides = Guide::thresholds(summary, metric);
    let values = rows.iter().filter_map(|row| row.metrics.valid(metric));
    let y = Axis::new(
        "",
        metric.unit,
        Scale::fitting(values.chain(guides.iter().map(|guide| guide.to.1.into()))),
    );

    let link = row_links(summary);
    let mut drawings = Vec::new();
    for (place, rows) in group_by(rows, |row| panel.as_ref().map(|panel| panel.phrase(&row.point) + ": ")) {
        let mut chart = Chart::of("lines", metric, summary);
        chart.title.insert_str(0, &place.unwrap_or_default());

        let named = rows
            .into_iter()
            .map(|row| (summary.row_label(row, &others), marks(row, metric, axis, link(row))));
        let mut lines = lines(named);
        if lines.len() > MAX_VARIANTS {
            chart
                .captions
                .push(format!("The chart shows the first {MAX_VARIANTS} of {} lines.", lines.len()));
            lines.truncate(MAX_VARIANTS);
        }
        drawings.push(
            LineChart { chart, x: Axis::over(axis), y: y.clone(), lines, guides: guides.clone() }.drawing(),
        );
    }
    drawings
}

/// Joins the marks with the same name, and colors each line by that name.
pub(super) fn lines(marks: impl Iterator<Item = (String, Vec<Mark>)>) -> Vec<Line> {
    let groups = group_by(marks, |(name, _)| name.clone());
    let colors = colors(groups.iter().map(|(name, _)| name.as_str()));
    let lines = groups.into_iter().zip(colors).map(|((name, parts), color)| {
        Line::through(name, color, parts.into_iter().flat_map(|(_, marks)| marks).collect())
    });
    lines.collect()
}

/// A row that lacks the axis' key is drawn as a level line.
fn marks(row: &Row, metric: Metric, axis: &Parameter, link: Option<RowLink>) -> Vec<Mark> {
    let own = row.point.value(&axis.key);
    let values = axis.values.iter().filter(|value| own.is_empty() || **value == own);
    let marks = values.filter_map(|value| {
        let mark = Mark::new(&row.name(), axis.number(value)?, metric, row.metrics.valid(metric)?);
        Some(Mark { has_failed: row.status == Status::Fail, link: link.clone(), ..mark })
    });
    marks.collect()
}
