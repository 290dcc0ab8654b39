//! Zone-by-zone tables of traffic, delivery latency and false positives.

use std::collections::BTreeSet;

use rumormill_protocol::Unit;
use rumormill_results::{Run, format::NO_VALUE, metric};

use super::Table;

/// One metric for each pair of zones.
pub(crate) struct ZoneMatrix {
    pub(crate) title: &'static str,
    pub(crate) prefixes: Prefixes,
    pub(crate) zones: Vec<String>,
    pub(crate) rows: Vec<Vec<Option<Cell>>>,
}

/// Prefixes for the zone names in row and column headings.
pub(crate) struct Prefixes {
    pub(crate) row: &'static str,
    pub(crate) column: &'static str,
}

const FROM_TO: Prefixes = Prefixes { row: "from", column: "to" };

pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) value: u64,
}

/// The terminal omits zone matrices above this size. The HTML report always shows them.
const TERMINAL_ZONES_MAX: usize = 4;

/// The tables of these runs, which are empty without zones.
pub(super) fn tables(runs: &[Run]) -> Vec<Table> {
    let mut tables = vec![arrivals(runs)];
    for run in runs {
        for ZoneMatrix { title, prefixes: Prefixes { row, column }, zones, rows } in matrices(run) {
            if zones.len() > TERMINAL_ZONES_MAX {
                continue;
            }

            let mut table =
                Table::new(&run.labels.variant, zones.iter().map(|zone| format!("{column} {zone}")));
            table.heading(&format!("{title} (first seed)"));
            for (zone, cells) in zones.iter().zip(rows) {
                let cells =
                    cells.into_iter().map(|cell| cell.map_or_else(|| NO_VALUE.to_owned(), |cell| cell.text));
                table.row(&format!("{row} {zone}"), cells.collect());
            }
            tables.push(table);
        }
    }
    tables
}

/// Median convergence latency within each zone.
fn arrivals(runs: &[Run]) -> Table {
    let zones: BTreeSet<&String> = runs
        .iter()
        .filter(|run| run.metrics.has(metric::CONVERGENCE))
        .flat_map(|run| run.details.zones.keys())
        .collect();
    let mut table =
        Table::with_labels("convergence p50 by zone (first seed)", zones.iter().copied().cloned());
    for run in runs {
        let medians = zones.iter().map(|zone| {
            Some(run.details.zones.get(*zone)?.metrics.get(metric::CONVERGENCE)?.show(Unit::Seconds))
        });
        table.column(["", &run.labels.variant], medians);
    }
    table
}

pub(crate) fn matrices(run: &Run) -> Vec<ZoneMatrix> {
    let mut all = vec![
        matrix(run, "Traffic between zones", FROM_TO, bytes),
        matrix(run, "Time until a write reaches a node, p50", FROM_TO, delay),
        matrix(
            run,
            "False positives, as a fraction of live pairs",
            Prefixes { row: "nodes of", column: "declare" },
            false_positives,
        ),
    ];
    all.retain(|matrix| matrix.rows.iter().flatten().any(Option::is_some));
    all
}

/// A table with a `cell` for each pair of zones.
fn matrix(
    run: &Run,
    title: &'static str,
    prefixes: Prefixes,
    cell: fn(&Run, &str, &str) -> Option<Cell>,
) -> ZoneMatrix {
    let zones: Vec<String> = run.details.zones.keys().cloned().collect();
    let mut rows = Vec::new();
    for row in &zones {
        rows.push(zones.iter().map(|column| cell(run, row, column)).collect());
    }
    ZoneMatrix { title, prefixes, zones, rows }
}

fn bytes(run: &Run, from: &str, to: &str) -> Option<Cell> {
    let value = *run.details.zones.get(from)?.sent_bytes.get(to)?;
    let text = Unit::Rate.show(value as f64 / run.conditions.measured_seconds);
    Some(Cell { text, value })
}

fn delay(run: &Run, from: &str, to: &str) -> Option<Cell> {
    let seconds = *run.details.zones.get(to)?.delivery_seconds.get(from)?;
    Some(Cell { text: Unit::Seconds.show(seconds), value: (seconds * 1e6) as u64 })
}

fn false_positives(run: &Run, observer: &str, member: &str) -> Option<Cell> {
    let observers = &run.details.zones;
    let zone = observers.get(observer)?;
    let value = *zone.false_positives.get(member)?;
    // A node does not observe itself, so there are fewer pairs inside a zone.
    let all = zone.nodes * observers.get(member)?.nodes.saturating_sub(u64::from(observer == member));
    let text = Unit::Fraction.show(value as f64 / all.max(1) as f64);
    Some(Cell { text, value })
}
