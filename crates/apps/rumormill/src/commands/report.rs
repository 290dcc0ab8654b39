//! `rumormill report`: prints or plots a saved result.

mod list;

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_protocol::Error;
use rumormill_report::{
    Detail, Export, HISTOGRAMS_CSV, HTML, Layout, MAIN_HISTOGRAMS,
    chart::{DistributionChart, Plot},
    html::{self, embedded_invocation},
    is_export, restore_histogram_table, run_page_name, summary_files,
};
use rumormill_results::{MAX_CHARTED_ROWS, Report, Status, SummaryKind, text::shell_word};
use rumormill_sweep::files::{RunDirectory, confined};

use crate::{
    exit_code::SUCCESS,
    options::metrics,
    plot::save_chart,
    results::{SavedResult, holds_result, read_summary},
    sweep,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill report
  rumormill report runs/20260101T120000Z-compare
  rumormill report compare-300 --all-metrics
  rumormill report compare-300/delta-r2
  rumormill report compare-300 --plot compare.svg
  rumormill report sizes --plot slide.png --title 'Deltas scale, and full state does not'
  rumormill report compare-300 --plot slide.pdf --chart bandwidth
  rumormill report compare-300 --plot figure.pdf --chart convergence-cdf --title ''
  rumormill report sweep --plot sweep.svg --metric duplicates,time-to-99pct
  rumormill report settings --plot trade-off.svg --x bandwidth --y convergence-p99";

pub(crate) const DETAILS: &str = "\
Without --plot, `report` prints the summary and regenerates report.html, summary.md and the CSV
files. For a single run's subdirectory, it writes RUN.html next to that directory. A copy of
summary.json is only read. For any other directory, it lists the results below it.

A plot is a 16:9 slide with the answer and the conditions. It shows the report's main charts, or the
timeline of a single run with faults, churn, stages or a trace. A CDF is 8.5 cm wide instead, to fit
a paper's column. With --title '', it has neither a headline nor the conditions.

--x and --y draw a trade-off plot. Each variant gets a point per combination of node.* settings, a
line through the best ones, and a ring around the default. Other swept keys, such as network.loss,
get one chart per value. With a single variant and a single swept key, that key supplies the points.

Exit codes:
  0  Success
  2  The directory contains no readable result";

const RUNS: &str = "runs";

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// A result, one of its runs, or a directory whose results to list [default: runs]
    #[arg(value_name = "DIR")]
    pub(crate) directory: Option<PathBuf>,
    /// Print every saved metric after the summary
    #[arg(long, requires = "directory", conflicts_with = "plot")]
    pub(crate) all_metrics: bool,
    /// Save the main chart (.svg, .pdf or .png) instead of printing
    #[arg(long, value_name = "FILE", requires = "directory")]
    pub(crate) plot: Option<PathBuf>,
    /// Plot title [default: the answer]
    #[arg(long, value_name = "TEXT", requires = "plot")]
    pub(crate) title: Option<String>,
    /// Plot the histograms of bandwidth, convergence or detection, or their CDFs, as in convergence-cdf
    #[arg(
        long,
        value_name = "NAME",
        requires = "plot",
        conflicts_with = "metric",
        value_parser = distribution
    )]
    pub(crate) chart: Option<DistributionChart>,
    /// Metrics to plot for a comparison or sweep, such as bandwidth,detection
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "plot")]
    pub(crate) metric: Vec<String>,
    /// X axis of a trade-off plot, such as bandwidth
    #[arg(
        long,
        value_name = "METRIC",
        requires_all = ["plot", "y"],
        conflicts_with_all = ["chart", "metric"]
    )]
    pub(crate) x: Option<String>,
    /// Y axis of a trade-off plot, such as convergence-p99
    #[arg(long, value_name = "METRIC", requires = "x", conflicts_with_all = ["chart", "metric"])]
    pub(crate) y: Option<String>,
}

fn distribution(name: &str) -> Result<DistributionChart, Error> {
    let cdf_of = name.strip_suffix("-cdf");
    match MAIN_HISTOGRAMS.into_iter().find(|metric| metric.base_name == cdf_of.unwrap_or(name)) {
        Some(metric) if cdf_of.is_some() => Ok(DistributionChart::Cdf(metric)),
        Some(metric) => Ok(DistributionChart::Histograms(metric)),
        None => Err(Error::input(
            "possible values: bandwidth, convergence, detection, bandwidth-cdf, convergence-cdf, detection-cdf",
        )),
    }
}

