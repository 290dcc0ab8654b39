use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{Family, Figure, Level, RunResult, VariantResult, VerdictStatus, figures};
use rumormill_protocol::Unit;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

/// The content of `index.json`, which describes the runs in a directory. The other files beside it are
/// created from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// Name of the scenario.
    pub scenario: String,
    /// Number of repetitions per cell.
    pub repetitions: u64,
    /// All planned runs, in the order of execution.
    pub runs: Vec<IndexEntry>,
    /// The paths of figures with a limit. The table shows them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limited: Vec<String>,
    /// Which of two versions of a library is better.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub better: Option<String>,
}

/// One run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexEntry {
    /// Directory of the run, relative to the index.
    pub directory: String,
    /// The settings that identify the cell, such as `cluster.nodes=100, node.fanout=3`. Empty without a
    /// matrix.
    pub cell: String,
    /// The settings of `cell` as keys and values.
    #[serde(default)]
    pub values: BTreeMap<String, Value>,
    /// Number of the repetition, from 1.
    pub repetition: u64,
    /// Seed of the run.
    pub seed: u64,
    /// Verdict of the run. `None` until it has finished.
    pub verdict: Option<VerdictStatus>,
    /// The variants of the run. Empty until it has finished.
    #[serde(default)]
    pub variants: Vec<VariantOutline>,
}

/// The main figures of a variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VariantOutline {
    /// Name of the variant.
    pub name: String,
    /// Verdict of the variant.
    pub verdict: VerdictStatus,
    /// Whether the verdict is `saturated`, but the bytes are valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_times: bool,
    /// The figures, by their paths in a variant of `result.json`. Times include events that had not happened
    /// when the run ended.
    pub figures: BTreeMap<String, Number>,
    /// The figures that are lower bounds, because the run ended first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub bounds: BTreeSet<String>,
    /// The standard errors of figures that are means over repetitions within the run. Only epidemics have them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, Number>,
}

impl Index {
    /// File name of the index.
    pub const NAME: &str = "index.json";
    /// File name of the report of all runs.
    pub const PAGE: &str = "index.html";
    /// The files that are made from the index: a table for the terminal, two for programs, and the report.
    pub const MADE: [&str; 4] = ["summary.txt", "figures.csv", "intervals.csv", Self::PAGE];

    /// The index as JSON.
    ///
    /// # Panics
    /// Never, because an index contains only plain data.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("an index is plain data") + "\n"
    }

    /// Whether the runs are epidemics, which have no cluster.
    pub fn is_epidemic(&self) -> bool {
        figures().iter().any(|figure| figure.family == Family::Epidemic && self.has(figure))
    }

    /// Whether a finished run has this figure.
    pub fn has(&self, figure: &Figure) -> bool {
        let mut outlines = self.runs.iter().flat_map(|run| &run.variants);
        outlines.any(|outline| outline.figures.contains_key(&figure.path))
    }

    /// Whether one of these figures is a lower bound in a finished run.
    pub(crate) fn has_bounds(&self, figures: &[Figure]) -> bool {
        let mut outlines = self.runs.iter().flat_map(|run| &run.variants);
        outlines.any(|outline| figures.iter().any(|figure| outline.bounds.contains(&figure.path)))
    }

    /// The figures of at least this level. Epidemics and clusters have different figures.
    pub(crate) fn figures(&self, least: Level) -> impl Iterator<Item = &'static Figure> {
        let is_epidemic = self.is_epidemic();
        let all = figures().iter().filter(move |figure| figure.level >= least);
        all.filter(move |figure| (figure.family == Family::Epidemic) == is_epidemic)
    }
}

impl IndexEntry {
    /// A run that has not started.
    pub fn new(directory: String, cell: String, repetition: u64, seed: u64) -> Self {
        let mut values = BTreeMap::new();
        for (key, text) in pairs(&cell) {
            let value = serde_json::from_str(text).map_or_else(|_| text.into(), Value::Number);
            values.insert(key.to_owned(), value);
        }
        Self { directory, cell, values, repetition, seed, verdict: None, variants: Vec::new() }
    }

    /// Adds the figures of a finished run.
    pub fn finish(&mut self, result: &RunResult) {
        self.finish_with(result, &[]);
    }

    /// Adds the figures of a finished run, and others.
    pub fn finish_with(&mut self, result: &RunResult, others: &[Figure]) {
        let mut listed: Vec<_> = figures().iter().filter(|figure| figure.level >= Level::Listed).collect();
        listed.extend(others);
        self.verdict = Some(result.verdict.status);
        self.variants = result.variants.iter().map(|variant| outline(variant, &listed)).collect();
    }

    /// The settings that identify the cell, as keys and values.
    pub fn cell_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        pairs(&self.cell)
    }
}

fn outline(variant: &VariantResult, figures: &[&Figure]) -> VariantOutline {
    let (mut shown, mut bounds, mut errors) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
    for figure in figures {
        let Some(measured) = figure.get(variant) else { continue };
        // Counts and times are whole numbers in result.json.
        let number = match figure.unit {
            Unit::Count | Unit::Micros | Unit::Bytes => Some(Number::from(measured.value as u64)),
            _ => Number::from_f64(measured.value),
        };
        shown.extend(number.map(|number| (figure.path.clone(), number)));
        if measured.is_bound {
            bounds.insert(figure.path.clone());
        }
        let error = figure.error_of_repetitions(variant).and_then(Number::from_f64);
        errors.extend(error.map(|error| (figure.path.clone(), error)));
    }
    VariantOutline {
        name: variant.name.clone(),
        verdict: variant.verdict.status,
        only_times: variant.verdict.only_times,
        figures: shown,
        bounds,
        errors,
    }
}

/// Splits the settings of a cell. Values in a matrix contain no comma.
fn pairs(cell: &str) -> impl Iterator<Item = (&str, &str)> {
    cell.split(", ").filter_map(|pair| pair.split_once('='))
}

impl VariantOutline {
    /// The figure with this path.
    pub(crate) fn at(&self, path: &str) -> Option<f64> {
        self.figures.get(path)?.as_f64()
    }
}
