//! `rumormill diff`: compares two saved results and detects regressions.

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_diff::{
    ComparedPoint, Comparison, Conclusion, Criteria, Failures, InvalidResults, LoadComparison,
    SettingDifferences, Sides, split_by_setting,
};
use rumormill_protocol::{Error, parse_fraction};
use rumormill_report::{
    Detail, Export, Layout,
    export::{self, markdown},
    histogram_files, summary_files,
};
use rumormill_results::{
    Better, LoadResult, Metric, MetricGroup, Report, Run, Status, Summary, SummaryKind, Threshold,
    check_selector, metric::NODE_COSTS,
};
use rumormill_sweep::{Destination, files::result::load_recording};
use serde::Serialize;
use serde_json::json;

use crate::{
    cases::unmeasured_cost,
    exit_code::{CHECK_FAILED, NOT_COMPARABLE, NOT_VALID, SUCCESS},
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
  rumormill diff before after --min-effect 10%
  rumormill diff before after --markdown > comment.md
  rumormill diff runs/sweep --across node.sync=rumor,delta-tree
  rumormill diff runs/compare --across variant=full,delta";

pub(crate) const DETAILS: &str = "\
`diff` checks bandwidth, bandwidth-cross-zone, convergence-mean, convergence-p50, convergence-p99,
detection-mean, recovery, catch-up, catch-up-bytes, join-propagation, leave-propagation,
election-latency, decision and, if the cluster boots by joining, boot. It also checks the failure
counts rejected-writes, undetected, unnoticed-restarts and false-positives, and the safety metrics
undelivered, diverged, lost-keys, disappeared, two-leaders and conflicting-decisions. It fails if one
of these metrics or a whole row is missing from NEW, and lists those that are missing from OLD.

A metric regresses if its mean is more than 5% worse and a t-test, paired by seed where the seeds
match, gives p <= 0.05 after the Benjamini-Hochberg correction. Both bandwidths, the two mean latencies,
join-propagation, leave-propagation and boot also regress if they are more than 25% worse and every new
run is worse than every old one. So does a failure count that is zero in every old run and positive in
every new one. For a safety metric, a single new run is enough.

The test needs three runs per side. With fewer, `diff` passes identical results and checks
--threshold, and otherwise exits with code 4.

Load tests are compared by their sustained rates. A drop of more than 15% (25% with real nodes) is a
regression, and so is new data loss or a rise of more than 25% in the default limit on convergence.
If only latency limits the new test, the latencies of its steps must confirm the drop.

Exit codes:
  0  No regression
  1  Regression, missing metric or row, or failed threshold
  2  Invalid input
  3  One of the results is invalid
  4  Too few runs, a threshold that can't be judged, or another cluster, network or workload";

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Baseline result directory, or one of its runs
    #[arg(value_name = "OLD")]
    pub(crate) old: PathBuf,
    /// New result directory, or one of its runs
    #[arg(value_name = "NEW", required_unless_present = "across")]
    pub(crate) new: Option<PathBuf>,
    /// Compare two settings within OLD, such as variant=full,delta
    ///
    /// The first value is the baseline. Changes are only reported, and can't fail the command unless you pass
    /// --threshold or --only.
    #[arg(long, value_name = "KEY=A,B", conflicts_with = "new")]
    pub(crate) across: Option<String>,
    /// Largest relative change to tolerate [default: 5%]
    #[arg(long, value_name = "PERCENT", allow_negative_numbers = true)]
    pub(crate) min_effect: Option<String>,
    /// Fail unless NEW meets this, such as 'bandwidth <= +10%'
    ///
    /// Absolute thresholds such as 'detection-p99 <= 15s' work too. A threshold replaces the default test for
    /// its metric. May be repeated.
    #[arg(long, value_name = "THRESHOLD")]
    pub(crate) threshold: Vec<String>,
    /// Check only these metrics, plus those in --threshold and lost data
    #[arg(long, value_name = "METRIC,...", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// Directory for the HTML report [default: a new one in runs/]
    ///
    /// With --json or --markdown, a report is saved only if you pass this option.
    #[arg(short, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Also show the metrics that weren't judged
    #[arg(long)]
    pub(crate) all_metrics: bool,
    /// Print the comparison as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print the comparison as Markdown, for a pull request comment
    #[arg(long, conflicts_with = "json")]
    pub(crate) markdown: bool,
}

