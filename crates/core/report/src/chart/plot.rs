//! Standalone SVG output for `--plot`.

use rumormill_results::{Metric, Report};

use super::{
    Drawing, Sweep, Timeline, distribution::distribution, is_flat, load, slide, trade_off::trade_off_charts,
};
use crate::{
    distribution::{Distribution, range},
    layout::Layout,
};

/// What to draw. The default is a sweep's curves, a comparison's bars or a single run's timeline.
#[derive(Clone, Debug, Default)]
pub struct Plot {
    /// Replaces the headline.
    pub title: Option<String>,
    /// Draws this histogram instead.
    pub histogram: Option<Distribution>,
    /// Draws these metrics instead.
    pub metrics: Vec<Metric>,
    /// Draws the second of these metrics against the first instead.
    pub axes: Option<[Metric; 2]>,
}

impl Plot {
    /// The SVG file, or `None` if the result has no data for it.
    pub fn draw(&self, report: &Report) -> Option<String> {
        let layout = Layout::without_blocks(&report.summary);
        let title = self.title.clone().or_else(|| self.axes.as_ref().map(|[x, y]| format!("{y} vs. {x}")));
        let draw = |drawings: Vec<Drawing<'_>>| slide(&layout, title.as_deref(), &drawings);
        let sweep = Sweep::new(&report.summary);

        if !report.summary.load.is_empty() {
            return draw(load::sustained_charts(&report.summary))
                .or_else(|| draw(load::step_charts(&report.summary)));
        }
        if let Some(histogram) = self.histogram {
            return draw(vec![Box::new(move |size| distribution(histogram, report, size))]);
        }
        if let Some(axes) = &self.axes {
            return draw(trade_off_charts(&sweep, axes));
        }
        if !self.metrics.is_empty() {
            return draw(self.metrics.iter().flat_map(|&metric| sweep.charts(metric)).collect());
        }

        let timeline = Timeline::new(report);
        // A slide has no legend to tell several tracks apart.
        let timeline: Drawing<'_> =
            Box::new(move |size| timeline.draw(size).filter(|chart| chart.legend.is_empty()));
        let mut candidates = [sweep.main_charts(), vec![timeline], histogram_charts(report)];
        if report.summary.is_diff {
            candidates.reverse();
        }
        candidates.into_iter().find_map(draw)
    }
}

/// The three histograms. Histograms with a single bar are omitted.
pub(crate) fn histogram_charts(report: &Report) -> Vec<Drawing<'_>> {
    let mut drawings: Vec<Drawing<'_>> = Vec::new();
    for which in Distribution::ALL {
        let values = range(report.histograms.iter().filter_map(|histograms| histograms.get(which.metric())));
        if values.is_some_and(|values| !is_flat([values.start, values.end].into_iter())) {
            drawings.push(Box::new(move |size| distribution(which, report, size)));
        }
    }
    drawings
}
