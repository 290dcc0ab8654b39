//! The command `diff`: compares two results.

mod across;
mod load;

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::{
    Compared, ComparedCell, CountedMetric, Limit, Metric, MetricValue, RunResult, VariantResult, diff,
    statistics::{Interval, median},
};
use rumormill_protocol::{Unit, parse_share, printable};
use rumormill_scenario::{Protocols, differences};
use serde_json::json;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_COMPARABLE, NOT_VALID},
    options::{limits, metrics},
    results::read_cells,
    terminal::output,
};

/// Advice for results of different experiments.
const ADVICE: &str = "\
To compare two settings, run both as one [matrix], such as \"node.partners\" = [8, 12], and give diff --across partners=8,12.
";

/// Advice for results that differ only in the settings of the nodes.
const ADVICE_FOR_SETTINGS: &str =
    "For one page with both, use rumormill report OLD NEW --picture page.pdf.\n";

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill diff runs/before runs/after
  rumormill diff before/result.json after/result.json --json > diff.json
  rumormill diff before after --min-effect 0.1
  rumormill diff before after --markdown > comment.md
  rumormill diff runs/matrix --across node.dissemination=push,tree
  rumormill diff runs/compare --across variant=full,delta

Two simulated runs with the same scenario and seed are compared exactly. Any metric that became worse is a regression.
Other runs are compared statistically. More --repetitions make smaller changes visible.

Two results of load are compared by their sustained rates. A drop of more than 15 % is a regression, or of 25 % with real nodes.

--across compares two settings within one result. The first value is the old one. It says what changed, and only --require
and --only judge the changes.

Exit codes: 0 no regression, 1 a regression, 2 bad input, 3 a result is not valid, 4 the results are not comparable.";

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Directory or result.json of the old run
    #[arg(value_name = "OLD")]
    pub(crate) old: PathBuf,
    /// Directory or result.json of the new run
    #[arg(value_name = "NEW", required_unless_present = "across")]
    pub(crate) new: Option<PathBuf>,
    /// Compares two settings within OLD, such as node.fanout=3,4 or variant=full,delta
    #[arg(long, value_name = "KEY=A,B", conflicts_with = "new")]
    pub(crate) across: Option<String>,
    /// Smallest relative change that counts [default: 0.05, or any change if runs are compared exactly]
    #[arg(long, value_name = "SHARE", allow_negative_numbers = true)]
    pub(crate) min_effect: Option<String>,
    /// Sets the limit of a metric, such as 'bandwidth <= +10%' or 'detection-p99 <= 15s'. The metrics that
    /// count for gate still count without a limit; may be repeated
    #[arg(long, value_name = "LIMIT")]
    pub(crate) require: Vec<String>,
    /// Counts only these metrics and those of --require, such as bandwidth,detection
    #[arg(long, value_name = "METRIC,...", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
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
    if load::is_requested(args) {
        return load::compare(args, min_effect);
    }
    let limits = limits(&args.require, true)?;
    let only = metrics("--only", &args.only)?;
    let DiffOutput { sides, compared, defaults } = compare(args, min_effect, registry)?;
    let found = match compared {
        Compared::NotValid(reasons) => {
            refuse(args, "not_valid", &reasons, &list("Not valid", &reasons))?;
            return Ok(NOT_VALID);
        }
        Compared::NotComparable(reasons) => {
            let mut text = list("Not comparable", &reasons) + ADVICE;
            if let [old] = sides.old.as_slice()
                && let [new] = sides.new.as_slice()
                && other_differences(&old.runs[0], &new.runs[0], registry.protocols()).is_empty()
            {
                text += ADVICE_FOR_SETTINGS;
            }
            refuse(args, "not_comparable", &reasons, &text)?;
            return Ok(NOT_COMPARABLE);
        }
        Compared::Done(found) => found,
    };
    // Without limits, each regression counts.
    let broken = (!limits.is_empty() || !only.is_empty()).then(|| {
        let mut all: Vec<_> =
            limits.iter().flat_map(|limit| explain_broken_limit(limit, &found, &sides)).collect();
        all.extend(without_limit(&CountedMetric::new(&limits, &only), &found));
        all
    });
    // Other settings often make one metric better and another one worse. Only the user knows what that is worth.
    let is_open = args.across.is_some() && broken.is_none();
    let is_worse = match &broken {
        Some(broken) => !broken.is_empty(),
        None => !is_open && found.regressions().next().is_some(),
    };
    if args.json {
        let verdict = match (is_open, is_worse) {
            (true, _) => "not_judged",
            (_, true) => "regression",
            (_, false) => "no_regression",
        };
        print_json(verdict, "diff", &json!(found), &broken.unwrap_or_default(), &defaults)?;
    } else if is_open && !args.markdown {
        output::print(&rumormill_report::settings_diff(&found))?;
    } else {
        let write = if args.markdown { rumormill_report::diff_markdown } else { rumormill_report::diff };
        let mut text = write(&found, broken.as_deref());
        if !defaults.is_empty() {
            text += &list("\nOther differences between the two scenarios:", &defaults);
        }
        output::print(&text)?;
    }
    Ok(if is_worse { LIMIT_BROKEN } else { DONE })
}

