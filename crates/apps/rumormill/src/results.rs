//! Finds and reads the saved results that a command's arguments name.

use std::path::{Path, PathBuf};

use rumormill_harness::Error;
use rumormill_metrics::Measurement;
use rumormill_report::{Report, Summary, read_histograms, summary::Point};
use rumormill_sweep::files::{
    confined,
    result::{self, RESULT},
    summary,
};

/// The directory of a result. `path` can also name its `result.json` or `summary.json`.
///
/// # Errors
/// If `path` is another file, or does not exist. The message says what `command` expects.
pub(crate) fn directory<'a>(path: &'a Path, command: &str) -> Result<&'a Path, Error> {
    let name = path.display();
    if rumormill_load::files::find(path).is_some() {
        return Err(Error::BadInput(format!(
            "{name} is a load test, but {command} expects a run: \
             repeat its steps with rumormill run and one of its files *-boot-1.toml"
        )));
    }
    if path.is_dir() {
        return Ok(path);
    }
    if !path.exists() {
        return Err(Error::BadInput(format!(
            "{name} does not exist: give {command} the directory of a run, such as one in runs/"
        )));
    }
    let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    if path.ends_with(RESULT) || path.ends_with(Summary::FILE) {
        return Ok(parent);
    }
    let mut hint = if parent.join(RESULT).exists() || parent.join(Summary::FILE).exists() {
        format!("give {}", parent.display())
    } else {
        "rumormill run makes one in runs/".to_owned()
    };
    if path.extension().is_some_and(|extension| extension == "html") {
        hint += ", or open this page in a browser";
    }
    Err(Error::BadInput(format!("{name} is a file, but {command} expects the directory of a run: {hint}")))
}

/// The runs of a saved result, without their histograms and time series.
pub(crate) struct SavedRuns {
    /// The runs whose files exist. Never empty.
    pub(crate) runs: Vec<SavedRun>,
    /// Whether every planned run was measured.
    pub(crate) is_complete: bool,
}

pub(crate) struct SavedRun {
    pub(crate) directory: PathBuf,
    pub(crate) point: Point,
    pub(crate) measurement: Measurement,
}

/// Reads the runs of a whole result, or a single run. `path` is a directory or its main JSON file.
pub(crate) fn read_runs(path: &Path) -> Result<SavedRuns, Error> {
    let home = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    let summary = if path.is_dir() || path.ends_with(Summary::FILE) { read_summary(home)? } else { None };
    let Some(summary) = summary else {
        let measurement = read_run(&if path.is_dir() { path.join(RESULT) } else { path.to_owned() })?;
        let run = SavedRun { directory: home.to_owned(), point: Point::default(), measurement };
        return Ok(SavedRuns { runs: vec![run], is_complete: true });
    };

    let is_complete = summary.runs.iter().all(|run| run.verdict.is_some());
    let mut runs = Vec::new();
    for run in summary.runs {
        let directory = home.join(run.directory);
        if directory.join(RESULT).exists() {
            runs.push(SavedRun {
                measurement: read_run(&directory.join(RESULT))?,
                directory,
                point: run.point,
            });
        }
    }
    if runs.is_empty() {
        return Err(Error::BadInput(format!("{} holds no finished run", path.display())));
    }
    Ok(SavedRuns { runs, is_complete })
}

/// Reads a summary with the data for its charts, as far as that still exists. A single run gets a summary of its own.
pub(crate) fn read_report(home: &Path) -> Result<Report, Error> {
    let Some(summary) = read_summary(home)? else { return read_recorded_run(home).map(Report::from) };
    let mut report = Report { summary, ..Report::default() };
    if report.summary.is_sweep() {
        return Ok(report);
    }

    for stem in report.summary.stems() {
        let histograms = read_histograms(&stem, &|name| confined::read_if_present(home, name));
        report.histograms.push(histograms.map_err(|error| unreadable(home, &error))?);
    }
    for run in report.summary.runs.iter().filter(|run| run.repetition == 1) {
        let directory = home.join(&run.directory);
        if directory.join(RESULT).exists() {
            report.first_runs.push(read_recorded_run(&directory)?);
        }
    }
    Ok(report)
}

fn read_summary(home: &Path) -> Result<Option<Summary>, Error> {
    summary::read(home).map_err(|error| unreadable(home, &error))
}

fn read_run(file: &Path) -> Result<Measurement, Error> {
    result::read(file).map_err(|problem| {
        Error::BadInput(format!(
            "{}: {problem}; give the directory of a result or of one of its runs",
            file.display()
        ))
    })
}

fn read_recorded_run(directory: &Path) -> Result<Measurement, Error> {
    let mut run = read_run(&directory.join(RESULT))?;
    result::load_record(&mut run, directory).map_err(|error| unreadable(directory, &error))?;
    Ok(run)
}

fn unreadable(directory: &Path, error: &dyn std::error::Error) -> Error {
    Error::BadInput(format!("in {}: {error}", directory.display()))
}
