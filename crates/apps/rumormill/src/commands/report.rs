//! The command `report`: writes the files of a run or matrix again, from the data in its directory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{ErrorKind, Read},
    path::{Path, PathBuf},
};

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::RunResult;
use rumormill_protocol::printable;
use rumormill_report::{
    Distribution, Index, IndexEntry, Kept, before_after_chart, distribution_chart, kept, matrix_chart,
    picture,
};
use rumormill_scenario::{Protocols, changed, import};
use rumormill_sweep::files::{RunDirectory, index, inventory, result::RESULT};
use serde_json::Value;

use super::diff::{cells, other_differences};
use crate::{exit_code::DONE, options::metrics, picture::save_chart, terminal::output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill report runs/20260101T120000Z-compare
  rumormill report compare-300
  rumormill report runs/20260101T120000Z-matrix
  rumormill report compare-300 --picture compare.svg
  rumormill report compare-300 --picture slide.pdf --chart bandwidth
  rumormill report tuned/now tuned/proposed --picture page.pdf
  rumormill report runs/20260101T120000Z-matrix --picture matrix.svg --metric duplicates,convergence-99

The command reads result.json, *.hlog, series.csv and convergence.csv. It writes report.html, result.md, metrics.prom and
*.hgrm. For a matrix it also writes index.html, figures.csv, intervals.csv, summary.txt and index.json.
Exit codes: 0 done, 2 the directory has no readable result.";

/// Limit for the size of a file.
const FILE_BYTES_MAX: u64 = 256 << 20;

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Directory of a run, or of a matrix of runs
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// With --picture: the result of the same scenario with other settings. The chart then compares both
    #[arg(value_name = "AFTER", requires = "picture", conflicts_with = "figure")]
    pub(crate) after: Option<PathBuf>,
    /// Instead of the report, writes the main results as a chart to this file (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE")]
    pub(crate) picture: Option<PathBuf>,
    /// With --picture: draws one histogram for a slide: bandwidth, convergence or detection
    #[arg(long, value_name = "NAME", requires = "picture", conflicts_with_all = ["after", "figure"], value_parser = distribution)]
    pub(crate) chart: Option<Distribution>,
    /// With --picture and a matrix: the metrics, such as duplicates,convergence-99 [default: the main ones]
    #[arg(long, alias = "figure", value_name = "NAMES", value_delimiter = ',', requires = "picture")]
    pub(crate) metric: Vec<String>,
}

fn distribution(name: &str) -> Result<Distribution, &'static str> {
    let known = Distribution::ALL.into_iter().find(|distribution| distribution.name() == name);
    known.ok_or("the charts are bandwidth, convergence and detection")
}

