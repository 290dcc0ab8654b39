//! The table of a study, with a row for each variant of each cell. The terminal and the page have the same columns.

use rumormill_metrics::{
    Level, Metric, VerdictStatus,
    bandwidth::{PACKETS, WIRE},
    convergence::WRITES,
    detection::CRASH_BYTES,
    throughput::SKIPPED,
};
use rumormill_protocol::{Unit, units};

use super::{CONVERGENCE, DETECTION, Study, limits::sign};
use crate::{
    estimates::VariantRuns,
    metrics::{LOWER_BOUND_MARK, P99_SAMPLES_MIN, SLOW_WRITES},
    parameter::{Parameter, last_key_segment},
    table::Table,
};

/// A metric differs widely if its largest value is this many times the smallest one.
const WIDE_RATIO: f64 = 2.0;

/// A column after the name of the variant.
pub(crate) enum Column<'a> {
    Parameter(&'a Parameter),
    Metric(Box<Metric>),
    /// The bandwidth as a multiple of the lowest one.
    Ratio,
    Limits,
    Verdict,
}

impl Column<'_> {
    pub(crate) fn heading(&self) -> &str {
        match self {
            Self::Parameter(parameter) => last_key_segment(&parameter.key),
            Self::Metric(metric) if metric.is(SLOW_WRITES) => "p99",
            Self::Metric(metric) => &metric.name,
            Self::Ratio => "ratio",
            Self::Limits => "limits",
            Self::Verdict => "verdict",
        }
    }

    pub(crate) fn cell(&self, study: &Study<'_>, row: &VariantRuns<'_>) -> String {
        match self {
            Self::Parameter(parameter) => parameter.label(parameter.value_in(row.cell())),
            // The terminal has room only for the intervals of the main metrics.
            Self::Metric(metric) if metric.is(SLOW_WRITES) || metric.is(CRASH_BYTES) => {
                row.format_mean(metric)
            }
            Self::Metric(metric) => row.format_metric(metric),
            Self::Ratio => ratio(study, row).map_or_else(|| "–".to_owned(), units::significant),
            Self::Limits => sign(row.keeps_limits()).to_owned(),
            Self::Verdict => row.verdict(),
        }
    }

    /// The meaning of the heading. `None` if it needs none.
    fn meaning(&self, study: &Study<'_>) -> Option<&str> {
        Some(match self {
            Self::Metric(metric) if metric.is(WIRE) => "sent per node",
            Self::Metric(metric) if metric.is(SKIPPED) => "replaced by a newer value",
            Self::Metric(metric) if metric.is(CONVERGENCE) => "all nodes have a write, p50",
            Self::Metric(metric) if metric.is(SLOW_WRITES) => "of convergence",
            Self::Metric(metric) if metric.is(DETECTION) => "all know of a death, p50",
            Self::Metric(metric) if metric.is(CRASH_BYTES) => "sent per node and crash",
            Self::Metric(metric) => &metric.label,
            Self::Ratio if study.has_variants() => "to the cheapest variant",
            Self::Ratio => "to the cheapest row",
            _ => return None,
        })
    }
}

fn ratio(study: &Study<'_>, row: &VariantRuns<'_>) -> Option<f64> {
    let has_variants = study.has_variants();
    let bandwidth = |row: &VariantRuns<'_>| Some(row.valid_estimate(&study.metric)?.interval.mean);
    let rivals = study.rows().filter(|other| !has_variants || other.cell() == row.cell());
    let ratio = bandwidth(row)? / rivals.filter_map(bandwidth).reduce(f64::min)?;
    if ratio.is_finite() { Some(ratio) } else { None }
}

