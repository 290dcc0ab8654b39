//! Locates and loads saved results for `report` and `diff`.

use std::path::{Path, PathBuf};

use rumormill_protocol::Error;
use rumormill_report::read_histograms;
use rumormill_results::{Report, Run, Summary};
use rumormill_sweep::files::{
    charts::load_row_charts,
    confined, read_text_inside,
    result::{self, RESULT, SCENARIO},
    staging, summary,
};

use crate::terminal::output;

const EXPECTED: &str =
    "expected a result directory or one of its runs; `rumormill report` lists those in runs/";

/// The content of a result's main JSON file.
enum Content {
    Summary(Box<Summary>),
    Run(Box<Run>),
}

/// A whole result or a single run.
pub(crate) struct SavedResult {
    content: Content,
    /// The directory with its other files. A renamed copy has none, because the files next to it may belong to a
    /// later result.
    pub(crate) directory: Option<PathBuf>,
}

impl SavedResult {
    /// Reads a result directory, or a file that holds a summary or a run.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        if path.is_dir() {
            let directory = staging::current(path);
            let content = match read_summary(&directory)? {
                Some(summary) => Content::Summary(summary.into()),
                None => Content::Run(read_run(&directory.join(RESULT))?.into()),
            };
            return Ok(Self { content, directory: Some(path.to_owned()) });
        }

        let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
        let file = if path.ends_with(Summary::FILE) {
            staging::current(parent).join(Summary::FILE)
        } else {
            path.to_owned()
        };
        if !file.exists() {
            return Err(Error::input(format!("`{}` does not exist", path.display())).hint(EXPECTED));
        }

        let summary = summary::read_file(&file).map_err(|error| explain(error, path, parent))?;
        let has_own_name = path.ends_with(if summary.is_some() { Summary::FILE } else { RESULT });
        let content = match summary {
            Some(summary) => Content::Summary(summary.into()),
            None => Content::Run(read_run(&file)?.into()),
        };
        Ok(Self { content, directory: has_own_name.then(|| parent.to_owned()) })
    }

    /// The directory, unless this is a single run or a renamed copy.
    pub(crate) fn summary_directory(&self) -> Option<PathBuf> {
        match self.content {
            Content::Summary(_) => {
                self.directory.clone().filter(|directory| directory.join(Summary::FILE).exists())
            }
            Content::Run(_) => None,
        }
    }

    /// The directory of a single run, unless it is a renamed copy.
    pub(crate) fn run_directory(&self) -> Option<PathBuf> {
        self.directory.clone().filter(|_| matches!(self.content, Content::Run(_)))
    }

    /// The summary without chart data.
    pub(crate) fn into_bare_report(self) -> Report {
        match self.content {
            Content::Summary(summary) => Report { summary: *summary, ..Report::default() },
            Content::Run(run) => Report::from(*run),
        }
    }

    /// Adds whatever chart data still exists. A single run is summarized on the fly.
    pub(crate) fn into_report(self) -> Result<Report, Error> {
        let Some(directory) = self.directory.as_deref().map(staging::current) else {
            return Ok(self.into_bare_report());
        };
        match self.content {
            Content::Summary(summary) => with_chart_data(*summary, &directory),
            Content::Run(run) => with_recording(*run, &directory).map(Report::from),
        }
    }
}

/// Whether a directory is that of a whole result or a single run.
pub(crate) fn holds_result(directory: &Path) -> bool {
    let current = staging::current(directory);
    [Summary::FILE, RESULT].iter().any(|name| current.join(name).symlink_metadata().is_ok())
}

/// Says what to pass instead of a file that holds no result.
fn explain(error: Error, file: &Path, parent: &Path) -> Error {
    if !error.hints.is_empty() || file.extension().is_some_and(|extension| extension == "json") {
        return error.context(file.display());
    }

    let mut hint = if parent.join(RESULT).exists() || parent.join(Summary::FILE).exists() {
        format!("pass `{}` instead", parent.display())
    } else {
        "create one with `rumormill run`".to_owned()
    };
    if file.extension().is_some_and(|extension| extension == "html") {
        hint += ", or open the file in a browser";
    }
    Error::input(format!("`{}` is not a saved result", file.display())).hint(hint)
}

fn with_chart_data(summary: Summary, result_dir: &Path) -> Result<Report, Error> {
    let scenario_toml = read_text_inside(result_dir, SCENARIO).ok();
    let mut report = Report { summary, scenario_toml, ..Report::default() };
    for error in load_row_charts(&mut report, result_dir) {
        output::print_warning(&format!("a chart is missing: {}", error.message));
    }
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
            report.first_runs.push(with_recording(read_run(&directory.join(RESULT))?, &directory)?);
        }
    }
    Ok(report)
}

pub(crate) fn read_summary(result_dir: &Path) -> Result<Option<Summary>, Error> {
    summary::read(&staging::current(result_dir))
        .map_err(|error| error.context(format!("in {}", result_dir.display())))
}

pub(crate) fn read_run(file: &Path) -> Result<Run, Error> {
    result::read(file).map_err(|error| {
        if error.hints.is_empty() { error.hint(EXPECTED) } else { error }.context(file.display())
    })
}

fn with_recording(mut run: Run, directory: &Path) -> Result<Run, Error> {
    result::load_recording(&mut run, directory).map_err(|error| unreadable(directory, &error))?;
    Ok(run)
}

fn unreadable(directory: &Path, error: &dyn std::error::Error) -> Error {
    Error::input(format!("in {}: {error}", directory.display()))
}
