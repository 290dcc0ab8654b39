//! The page of a command that is still running.

use std::time::Duration;

use maud::html;
use rumormill_results::{Metrics, metric, units};

use super::{
    Page, blocks_card,
    charts::{self, chart_grid},
};
use crate::{
    chart::{Drawing, Timeline, Track},
    layout::{Block, Layout, Table},
};

/// Renders each track's figures, the timeline and any other `charts`. `done` is the overall progress
/// from 0 to 1, if it is known.
///
/// The page updates its content from the response to `GET update` until that is a final report.
pub fn live_page(layout: &Layout, done: Option<f64>, charts: &[Drawing<'_>], timeline: &Timeline) -> String {
    let tracks = timeline.tracks.iter();
    let mut table = Table::with_labels("", tracks.clone().map(|track| track.label.clone()));
    let sources = tracks.clone().map(|track| match track.measured {
        Some(_) => Some("finished run".to_owned()),
        None => track.intervals.last().map(|at| format!("latest sample ({})", at.phase)),
    });
    table.column(["figures", "of"], sources);

    let figures: Vec<_> = tracks.clone().map(figures).collect();
    for metric in [metric::BANDWIDTH, metric::CONVERGENCE_P99, metric::DELIVERED] {
        table.column(metric.heading(), figures.iter().map(|own| Some(own.get(metric)?.show(metric.unit))));
    }
    table.column(["live", "nodes"], tracks.map(|track| Some(units::count(track.intervals.last()?.nodes_up))));

    // An update matches elements by their position, so these keep their places while they are empty.
    let body = html! { div { (charts::timeline(timeline)) } div { (chart_grid(charts)) } };
    let percent = done.map(|done| format!(" {:.0}%", 100.0 * done)).unwrap_or_default();
    let progress = Some(html! { progress value=[done] {} (percent) });
    Page { lead: blocks_card(&[Block::Table(table)]), body, progress, ..Page::default() }.render(layout)
}

/// What a finished run measured, because its last sample is from an idle cluster. Otherwise the latest sample.
fn figures(track: &Track) -> Metrics {
    if let Some(measured) = &track.measured {
        return measured.clone();
    }

    let mut metrics = Metrics::default();
    if let Some(latest) = track.intervals.last() {
        metrics.set(metric::BANDWIDTH, latest.wire_bytes_per_node_per_second.mean);
        metrics.set_optional(metric::CONVERGENCE_P99, latest.convergence_p99_us.map(Duration::from_micros));
        metrics.set(metric::DELIVERED, latest.delivered_per_second.mean);
    }
    metrics
}