/// Compares two results, prints the differences, and returns the exit code.
pub(crate) fn run(args: &DiffArgs, registry: &Registry) -> Result<u8, Error> {
    let min_effect = args.min_effect.as_deref().map(parse_min_effect).transpose()?;
    let mut paths = [Some(&args.old), args.new.as_ref()].into_iter().flatten();
    if paths.any(|path| read_load_test(path).is_ok()) {
        compare_load_tests(args, min_effect, registry)
    } else {
        compare_runs(args, min_effect, registry)
    }
}

/// Compares two results of `run` or `compare`, or the two settings of `--across`.
fn compare_runs(args: &DiffArgs, min_effect: Option<f64>, registry: &Registry) -> Result<u8, Error> {
    let criteria = Criteria {
        min_effect,
        thresholds: thresholds(&args.threshold, true)?,
        only: parse_only(&args.only)?,
    };

    let mut saved = vec![read_runs("OLD", &args.old)?];
    saved.extend(args.new.as_deref().map(|path| read_runs("NEW", path)).transpose()?);
    if let Some((_, side)) = saved.iter().zip(["OLD", "NEW"]).find(|(runs, _)| !runs.is_complete) {
        return reject(
            args,
            &InvalidResults(vec![format!(
                "{side} is invalid, because some of its runs are missing. To finish it, repeat `run` or `compare` with --resume."
            )]),
        );
    }

    let has_runs = saved.iter().all(|side| side.runs[0].run.origin.is_complete());
    let mut requested =
        criteria.thresholds.iter().map(Threshold::metric).chain(criteria.only.iter().copied());
    if !has_runs && let Some(metric) = requested.find(|metric| !metric.is_listed()) {
        return Err(Error::input(format!("a summary doesn't have `{metric}` for each run"))
            .hint("pass the whole result directories, or choose a metric of runs.csv"));
    }

    let read_recording = |run: &mut Run, directory: &Path| {
        if has_runs && let Err(error) = load_recording(run, directory) {
            output::print_warning(&format!("ignoring the histograms in {}: {error}", directory.display()));
        }
    };

    let mut sides = saved.into_iter().map(|side| ComparedPoint::group(side.runs));
    let old = sides.next().unwrap_or_default();
    let compared = if let Some(settings) = &args.across {
        let sides = split_by_setting(&old, settings)
            .map_err(|error| error.context(format!("--across {settings}")))?;
        Comparison::of_settings(sides, &criteria, registry.protocols(), &read_recording)
    } else {
        let sides = Sides { old, new: sides.next().unwrap_or_default() };
        Comparison::of_results(sides, &criteria, registry.protocols(), &read_recording)
    };
    let comparison = match compared {
        Ok(comparison) => comparison,
        Err(rejection) => return reject(args, &rejection),
    };

    for threshold in &criteria.thresholds {
        let rows = comparison.sides.new.iter().flat_map(|compared_point| {
            compared_point.variant_names().map(|name| (&compared_point.point, name))
        });
        check_selector(threshold, threshold.selector(), rows)?;

        let metric = threshold.metric();
        let mut runs = comparison.sides.old.iter().chain(&comparison.sides.new).flat_map(ComparedPoint::runs);
        if NODE_COSTS.contains(&metric) && !runs.any(|run| run.metrics.has(metric)) {
            return Err(unmeasured_cost(threshold, "these results"));
        }
    }

    let report = comparison.report(invocation::current());
    let detail = Detail::new(args.all_metrics);
    let layout = comparison.layout(&report, detail);
    let location = match &args.out {
        Some(_) => save(args, &report, &layout)?,
        None if args.json || args.markdown => String::new(),
        // Saving is optional here, so that `diff` also works in a read-only directory.
        None => {
            save(args, &report, &layout).unwrap_or_else(|error| format!("(no report: {})", error.message))
        }
    };

    if args.json {
        print_json(comparison.conclusion, &comparison.diff, &layout, &comparison.settings)?;
    } else if args.markdown {
        output::print(&comparison.markdown(&report, detail))?;
    } else {
        output::print_summary(
            &layout,
            Vec::new(),
            last_line(comparison.conclusion, &comparison.failures, &location),
        )?;
    }
    Ok(exit_code(comparison.conclusion))
}

/// Saves the report and returns its location. Only an earlier comparison is replaced.
fn save(args: &DiffArgs, report: &Report, layout: &Layout) -> Result<String, Error> {
    let out_dir = Destination::claim_empty("diff", args.out.as_deref(), Some(&SummaryKind::Diff))?;

    let mut files = vec![Export::new(Summary::FILE, export::json(&report.summary))];
    files.extend(summary_files(report, layout));
    if report.histograms.iter().any(|all| !all.is_empty()) {
        files.extend(histogram_files(&report.summary, report.histograms.iter().cloned()));
    }
    out_dir.save(files)?;
    Ok(sweep::location(Some(out_dir.path())))
}