/// Prints or plots a result. The exit code doesn't depend on the result's status.
pub(crate) fn run(args: &ReportArgs) -> Result<u8, Error> {
    let Some(path) = &args.directory else {
        let empty =
            || format!("No results in {RUNS}/ yet. Create one with rumormill run, compare or load.\n");
        return output::print(&list::results_below(Path::new(RUNS)).unwrap_or_else(empty)).map(|()| SUCCESS);
    };
    if args.plot.is_none() && !args.all_metrics && path.is_dir() && !holds_result(path) {
        let text = list::results_below(path).ok_or_else(|| {
            Error::input(format!("there is no result in or below `{}`", path.display()))
                .hint("create one with `rumormill run`")
        })?;
        return output::print(&text).map(|()| SUCCESS);
    }

    let saved = SavedResult::open(path)?;
    let whole_result = saved.summary_directory();
    let single_run = saved.run_directory();
    let report = saved.into_report()?;

    let detail = Detail::new(args.all_metrics);
    match (&args.plot, whole_result) {
        (Some(file), _) => plot(&report, file, args)?,
        (None, Some(directory)) if !has_foreign_page(&report, &directory) => {
            restore_and_print(&report, &directory, detail)?;
        }
        (None, _) => {
            let mut layout = Layout::new(&report, detail);
            let mut page = None;
            if let Some(directory) = single_run {
                layout.remark = run_remark(&layout.remark, &directory);
                page = save_run_page(&report, &layout, &directory)?;
            }
            output::print_summary(&layout, Vec::new(), page.as_ref().unwrap_or(path).display().to_string())?;
        }
    }
    Ok(SUCCESS)
}

/// Writes the page of a single run next to its directory. Returns its path, unless that place is read-only.
fn save_run_page(report: &Report, layout: &Layout, directory: &Path) -> Result<Option<PathBuf>, Error> {
    // The name of `.` says nothing.
    let resolved = directory.canonicalize().ok().filter(|_| directory.file_name().is_none());
    let directory = resolved.as_deref().unwrap_or(directory);
    let Some((parent, name)) = directory.parent().zip(directory.file_name()) else { return Ok(None) };
    let name = name.to_string_lossy();
    let file = run_page_name(&name);
    let path = parent.join(&file);
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };

    // The page of a whole result records a command, and that of a run doesn't.
    if let Ok(Some(saved)) = confined::read_if_present(parent, &file)
        && embedded_invocation(&String::from_utf8_lossy(&saved))
            .is_none_or(|origin| !origin.command.is_empty())
    {
        return Err(foreign_file(&path));
    }

    let mut layout = layout.clone();
    layout.invocation.command = format!("rumormill report {}", shell_word(&name));
    restore(parent, vec![Export::new(file, html::report(report, &layout))])?;
    Ok(path.exists().then_some(path))
}

/// Thresholds apply to whole rows, so a run that is `OK` may be the reason why its row failed.
fn run_remark(remark: &str, directory: &Path) -> String {
    let Some(status @ (Status::Pass | Status::Fail)) = status_of_row(directory) else {
        return remark.to_owned();
    };
    format!("{remark} Thresholds aren't checked for a single run. Its row has the status {status}.")
        .trim()
        .to_owned()
}

fn status_of_row(run_directory: &Path) -> Option<Status> {
    let path = run_directory.canonicalize().ok()?;
    let summary = read_summary(path.parent()?).ok()??;
    let run = summary.runs.iter().find(|run| path.ends_with(&run.directory))?;
    Some(summary.rows.iter().find(|row| row.variant == run.variant && row.point == run.point)?.status)
}

/// Whether the directory has another result's HTML report, which this one lacks the data to replace.
fn has_foreign_page(report: &Report, directory: &Path) -> bool {
    if report.has_all_chart_data() && report.summary.kind != SummaryKind::Diff {
        return false;
    }
    let Ok(Some(page)) = confined::read_if_present(directory, HTML) else { return false };
    embedded_invocation(&String::from_utf8_lossy(&page)).as_ref() != Some(&report.summary.invocation)
}

