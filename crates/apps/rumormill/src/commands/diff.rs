//! The command `diff`: compares two results.

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_diff::{
    ComparedPoint, Comparison, Conclusion, Criteria, InvalidResults, LoadComparison, SettingDifferences,
    Sides, split,
};
use rumormill_harness::{Error, Registry};
use rumormill_load::{LoadResult, RateThreshold, files};
use rumormill_protocol::parse_fraction;
use rumormill_report::{
    Export, Layout, Report, Status, Summary, export::markdown, histogram_files, summary::check_selector,
    summary_files,
};
use rumormill_sweep::files::{Existing, RunDirectory, result::load_record, save::save_files, summary};
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::{CHECK_FAILED, DONE, NOT_COMPARABLE, NOT_VALID},
    invocation,
    options::{metrics, thresholds},
    results::{self, SavedRuns},
    sweep,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill diff runs/before runs/after
  rumormill diff before after --json > diff.json
  rumormill diff before after --min-effect 0.1
  rumormill diff before after --markdown > comment.md
  rumormill diff runs/matrix --across node.sync=rumor,delta-tree
  rumormill diff runs/compare --across variant=full,delta

diff judges bandwidth, convergence-mean, detection-mean and recovery, and the failure counts undelivered, undetected,
false-positives, diverged and lost-keys. Other metrics are listed for information.

A metric regresses if its mean is more than 5% worse and a t-test, paired by seed where the seeds match, gives p <= 0.05
after the Benjamini-Hochberg correction. A failure count also regresses if it is zero in every old run and positive in
every new one.

The test needs three runs per side. With fewer, diff passes identical results and checks --threshold, and otherwise exits
with code 4.

Two results of load are compared by their sustained rates. A drop of more than 15% is a regression, or of 25% with real nodes.

--across compares two settings within one result. The first value is the old one. It says what changed, and only --threshold
and --only judge the changes.

Exit codes: 0 no regression, 1 a regression, 2 bad input, 3 an invalid result, 4 too few runs, or a different
cluster, network or workload.";

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Directory of the old result, or of one of its runs
    #[arg(value_name = "OLD")]
    pub(crate) old: PathBuf,
    /// Directory of the new result, or of one of its runs
    #[arg(value_name = "NEW", required_unless_present = "across")]
    pub(crate) new: Option<PathBuf>,
    /// Compares two settings within OLD, such as node.fanout=3,4 or variant=full,delta
    #[arg(long, value_name = "KEY=A,B", conflicts_with = "new")]
    pub(crate) across: Option<String>,
    /// Tolerance: the relative change that is still accepted [default: 5%]
    #[arg(long, value_name = "SHARE", allow_negative_numbers = true)]
    pub(crate) min_effect: Option<String>,
    /// Fails (exit code 1) unless the new result meets this threshold, such as 'bandwidth <= +10%' or 'detection-p99 <= 15s'. It replaces
    /// the usual rule for its metric; may be repeated
    #[arg(long, value_name = "THRESHOLD")]
    pub(crate) threshold: Vec<String>,
    /// Judges only these metrics and those of --threshold, such as bandwidth,detection
    #[arg(long, value_name = "METRIC,...", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// Directory for the page [default: a new one in runs/, or none with --json and --markdown]
    #[arg(short, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Prints only the result, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Prints the comparison as Markdown, for a comment on a pull request
    #[arg(long, conflicts_with = "json")]
    pub(crate) markdown: bool,
}

/// Compares two results, prints the differences, and returns the exit code.
pub(crate) fn run(args: &DiffArgs, registry: &Registry) -> Result<u8, Error> {
    let min_effect = args.min_effect.as_deref().map(parse_min_effect).transpose()?;
    let mut paths = [Some(&args.old), args.new.as_ref()].into_iter().flatten();
    if paths.any(|path| files::find(path).is_some()) {
        compare_load_tests(args, min_effect)
    } else {
        compare_runs(args, min_effect, registry)
    }
}

