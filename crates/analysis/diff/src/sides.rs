//! The two sides of a comparison.

use std::{borrow::Cow, collections::BTreeMap};

use itertools::Itertools;
use rumormill_results::{
    GATED_LOSSES, Metric, Origin, Row, RunEntry, Summary, Threshold, Value, metric::AcrossSeeds,
};

/// The rows of a result that take part in a comparison.
#[derive(Clone, Debug)]
pub struct Side<'a> {
    pub(crate) summary: &'a Summary,
    pub(crate) rows: Vec<SideRow<'a>>,
}

/// A row with its runs.
#[derive(Clone, Debug)]
pub struct SideRow<'a> {
    /// Its position among the rows, or among the tests of a load test.
    pub index: usize,
    pub(crate) row: &'a Row,
    /// Ordered by seed.
    pub(crate) runs: Vec<&'a RunEntry>,
    /// The whole scenario, unless the summary was saved without its runs.
    pub(crate) origin: Option<&'a Origin>,
}

impl<'a> Side<'a> {
    /// The rows of a summary that a comparison is about. A load test has one for the outcome of each test.
    pub fn rows_of(summary: &'a Summary, thresholds: &[Threshold]) -> Cow<'a, [Row]> {
        if !summary.is_load_test() {
            return Cow::Borrowed(&summary.rows);
        }

        // The search chose the settings of each step, so those of the whole test take their place.
        let mut rows = summary.outcome_rows(thresholds);
        for (row, test) in rows.iter_mut().zip(summary.load_tests()) {
            row.setup.iter_mut().for_each(|setup| setup.settings.clone_from(&test.changed_settings));
        }
        Cow::Owned(rows)
    }

    /// A summary with [its rows](Self::rows_of). `origins` has the inputs of those whose runs are at hand, by index.
    pub fn new(summary: &'a Summary, rows: &'a [Row], origins: &'a BTreeMap<usize, Origin>) -> Self {
        let by_seed = summary.runs.iter().sorted_by_key(|run| run.seed);
        let mut by_row = by_seed.into_group_map_by(|run| run.point.row_name(&run.variant));
        let rows = rows.iter().enumerate().map(|(index, row)| {
            let runs = match summary.load_tests().get(index) {
                Some(test) => Vec::from_iter(test.row.and_then(|step| summary.runs.get(step))),
                None => by_row.remove(&row.name()).unwrap_or_default(),
            };
            SideRow { index, row, runs, origin: origins.get(&index) }
        });
        Self { summary, rows: rows.collect() }
    }

    /// A copy of a row with all of its losses. The outcome of a load test only has those of a single step.
    pub(crate) fn with_all_losses(&self, row: &Row) -> Row {
        let mut row = row.clone();
        if let Some(test) = self.summary.load_tests().iter().find(|test| test.name() == row.name()) {
            GATED_LOSSES.into_iter().for_each(|metric| row.metrics.set_optional(metric, test.value(metric)));
        }
        row
    }

    /// The name of the variant, if all rows have the same one.
    pub(crate) fn only_variant(&self) -> Option<&'a str> {
        self.rows.iter().map(|own| own.row.variant.as_str()).all_equal_value().ok()
    }
}

impl SideRow<'_> {
    /// The row's figure, with a total divided by the runs, because the two sides may differ in their number.
    pub(crate) fn figure(&self, metric: Metric) -> Option<Value> {
        let value = self.row.metrics.get(metric)?;
        let runs = if metric.across_seeds == AcrossSeeds::Sum { self.runs.len().max(1) } else { 1 };
        Some(Value { number: value.number / runs as f64, ..value })
    }
}

/// A value for each side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sides<T> {
    /// The value of the old result, or of the first setting.
    pub old: T,
    /// The value of the new result, or of the second setting.
    pub new: T,
}

impl<T> Sides<T> {
    /// Converts both values.
    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Sides<U> {
        Sides { old: convert(self.old), new: convert(self.new) }
    }

    /// Borrows both values.
    pub const fn as_ref(&self) -> Sides<&T> {
        Sides { old: &self.old, new: &self.new }
    }

    /// The old value, then the new one.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        [&self.old, &self.new].into_iter()
    }
}

impl<T: PartialEq + std::fmt::Display> Sides<T> {
    /// Says how the sides differ in `what`, if they do.
    pub(crate) fn difference(&self, what: &str) -> Option<String> {
        (self.old != self.new).then(|| format!("{what} is {} in OLD and {} in NEW", self.old, self.new))
    }
}