/// The cells of the old and of the new result.
struct Sides {
    old: Vec<ComparedCell>,
    new: Vec<ComparedCell>,
}

/// Two sides with their differences.
struct DiffOutput {
    sides: Sides,
    compared: Compared,
    /// The defaults in which the programs of both sides differ.
    defaults: Vec<String>,
}

/// Reads and compares the two results, or the two settings of `--across`.
fn compare(args: &DiffArgs, min_effect: Option<f64>, registry: &Registry) -> Result<DiffOutput, Error> {
    let old = read("OLD", &args.old)?;
    if let Some(settings) = &args.across {
        let sides = across::sides(&old, settings)
            .map_err(|problem| Error::BadInput(format!("--across {settings}: {problem}")))?;
        let compared = rumormill_metrics::across(&sides.old, &sides.new, min_effect);
        return Ok(DiffOutput { sides, compared, defaults: Vec::new() });
    }
    let new = read("NEW", args.new.as_deref().expect("the parser requires NEW or --across"))?;
    let (compared, defaults) = results(&old, &new, min_effect, registry.protocols());
    Ok(DiffOutput { sides: Sides { old, new }, compared, defaults })
}

/// Prints the reasons why there is no comparison.
fn refuse(args: &DiffArgs, verdict: &str, reasons: &[String], text: &str) -> Result<(), Error> {
    if args.json { print_json(verdict, "reasons", &json!(reasons), &[], &[]) } else { output::print(text) }
}

/// Prints the answer as JSON. `key` names the differences, or the reasons why there are none.
fn print_json(
    verdict: &str,
    key: &str,
    rest: &serde_json::Value,
    broken_limits: &[String],
    defaults: &[String],
) -> Result<(), Error> {
    let all = json!({
        "verdict": verdict,
        key: rest,
        "broken_limits": broken_limits,
        "different_defaults": defaults,
    });
    output::print_json(&all)
}

/// Explains the regressions of metrics that count although the user set no limit for them.
fn without_limit(counted: &[CountedMetric], found: &rumormill_metrics::Diff) -> Vec<String> {
    let mut worse = Vec::new();
    for metric in counted.iter().filter_map(CountedMetric::without_limit) {
        for row in found.regressions().filter(|row| row.metric == *metric) {
            let old = metric.unit.show(row.old);
            let new = metric.unit.show(row.new);
            worse.push(format!("{}: {} became worse, from {old} to {new}.", row.variant, metric.label));
        }
    }
    worse
}

/// Explains for each variant of each cell how it breaks a limit.
fn explain_broken_limit(limit: &Limit, found: &rumormill_metrics::Diff, sides: &Sides) -> Vec<String> {
    let metric = limit.metric();
    let mut broken = Vec::new();
    for cell in &sides.new {
        let before = sides.old.iter().find(|old| old.name == cell.name);
        for VariantResult { name, .. } in cell.runs.iter().take(1).flat_map(|run| &run.variants) {
            let place = if cell.name.is_empty() { name.clone() } else { format!("{}, {name}", cell.name) };
            let mut rows = found.rows.iter().filter(|row| row.cell == cell.name && row.variant == *name);
            let (new, old) = if let Some(row) = rows.find(|row| row.metric == *metric) {
                // A limit on a change uses the value corrected for the number of writes. Other limits use the measured value.
                let new = if limit.is_change() { row.new } else { row.new_measured };
                (Some((new, row.new_is_bound)), Some(row.old))
            } else {
                // Only the main metrics have rows. A limit applies to all metrics, as it does in `run`.
                let old = before.and_then(|old| typical_value(old, name, metric)).map(|(value, _)| value);
                (typical_value(cell, name, metric), old)
            };
            broken.extend(limit.broken_by_value(&place, new, old));
        }
    }
    broken
}