/// Compares two results of `run` or `compare`, or the two settings of `--across`.
fn compare_runs(args: &DiffArgs, min_effect: Option<f64>, registry: &Registry) -> Result<u8, Error> {
    let criteria = Criteria {
        min_effect,
        thresholds: thresholds(&args.threshold, true)?,
        only: metrics("--only", &args.only)?,
    };
    let mut saved = vec![read_runs("OLD", &args.old)?];
    saved.extend(args.new.as_deref().map(|path| read_runs("NEW", path)).transpose()?);
    if let Some((_, side)) = saved.iter().zip(["OLD", "NEW"]).find(|(runs, _)| !runs.is_complete) {
        return reject(
            args,
            &InvalidResults(vec![format!(
                "{side} is invalid, because some of its runs are missing. Finish it with --resume."
            )]),
        );
    }

    let old = points(&saved[0], &criteria);
    let compared = if let Some(settings) = &args.across {
        let sides = split(&old, settings)
            .map_err(|problem| Error::BadInput(format!("--across {settings}: {problem}")))?;
        Comparison::of_settings(&sides, &criteria, registry.protocols())
    } else {
        Comparison::of_results(
            &Sides { old, new: points(&saved[1], &criteria) },
            &criteria,
            registry.protocols(),
        )
    };
    let comparison = match compared {
        Ok(comparison) => comparison,
        Err(rejection) => return reject(args, &rejection),
    };
    for threshold in &criteria.thresholds {
        let rows = comparison.sides.new.iter().flat_map(|compared_point| {
            compared_point.variant_names().map(|name| (&compared_point.point, name))
        });
        check_selector(threshold, threshold.selector(), rows).map_err(Error::bad_input)?;
    }

    let report = comparison.report(invocation::current());
    let layout = comparison.layout(&report.summary);
    let location = match &args.out {
        Some(_) => save(args, &report, &layout)?,
        None if args.json || args.markdown => String::new(),
        // The comparison also works in a directory that cannot be written.
        None => save(args, &report, &layout).unwrap_or_else(|error| format!("(no report: {error})")),
    };

    if args.json {
        print_json(comparison.conclusion, &comparison.diff, &layout, &comparison.settings)?;
    } else if args.markdown {
        output::print(&comparison.markdown(&report.summary))?;
    } else {
        output::print_summary(&layout, Vec::new(), location)?;
    }
    Ok(exit_code(comparison.conclusion))
}

fn points(saved: &SavedRuns, criteria: &Criteria) -> Vec<ComparedPoint> {
    // The histograms of a sweep can take gigabytes, and its charts don't use them.
    let needs_histograms =
        saved.runs.iter().all(|run| run.point == saved.runs[0].point) || !criteria.thresholds.is_empty();

    ComparedPoint::group(saved.runs.iter().map(|run| {
        let mut measurement = run.measurement.clone();
        if needs_histograms && let Err(error) = load_record(&mut measurement, &run.directory) {
            output::print_error(&format!("ignoring the histograms in {}: {error}", run.directory.display()));
        }
        (run.point.clone(), measurement)
    }))
}

/// Saves the report and returns its location. Only an earlier comparison is replaced.
fn save(args: &DiffArgs, report: &Report, layout: &Layout) -> Result<String, Error> {
    let home = RunDirectory::claim(args.out.as_deref(), Existing::Overwrite, "diff")?;
    let is_diff = summary::read(home.path()).ok().flatten().is_some_and(|summary| summary.is_diff);
    if !is_diff && home.path().read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Error::BadInput(format!("--out {} is not empty: choose another", home.path().display())));
    }

    let mut files = vec![Export::new(Summary::FILE, report.summary.json())];
    files.extend(summary_files(report, layout));
    files.extend(histogram_files(&report.summary, report.histograms.iter().cloned()));
    save_files(&home, files)?;
    Ok(sweep::location(Some(home.path())))
}

