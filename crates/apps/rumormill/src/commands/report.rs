//! The command `report`: writes the files of a run or matrix again, from the data in its directory.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context;
use clap::Args;
use rumormill_harness::Error;
use rumormill_protocol::printable;
use rumormill_report::{Distribution, Index, IndexEntry, MergedHistograms, Picture, read_merged_histograms};
use rumormill_sweep::files::{RunDirectory, index, inventory, result::RESULT};

use crate::{
    exit_code::DONE,
    options::metrics,
    picture::save_chart,
    results::{self, StoredRun},
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill report runs/20260101T120000Z-compare
  rumormill report compare-300
  rumormill report runs/20260101T120000Z-matrix
  rumormill report compare-300 --picture compare.svg
  rumormill report sizes --picture slide.png --title 'Deltas scale, and full state does not'
  rumormill report compare-300 --picture slide.pdf --chart bandwidth
  rumormill report runs/20260101T120000Z-matrix --picture matrix.svg --metric duplicates,convergence-99
  rumormill report settings --picture trade-off.svg --x bandwidth --y convergence-p99

A picture has 16:9, the finding as its title, and the conditions. One list gives lines, and two lists give a map. With
--metric, a map becomes two charts with lines, each at the middle value of the other list.

With --x and --y, each variant has a mark for each of its settings (node.*), and a line through the best ones. A ring
marks the default. Other lists, such as network.loss, give one chart for each value. With one variant and one list,
that list gives the marks.

Without --picture, the command writes the page, summary.csv and the other files again, from result.json, histograms/
and series.csv.
Exit codes: 0 done, 2 the directory has no readable result.";

const TOO_FEW_POINTS: &str =
    "--x and --y need two valid variants or cells that have both metrics in summary.csv";

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Directory of a result of run, compare, load or diff
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Instead of the report, draws the main chart for a slide into this file (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE")]
    pub(crate) picture: Option<PathBuf>,
    /// With --picture: the title [default: the finding]
    #[arg(long, value_name = "TEXT", requires = "picture")]
    pub(crate) title: Option<String>,
    /// With --picture: draws one histogram for a slide
    #[arg(long, value_name = "NAME", requires = "picture", conflicts_with = "metric", value_parser = distribution)]
    pub(crate) chart: Option<Distribution>,
    /// With --picture and several variants or lists: draws these metrics, such as bandwidth,convergence
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "picture")]
    pub(crate) metric: Vec<String>,
    /// With --picture and --y: the metric on the horizontal axis of a trade-off, such as bandwidth
    #[arg(long, value_name = "METRIC", requires_all = ["picture", "y"], conflicts_with_all = ["chart", "metric"])]
    pub(crate) x: Option<String>,
    /// With --picture and --x: the metric on the vertical axis, such as convergence-p99
    #[arg(long, value_name = "METRIC", requires = "x", conflicts_with_all = ["chart", "metric"])]
    pub(crate) y: Option<String>,
}

fn distribution(name: &str) -> anyhow::Result<Distribution> {
    let known = Distribution::ALL.into_iter().find(|distribution| distribution.name() == name);
    known.context("the charts are bandwidth, convergence and detection")
}

/// Writes all files again for which the data exists, lists them, and returns the exit code.
pub(crate) fn run(args: &ReportArgs) -> Result<u8, Error> {
    if let Some(file) = rumormill_load::files::find(&args.directory) {
        return remake_load_test(&file, args).map(|()| DONE);
    }
    let path = results::directory(&args.directory, "report")?;
    let index = if path.join(RESULT).exists() {
        None
    } else {
        index::read(path).map_err(|error| Error::BadInput(error.to_string()))?
    };
    let picture = Picture {
        title: args.title.clone(),
        histogram: args.chart,
        metrics: metrics("--metric", &args.metric)?,
        axes: [metrics("--x", args.x.as_slice())?, metrics("--y", args.y.as_slice())?]
            .concat()
            .try_into()
            .ok(),
    };
    match (index, &args.picture) {
        (None, None) => {
            let (names, missing) = StoredRun::read(path)?.remake(path)?;
            let left_out = missing.iter().map(|missing| format!("Left out: {}\n", printable(missing)));
            output::print(&left_out.fold(made_message(path, &names), |text, line| text + &line))
        }
        (None, Some(file)) => {
            let StoredRun { result, kept, .. } = StoredRun::read(path)?;
            let why = match (args.chart, kept.missing.first()) {
                _ if args.x.is_some() => TOO_FEW_POINTS,
                _ if !args.metric.is_empty() => {
                    "--metric needs two variants or cells that have the metric: leave it out, or use --chart"
                }
                (_, Some(missing)) => missing,
                (Some(chart), None) => chart.without_samples(),
                (None, None) => "the run has no metrics",
            };
            save(file, picture.of_result(&result, &kept.records), why)
        }
        (Some(index), Some(_)) if args.chart.is_some() && !index.has_one_scenario() => {
            let problem = format!(
                "--chart: {} has several cells: name the directory of one run, or use --metric",
                path.display()
            );
            return Err(Error::BadInput(problem));
        }
        (Some(index), None) if index.diff_answer.is_some() => {
            return Err(Error::BadInput(format!(
                "{} has only the report of a diff: repeat diff, or add --picture",
                path.display()
            )));
        }
        (Some(index), None) => remake_all(path, index),
        (Some(index), Some(file)) => {
            let axes = ["--x", "--y"].into_iter().zip(picture.axes.iter().flatten());
            let mut chosen = picture.metrics.iter().map(|metric| ("--metric", metric)).chain(axes);
            if let Some((option, missing)) = chosen.find(|(_, metric)| !index.has(metric)) {
                let problem = format!(
                    "{option} {}: no run has it in summary.csv. Choose a column of that file",
                    missing.name
                );
                return Err(Error::BadInput(problem));
            }
            let merged = read_merged_histograms(&index, |name| results::read(path, name).ok().flatten());
            let why = match args.chart {
                Some(chart) => chart.without_samples(),
                None if args.x.is_some() => TOO_FEW_POINTS,
                None => "a chart needs two valid variants or cells with a value above 0",
            };
            save(file, picture.of_index(&index, &merged), why)
        }
    }?;
    Ok(DONE)
}