/// Writes all files again for which the data exists, lists them, and returns the exit code.
pub(crate) fn run(args: &ReportArgs, registry: &Registry) -> Result<u8, Error> {
    if let (Some(after), Some(file)) = (&args.after, &args.picture) {
        return compare(&args.directory, after, file, registry).map(|()| DONE);
    }
    // The path may point to the result file itself.
    let path = match args.directory.parent() {
        Some(directory) if args.directory.ends_with(RESULT) => directory,
        _ => &args.directory,
    };
    let index = if path.join(RESULT).exists() { None } else { index::read(path).map_err(Error::BadInput)? };
    match (index, &args.picture) {
        (None, None) => {
            let (names, missing) = Run::read(path, registry.protocols())?.remake(path)?;
            let left_out = missing.iter().map(|missing| format!("Left out: {}\n", printable(missing)));
            output::print(&left_out.fold(made(path, &names), |said, line| said + &line))
        }
        (None, Some(_)) if !args.metric.is_empty() => {
            let problem =
                format!("--metric: {} is the result of a single run, not of a matrix", path.display());
            return Err(Error::BadInput(problem));
        }
        (None, Some(file)) => {
            let Run { result, kept, .. } = Run::read(path, registry.protocols())?;
            match args.chart {
                None => save(file, picture(&result, &kept.records), "the run has no metrics"),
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
        (Some(index), None) => remake_all(path, index, registry),
        (Some(index), Some(file)) => {
            let metrics = metrics("--metric", &args.metric)?;
            if let Some(missing) = metrics.iter().find(|metric| !index.has(metric)) {
                let problem =
                    format!("--metric {}: no run has it. figures.csv lists those that exist", missing.name);
                return Err(Error::BadInput(problem));
            }
            save(file, matrix_chart(&index, &metrics), "no valid run has a value above 0")
        }
    }?;
    Ok(DONE)
}

/// Draws one page with the results of two settings.
fn compare(before: &Path, after: &Path, file: &Path, registry: &Registry) -> Result<(), Error> {
    let mut sides = Vec::new();
    for path in [before, after] {
        let problem = |why: String| Error::BadInput(format!("{}: {why}", path.display()));
        let mut cells = cells(path).map_err(problem)?;
        if cells.len() > 1 {
            return Err(problem("it is a matrix, and the page compares two settings of one scenario".into()));
        }
        let runs = cells.remove(0).runs;
        let text = runs.first().and_then(|run| run.scenario_toml.as_ref());
        let mut builder = registry.builder();
        builder.overlay(text.ok_or_else(|| problem("it has no scenario".into()))?)?;
        sides.push((builder.finish()?, runs));
    }
    let [(old, before), (new, after)] = &sides[..] else { unreachable!("there are two paths") };
    let others = other_differences(&before[0], &after[0], registry.protocols());
    if !others.is_empty() {
        let problem = format!(
            "--picture: the page compares two settings of one scenario, but these differ in more: {}",
            others.join("; ")
        );
        return Err(Error::BadInput(problem));
    }
    let product = import::product(old, registry.protocols())?;
    let change = import::change(&old.node, &new.node, product);
    save(file, before_after_chart(before, after, &change), "the results have no runs")
}

/// Writes the files of each run of a matrix, and the summary files.
fn remake_all(path: &Path, mut index: Index, registry: &Registry) -> Result<(), Error> {
    // Missing data, and the number of runs that lack it.
    let mut left_out = BTreeMap::<String, usize>::new();
    let mut finished = 0;
    let home = RunDirectory::existing(path);
    inventory::spare_others(&home, &Index::MADE.map(|name| path.join(name)))?;
    for entry in &mut index.runs {
        let own = path.join(&entry.directory);
        // The index keeps the metrics of deleted runs.
        if !own.join(RESULT).exists() {
            continue;
        }
        let run = Run::read(&own, registry.protocols())?;
        *entry = IndexEntry::new(entry.directory.clone(), entry.cell.clone(), entry.repetition, entry.seed);
        entry.finish(&run.result);
        finished += 1;
        for missing in run.remake(&own)?.1 {
            *left_out.entry(missing).or_default() += 1;
        }
    }
    let names = home.write_all(index.exports())?;
    let mut said = made(path, &names) + &format!("Updated the files of {finished} runs\n");
    for (missing, runs) in left_out {
        said += &format!("Left out of {runs} runs: {}\n", printable(&missing));
    }
    output::print(&said)
}

fn made(path: &Path, names: &[String]) -> String {
    format!("Made in {}: {}\n", path.display(), names.join(", "))
}

/// The data of a run in its directory.
struct Run {
    result: RunResult,
    /// The text of `result.json`.
    json: String,
    kept: Kept,
}

impl Run {
    fn read(path: &Path, protocols: &Protocols) -> Result<Self, Error> {
        let (mut result, json) = Self::result(path).map_err(|why| {
            Error::BadInput(format!("{} is not a readable result: {why}", path.join(RESULT).display()))
        })?;
        // Results of early versions do not list the changed settings.
        if let (None, Some(scenario)) = (&result.changed_settings, &result.scenario_toml) {
            result.changed_settings = Some(changed(scenario, protocols));
        }
        let kept = kept(&result, |name| read(path, name))
            .map_err(|why| Error::BadInput(format!("in {}: {why}", path.display())))?;
        Ok(Self { result, json, kept })
    }

    fn result(path: &Path) -> Result<(RunResult, String), String> {
        let text = read(path, RESULT)?.ok_or("it is not there")?;
        let text = String::from_utf8(text).map_err(|error| error.to_string())?;
        let json: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        Ok((RunResult::read(&json)?, text))
    }

    /// Writes the files. Returns their names, and a list of missing data.
    fn remake(self, path: &Path) -> Result<(Vec<String>, Vec<String>), Error> {
        let Self { result, json, kept } = self;
        let directory = RunDirectory::existing(path);
        let exports = rumormill_report::exports(&result, &json, &kept.records);
        let written: Vec<_> = exports.iter().map(|export| path.join(&export.name)).collect();
        inventory::spare_others(&directory, &written)?;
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
fn read(directory: &Path, name: &str) -> Result<Option<Vec<u8>>, String> {
    let path = directory.join(name);
    match fs::metadata(&path) {
        Ok(found) if !found.is_file() => return Err("it is not a file".into()),
        Ok(found) if found.len() > FILE_BYTES_MAX => return Err("it is too large".into()),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.to_string()),
    }
    let mut content = Vec::new();
    let read = File::open(&path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut content));
    read.map(|_| Some(content)).map_err(|error| error.to_string())
}
