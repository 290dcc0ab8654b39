//! The command `report`: writes the files of a run or matrix again, from the data in its directory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{ErrorKind, Read},
    path::{Path, PathBuf},
};

use anyhow::{Context, bail};
use clap::Args;
use rumormill_harness::Error;
use rumormill_metrics::RunResult;
use rumormill_protocol::printable;
use rumormill_report::{
    Distribution, Index, IndexEntry, Kept, MergedHistograms, answers_chart, distribution_chart, kept,
    matrix_chart,
};
use rumormill_sweep::files::{RunDirectory, index, inventory, result::RESULT};
use serde_json::Value;

use crate::{exit_code::DONE, options::metrics, picture::save_chart, results, terminal::output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill report runs/20260101T120000Z-compare
  rumormill report compare-300
  rumormill report runs/20260101T120000Z-matrix
  rumormill report compare-300 --picture compare.svg
  rumormill report compare-300 --picture slide.pdf --chart bandwidth
  rumormill report runs/20260101T120000Z-matrix --picture matrix.svg --metric duplicates,convergence-99

The command reads result.json, *.hlog, series.csv and convergence.csv. It writes report.html, result.md, metrics.prom and
*.hgrm. For a matrix it also writes index.html, metrics.csv, intervals.csv, summary.txt and index.json.
Exit codes: 0 done, 2 the directory has no readable result.";

/// Limit for the size of a file.
const FILE_BYTES_MAX: u64 = 256 << 20;

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Directory of a run, or of a matrix of runs
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Instead of the report, writes the main results as a chart to this file (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE")]
    pub(crate) picture: Option<PathBuf>,
    /// With --picture: draws one histogram for a slide
    #[arg(long, value_name = "NAME", requires = "picture", conflicts_with = "metric", value_parser = distribution)]
    pub(crate) chart: Option<Distribution>,
    /// With --picture and a matrix: the metrics, such as duplicates,convergence-99 [default: the main ones]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "picture")]
    pub(crate) metric: Vec<String>,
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
    match (index, &args.picture) {
        (None, None) => {
            let (names, missing) = StoredRun::read(path)?.remake(path)?;
            let left_out = missing.iter().map(|missing| format!("Left out: {}\n", printable(missing)));
            output::print(&left_out.fold(made_message(path, &names), |text, line| text + &line))
        }
        (None, Some(_)) if !args.metric.is_empty() => {
            let problem =
                format!("--metric: {} is the result of a single run, not of a matrix", path.display());
            return Err(Error::BadInput(problem));
        }
        (None, Some(file)) => {
            let StoredRun { result, kept, .. } = StoredRun::read(path)?;
            match args.chart {
                None => save(file, answers_chart(&result, &kept.records), "the run has no metrics"),
                Some(chart) => {
                    let why = kept.missing.first().map_or(chart.without_samples(), String::as_str);
                    save(file, distribution_chart(chart, &result, &kept.records), why)
                }
            }
        }
        (Some(_), Some(_)) if args.chart.is_some() => {
            let problem = format!(
                "--chart: {} has several runs: name the directory of one, or use --metric",
                path.display()
            );
            return Err(Error::BadInput(problem));
        }
        (Some(index), None) => remake_all(path, index),
        (Some(index), Some(file)) => {
            let metrics = metrics("--metric", &args.metric)?;
            if let Some(missing) = metrics.iter().find(|metric| !index.has(metric)) {
                let problem =
                    format!("--metric {}: no run has it. metrics.csv lists those that exist", missing.name);
                return Err(Error::BadInput(problem));
            }
            save(file, matrix_chart(&index, &metrics), "no valid run has a value above 0")
        }
    }?;
    Ok(DONE)
}

/// Writes the files of a load test again, or saves its charts.
fn remake_load_test(file: &Path, args: &ReportArgs) -> Result<(), Error> {
    if args.chart.is_some() || !args.metric.is_empty() {
        return Err(Error::BadInput(
            "a load test has one pair of charts: use --picture without --chart and --metric".to_owned(),
        ));
    }
    let result = rumormill_load::files::read(file)?;
    if let Some(picture) = &args.picture {
        return save(picture, result.chart(), "no step has finished");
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
        entry.finish(&run.result);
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

/// The data of a run in its directory.
struct StoredRun {
    result: RunResult,
    /// The text of `result.json`.
    json: String,
    kept: Kept,
}

impl StoredRun {
    fn read(path: &Path) -> Result<Self, Error> {
        let (result, json) = Self::result(path).map_err(|why| {
            Error::BadInput(format!("{} is not a readable result: {why}", path.join(RESULT).display()))
        })?;
        let kept = kept(&result, |name| read(path, name).map_err(std::io::Error::other))
            .map_err(|why| Error::BadInput(format!("in {}: {why}", path.display())))?;
        Ok(Self { result, json, kept })
    }

    fn result(path: &Path) -> anyhow::Result<(RunResult, String)> {
        let text =
            String::from_utf8(read(path, RESULT)?.context("it is not there; give the directory of a run")?)?;
        let json: Value = serde_json::from_str(&text)?;
        Ok((RunResult::read(&json)?, text))
    }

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

/// Reads a file of the run, if it exists.
fn read(directory: &Path, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
    let path = directory.join(name);
    match fs::metadata(&path) {
        Ok(found) if !found.is_file() => bail!("it is not a file"),
        Ok(found) if found.len() > FILE_BYTES_MAX => bail!("it is too large"),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    }
    let mut content = Vec::new();
    File::open(&path)?.take(FILE_BYTES_MAX).read_to_end(&mut content)?;
    Ok(Some(content))
}