fn print(args: &DiffArgs, layout: &Layout) -> Result<(), Error> {
    if args.markdown {
        output::print(&markdown::render(layout))
    } else {
        output::print_summary(layout, Vec::new(), String::new())
    }
}

/// Compares the sustained rates of two load tests.
fn compare_load_tests(args: &DiffArgs, min_effect: Option<f64>) -> Result<u8, Error> {
    let new_path = match &args.new {
        Some(path) if args.only.is_empty() && args.out.is_none() => path,
        _ => {
            let problem = "diff compares the sustained rates of two load tests: \
                give both directories, without --across, --only and --out";
            return Err(Error::BadInput(problem.to_owned()));
        }
    };
    let thresholds =
        args.threshold.iter().map(|text| RateThreshold::parse(text, true)).collect::<Result<Vec<_>, _>>()?;
    let old = read_load_test(&args.old)?;
    let new = read_load_test(new_path)?;
    for threshold in &thresholds {
        let rows = new.variants.iter().map(|row| (&row.point, row.name.as_str()));
        check_selector(threshold, &threshold.selector, rows).map_err(Error::bad_input)?;
    }

    let comparison = match LoadComparison::new(&old, &new, min_effect, &thresholds) {
        Ok(comparison) => comparison,
        Err(rejection) => return reject(args, &rejection),
    };
    if args.json {
        let settings = SettingDifferences {
            experiment_settings: comparison.diff.reasons.clone(),
            ..SettingDifferences::default()
        };
        print_json(comparison.conclusion, &comparison.diff, &comparison.layout, &settings)?;
    } else {
        print(args, &comparison.layout)?;
    }
    Ok(exit_code(comparison.conclusion))
}

const fn exit_code(conclusion: Conclusion) -> u8 {
    match conclusion {
        Conclusion::Regression => CHECK_FAILED,
        Conclusion::NotComparable | Conclusion::TooFewRuns => NOT_COMPARABLE,
        Conclusion::NoRegression | Conclusion::NotEvaluated => DONE,
    }
}

fn print_json(
    conclusion: Conclusion,
    diff: &impl Serialize,
    layout: &Layout,
    settings: &SettingDifferences,
) -> Result<(), Error> {
    output::print_json(&json!({
        "verdict": conclusion,
        "diff": diff,
        "status": layout.status,
        "thresholds": layout.thresholds,
        "warnings": layout.warnings,
        "reasons": settings.experiment_settings,
        "different_settings": settings.node_settings,
        "different_defaults": settings.default_settings,
    }))
}

/// Prints why there is no comparison, and returns the exit code.
fn reject(args: &DiffArgs, rejection: &InvalidResults) -> Result<u8, Error> {
    if args.json {
        output::print_json(
            &json!({"verdict": "invalid", "reasons": rejection.0, "status": Status::Invalid, "thresholds": [], "different_defaults": []}),
        )?;
    } else {
        print(args, &rejection.layout())?;
    }
    Ok(NOT_VALID)
}

fn parse_min_effect(text: &str) -> Result<f64, Error> {
    parse_fraction(text).ok().filter(|fraction| (0.0..=10.0).contains(fraction)).ok_or_else(|| {
        let problem = format!("--min-effect {text}: give a share from 0 to 10, such as 0.05 or 5%");
        Error::BadInput(problem)
    })
}

/// Reads one side of the comparison.
fn read_runs(side: &str, path: &Path) -> Result<SavedRuns, Error> {
    results::read_runs(path).map_err(|problem| Error::BadInput(format!("{side} {problem}")))
}

fn read_load_test(path: &Path) -> Result<LoadResult, Error> {
    let file = files::find(path).ok_or_else(|| {
        Error::BadInput(format!(
            "{} has no {}: compare a load test only with another one",
            path.display(),
            LoadResult::NAME
        ))
    })?;
    files::read(&file)
}