/// Writes the files of a load test again, or saves its charts.
fn remake_load_test(file: &Path, args: &ReportArgs) -> Result<(), Error> {
    if args.chart.is_some() || !args.metric.is_empty() || args.x.is_some() {
        return Err(Error::BadInput(
            "a load test has one pair of charts: use --picture without --chart, --metric, --x and --y"
                .to_owned(),
        ));
    }
    let result = rumormill_load::files::read(file)?;
    if let Some(picture) = &args.picture {
        return save(picture, result.chart(args.title.as_deref()), "a chart needs two finished steps");
    }
    let directory = file.parent().unwrap_or(file);
    let names = RunDirectory::existing(directory).write_all(result.exports())?;
    output::print(&made_message(directory, &names))
}

/// Writes the files of each run of a matrix, and the summary files.
fn remake_all(path: &Path, mut index: Index) -> Result<(), Error> {
    // Missing data, and the number of runs that lack it.
    let mut left_out = BTreeMap::<String, usize>::new();
    let mut finished = 0;
    let home = RunDirectory::existing(path);
    let made: Vec<_> = index.made_names().iter().map(|name| path.join(name)).collect();
    inventory::refuse_foreign_files(&home, &made)?;
    let mut merged = MergedHistograms::default();
    for number in 0..index.runs.len() {
        let entry = &mut index.runs[number];
        let run_path = path.join(&entry.directory);
        // The index keeps the metrics of deleted runs.
        if !run_path.join(RESULT).exists() {
            continue;
        }
        let run = StoredRun::read(&run_path)?;
        *entry = IndexEntry::new(entry.directory.clone(), entry.cell.clone(), entry.repetition, entry.seed);
        index.add(number, &run.result);
        merged.add(&index, &run.result, &run.kept.records);
        finished += 1;
        for missing in run.remake(&run_path)?.1 {
            *left_out.entry(missing).or_default() += 1;
        }
    }
    let names = home.write_all(index.exports(&merged))?;
    let mut text = made_message(path, &names) + &format!("Updated the files of {finished} runs\n");
    for (missing, runs) in left_out {
        text += &format!("Left out of {runs} runs: {}\n", printable(&missing));
    }
    output::print(&text)
}

fn made_message(path: &Path, names: &[String]) -> String {
    format!("Made in {}: {}\n", path.display(), names.join(", "))
}

impl StoredRun {
    /// Writes the files. Returns their names, and a list of missing data.
    fn remake(self, path: &Path) -> Result<(Vec<String>, Vec<String>), Error> {
        let Self { result, json, kept } = self;
        let directory = RunDirectory::existing(path);
        let exports = rumormill_report::exports(&result, &json, &kept.records);
        let written: Vec<_> = exports.iter().map(|export| path.join(&export.name)).collect();
        inventory::refuse_foreign_files(&directory, &written)?;
        let names = directory.write_all(exports)?;
        Ok((names, kept.missing))
    }
}

/// Writes a chart, and names its file. `why` says what is missing if there is none.
fn save(file: &Path, drawn: Option<String>, why: &str) -> Result<(), Error> {
    let drawn = drawn.ok_or_else(|| Error::BadInput(format!("--picture: {why}")))?;
    save_chart(file, &drawn)?;
    output::print(&format!("Made {}\n", file.display()))
}
