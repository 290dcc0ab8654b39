//! Locates and loads saved results for `report` and `diff`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use rumormill_protocol::Error;
use rumormill_report::read_histograms;
use rumormill_results::{Metric, Point, Report, Run, RunEntry, Summary, SummaryKind};
use rumormill_sweep::files::{
    confined, read_text_inside,
    result::{self, RESULT, SCENARIO},
    staging, summary,
};

/// The directory of a result. `path` can also name its `result.json` or `summary.json`.
///
/// # Errors
/// If `path` is another file, or does not exist.
pub(crate) fn directory(path: &Path) -> Result<&Path, Error> {
    let name = path.display();
    if path.is_dir() {
        return Ok(path);
    }
    if !path.exists() {
        return Err(Error::input(format!("`{name}` does not exist"))
            .hint("`report` expects a result directory; `rumormill report` lists those in runs/"));
    }

    let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    if path.ends_with(RESULT) || path.ends_with(Summary::FILE) {
        return Ok(parent);
    }

    let mut hint = if parent.join(RESULT).exists() || parent.join(Summary::FILE).exists() {
        format!("pass `{}` instead", parent.display())
    } else {
        "create one with `rumormill run`".to_owned()
    };
    if path.extension().is_some_and(|extension| extension == "html") {
        hint += ", or open the file in a browser";
    }
    Err(Error::input(format!("`{name}` is a file, but `report` expects a result directory")).hint(hint))
}

/// The runs of a saved result, without their histograms and time series.
pub(crate) struct SavedRuns {
    /// The finished runs. Never empty.
    pub(crate) runs: Vec<SavedRun>,
    /// Whether every planned run was measured.
    pub(crate) is_complete: bool,
}

pub(crate) struct SavedRun {
    pub(crate) directory: PathBuf,
    pub(crate) saved: Run,
}

/// Reads the runs of a whole result, or a single run. `path` is a directory or its main JSON file.
pub(crate) fn read_runs(path: &Path) -> Result<SavedRuns, Error> {
    let result_dir = &staging::current(if path.is_dir() { path } else { path.parent().unwrap_or(path) });
    let summary =
        if path.is_dir() || path.ends_with(Summary::FILE) { read_summary(result_dir)? } else { None };
    let Some(summary) = summary else {
        let mut saved = read_run(&if path.is_dir() { path.join(RESULT) } else { path.to_owned() })?;
        saved.labels.point = Point::default();
        let run = SavedRun { directory: result_dir.to_owned(), saved };
        return Ok(SavedRuns { runs: vec![run], is_complete: true });
    };

    let has_file = |run: &RunEntry| result_dir.join(&run.directory).join(RESULT).exists();
    if summary.kind != SummaryKind::Diff
        && !summary.runs.iter().any(has_file)
        && let Some(restored) = restore_runs(&summary, result_dir)
    {
        // Otherwise, `diff` would silently skip the metric.
        let is_present = |metric| restored.runs.iter().any(|run| run.saved.metrics.has(metric));
        let mut expected = Metric::all().filter(|&metric| metric.is_listed() && summary.has(metric));
        if let Some(metric) = expected.find(|&metric| !is_present(metric)) {
            return Err(Error::input(format!("`{}` doesn't list each run's {metric}", path.display()))
                .hint("measure it again"));
        }
        return Ok(restored);
    }

    let is_complete = summary.runs.iter().all(|run| run.verdict.is_some() && has_file(run));
    let mut runs = Vec::new();
    for run in summary.runs {
        let directory = result_dir.join(run.directory);
        if directory.join(RESULT).exists() {
            // A resumed sweep may have more parameters than when the run was saved.
            let mut saved = read_run(&directory.join(RESULT))?;
            saved.labels.point = run.point;
            runs.push(SavedRun { directory, saved });
        }
    }

    if runs.is_empty() {
        return Err(Error::input(format!("`{}` contains no finished runs", path.display()))
            .hint("rerun the original command with `--resume`"));
    }
    Ok(SavedRuns { runs, is_complete })
}

/// The runs of a summary that was saved without them, or `None` if none has finished.
fn restore_runs(summary: &Summary, result_dir: &Path) -> Option<SavedRuns> {
    let rows: BTreeMap<_, _> = summary.rows.iter().map(|row| (row.name(), row)).collect();
    let restore = |entry: &RunEntry| {
        let saved = rows.get(&entry.point.row_name(&entry.variant))?.restore_run(entry)?;
        Some(SavedRun { directory: result_dir.join(&entry.directory), saved })
    };

    let runs: Vec<_> = summary.runs.iter().filter_map(restore).collect();
    let is_complete = runs.len() == summary.runs.len();
    (!runs.is_empty()).then_some(SavedRuns { runs, is_complete })
}

/// Reads a summary and whatever chart data still exists. A single run is summarized on the fly.
pub(crate) fn read_report(result_dir: &Path) -> Result<Report, Error> {
    let result_dir = &staging::current(result_dir);
    let Some(summary) = read_summary(result_dir)? else {
        return read_recorded_run(result_dir).map(Report::from);
    };
    let scenario_toml = read_text_inside(result_dir, SCENARIO).ok();
    let mut report = Report { summary, scenario_toml, ..Report::default() };
    if !report.summary.shows_histograms() {
        return Ok(report);
    }

    for stem in report.summary.file_stems() {
        let histograms = read_histograms(&stem, &|name| confined::read_if_present(result_dir, name));
        report.histograms.push(histograms.map_err(|error| unreadable(result_dir, &error))?);
    }
    if report.summary.is_sweep() {
        return Ok(report);
    }

    for run in report.summary.runs.iter().filter(|run| run.repetition == 1) {
        let directory = result_dir.join(&run.directory);
        if directory.join(RESULT).exists() {
            report.first_runs.push(read_recorded_run(&directory)?);
        }
    }
    Ok(report)
}

pub(crate) fn read_summary(result_dir: &Path) -> Result<Option<Summary>, Error> {
    summary::read(&staging::current(result_dir))
        .map_err(|error| error.context(format!("in {}", result_dir.display())))
}

fn read_run(file: &Path) -> Result<Run, Error> {
    result::read(file).map_err(|error| {
        let hint = "expected a result directory or one of its runs; `rumormill report` lists those in runs/";
        if error.hints.is_empty() { error.hint(hint) } else { error }.context(file.display())
    })
}

fn read_recorded_run(directory: &Path) -> Result<Run, Error> {
    let mut run = read_run(&directory.join(RESULT))?;
    result::load_recording(&mut run, directory).map_err(|error| unreadable(directory, &error))?;
    Ok(run)
}

fn unreadable(directory: &Path, error: &dyn std::error::Error) -> Error {
    Error::input(format!("in {}: {error}", directory.display()))
}
