//! The page of a command that is still running.

use maud::html;
use rumormill_protocol::{Unit, units};
use rumormill_results::{SeriesInterval, format::NO_VALUE};

use super::{Page, chart_grid, charts::full_width};
use crate::{
    chart::{Drawing, Timeline},
    layout::{Block, Card, Layout, Table},
};

/// Renders each track's latest sample, any other `charts`, and the timeline. `done` is the overall progress
/// from 0 to 1, if it is known.
///
/// The page replaces its content with the response to `GET update` until that is a final report.
pub fn live_page(layout: &Layout, done: Option<f64>, charts: &[Drawing<'_>], timeline: &Timeline) -> String {
    let latest =
        timeline.tracks.iter().filter_map(|track| Some((&track.label, cards(track.intervals.last()?))));

    let mut layout = layout.clone();
    if timeline.tracks.len() == 1 {
        layout.cards = latest.flat_map(|(_, cards)| cards).collect();
    } else {
        let mut table = Table::new("latest sample", cards(&SeriesInterval::default()).map(|card| card.label));
        latest.for_each(|(label, cards)| table.row(label, cards.map(|card| card.value).into()));
        layout.blocks.push(Block::Table(table));
    }

    let main_chart = html! { (chart_grid(charts)) (full_width(&|size| timeline.draw(size))) };
    let percent = done.map(|done| format!(" {:.0}%", 100.0 * done)).unwrap_or_default();
    let progress = Some(html! { progress value=[done] {} span.note { (percent) } });
    Page { main_chart, progress, ..Page::default() }.render(&layout)
}

fn cards(latest: &SeriesInterval) -> [Card; 4] {
    let [p50, p99] = [latest.convergence_p50_us, latest.convergence_p99_us]
        .map(|us| us.map_or_else(|| NO_VALUE.to_owned(), units::duration_us));
    let [offered, delivered] = [latest.offered_per_second.unwrap_or_default(), latest.delivered_per_second]
        .map(|rate| Unit::Plain.show(rate.mean));
    let bandwidth = units::bytes_per_second(latest.wire_bytes_per_node_per_second.mean);

    [
        Card::new("bandwidth sent per node", bandwidth, "latest sample"),
        Card::new("convergence p50", p50, format!("p99 {p99}")),
        Card::new(
            "live nodes",
            units::count(latest.nodes_up),
            format!("{} suspected", latest.suspected_nodes.unwrap_or(0)),
        ),
        Card::new("delivered writes/s", delivered, format!("offered {offered}")),
    ]
}
