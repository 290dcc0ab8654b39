//! `metrics.csv`: one line for each variant of each finished run.
//!
//! The first columns are the keys of the matrix. Then come the main metrics, named by their paths in a
//! variant of `result.json`. A field is empty if the run has no such metric. The column `bounds` lists the
//! metrics that are lower bounds, separated by spaces. All tables of clusters have the same metrics, and so
//! have all tables of epidemics.

use rumormill_metrics::Level;

use crate::{Index, csv::field};

pub(crate) fn write(index: &Index) -> String {
    let keys = index.keys().map(field);
    let metrics: Vec<_> = index.metrics(Level::Listed).map(|metric| &metric.path).collect();
    let run_columns = ["variant", "repetition", "seed", "verdict"].map(str::to_owned);
    let last = ["bounds", "directory"].map(str::to_owned);
    let head: Vec<_> =
        keys.chain(run_columns).chain(metrics.iter().map(ToString::to_string)).chain(last).collect();
    let mut table = head.join(",") + "\n";
    for run in &index.runs {
        for variant in &run.variants {
            let mut fields: Vec<_> = run.cell_settings().map(|(_, value)| field(value)).collect();
            fields.extend([
                field(&variant.name),
                run.repetition.to_string(),
                run.seed.to_string(),
                variant.verdict.to_string(),
            ]);
            for path in &metrics {
                fields.push(variant.metrics.get(*path).map(ToString::to_string).unwrap_or_default());
            }
            let bounds: Vec<_> = variant.bounds.iter().map(String::as_str).collect();
            fields.extend([field(&bounds.join(" ")), field(&run.directory)]);
            table += &(fields.join(",") + "\n");
        }
    }
    table
}
