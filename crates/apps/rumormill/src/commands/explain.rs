//! `rumormill explain`: traces an anomaly in a saved result back to its cause.

use std::{
    fs,
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use rumormill_explain::{Subject, chart, explain};
use rumormill_harness::{Error, Registry};
use rumormill_hunt::SavedFinding;
use rumormill_metrics::{Anomaly, Measurement, VariantResult};
use rumormill_protocol::{NodeId, UnreportedData};
use rumormill_scenario::BackendKind;
use rumormill_sweep::{SweepProgress, files::read_text_inside};
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::SUCCESS,
    monitor::Monitor,
    options::{JobsOption, value_file, values},
    plot::save_chart,
    replay, results,
    terminal::{interruption, output},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill explain runs/20260101T120000Z-restart
  rumormill explain runs/20260101T120000Z-restart --node 10
  rumormill explain runs/20260101T120000Z-writes --write 12 --plot why.svg";

pub(crate) const DETAILS: &str = "\
By default, `explain` picks the finding that `hunt` saved, or else the worst anomaly in the result.
It replays the run with the same seed, and then changes one event at a time, such as a lost message,
to see whether the anomaly disappears. An arrow (→) marks each confirmed cause. This takes at most
30 s. Runs with real nodes can't be replayed, so only their membership changes are shown.

Exit codes:
  0  Success
  2  There is nothing to explain, or the run cannot be simulated";

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Result directory, or one of its runs
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Explain what happened to this node
    #[arg(long, value_name = "NUMBER", value_parser = values::node, conflicts_with_all = ["write", "at"])]
    pub(crate) node: Option<u32>,
    /// Explain how this write propagated (numbered from 1)
    #[arg(long, value_name = "NUMBER", value_parser = values::index::<u64>, conflicts_with = "at")]
    pub(crate) write: Option<u64>,
    /// Explain the anomaly nearest to this time, such as 45s
    ///
    /// The time is relative to the start of the measured phase.
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    pub(crate) at: Option<Duration>,
    /// Library command, if the run used --library
    #[arg(long, value_name = "COMMAND")]
    pub(crate) library: Option<String>,
    /// Values file or directory, if the run used --values
    #[arg(long, value_name = "FILE")]
    pub(crate) values: Option<PathBuf>,
    /// Also save a sequence diagram (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<PathBuf>,
    /// Print the explanation as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Don't show progress
    #[arg(short, long, hide_short_help = true)]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) parallel: JobsOption,
}

/// Explains a result, and returns the exit code.
pub(crate) fn run(args: &ExplainArgs, registry: &Registry) -> Result<u8, Error> {
    args.parallel.apply();
    let runs = cluster_runs(results::directory(&args.directory, "explain")?)?;
    let recorded = runs.iter().find_map(|run| Some((run, saved_finding(args, run)?)));
    let Some((SavedRun { directory, variant }, subject)) = recorded.or_else(|| choose(args, &runs)) else {
        let problem =
            "the result has no anomaly to explain\nhint: pick a node with `--node` or a write with `--write`";
        return Err(Error::BadInput(problem.to_owned()));
    };

    if !variant.backend.is_some_and(BackendKind::has_virtual_time) {
        return print_status_changes(directory, variant, &subject, args.json).map(|()| SUCCESS);
    }

    let registry = &registry.with_values(args.values.as_deref().map(value_file::read).transpose()?);
    let scenario = replay::scenario(directory, variant, registry)?;
    let experiment = rumormill_sim::build_experiment(scenario, registry)?;

    let mut monitor = Monitor::open(args.quiet || args.json || !io::stderr().is_terminal())?;
    let (explanation, repeated) = explain(&experiment.variants[0], &subject, registry, &mut monitor)?;
    monitor.clear();
    interruption::check()?;

    if repeated.event_hash != variant.event_hash {
        let culprit =
            if variant.lacks(UnreportedData::Hashes) { "the library" } else { "this version of rumormill" };
        output::print_warning(&format!(
            "{culprit} didn't replay the run exactly, so the explanation may not match the saved result"
        ));
    }

    if let Some(file) = &args.plot {
        save_chart(file, &chart(&explanation))?;
    }
    if args.json {
        return output::print_json(&json!(explanation)).map(|()| SUCCESS);
    }
    output::print(&explanation.to_string()).map(|()| SUCCESS)
}

/// A run that can be explained.
struct SavedRun {
    directory: PathBuf,
    variant: VariantResult,
}

