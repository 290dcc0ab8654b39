//! `summary.csv`, with a line per row, and `runs.csv`, with a line per run.
//!
//! Numbers are in base units: bytes, seconds and fractions from 0 to 1. A field is empty if its metric is
//! missing, invalid or only a lower bound.

use itertools::Itertools;
use rumormill_results::{Metric, Metrics, Summary, Threshold};

use super::{
    KeyColumns,
    csv::{Line, table_of_used_columns},
};

pub(crate) fn rows(summary: &Summary) -> String {
    let keys = KeyColumns::of_rows(summary);
    let columns = metric_columns(summary);
    let lines = summary.rows.iter().map(|row| {
        let mut line = keys.line(&row.point, &row.variant);
        line.text("purpose", row.step.as_ref().map(|step| step.purpose.to_string()).unwrap_or_default());
        add_metrics(&mut line, &row.metrics, &columns);
        line.text("status", row.status);
        line.text("warnings", row.warnings.join(" "));
        line
    });
    table_of_used_columns(lines).unwrap_or_default()
}

pub(crate) fn runs(summary: &Summary) -> String {
    let keys = KeyColumns::of_rows(summary);
    let columns = metric_columns(summary);
    let lines = summary.runs.iter().map(|run| {
        let mut line = keys.line(&run.point, &run.variant);
        line.text("seed", run.seed);
        line.text("event_hash", run.event_hash.as_deref().unwrap_or_default());
        add_metrics(&mut line, &run.metrics, &columns);
        line.text("status", run.status());
        line.text("warnings", run.warnings.iter().map(|warning| warning.code.as_str()).unique().join(" "));
        line
    });
    table_of_used_columns(lines).unwrap_or_default()
}

/// The listed metrics, followed by any other that has a threshold.
fn metric_columns(summary: &Summary) -> Vec<Metric> {
    let listed = Metric::all().filter(|metric| metric.is_listed());
    listed.chain(summary.parsed_thresholds().iter().map(Threshold::metric)).unique().collect_vec()
}

fn add_metrics(line: &mut Line, metrics: &Metrics, columns: &[Metric]) {
    for &metric in columns {
        line.text(metric, metrics.exact(metric).map(|number| number.to_string()).unwrap_or_default());
    }
}
