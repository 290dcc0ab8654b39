//! `figures.csv`: one line for each variant of each finished run.
//!
//! The first columns are the keys of the matrix. Then come the main figures, named by their paths in a
//! variant of `result.json`. A field is empty if the run has no such figure. The column `bounds` lists the
//! figures that are lower bounds, separated by spaces. All tables of clusters have the same figures, and so
//! have all tables of epidemics.

use rumormill_metrics::Level;

use crate::{Index, csv::field, matrix::keys_in_full};

pub(crate) fn write(index: &Index) -> String {
    let keys = keys_in_full(index).map(field);
    let figures: Vec<_> = index.figures(Level::Listed).map(|figure| &figure.path).collect();
    let of_run = ["variant", "repetition", "seed", "verdict"].map(str::to_owned);
    let last = ["bounds", "directory"].map(str::to_owned);
    let head: Vec<_> =
        keys.chain(of_run).chain(figures.iter().map(ToString::to_string)).chain(last).collect();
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
            for path in &figures {
                fields.push(variant.figures.get(*path).map(ToString::to_string).unwrap_or_default());
            }
            let bounds: Vec<_> = variant.bounds.iter().map(String::as_str).collect();
            fields.extend([field(&bounds.join(" ")), field(&run.directory)]);
            table += &(fields.join(",") + "\n");
        }
    }
    table
}