/// The text after the status, which is all that the tail of a CI log may show.
fn last_line(conclusion: Conclusion, failures: &Failures, location: &str) -> String {
    if conclusion == Conclusion::Regression { format!("{failures}  {location}") } else { location.to_owned() }
}

fn print(args: &DiffArgs, layout: &Layout, last_line: String) -> Result<(), Error> {
    if args.markdown {
        output::print(&markdown::render(layout))
    } else {
        output::print_summary(layout, Vec::new(), last_line)
    }
}

/// Compares the sustained rates of two load tests.
fn compare_load_tests(args: &DiffArgs, min_effect: Option<f64>, registry: &Registry) -> Result<u8, Error> {
    let new_path = match &args.new {
        Some(path) if args.only.is_empty() && args.out.is_none() && !args.all_metrics => path,
        _ => {
            return Err(Error::input(
                "`--across`, `--only`, `--all-metrics` and `--out` don't apply to load tests",
            )
            .hint("use `rumormill diff OLD NEW` to compare their sustained rates"));
        }
    };

    let thresholds = thresholds(&args.threshold, true)?;
    let old = read_load_test(&args.old)?;
    let new = read_load_test(new_path)?;
    for threshold in &thresholds {
        if threshold.metric().group != MetricGroup::Load && !LoadResult::is_error(threshold.metric()) {
            return Err(Error::input(format!("threshold `{threshold}` doesn't apply to load tests"))
                .hint("try 'sustained >= -10%' or 'convergence-limit <= +50%'"));
        }
        let rows = new.load_tests().iter().map(|test| (&test.point, test.variant.as_str()));
        check_selector(threshold, threshold.selector(), rows)?;
    }

    let comparison = match LoadComparison::new(&old, &new, min_effect, &thresholds, registry.protocols()) {
        Ok(comparison) => comparison,
        Err(rejection) => return reject(args, &rejection),
    };
    if args.json {
        print_json(comparison.conclusion, &comparison.diff, &comparison.layout, &comparison.settings)?;
    } else {
        print(args, &comparison.layout, last_line(comparison.conclusion, &comparison.failures, ""))?;
    }
    Ok(exit_code(comparison.conclusion))
}

const fn exit_code(conclusion: Conclusion) -> u8 {
    match conclusion {
        Conclusion::Regression => CHECK_FAILED,
        Conclusion::NotComparable
        | Conclusion::TooFewRuns
        | Conclusion::Marked
        | Conclusion::Bounded
        | Conclusion::NotInBaseline => NOT_COMPARABLE,
        Conclusion::NoRegression | Conclusion::NotEvaluated => SUCCESS,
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
        output::print_json(&json!({
        "verdict": "invalid",
        "reasons": rejection.0,
        "status": Status::Invalid,
        "thresholds": [],
        "different_defaults": [],
        }))?;
    } else {
        print(args, &rejection.layout(), String::new())?;
    }
    Ok(NOT_VALID)
}

/// Requires a percent sign, because a bare `5` could mean either 5% or 500%.
fn parse_min_effect(text: &str) -> Result<f64, Error> {
    match parse_fraction(text) {
        Ok(fraction) if text.ends_with('%') && (0.0..=10.0).contains(&fraction) => Ok(fraction),
        _ => Err(Error::input(format!("invalid value `{text}` for `--min-effect`"))
            .hint("expected a percentage from 0% to 1000%, such as `5%`")),
    }
}

fn parse_only(names: &[String]) -> Result<Vec<Metric>, Error> {
    let only = metrics("--only", names)?;
    if let Some(name) = only.iter().find(|metric| metric.better == Better::Neither) {
        return Err(Error::input(format!(
            "`{name}` can't be passed to `--only`, because neither direction is better"
        ))
        .hint(format!("bound its change instead, as in `--threshold '{name} <= +10%'`")));
    }
    Ok(only)
}

/// Reads one side of the comparison.
fn read_runs(side: &str, path: &Path) -> Result<SavedRuns, Error> {
    results::read_runs(path).map_err(|error| error.context(format!("failed to load {side}")))
}

fn read_load_test(path: &Path) -> Result<Summary, Error> {
    let summary = results::SavedResult::open(path)?.into_summary();
    summary.filter(Summary::is_load_test).ok_or_else(|| {
        Error::input(format!("`{}` is not a load test", path.display()))
            .hint("a load test can only be compared with another load test")
    })
}
