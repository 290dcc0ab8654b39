//! The page of a command that is still running.

use maud::html;
use rumormill_results::{Unit, units};

use super::{
    Page, blocks_card,
    charts::{self, chart_grid},
};
use crate::{
    chart::{Drawing, Timeline},
    layout::{Block, Layout, Table},
};

/// Renders each track's latest sample, the timeline and any other `charts`. `done` is the overall progress
/// from 0 to 1, if it is known.
///
/// The page updates its content from the response to `GET update` until that is a final report.
pub fn live_page(layout: &Layout, done: Option<f64>, charts: &[Drawing<'_>], timeline: &Timeline) -> String {
    let mut table =
        Table::with_labels("latest sample", timeline.tracks.iter().map(|track| track.label.clone()));
    let latest = || timeline.tracks.iter().map(|track| track.intervals.last());
    let bandwidths = latest().map(|at| Some(Unit::Rate.show(at?.wire_bytes_per_node_per_second.mean)));
    table.column(["bandwidth", "sent per node"], bandwidths);
    table.column(["convergence", "p99"], latest().map(|at| at?.convergence_p99_us.map(units::duration_us)));
    table.column(
        ["delivered", "writes/s"],
        latest().map(|at| Some(Unit::Plain.show(at?.delivered_per_second.mean))),
    );
    table.column(["live", "nodes"], latest().map(|at| Some(units::count(at?.nodes_up))));

    // An update matches elements by their position, so these keep their places while they are empty.
    let body = html! { div { (charts::timeline(timeline)) } div { (chart_grid(charts)) } };
    let percent = done.map(|done| format!(" {:.0}%", 100.0 * done)).unwrap_or_default();
    let progress = Some(html! { progress value=[done] {} (percent) });
    Page { lead: blocks_card(&[Block::Table(table)]), body, progress, ..Page::default() }.render(layout)
}
