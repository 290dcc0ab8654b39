//! A summary with the bulk data that its charts need, and which rows and runs that comes from.

use std::{cmp::Reverse, collections::BTreeMap};

use crate::{Histograms, Run, Status, Summary, SummaryKind};

/// The charts of more rows wouldn't fit in a report.
pub const MAX_CHARTED_ROWS: usize = 100;

/// A summary with the bulk data that charts need.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The summary.
    pub summary: Summary,
    /// The pooled samples of each row, if it [shows them](Summary::shows_histograms) side by side.
    pub histograms: Vec<Histograms>,
    /// The finished runs for the first seed, unless it is a sweep.
    pub first_runs: Vec<Run>,
    /// The data of the [`charted_rows`](Summary::charted_rows), by their index.
    pub row_charts: BTreeMap<usize, RowCharts>,
    /// The scenario file that reproduces all runs, if there is one.
    pub scenario_toml: Option<String>,
}

/// What the page of one row shows besides its metrics. Either part is missing if its files are.
#[derive(Clone, Debug, Default)]
pub struct RowCharts {
    /// The pooled samples of the main distributions.
    pub histograms: Histograms,
    /// The run that stands for it, with the time series.
    pub run: Option<Run>,
    /// Which run that is and why, if the row has several.
    pub choice: String,
}

impl Summary {
    /// Whether each row has a page of its own within the report.
    pub fn has_row_pages(&self) -> bool {
        self.is_load_test() || self.kind == SummaryKind::Runs && self.rows.len() > 1
    }

    /// The indexes of the rows that tables and charts show. A load test has further steps.
    pub fn shown_rows(&self) -> Vec<usize> {
        if !self.is_load_test() {
            return (0..self.rows.len()).collect();
        }
        let steps =
            (0..self.load_tests().len()).flat_map(|test| self.steps_by_rate(test)).map(|(_, row)| row);
        let reported = self.reported_rows().into_iter().map(|(_, row)| row);
        let mut indexes: Vec<_> =
            steps.chain(reported).filter_map(|row| self.rows.element_offset(row)).collect();
        indexes.sort_unstable();
        indexes.dedup();
        indexes
    }

    /// The indexes of the rows that get charts of their own, starting with those that a reader is most likely to open.
    /// A single row only needs them if it has several runs to choose from.
    pub fn charted_rows(&self) -> Vec<usize> {
        let mut indexes = self.shown_rows();
        indexes.retain(|&index| {
            let runs = self.rows[index].samples.runs;
            self.kind != SummaryKind::Diff && runs > 0 && (self.has_row_pages() || runs > 1)
        });
        indexes.sort_by_cached_key(|&index| {
            let row = &self.rows[index];
            let has_trouble = row.status >= Status::Fail || !row.is_healthy() || !row.warnings.is_empty();
            Reverse((self.is_cheapest(row), has_trouble))
        });
        indexes.truncate(MAX_CHARTED_ROWS);
        indexes
    }
}

impl Report {
    /// The pooled samples of the row with this index. Large sweeps and load tests only have the main distributions.
    pub fn histograms_of(&self, index: usize) -> Option<&Histograms> {
        self.histograms.get(index).or_else(|| Some(&self.row_charts.get(&index)?.histograms))
    }

    /// Whether the data for all charts is present. It isn't if files of a saved result were deleted.
    pub fn has_all_chart_data(&self) -> bool {
        let has_series =
            |Run { recording, .. }: &Run| !recording.series.is_empty() && !recording.histograms.is_empty();
        // An invalid row may have had none to begin with.
        let has_histograms = self.histograms.iter().zip(&self.summary.rows).all(|(all, row)| {
            !all.is_empty() || row.status == Status::Invalid && self.summary.is_conclusive()
        });

        let has_timeline =
            self.first_runs.iter().filter(|run| has_series(run)).count() == self.summary.rows.len();
        let has_row_charts = self.row_charts.iter().all(|(&index, charts)| {
            let has_run = charts.run.as_ref().is_some_and(|run| !run.recording.series.is_empty());
            has_run && !charts.histograms.is_empty() || !self.summary.rows[index].status.is_valid()
        });
        has_histograms && has_row_charts && (has_timeline || self.summary.is_sweep())
    }
}
