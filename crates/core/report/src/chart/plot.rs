//! Standalone SVG output for `--plot`.

use rumormill_results::{Metric, Parameter, Report, text::capitalize};

use super::{
    Drawing, Timeline,
    cumulative::cdf,
    load,
    scoreboard::{RowLabels, column},
    slide::{figure, slide},
    sweep::curves,
    trade_off::{pareto_fronts, trade_off},
};
use crate::{
    answer::{Answer, View},
    layout::{Detail, Layout},
};

/// What to draw. The default is the chart that the HTML report leads with, or the timeline of an eventful run.
#[derive(Clone, Debug, Default)]
pub struct Plot {
    /// Replaces the answer.
    pub title: Option<String>,
    /// Draws this distribution instead.
    pub distribution: Option<DistributionChart>,
    /// Draws these metrics instead.
    pub metrics: Vec<Metric>,
    /// Draws the second of these metrics against the first instead.
    pub axes: Option<[Metric; 2]>,
}

/// A chart of the samples behind a metric.
#[derive(Clone, Copy, Debug)]
pub enum DistributionChart {
    /// A histogram for each row.
    Histograms(Metric),
    /// The cumulative distributions of all rows, sized for a paper.
    Cdf(Metric),
}

impl Plot {
    /// The SVG file, or `None` if the result has no data for it.
    pub fn draw(&self, report: &Report) -> Option<String> {
        let summary = &report.summary;
        let layout = Layout::new(report, Detail::Summary);
        let answer = match self.distribution {
            Some(DistributionChart::Histograms(metric) | DistributionChart::Cdf(metric)) => {
                Answer::about(summary, &[metric])
            }
            None => Answer::about(summary, &self.metrics),
        };
        let title = match (&self.title, self.axes) {
            (Some(title), _) => title.clone(),
            (None, Some([x, y])) => capitalize(&format!("{} vs. {}", y.noun(), x.noun())),
            (None, None) => answer.title(),
        };

        let draw = |drawings: Vec<Drawing<'_>>| slide(&layout, &title, &drawings);
        let column =
            |metric| -> Drawing<'_> { Box::new(move |size| column(report, metric, RowLabels::Names, size)) };
        match self.distribution {
            Some(DistributionChart::Histograms(metric)) => {
                report.histograms.iter().find_map(|all| all.get(metric))?;
                return draw(vec![column(metric)]);
            }
            Some(DistributionChart::Cdf(metric)) => return figure(&layout, &title, &cdf(report, metric)),
            None => {}
        }
        if let Some(axes) = self.axes {
            return draw(pareto_fronts(summary, axes));
        }
        if !self.metrics.is_empty() {
            let metrics = self.metrics.iter().copied();
            return draw(match Parameter::axis(&summary.parameters()) {
                Some(axis) => metrics.flat_map(|metric| curves(summary, axis, metric)).collect(),
                None => metrics.map(column).collect(),
            });
        }

        let metrics = answer.metrics();
        let first: Vec<Drawing<'_>> = match answer.view() {
            View::Steps => {
                return draw(Vec::from_iter(load::sustained_chart(summary)))
                    .or_else(|| draw(load::step_charts(summary)));
            }
            View::TradeOff(traded) => vec![trade_off(summary, traded)],
            View::Curves(axis) => {
                let named = metrics.iter().take(answer.named_metrics().len().max(1));
                named.flat_map(|&metric| curves(summary, &axis, metric)).collect()
            }
            View::Choices(_) => metrics.iter().copied().take(1).map(column).collect(),
            _ if summary.rows.len() == 1 && answer.needs_timeline() => {
                vec![Box::new(|size| Timeline::new(report).draw(size))]
            }
            View::Figures | View::Table => Vec::new(),
        };
        draw(first).or_else(|| draw(metrics.into_iter().take(3).map(column).collect()))
    }
}