/// Loads a result's runs in summary order. For the output of `hunt`, loads its saved finding.
fn cluster_runs(result_dir: &Path) -> Result<Vec<SavedRun>, Error> {
    let below = fs::read_dir(result_dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let finding = below.filter(|path| !path.is_symlink() && path.join(SavedFinding::NAME).exists()).min();

    let mut runs = Vec::new();
    for run in results::read_runs(finding.as_deref().unwrap_or(result_dir))?.runs {
        let Measurement::Cluster(mut result, _) = run.measurement else {
            return Err(Error::BadInput(
                "cannot explain an epidemic, which has no messages to trace\n\
                 hint: pass the result of a cluster scenario"
                    .to_owned(),
            ));
        };
        runs.push(SavedRun { directory: run.directory, variant: result.variants.remove(0) });
    }
    Ok(runs)
}

/// The anomaly that `hunt` saved with the run, unless the user selected a subject.
fn saved_finding(args: &ExplainArgs, SavedRun { directory, variant }: &SavedRun) -> Option<Subject> {
    if args.node.is_some() || args.write.is_some() || args.at.is_some() {
        return None;
    }
    let text = read_text_inside(directory, SavedFinding::NAME).ok()?;
    let anomaly = serde_json::from_str::<SavedFinding>(&text).ok()?.anomaly?;
    // The result may have been overwritten since.
    variant.anomalies.contains(&anomaly).then_some(Subject::Anomaly(anomaly))
}

/// Picks the run and subject that match the options, defaulting to the worst anomaly.
fn choose<'a>(args: &ExplainArgs, runs: &'a [SavedRun]) -> Option<(&'a SavedRun, Subject)> {
    let anomalies =
        runs.iter().flat_map(|run| run.variant.anomalies.iter().map(move |anomaly| (run, anomaly)));
    let fits = |anomaly: &Anomaly| match (args.node, args.write) {
        (Some(node), _) => {
            anomaly.is_unexpected() && (anomaly.node == node || anomaly.first_observer == node)
        }
        (_, Some(write)) => anomaly.write == Some(write),
        _ => true,
    };
    let distance = |anomaly: &Anomaly| {
        args.at.map_or(0, |at| anomaly.at_us.abs_diff(i64::try_from(at.as_micros()).unwrap_or(i64::MAX)))
    };

    let best = anomalies
        .filter(|(_, anomaly)| fits(anomaly))
        .min_by_key(|(_, anomaly)| (distance(anomaly), anomaly.kind));
    let first = runs.first()?;
    match (best, args.node, args.write) {
        (Some((run, anomaly)), ..) => Some((run, Subject::Anomaly(anomaly.clone()))),
        (None, Some(node), _) => Some((first, Subject::Node(NodeId(node)))),
        (None, None, Some(write)) => Some((first, Subject::Write(write))),
        (None, None, None) => None,
    }
}

/// A row of `events.csv`: a node changed the status of a member.
#[derive(Serialize)]
struct StatusChangeRow<'a> {
    seconds: f64,
    node: u32,
    status: &'a str,
}

impl<'a> StatusChangeRow<'a> {
    /// Parses a row, if it belongs to this variant and is about this member.
    fn parse(row: &'a str, variant: &str, member: u32) -> Option<Self> {
        let mut fields = row.strip_prefix(variant)?.strip_prefix(',')?.split(',');
        let change = Self {
            seconds: fields.next()?.parse().ok()?,
            node: fields.next()?.parse().ok()?,
            status: fields.next()?,
        };
        (fields.next()?.parse() == Ok(member)).then_some(change)
    }
}

/// Prints a node's status changes as seen by its peers, because real nodes leave no message trace.
fn print_status_changes(
    directory: &Path,
    variant: &VariantResult,
    subject: &Subject,
    json: bool,
) -> Result<(), Error> {
    const LINES_MAX: usize = 18;

    let (headline, about) = match subject {
        Subject::Anomaly(anomaly) => (anomaly.to_string(), anomaly.node),
        Subject::Node(node) => (format!("Timeline of {node}"), node.0),
        Subject::Write(_) => {
            let problem = "`--write` requires a simulated run\nhint: rerun the scenario with `run --on sim`";
            return Err(Error::BadInput(problem.to_owned()));
        }
    };

    let events =
        read_text_inside(directory, "events.csv").map_err(|error| Error::BadInput(error.to_string()))?;
    let status_changes: Vec<_> =
        events.lines().skip(1).filter_map(|row| StatusChangeRow::parse(row, &variant.name, about)).collect();
    if json {
        return output::print_json(
            &json!({"headline": headline, "node": about, "status_changes": status_changes}),
        );
    }

    let mut text = format!("{headline}. Membership changes:\n\n");
    for StatusChangeRow { seconds, node, status } in status_changes.iter().take(LINES_MAX) {
        text += &format!("{seconds:>12.6} s  n{node} marks n{about} {status}\n");
    }
    if status_changes.len() > LINES_MAX {
        text +=
            &format!("{:>12}  {} later changes are in events.csv\n", "…", status_changes.len() - LINES_MAX);
    }
    output::print(&text)
}
