//! Reads one side of a comparison: its summary, and from its other files only what the summary lacks.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_report::read_histograms;
use rumormill_results::{Histograms, Metric, Origin, Run, RunEntry, Summary, SummaryKind};
use rumormill_sweep::files::{
    confined,
    result::{RESULT, load_recording},
    staging,
};

use crate::{
    results::{SavedResult, read_run},
    terminal::output,
};

/// A whole result, a summary on its own or a single run.
pub(super) struct Input {
    pub(super) summary: Summary,
    /// The whole scenario of each row whose first run is at hand, by the row's index.
    pub(super) origins: BTreeMap<usize, Origin>,
    directory: Option<PathBuf>,
    is_single_run: bool,
}

impl Input {
    /// Reads a result. Its runs will have the metrics that `diff` tests by default, and those in `only`.
    pub(super) fn open(path: &Path, only: &[Metric]) -> Result<Self, Error> {
        let saved = SavedResult::open(path)?;
        let directory = saved.directory.as_deref().map(staging::current);
        let report = saved.into_bare_report();
        let origins: BTreeMap<_, _> =
            report.first_runs.into_iter().map(|run| run.origin).enumerate().collect();
        let mut input =
            Self { summary: report.summary, is_single_run: !origins.is_empty(), origins, directory };

        match input.summary.kind {
            SummaryKind::Diff => Err(Error::input(format!("`{}` is a comparison", path.display()))
                .hint("pass the results that it compared")),
            _ if input.summary.rows.iter().all(|row| row.setup.is_none()) => {
                Err(Error::input(format!("`{}` contains no finished runs", path.display()))
                    .hint("rerun the original command with `--resume`"))
            }
            SummaryKind::Load(_) => Ok(input),
            SummaryKind::Runs => input.complete(only).map(|()| input),
        }
    }

    fn complete(&mut self, only: &[Metric]) -> Result<(), Error> {
        let tested =
            Metric::all().filter(|metric| metric.regression_rule().is_some() || only.contains(metric));
        let tested = tested.collect_vec();
        let mut entries = std::mem::take(&mut self.summary.runs);
        let mut by_row = entries.iter_mut().into_group_map_by(|entry| entry.point.row_name(&entry.variant));

        for (index, row) in self.summary.rows.iter().enumerate() {
            let own = by_row.remove(&row.name()).unwrap_or_default();
            if !self.is_single_run
                && let Some(run) = own.first().map_or(Ok(None), |first| self.run(first))?
            {
                self.origins.insert(index, run.origin);
            }

            let is_listed = |metric: Metric| own.iter().any(|entry| entry.metrics.has(metric));
            let Some(metric) = tested.iter().find(|&&metric| row.metrics.has(metric) && !is_listed(metric))
            else {
                continue;
            };
            // Otherwise, `diff` would silently skip the metric.
            let unlisted = || {
                Error::input(format!("the summary doesn't have `{metric}` for each run"))
                    .hint("pass the whole result directory, or check a metric of runs.csv")
            };
            match own.into_iter().exactly_one() {
                Ok(only) => only.metrics = row.metrics.clone(),
                Err(own) if own.len() == 0 => return Err(unlisted()),
                Err(own) => {
                    for entry in own {
                        entry.metrics = self.run(entry)?.ok_or_else(unlisted)?.metrics;
                    }
                }
            }
        }
        self.summary.runs = entries;
        Ok(())
    }

    /// The pooled samples of a row, or none if they weren't kept.
    pub(super) fn histograms(&self, index: usize) -> Histograms {
        if self.is_single_run {
            return self.first_run(index).map(|run| run.recording.histograms).unwrap_or_default();
        }
        let Some(directory) = &self.directory else { return Histograms::default() };
        let stem = &self.summary.file_stems()[index];
        let histograms = read_histograms(stem, &|name| confined::read_if_present(directory, name));
        histograms.inspect_err(|error| warn(directory, error)).unwrap_or_default()
    }

    /// The first run of a row with its time series, if it was kept.
    pub(super) fn first_run(&self, index: usize) -> Option<Run> {
        let runs = self.summary.runs_of(&self.summary.rows[index]);
        let entry = runs.into_iter().min_by_key(|entry| entry.repetition)?;
        let mut run = self.run(entry).ok()??;
        let directory = self.directory_of(entry)?;
        load_recording(&mut run, &directory).unwrap_or_else(|error| warn(&directory, &error));
        Some(run)
    }

    fn directory_of(&self, entry: &RunEntry) -> Option<PathBuf> {
        let directory = self.directory.as_ref()?;
        Some(if self.is_single_run { directory.clone() } else { directory.join(&entry.directory) })
    }

    fn run(&self, entry: &RunEntry) -> Result<Option<Run>, Error> {
        let file = self.directory_of(entry).map(|directory| directory.join(RESULT));
        file.filter(|file| file.exists()).map(|file| read_run(&file)).transpose()
    }
}

fn warn(directory: &Path, error: &dyn std::error::Error) {
    output::print_warning(&format!("ignoring the histograms in {}: {error}", directory.display()));
}
