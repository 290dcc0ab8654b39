//! `intervals.csv`: the mean of each metric over the valid repetitions of a cell, with its 95 % confidence interval.
//!
//! First come the keys of the matrix, then `variant`, `runs`, `metric` (a path of `result.json`), `mean`, `low`, `high` and
//! `is_bound`. `runs` is the number of repetitions that have the metric. `is_bound` is `true` if the mean is a lower bound,
//! because a run ended before the events. `low` and `high` are empty if a single run cannot estimate them.

use rumormill_metrics::{Level, statistics::Interval};

use crate::{
    Index,
    csv::field,
    estimates::{Estimate, cells},
};

pub(crate) fn write(index: &Index) -> String {
    let columns = ["variant", "runs", "metric", "mean", "low", "high", "is_bound"].map(str::to_owned);
    let head: Vec<_> = index.keys().map(field).chain(columns).collect();
    let mut table = head.join(",") + "\n";
    for row in cells(index).iter().flatten().filter(|row| row.is_valid()) {
        for metric in index.metrics(Level::Listed) {
            let Some(estimate) = row.estimate(&metric.path) else { continue };
            let Estimate { runs, is_bound, is_repeated, interval: Interval { mean, low, high }, .. } =
                estimate;
            let mut fields: Vec<_> = row.cell_settings().map(|(_, value)| field(value)).collect();
            fields.extend([field(row.variant), runs.to_string(), metric.path.clone()]);
            fields.push(mean.to_string());
            fields.extend([low, high].map(|end| if is_repeated { end.to_string() } else { String::new() }));
            fields.push(is_bound.to_string());
            table += &(fields.join(",") + "\n");
        }
    }
    table
}
