//! Standalone SVG output for `--plot`.

use rumormill_results::{Metric, Report, SummaryKind};

use super::{
    Drawing, Timeline, load,
    scoreboard::{RowLabels, column},
    slide::slide,
    sweep::curves,
    trade_off::{pareto_fronts, trade_off, traded_metrics},
};
use crate::layout::{
    Detail, Layout,
    featured::{featured, main_metric},
};

/// What to draw. The default is the chart that the HTML report leads with, or the timeline of an eventful run.
#[derive(Clone, Debug, Default)]
pub struct Plot {
    /// Replaces the answer.
    pub title: Option<String>,
    /// Draws the histograms of this metric instead.
    pub histogram: Option<Metric>,
    /// Draws these metrics instead.
    pub metrics: Vec<Metric>,
    /// Draws the second of these metrics against the first instead.
    pub axes: Option<[Metric; 2]>,
}

impl Plot {
    /// The SVG file, or `None` if the result has no data for it.
    pub fn draw(&self, report: &Report) -> Option<String> {
        let summary = &report.summary;
        let layout = Layout::new(report, Detail::Summary);
        let title = self.title.clone().or_else(|| self.axes.as_ref().map(|[x, y]| format!("{y} vs. {x}")));
        let draw =
            |drawings: Vec<Drawing<'_>>| slide(&layout, title.as_ref().unwrap_or(&layout.title), &drawings);
        let column =
            |metric| -> Drawing<'_> { Box::new(move |size| column(report, metric, RowLabels::Names, size)) };

        if matches!(summary.kind, SummaryKind::Load(_)) {
            return draw(Vec::from_iter(load::sustained_chart(summary)))
                .or_else(|| draw(load::step_charts(summary)));
        }
        if let Some(metric) = self.histogram {
            report.histograms.iter().find_map(|all| all.get(metric))?;
            return draw(vec![column(metric)]);
        }
        if let Some(axes) = self.axes {
            return draw(pareto_fronts(summary, axes));
        }
        if !self.metrics.is_empty() {
            let curves = self.metrics.iter().flat_map(|&metric| curves(summary, metric));
            return draw(curves.collect())
                .or_else(|| draw(self.metrics.iter().copied().map(column).collect()));
        }

        let first: Vec<Drawing<'_>> = match traded_metrics(summary) {
            Some(metrics) => vec![trade_off(summary, metrics)],
            None if summary.rows.len() == 1 && summary.changes_over_time() => {
                vec![Box::new(|size| Timeline::new(report).draw(size))]
            }
            None => curves(summary, main_metric(summary)),
        };
        draw(first).or_else(|| draw(featured(summary).into_iter().take(3).map(column).collect()))
    }
}