/// The main metrics and those with a limit, if a row has them.
pub(crate) fn metrics(study: &Study<'_>) -> Vec<Metric> {
    let has_strategies = study.compares_strategies();
    let has_samples =
        study.rows().all(|row| row.mean(WRITES).is_some_and(|writes| writes >= P99_SAMPLES_MIN as f64));
    let mut metrics = Vec::new();
    for metric in
        study.index.metrics(Level::Matrix).filter(|metric| !(metric.is(PACKETS) && study.has_variants()))
    {
        metrics.push(metric.clone());
        // Skipped writes lower the bytes, so they stand beside them.
        for (before, follower, is_shown) in [
            (WIRE, SKIPPED, has_strategies || study.rows().any(|row| super::skipped_share(row).is_some())),
            (CONVERGENCE, SLOW_WRITES, has_samples && study.has_variants()),
            (DETECTION, CRASH_BYTES, true),
        ] {
            if is_shown && metric.is(before) {
                metrics.push(follower.metric());
            }
        }
    }
    for path in &study.index.limited {
        if metrics.iter().all(|metric| metric.path != *path) {
            metrics.extend(Metric::find(path));
        }
    }
    metrics.retain(|metric| study.rows().any(|row| row.has_value(metric)));
    metrics
}

/// The informative columns. A count of failures without a limit is left out if it is 0,
/// or if the answer of a single run already has it.
pub(crate) fn columns<'a>(study: &'a Study<'_>) -> Vec<Column<'a>> {
    let mut columns: Vec<_> = study.parameters.iter().map(Column::Parameter).collect();
    for metric in metrics(study) {
        let is_zero =
            study.rows().filter_map(|row| row.estimate(&metric.path)).all(|estimate| estimate.max == 0.0);
        let has_ratio = metric.is(WIRE) && study.rows().count() > 1;
        let is_in_answer = metric.unit == Unit::Count
            && matches!(&study.index.runs[..], [only] if only.verdict == Some(VerdictStatus::Valid));
        let is_left_out = is_in_answer || is_zero && matches!(metric.unit, Unit::Count | Unit::Micros);
        if !is_left_out || study.index.limited.contains(&metric.path) {
            columns.push(Column::Metric(Box::new(metric)));
        }
        if has_ratio {
            columns.push(Column::Ratio);
        }
    }
    if !study.parameters.is_empty() && study.rows().any(|row| row.limits().next().is_some()) {
        columns.push(Column::Limits);
    }
    if study.index.runs.len() > 1 && study.rows().any(|row| row.valid_runs() < row.runs.len()) {
        columns.push(Column::Verdict);
    }
    columns
}

/// The table for the terminal.
pub(crate) fn table(study: &Study<'_>) -> Table {
    let columns = columns(study);
    let mut table = Table::keyed(
        columns.iter().map(|column| column.heading().to_owned()).collect(),
        study.parameters.len(),
    );
    for row in study.rows() {
        table.row(row.variant.to_owned(), columns.iter().map(|column| column.cell(study, row)).collect());
    }
    table
}

/// Explains the columns and the signs.
pub(crate) fn legend(study: &Study<'_>) -> String {
    let mut text = ranges(study);
    for column in columns(study) {
        text.extend(column.meaning(study).map(|meaning| format!("{}: {meaning}. ", column.heading())));
    }
    text += match study.rows().any(|row| row.runs.len() > 1) {
        true => "Means of the valid runs with 95 % confidence intervals.",
        false => "±: 95 % confidence interval, estimated from one run.",
    };
    if study.rows().any(|row| !row.is_valid()) {
        text += " A ! marks metrics without a valid run.";
    }
    text
}

/// The ranges of all metrics that differ widely between repetitions. Their means say little about a single run.
/// Empty for a study with parameters, which would have too many ranges.
fn ranges(study: &Study<'_>) -> String {
    if !study.parameters.is_empty() {
        return String::new();
    }
    let mut ranges = String::new();
    for row in study.rows() {
        for metric in study.index.metrics(Level::Matrix).filter(|metric| metric.is_compared()) {
            let Some(runs) = row.estimate(&metric.path).filter(|runs| runs.max > WIDE_RATIO * runs.min)
            else {
                continue;
            };
            let [low, high, median] = [runs.min, runs.max, runs.median].map(|value| metric.unit.show(value));
            let bound = if runs.is_bound { LOWER_BOUND_MARK } else { "" };
            ranges +=
                &format!("{} of {}: {low} to {bound}{high}, median {median}. ", metric.name, row.variant);
        }
    }
    ranges
}
