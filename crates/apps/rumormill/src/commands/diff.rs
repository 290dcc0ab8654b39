//! `rumormill diff`: compares two saved results and detects regressions.

mod input;

use std::path::PathBuf;

use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_diff::{Comparison, Conclusion, Criteria, InvalidResults, Pairing, Side, Sides};
use rumormill_protocol::{Error, parse_fraction};
use rumormill_report::{
    Detail, Export, Layout,
    export::{self, markdown},
    histogram_files, summary_files,
};
use rumormill_results::{
    Better, LoadResult, Metric, MetricGroup, Report, RowCharts, Status, Summary, SummaryKind, check_selector,
    metric::NODE_COSTS,
};
use rumormill_sweep::Destination;
use serde_json::json;

use self::input::Input;
use crate::{
    cases::unmeasured_cost,
    exit_code::{CHECK_FAILED, NOT_COMPARABLE, NOT_VALID, SUCCESS},
    invocation,
    options::{metrics, thresholds},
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

Absolute thresholds apply to every row of NEW, as in `run`. A row that OLD lacks may lose no data.

A metric regresses if its mean is more than 5% worse and a t-test, paired by seed where the seeds
match, gives p <= 0.05 after the Benjamini-Hochberg correction. Both bandwidths, the two mean latencies,
join-propagation, leave-propagation and boot also regress if they are more than 25% worse and every new
run is worse than every old one. So does a failure count that is zero in every old run and positive in
every new one. For a safety metric, a single new run is enough.

The test needs three runs per side. With fewer, `diff` passes identical results and checks
--threshold, and otherwise exits with code 4.

Load tests are compared by their sustained rates. A drop of more than 15% (25% with real nodes) is a
regression, and so is new data loss or a rise of more than 25% in the default limit on convergence.
If only latency limits the new test, the latencies of its steps must confirm the drop. --across,
--only, --all-metrics and --out don't apply to load tests.

Exit codes:
  0  No regression
  1  Regression, missing metric or row, or failed threshold
  2  Invalid input
  3  A result is invalid. If NEW's own nodes are to blame, that is a regression instead
  4  Too few runs, a threshold that can't be judged, or another cluster, network, workload or sweep";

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
    let criteria = Criteria {
        min_effect: args.min_effect.as_deref().map(parse_min_effect).transpose()?,
        thresholds: thresholds(&args.threshold, true)?,
        only: parse_only(&args.only)?,
    };
    let open = |side: &str, path: &PathBuf| {
        Input::open(path, &criteria.only).map_err(|error| error.context(format!("failed to load {side}")))
    };
    let old = open("OLD", &args.old)?;
    let new = args.new.as_ref().map(|path| open("NEW", path)).transpose()?;

    let inputs = Sides { old: &old, new: new.as_ref().unwrap_or(&old) };
    let is_load_test = inputs.iter().any(|input| input.summary.is_load_test());
    if is_load_test {
        check_load_options(args, inputs, &criteria)?;
    }

    let rows = inputs.map(|input| Side::rows_of(&input.summary, &criteria.thresholds));
    let old = Side::new(&inputs.old.summary, &rows.old, &inputs.old.origins);
    let new = Side::new(&inputs.new.summary, &rows.new, &inputs.new.origins);
    let pairing = match &args.across {
        Some(settings) => Pairing::of_settings(&old, settings, registry.protocols())
            .map_err(|error| error.context(format!("--across {settings}")))?,
        None => Pairing::of_results(Sides { old, new }, registry.protocols()),
    };
    for threshold in &criteria.thresholds {
        check_selector(threshold, threshold.selector(), pairing.selectable())?;
        let metric = threshold.metric();
        if NODE_COSTS.contains(&metric) && !inputs.iter().any(|input| input.summary.has(metric)) {
            return Err(unmeasured_cost(threshold, "these results"));
        }
    }

    let comparison = match Comparison::new(pairing, &criteria) {
        Ok(comparison) => comparison,
        Err(rejection) => return reject(args, &rejection),
    };
    let mut report = Report { summary: comparison.summary(invocation::current()), ..Report::default() };
    let detail = Detail::new(args.all_metrics);
    let layout = comparison.layout(&report, detail);

    let mut location = String::new();
    if args.out.is_some() || !(args.json || args.markdown || is_load_test) {
        add_chart_data(&mut report, &layout, &comparison, inputs);
        location = match save(args, &report, &layout) {
            // Saving is optional here, so that `diff` also works in a read-only directory.
            Err(error) if args.out.is_none() => format!("(no report: {})", error.message),
            saved => saved?,
        };
    }

    if args.json {
        print_json(&comparison, &layout)?;
    } else if args.markdown {
        output::print(&comparison.markdown(&report, detail))?;
    } else {
        output::print_summary(&layout, Vec::new(), location)?;
    }
    Ok(exit_code(comparison.judgment.conclusion))
}

/// Reads the histograms and time series that the HTML report draws.
fn add_chart_data(report: &mut Report, layout: &Layout, comparison: &Comparison<'_>, inputs: Sides<&Input>) {
    let rows = comparison.rows();
    let sources =
        rows.old.iter().map(|row| (inputs.old, row)).chain(rows.new.iter().map(|row| (inputs.new, row)));
    let shows_histograms = report.summary.shows_histograms();
    let is_sweep = report.summary.is_sweep();

    for (index, (input, source)) in sources.enumerate() {
        if shows_histograms {
            report.histograms.push(input.histograms(source.index));
        } else if layout.overlays.iter().any(|overlay| overlay.rows.contains(&index)) {
            let histograms = input.histograms(source.index);
            report.row_charts.insert(index, RowCharts { histograms, ..RowCharts::default() });
        }
        if !is_sweep && let Some(mut run) = input.first_run(source.index) {
            run.labels.variant.clone_from(&report.summary.rows[index].variant);
            report.first_runs.push(run);
        }
    }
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

fn check_load_options(args: &DiffArgs, inputs: Sides<&Input>, criteria: &Criteria) -> Result<(), Error> {
    let new_path = match &args.new {
        Some(path) if args.only.is_empty() && args.out.is_none() && !args.all_metrics => path,
        _ => {
            return Err(Error::input(
                "`--across`, `--only`, `--all-metrics` and `--out` don't apply to load tests",
            )
            .hint("use `rumormill diff OLD NEW` to compare their sustained rates"));
        }
    };
    if !inputs.iter().all(|input| input.summary.is_load_test()) {
        let path = if inputs.old.summary.is_load_test() { new_path } else { &args.old };
        return Err(Error::input(format!("`{}` is not a load test", path.display()))
            .hint("a load test can only be compared with another load test"));
    }

    for threshold in criteria.thresholds.iter().filter(|threshold| threshold.is_change()) {
        // The other figures come from steps at different rates.
        if threshold.metric().group != MetricGroup::Load && !LoadResult::is_error(threshold.metric()) {
            return Err(Error::input(format!("threshold `{threshold}` doesn't apply to load tests"))
                .hint("try 'sustained >= -10%' or 'convergence-limit <= +50%'"));
        }
    }
    Ok(())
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
    Comparison { pairing, diff, judgment, .. }: &Comparison<'_>,
    layout: &Layout,
) -> Result<(), Error> {
    let settings = &pairing.settings;
    output::print_json(&json!({
        "verdict": judgment.conclusion,
        "diff": diff,
        "status": judgment.status,
        "thresholds": judgment.answer.results,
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
    } else if args.markdown {
        output::print(&markdown::render(&rejection.layout()))?;
    } else {
        output::print_summary(&rejection.layout(), Vec::new(), String::new())?;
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
