//! The command `diff`: compares two results.

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_diff::{
    ComparedCell, Comparison, Conclusion, Criteria, LoadComparison, NotValid, SettingDifferences, Sides,
    split,
};
use rumormill_harness::{Error, Registry};
use rumormill_load::{LoadResult, SustainedLimit, files};
use rumormill_protocol::parse_share;
use rumormill_report::Index;
use rumormill_sweep::files::{Existing, RunDirectory, index, save::save_files};
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_COMPARABLE, NOT_VALID},
    options::{limits, metrics},
    results::{read_cells, read_records},
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill diff runs/before runs/after
  rumormill diff before/result.json after/result.json --json > diff.json
  rumormill diff before after --min-effect 0.1
  rumormill diff before after --markdown > comment.md
  rumormill diff runs/matrix --across node.sync=rumor,delta-tree
  rumormill diff runs/compare --across variant=full,delta

diff shows any two results: the settings that differ, both values, and their ratio. Its page has both histograms in one
chart. It judges other settings of the nodes, another protocol, and another version.

Two simulated runs with the same scenario and seed are compared exactly. Any metric that became worse is a regression.
Other runs are compared statistically. More --repetitions make smaller changes visible.

With --require, these metrics count beside the limits: bandwidth, the medians of convergence, detection and joins, the recovery
from a fault, missing writes, undetected crashes and false deaths. --only replaces this list.

Two results of load are compared by their sustained rates. A drop of more than 15 % is a regression, or of 25 % with real nodes.

--across compares two settings within one result. The first value is the old one. It says what changed, and only --require
and --only judge the changes.

Exit codes: 0 no regression, 1 a regression, 2 bad input, 3 a result is not valid, 4 another cluster, network or workload.";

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
    /// Sets the limit of a metric, such as 'bandwidth <= +10%' or 'detection-p99 <= 15s'. Of the other
    /// metrics, only the main ones then count; may be repeated
    #[arg(long, value_name = "LIMIT")]
    pub(crate) require: Vec<String>,
    /// Counts only these metrics and those of --require, such as bandwidth,detection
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
    let criteria =
        Criteria { min_effect, limits: limits(&args.require, true)?, only: metrics("--only", &args.only)? };
    let old = read_runs("OLD", &args.old)?;
    let compared = if let Some(settings) = &args.across {
        let sides = split(&old, settings)
            .map_err(|problem| Error::BadInput(format!("--across {settings}: {problem}")))?;
        Comparison::of_settings(&sides, &criteria, registry.protocols())
    } else {
        let new = read_runs("NEW", args.new.as_deref().expect("the parser requires NEW or --across"))?;
        Comparison::of_results(&Sides { old, new }, &criteria, registry.protocols())
    };
    let comparison = match compared {
        Ok(comparison) => comparison,
        Err(refusal) => return refuse(args, &refusal),
    };
    let page = match &args.out {
        Some(_) => save_page(args, &comparison)?,
        None if args.json || args.markdown => String::new(),
        // The comparison also works in a directory that cannot be written.
        None => save_page(args, &comparison).unwrap_or_else(|error| format!("There is no page: {error}\n")),
    };
    if args.json {
        let broken_limits = comparison.broken_limits.as_deref().unwrap_or_default();
        print_json(comparison.conclusion, &comparison.diff, broken_limits, &comparison.settings)?;
    } else if args.markdown {
        output::print(&comparison.markdown())?;
    } else {
        output::print_answer(&(comparison.text() + &page))?;
    }
    Ok(exit_code(comparison.conclusion))
}

/// Writes the page and its files, and returns the line that names it. Only an earlier comparison is replaced.
fn save_page(args: &DiffArgs, comparison: &Comparison) -> Result<String, Error> {
    let home = RunDirectory::claim(args.out.as_deref(), Existing::Overwrite, "diff")?;
    let is_diff = index::read(home.path()).ok().flatten().is_some_and(|index| index.diff_answer.is_some());
    if !is_diff && home.path().read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Error::BadInput(format!("--out {} is not empty: choose another", home.path().display())));
    }
    let records: Vec<_> =
        [&args.old].into_iter().chain(&args.new).flat_map(|path| read_records(path)).collect();
    save_files(&home, comparison.exports(&records))?;
    Ok(format!("Report with charts: {}\n", home.path().join(Index::PAGE).display()))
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
    let limits =
        args.require.iter().map(|text| SustainedLimit::parse(text, true)).collect::<Result<Vec<_>, _>>()?;
    let old = read_load_test(&args.old)?;
    let new = read_load_test(new_path)?;
    let comparison = match LoadComparison::new(&old, &new, min_effect, &limits) {
        Ok(comparison) => comparison,
        Err(refusal) => return refuse(args, &refusal),
    };
    if args.json {
        let settings = SettingDifferences {
            of_experiment: comparison.diff.reasons.clone(),
            ..SettingDifferences::default()
        };
        print_json(comparison.conclusion, &comparison.diff, &comparison.broken_limits, &settings)?;
    } else {
        output::print_answer(&comparison.text())?;
    }
    Ok(exit_code(comparison.conclusion))
}

const fn exit_code(conclusion: Conclusion) -> u8 {
    match conclusion {
        Conclusion::Regression => LIMIT_BROKEN,
        Conclusion::NotComparable => NOT_COMPARABLE,
        Conclusion::NoRegression | Conclusion::NotJudged => DONE,
    }
}

fn print_json(
    conclusion: Conclusion,
    diff: &impl Serialize,
    broken_limits: &[String],
    settings: &SettingDifferences,
) -> Result<(), Error> {
    output::print_json(&json!({
        "verdict": conclusion,
        "diff": diff,
        "broken_limits": broken_limits,
        "reasons": settings.of_experiment,
        "different_settings": settings.of_nodes,
        "different_defaults": settings.of_defaults,
    }))
}

/// Prints why there is no comparison, and returns the exit code.
fn refuse(args: &DiffArgs, refusal: &NotValid) -> Result<u8, Error> {
    if args.json {
        output::print_json(
            &json!({"verdict": "not_valid", "reasons": refusal.0, "broken_limits": [], "different_defaults": []}),
        )?;
    } else {
        output::print(&refusal.to_string())?;
    }
    Ok(NOT_VALID)
}

fn parse_min_effect(text: &str) -> Result<f64, Error> {
    parse_share(text).ok().filter(|share| (0.0..=10.0).contains(share)).ok_or_else(|| {
        let problem = format!("--min-effect {text}: give a share from 0 to 10, such as 0.05 or 5%");
        Error::BadInput(problem)
    })
}

/// Reads one side of the comparison.
fn read_runs(side: &str, path: &Path) -> Result<Vec<ComparedCell>, Error> {
    read_cells(path).map_err(|problem| Error::BadInput(format!("{side} {}: {problem}", path.display())))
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
