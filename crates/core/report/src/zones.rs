//! Tables with a row and a column for each zone: traffic, delays of writes, and live nodes that were declared
//! dead.

use std::collections::BTreeSet;

use maud::{Markup, html};
use rumormill_metrics::{RunResult, VariantResult};
use rumormill_protocol::Unit;

use crate::table::Table;

/// One metric for each pair of zones.
struct ZoneTable {
    title: &'static str,
    prefixes: Prefixes,
    zones: Vec<String>,
    rows: Vec<Vec<Option<Cell>>>,
}

/// The words in front of a zone's name.
struct Prefixes {
    row: &'static str,
    column: &'static str,
}

const FROM_TO: Prefixes = Prefixes { row: "from", column: "to" };

struct Cell {
    text: String,
    /// The path of the value in the variant.
    path: String,
    value: u64,
}

/// The terminal shows tables with pairs of zones up to this number of zones. The HTML report always has them.
const TERMINAL_ZONES_MAX: usize = 4;

/// The tables for the terminal. Empty without zones.
pub(crate) fn text(result: &RunResult) -> String {
    let mut tables: Vec<_> = arrivals(result).map(|table| table.render()).into_iter().collect();
    for variant in &result.variants {
        for ZoneTable { title, prefixes: Prefixes { row, column }, zones, rows } in matrices(variant) {
            if zones.len() > TERMINAL_ZONES_MAX {
                continue;
            }
            let mut table = Table::new(zones.iter().map(|zone| format!("{column} {zone}")).collect());
            let name = if result.variants.len() > 1 { format!("{}: ", variant.name) } else { String::new() };
            table.heading(&format!("{name}{title}"));
            for (zone, cells) in zones.iter().zip(rows) {
                let cells =
                    cells.into_iter().map(|cell| cell.map_or_else(|| "–".to_owned(), |cell| cell.text));
                table.row(format!("  {row} {zone}"), cells.collect());
            }
            tables.push(table.render());
        }
    }
    tables.join("\n")
}

/// The time until each zone has a write, with a column for each variant. `None` without zones or writes.
fn arrivals(result: &RunResult) -> Option<Table> {
    let by_zone = |variant: &VariantResult| variant.convergence.by_zone.clone();
    let zones: BTreeSet<String> = result.variants.iter().flat_map(by_zone).map(|(zone, _)| zone).collect();
    let mut table = Table::new(result.variants.iter().map(|variant| variant.name.clone()).collect());
    table.heading("Time until all nodes of a zone have a write, p50");
    for zone in &zones {
        let time = |variant: &VariantResult| {
            let times = &variant.convergence.by_zone.get(zone)?.t100_us;
            (times.count > 0).then(|| Unit::Micros.show(times.p50 as f64))
        };
        let cells = result.variants.iter().map(|variant| time(variant).unwrap_or_else(|| "–".to_owned()));
        table.row(format!("  {zone}"), cells.collect());
    }
    (!zones.is_empty()).then_some(table)
}

/// The tables as heat maps for the HTML report. Empty without zones.
pub(crate) fn heat_maps(result: &RunResult) -> Markup {
    html! {
        @for (index, variant) in result.variants.iter().enumerate() {
            @for matrix in matrices(variant) {
                h3 {
                    @if result.variants.len() > 1 { (variant.name) ": " }
                    (matrix.title)
                }
                (heat_map(index, &matrix))
            }
        }
    }
}

fn heat_map(variant_index: usize, matrix: &ZoneTable) -> Markup {
    let darkest = matrix.rows.iter().flatten().flatten().map(|cell| cell.value).max().unwrap_or_default();
    html! {
        div class="scroll" {
            table class="heat" {
                thead {
                    tr {
                        td {}
                        @for zone in &matrix.zones { th scope="col" { (matrix.prefixes.column) " " (zone) } }
                    }
                }
                tbody {
                    @for (zone, cells) in matrix.zones.iter().zip(&matrix.rows) {
                        tr {
                            th scope="row" { (matrix.prefixes.row) " " (zone) }
                            @for cell in cells { (heat_cell(variant_index, cell.as_ref(), darkest)) }
                        }
                    }
                }
            }
        }
    }
}

fn heat_cell(variant_index: usize, cell: Option<&Cell>, darkest: u64) -> Markup {
    let Some(Cell { text, path, value }) = cell else { return html! { td { "–" } } };
    let style = format!("--heat: {:.0}%", 100.0 * *value as f64 / darkest.max(1) as f64);
    html! {
        td style=(style) data-variant=(variant_index) data-path=(path) data-value=(value) { (text) }
    }
}

fn matrices(variant: &VariantResult) -> Vec<ZoneTable> {
    let mut all = vec![
        matrix(variant, "Traffic between zones", FROM_TO, bytes),
        matrix(variant, "Time until a write reaches a node, p50", FROM_TO, delay),
        matrix(
            variant,
            "False deaths of live nodes, share of all pairs",
            Prefixes { row: "nodes of", column: "declare" },
            false_deaths,
        ),
    ];
    all.retain(|matrix| matrix.rows.iter().flatten().any(Option::is_some));
    all
}

/// A table with a `cell` for each pair of zones.
fn matrix(
    variant: &VariantResult,
    title: &'static str,
    prefixes: Prefixes,
    cell: fn(&VariantResult, &str, &str) -> Option<Cell>,
) -> ZoneTable {
    let zones: Vec<String> = variant.bandwidth.between_zones.keys().cloned().collect();
    let mut rows = Vec::new();
    for row in &zones {
        rows.push(zones.iter().map(|column| cell(variant, row, column)).collect());
    }
    ZoneTable { title, prefixes, zones, rows }
}

fn bytes(variant: &VariantResult, from: &str, to: &str) -> Option<Cell> {
    let value = *variant.bandwidth.between_zones.get(from)?.get(to)?;
    let text = Unit::Rate.show(value as f64 / variant.measured_seconds);
    Some(Cell { text, path: format!("bandwidth.between_zones.{from}.{to}"), value })
}

fn delay(variant: &VariantResult, from: &str, to: &str) -> Option<Cell> {
    let times = variant.convergence.by_zone.get(to)?.from.get(from).filter(|times| times.count > 0)?;
    let text = Unit::Micros.show(times.p50 as f64);
    Some(Cell { text, path: format!("convergence.by_zone.{to}.from.{from}.p50"), value: times.p50 })
}

fn false_deaths(variant: &VariantResult, observer: &str, member: &str) -> Option<Cell> {
    let observers = &variant.detection.by_zone;
    let zone = observers.get(observer)?;
    let value = *zone.false_death_pairs.get(member)?;
    // A node does not observe itself, so there are fewer pairs inside a zone.
    let all = zone.nodes * observers.get(member)?.nodes.saturating_sub(u64::from(observer == member));
    let text = Unit::Share.show(value as f64 / all.max(1) as f64);
    Some(Cell { text, path: format!("detection.by_zone.{observer}.false_death_pairs.{member}"), value })
}