fn restore_and_print(report: &Report, directory: &Path, detail: Detail) -> Result<(), Error> {
    // Only `diff` can compute its table of changes.
    let layout = Layout::new(report, Detail::Summary);
    let mut files =
        if report.summary.kind == SummaryKind::Diff { Vec::new() } else { summary_files(report, &layout) };

    // Don't replace an existing report with one that has fewer charts.
    if !report.has_all_chart_data() && directory.join(HTML).exists() {
        files.retain(|file| file.name != HTML);
    }

    // This table takes the logs of all rows, which are slow to read, and it never changes.
    if report.summary.kind != SummaryKind::Diff && !directory.join(HISTOGRAMS_CSV).exists() {
        match restore_histogram_table(&report.summary, &|name| confined::read_if_present(directory, name)) {
            Ok(table) => files.extend(table),
            Err(error) => output::print_warning(&format!("{HISTOGRAMS_CSV} is missing: {error}")),
        }
    }
    restore(directory, files)?;

    let mut hints = sweep::hints(&report.summary, directory, directory);
    let has_page = directory.join(HTML).exists();
    if !has_page && report.summary.kind == SummaryKind::Diff {
        hints.push(format!(
            "only diff can write {HTML} again, so repeat {}",
            report.summary.invocation.command
        ));
    }
    let location = if has_page { sweep::location(Some(directory)) } else { directory.display().to_string() };
    output::print_summary(&Layout::new(report, detail), hints, location)
}

/// Writes the files that are missing or outdated.
fn restore(directory: &Path, files: Vec<Export>) -> Result<(), Error> {
    let mut outdated = Vec::new();
    for file in files {
        match confined::read_if_present(directory, &file.name)
            .map_err(|error| Error::input(error.to_string()))?
        {
            Some(saved) if saved == file.content => {}
            Some(saved) if !is_export(&file.name, &saved) => {
                return Err(foreign_file(&directory.join(&file.name)));
            }
            _ => outdated.push(file),
        }
    }

    // The summary is still worth printing if the directory is read-only.
    if let Err(error) = RunDirectory::existing(directory).write_all(outdated) {
        output::print_ignored_error(&error);
    }
    Ok(())
}

fn foreign_file(path: &Path) -> Error {
    Error::input(format!("refusing to overwrite `{}`, which is not part of a saved result", path.display()))
        .hint("move the file elsewhere")
}

fn plot(report: &Report, file: &Path, args: &ReportArgs) -> Result<(), Error> {
    let is_cdf = matches!(args.chart, Some(DistributionChart::Cdf(_)));
    let is_customized = args.chart.is_some() || !args.metric.is_empty() || args.x.is_some();
    if report.summary.is_load_test() && is_customized && !is_cdf {
        return Err(Error::input("the charts of a load test can't be customized")
            .hint("remove `--chart`, `--metric`, `--x` and `--y`, or choose a CDF"));
    }
    if is_cdf && report.summary.shown_rows().len() > MAX_CHARTED_ROWS {
        return Err(Error::input(format!("a CDF can have at most {MAX_CHARTED_ROWS} rows"))
            .hint(format!("plot the rows that you need from {HISTOGRAMS_CSV}")));
    }

    let plot = Plot {
        title: args.title.clone(),
        distribution: args.chart,
        metrics: metrics("--metric", &args.metric)?,
        axes: [metrics("--x", args.x.as_slice())?, metrics("--y", args.y.as_slice())?]
            .concat()
            .try_into()
            .ok(),
    };

    let axes = ["--x", "--y"].into_iter().zip(plot.axes.iter().flatten());
    let mut chosen = plot.metrics.iter().map(|metric| ("--metric", metric)).chain(axes);
    if let Some((option, missing)) = chosen.find(|(_, metric)| !report.summary.has(**metric)) {
        return Err(Error::input(format!(
            "no run measured `{}`, which was passed to `{option}`",
            missing.name()
        ))
        .hint("choose a metric that has a value in summary.csv"));
    }

    let why = match args.chart {
        Some(_) if !is_cdf && !report.summary.shows_histograms() => {
            Error::input("`--chart` doesn't support large sweeps")
                .hint("pass a single run's directory, choose a CDF, or use `--metric`")
        }
        Some(_) => Error::input("that histogram has no samples, or wasn't saved").hint(
            "convergence needs writes, detection needs a crash, and a bare summary.json has no samples",
        ),
        None if args.x.is_some() => Error::input("`--x` and `--y` need two valid rows with both metrics")
            .hint("plot a comparison or a sweep"),
        None if !args.metric.is_empty() => {
            Error::input("`--metric` needs two valid rows with a positive value")
                .hint("remove `--metric`, or use `--chart`")
        }
        None => Error::input("the result has neither histograms nor two valid rows with a positive value"),
    };
    save(file, plot.draw(report), why)
}

/// Saves the chart and prints its path, or fails with `why` if there is no chart.
fn save(file: &Path, drawn: Option<String>, why: Error) -> Result<(), Error> {
    let drawn = drawn.ok_or_else(|| why.context("nothing to plot"))?;
    save_chart(file, &drawn)?;
    output::print(&format!("Saved {}\n", file.display()))
}
