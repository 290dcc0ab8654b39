//! `summary.csv`: one row for each variant and cell.
//!
//! The columns are the parameters, `variant`, and the short names of the metrics. All numbers have base units: bytes,
//! seconds, and shares from 0 to 1. A field is empty if its metric is missing, not valid, or only a lower bound.

use rumormill_metrics::{Level, Metric};
use rumormill_protocol::Unit;

use crate::{
    Index,
    csv::field,
    estimates::cells,
    parameter::{Quantity, settings},
};

/// The name of the file.
pub const NAME: &str = "summary.csv";

/// One variant in one cell.
pub struct Row<'a> {
    /// The name of the cell, such as `cluster.nodes=100`. Empty without lists.
    pub cell: &'a str,
    /// The name of the variant.
    pub variant: &'a str,
    /// One value for each metric, in its base unit.
    pub values: Vec<Option<f64>>,
}

/// The text of the file, with a column for each of these metrics.
pub fn table(metrics: &[&str], rows: &[Row<'_>]) -> String {
    let keys = rows.iter().take(1).flat_map(|row| settings(row.cell)).map(|(key, _)| key);
    let head: Vec<_> = keys.chain(["variant"]).chain(metrics.iter().copied()).map(field).collect();
    let mut text = head.join(",") + "\n";
    for row in rows {
        let mut fields: Vec<_> = settings(row.cell).map(|(key, value)| in_base_unit(key, value)).collect();
        fields.push(field(row.variant));
        fields
            .extend(row.values.iter().map(|value| value.map(|value| value.to_string()).unwrap_or_default()));
        text += &(fields.join(",") + "\n");
    }
    text
}

/// A value of a parameter. Names and relative values, such as `10%`, stay texts.
fn in_base_unit(key: &str, value: &str) -> String {
    let quantity = Quantity::read(key, value).filter(|quantity| quantity.suffix.is_empty());
    quantity.map_or_else(|| field(value), |quantity| quantity.number.to_string())
}

pub(crate) fn write(index: &Index) -> String {
    let is_listed = |metric: &&Metric| metric.level >= Level::Listed || index.limited.contains(&metric.path);
    let metrics: Vec<_> =
        index.metrics(Level::Exported).filter(is_listed).filter(|metric| !metric.name.is_empty()).collect();
    let cells = cells(index);
    let mut rows = Vec::new();
    for row in cells.iter().flatten() {
        let value = |metric: &&Metric| {
            let mean = row.valid_estimate(metric).filter(|estimate| !estimate.is_bound)?.interval.mean;
            Some(if metric.unit == Unit::Micros { mean / 1e6 } else { mean })
        };
        rows.push(Row {
            cell: row.cell(),
            variant: row.variant,
            values: metrics.iter().map(value).collect(),
        });
    }
    table(&metrics.iter().map(|metric| metric.name.as_str()).collect::<Vec<_>>(), &rows)
}