/// The median of a metric over the repetitions of a cell, or the mean for counts. Also returns whether it is a
/// lower bound. `None` if a repetition lacks the metric.
fn typical_value(cell: &ComparedCell, variant: &str, metric: &Metric) -> Option<(f64, bool)> {
    let variants = cell.variants(variant);
    let values: Vec<MetricValue> =
        variants.iter().map(|variant| metric.get(variant)).collect::<Option<_>>()?;
    let all: Vec<f64> = values.iter().map(|measured| measured.value).collect();
    let middle = if metric.unit == Unit::Count { Interval::from_values(&all)?.mean } else { median(&all)? };
    Some((middle, values.iter().any(|measured| measured.is_bound && measured.value <= middle)))
}

/// Compares two results of the same experiment. Also returns the defaults in which their programs differ.
fn results(
    old: &[ComparedCell],
    new: &[ComparedCell],
    min_effect: Option<f64>,
    protocols: &Protocols,
) -> (Compared, Vec<String>) {
    let compared = diff(old, new, min_effect);
    if matches!(compared, Compared::NotValid(_)) {
        return (compared, Vec::new());
    }
    let (mismatches, defaults) = scenarios(old, new, protocols);
    let mut reasons = if let Compared::NotComparable(lines) = &compared { lines.clone() } else { Vec::new() };
    reasons.extend(mismatches);
    if reasons.is_empty() {
        return (compared, defaults);
    }
    reasons.extend(defaults);
    (Compared::NotComparable(reasons), Vec::new())
}

fn parse_min_effect(text: &str) -> Result<f64, Error> {
    parse_share(text).ok().filter(|share| (0.0..=10.0).contains(share)).ok_or_else(|| {
        let problem = format!("--min-effect {text}: give a share from 0 to 10, such as 0.05 or 5%");
        Error::BadInput(problem)
    })
}

fn list(heading: &str, lines: &[String]) -> String {
    let mut text = format!("{heading}\n");
    for line in lines {
        text += &format!("  {}\n", printable(line));
    }
    text
}

/// The differences between the scenarios of both sides, cell by cell, and the differences that come only from the defaults
/// of two versions of the program.
fn scenarios(
    old: &[ComparedCell],
    new: &[ComparedCell],
    protocols: &Protocols,
) -> (Vec<String>, Vec<String>) {
    let mut mismatches = Vec::new();
    let mut defaults = Vec::new();
    for cell in old {
        let other = new.iter().find(|other| other.name == cell.name).and_then(|other| other.runs.first());
        let Some((old, new)) = cell.runs.first().zip(other) else { continue };
        let Some(old_text) = &old.scenario_toml else { continue };
        let Some(new_text) = &new.scenario_toml else { continue };
        let name = if cell.name.is_empty() { String::new() } else { format!("{}: ", cell.name) };
        let found = differences(old_text, new_text, false, ["in OLD", "in NEW"], protocols);
        let changed = old.changed_settings.as_deref().zip(new.changed_settings.as_deref());
        for difference in found {
            let is_changed_default =
                changed.is_some_and(|(old, new)| difference.is_changed_default([old, new]));
            let lines = if is_changed_default { &mut defaults } else { &mut mismatches };
            lines.push(format!("{name}{}", difference.text));
        }
    }
    (mismatches, defaults)
}

/// The differences between two scenarios, besides the settings of the nodes.
pub(super) fn other_differences(old: &RunResult, new: &RunResult, protocols: &Protocols) -> Vec<String> {
    let old = old.scenario_toml.as_deref().unwrap_or_default();
    let new = new.scenario_toml.as_deref().unwrap_or_default();
    let mut found = differences(old, new, false, ["before", "after"], protocols);
    found.retain(|difference| !difference.is_node_setting());
    found.into_iter().map(|difference| difference.text).collect()
}

/// Reads one side of the comparison.
fn read(side: &str, path: &Path) -> Result<Vec<ComparedCell>, Error> {
    read_cells(path).map_err(|problem| Error::BadInput(format!("{side} {}: {problem}", path.display())))
}
