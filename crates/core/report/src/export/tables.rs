//! `summary.csv`, with a line per row, and `runs.csv`, with a line per run.
//!
//! Numbers are in base units: bytes, seconds and fractions from 0 to 1. A field is empty if its metric is
//! missing, invalid or only a lower bound.

use rumormill_metrics::{Level, metrics_from};

use super::csv::field;
use crate::{
    format::distinct,
    summary::{Point, Quantity, Status, Summary, Values},
};

/// One line of either file.
pub struct Line<'a> {
    /// The values of the swept parameters, which are the first columns.
    pub point: &'a Point,
    /// The variant.
    pub variant: &'a str,
    /// One field per column, ready to be written.
    pub fields: Vec<String>,
    /// The status.
    pub status: Status,
    /// The warning codes.
    pub warnings: Vec<&'a str>,
}

/// Renders a CSV file with `columns` between the variant and status columns.
pub fn table(columns: &[impl AsRef<str>], lines: &[Line<'_>]) -> String {
    let keys = lines.iter().take(1).flat_map(|line| line.point.pairs()).map(|(key, _)| key);
    let head = keys.chain(["variant"]).chain(columns.iter().map(AsRef::as_ref)).chain(["status", "warnings"]);
    let mut text = head.map(field).collect::<Vec<_>>().join(",") + "\n";

    for line in lines {
        let mut fields: Vec<_> = line.point.pairs().map(|(key, value)| in_base_unit(key, &value)).collect();
        fields.push(field(line.variant));
        fields.extend_from_slice(&line.fields);
        fields.extend([line.status.to_string(), field(&distinct(line.warnings.iter().copied()).join(" "))]);
        text += &(fields.join(",") + "\n");
    }
    text
}

/// A number with full precision, or an empty field.
pub fn number(value: Option<f64>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// Names and relative values such as `10%` remain text.
fn in_base_unit(key: &str, value: &str) -> String {
    let quantity = Quantity::read(key, value).filter(|quantity| quantity.suffix.is_empty());
    quantity.map_or_else(|| field(value), |quantity| quantity.number.to_string())
}

pub(crate) fn rows(summary: &Summary) -> String {
    let metrics = metric_names(summary);
    let lines = summary.rows.iter().map(|row| Line {
        point: &row.point,
        variant: &row.variant,
        fields: numbers(&row.values, &metrics),
        status: row.status,
        warnings: row.warnings.iter().map(String::as_str).collect(),
    });
    table(&metrics, &lines.collect::<Vec<_>>())
}

pub(crate) fn runs(summary: &Summary) -> String {
    let metrics = metric_names(summary);
    let lines = summary.runs.iter().map(|run| {
        let mut fields = vec![run.seed.to_string(), field(run.event_hash.as_deref().unwrap_or_default())];
        fields.extend(numbers(&run.values, &metrics));
        let warnings = distinct(run.warnings.iter().map(|warning| warning.code.as_str()));
        Line { point: &run.point, variant: &run.variant, fields, status: run.status(), warnings }
    });

    let columns: Vec<_> =
        ["seed", "event_hash"].into_iter().chain(metrics.iter().map(String::as_str)).collect();
    table(&columns, &lines.collect::<Vec<_>>())
}

/// The fixed columns, followed by any other metric that has a threshold.
fn metric_names(summary: &Summary) -> Vec<String> {
    let with_threshold =
        summary.parsed_thresholds().into_iter().map(|threshold| threshold.metric().name.clone());
    distinct(metrics_from(Level::Listed).map(|metric| metric.name.clone()).chain(with_threshold))
}

fn numbers(values: &Values, metrics: &[String]) -> Vec<String> {
    metrics.iter().map(|name| number(values.exact(name))).collect()
}
