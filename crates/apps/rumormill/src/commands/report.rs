//! The command `report`: prints or plots a saved result.

mod list;

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use rumormill_harness::Error;
use rumormill_report::{
    Detail, Distribution, Export, HTML, Layout, Report, Summary, chart::Plot, html, is_export, summary_files,
};
use rumormill_sweep::files::{RunDirectory, confined};

use crate::{exit_code::DONE, options::metrics, plot::save_chart, results, sweep, terminal::output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill report
  rumormill report runs/20260101T120000Z-compare
  rumormill report compare-300 --plot compare.svg
  rumormill report sizes --plot slide.png --title 'Deltas scale, and full state does not'
  rumormill report compare-300 --plot slide.pdf --chart bandwidth
  rumormill report runs/20260101T120000Z-matrix --plot matrix.svg --metric duplicates,convergence-99
  rumormill report settings --plot trade-off.svg --x bandwidth --y convergence-p99

A plot is a 16:9 slide with the headline and the conditions. A sweep is drawn as lines, and a comparison as bars.

With --x and --y, each variant has a mark for each of its settings (node.*), and a line through the best ones. A ring
marks the default. Other lists, such as network.loss, give one chart for each value. With one variant and one list,
that list gives the marks.

Without --plot, the command prints the summary and restores report.html, summary.md and the CSV files.
DIR can also be the subdirectory of a single run, which then gets its own report.html.

Exit codes: 0 done, 2 the directory has no readable result.";

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Directory of a result of run, compare, load or diff [default: list the results in runs/]
    #[arg(value_name = "DIR")]
    pub(crate) directory: Option<PathBuf>,
    /// Instead of the summary, draws the main chart for a slide into this file (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE", requires = "directory")]
    pub(crate) plot: Option<PathBuf>,
    /// With --plot: the title [default: the headline]
    #[arg(long, value_name = "TEXT", requires = "plot")]
    pub(crate) title: Option<String>,
    /// With --plot: draws one histogram for a slide
    #[arg(long, value_name = "NAME", requires = "plot", conflicts_with = "metric", value_parser = distribution)]
    pub(crate) chart: Option<Distribution>,
    /// With --plot and several variants or lists: draws these metrics, such as bandwidth,convergence
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "plot")]
    pub(crate) metric: Vec<String>,
    /// With --plot and --y: the metric on the horizontal axis of a trade-off, such as bandwidth
    #[arg(long, value_name = "METRIC", requires_all = ["plot", "y"], conflicts_with_all = ["chart", "metric"])]
    pub(crate) x: Option<String>,
    /// With --plot and --x: the metric on the vertical axis, such as convergence-p99
    #[arg(long, value_name = "METRIC", requires = "x", conflicts_with_all = ["chart", "metric"])]
    pub(crate) y: Option<String>,
}

fn distribution(name: &str) -> anyhow::Result<Distribution> {
    let known = Distribution::ALL.into_iter().find(|distribution| distribution.name() == name);
    known.context("the charts are bandwidth, convergence and detection")
}

/// Prints or plots a result. The exit code doesn't depend on the result's status.
pub(crate) fn run(args: &ReportArgs) -> Result<u8, Error> {
    let Some(path) = &args.directory else { return output::print(&list::text()).map(|()| DONE) };
    if let Some(file) = rumormill_load::files::find(path) {
        return report_load_test(&file, args).map(|()| DONE);
    }

    let directory = results::directory(path, "report")?;
    let report = results::read_report(directory)?;
    match &args.plot {
        Some(file) => plot(&report, file, args)?,
        None => print(&report, directory)?,
    }
    Ok(DONE)
}

fn print(report: &Report, directory: &Path) -> Result<(), Error> {
    let layout = Layout::new(report, Detail::Summary);
    let mut files = if report.summary.is_diff {
        // Its files contain the table of changes, which only `diff` can compute.
        Vec::new()
    } else if directory.join(Summary::FILE).exists() {
        summary_files(report, &layout)
    } else {
        vec![Export::new(HTML, html::report(report, &layout))]
    };
    if !report.has_all_chart_data() && directory.join(HTML).exists() {
        files.retain(|file| file.name != HTML);
    }

    restore(directory, files)?;

    let hints = sweep::hints(&report.summary, directory, directory);
    output::print_summary(&layout, hints, sweep::location(Some(directory)))
}

/// Writes the files that are missing or outdated.
fn restore(directory: &Path, files: Vec<Export>) -> Result<(), Error> {
    let mut outdated = Vec::new();
    for file in files {
        match confined::read_if_present(directory, &file.name).map_err(Error::bad_input)? {
            Some(saved) if saved == file.content => {}
            Some(saved) if !is_export(&file.name, &saved) => {
                let path = directory.join(&file.name);
                return Err(Error::BadInput(format!(
                    "{} is not part of an earlier result, but would be replaced: move it",
                    path.display()
                )));
            }
            _ => outdated.push(file),
        }
    }

    // The summary is still worth printing if the directory is read-only.
    if let Err(error) = RunDirectory::existing(directory).write_all(outdated) {
        output::print_error(&error.to_string());
    }
    Ok(())
}

fn plot(report: &Report, file: &Path, args: &ReportArgs) -> Result<(), Error> {
    let plot = Plot {
        title: args.title.clone(),
        histogram: args.chart,
        metrics: metrics("--metric", &args.metric)?,
        axes: [metrics("--x", args.x.as_slice())?, metrics("--y", args.y.as_slice())?]
            .concat()
            .try_into()
            .ok(),
    };

    let axes = ["--x", "--y"].into_iter().zip(plot.axes.iter().flatten());
    let mut chosen = plot.metrics.iter().map(|metric| ("--metric", metric)).chain(axes);
    if let Some((option, missing)) = chosen.find(|(_, metric)| !report.summary.has(metric)) {
        return Err(Error::BadInput(format!(
            "{option} {}: no run measured it: choose a metric that has a value in summary.csv",
            missing.name
        )));
    }

    let why = match args.chart {
        Some(_) if report.summary.is_sweep() => {
            "--chart can't draw a sweep: name the directory of one run, or use --metric"
        }
        Some(chart) => chart.without_samples(),
        None if args.x.is_some() => "--x and --y need two valid rows that have both metrics",
        None if !args.metric.is_empty() => {
            "--metric needs two valid rows with a value above 0: leave it out, or use --chart"
        }
        None => "a chart needs histograms, or two valid rows with a value above 0",
    };
    save(file, plot.draw(report), why)
}

fn report_load_test(file: &Path, args: &ReportArgs) -> Result<(), Error> {
    if args.chart.is_some() || !args.metric.is_empty() || args.x.is_some() {
        let problem = "a load test has fixed charts: leave out --chart, --metric, --x and --y";
        return Err(Error::BadInput(problem.to_owned()));
    }
    let result = rumormill_load::files::read(file)?;
    if let Some(plot) = &args.plot {
        return save(plot, result.chart(args.title.as_deref()), "a chart needs two finished steps");
    }

    let directory = file.parent().unwrap_or(file);
    restore(directory, result.exports())?;
    output::print_summary(&result.layout(), Vec::new(), sweep::location(Some(directory)))
}

/// Writes a chart, and names its file. `why` says what is missing if there is none.
fn save(file: &Path, drawn: Option<String>, why: &str) -> Result<(), Error> {
    let drawn = drawn.ok_or_else(|| Error::BadInput(format!("--plot: {why}")))?;
    save_chart(file, &drawn)?;
    output::print(&format!("Made {}\n", file.display()))
}
