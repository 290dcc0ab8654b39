//! The command `explain`: tells why something went wrong in a result.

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
use rumormill_protocol::{NodeId, Unreported};
use rumormill_scenario::BackendKind;
use rumormill_sweep::{SweepProgress, files::read_text_inside};
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::DONE,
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
  rumormill explain runs/20260101T120000Z-writes --write 12 --plot why.svg

The command explains the find of hunt, or else the worst thing in the result.
It simulates the run again, because the same seed gives the same run.
Then it changes one thing after the other, such as a lost message, and looks whether the trouble is still there. An arrow
(→) marks what proved to be a cause. This takes at most 30 s. For real nodes the command shows what they believed.
Exit codes: 0 done, 2 there is nothing to explain, or the run cannot be simulated.";

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Directory of a run, or of several, such as that of a matrix. The first run in which something went wrong then counts
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Explains what happened to this node
    #[arg(long, value_name = "NUMBER", value_parser = values::node, conflicts_with_all = ["write", "at"])]
    pub(crate) node: Option<u32>,
    /// Explains the way of this write, counted from 1
    #[arg(long, value_name = "NUMBER", value_parser = values::index::<u64>, conflicts_with = "at")]
    pub(crate) write: Option<u64>,
    /// Explains what went wrong at this time of the measured phase, such as 45s
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    pub(crate) at: Option<Duration>,
    /// Command that starts the library again, if the nodes of this run were a library
    #[arg(long, value_name = "COMMAND")]
    pub(crate) library: Option<String>,
    /// The file or directory of the values again, if this run had one
    #[arg(long, value_name = "FILE")]
    pub(crate) values: Option<PathBuf>,
    /// Also draws the story as a message diagram in this file (.svg, .pdf or .png)
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<PathBuf>,
    /// Prints only the result, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Shows no progress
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
        let problem = "nothing went wrong in this run: choose a node with --node, or a write with --write";
        return Err(Error::BadInput(problem.to_owned()));
    };
    if !variant.backend.is_some_and(BackendKind::has_virtual_time) {
        return print_status_changes(directory, variant, &subject, args.json).map(|()| DONE);
    }
    let registry = &registry.with_values(args.values.as_deref().map(value_file::read).transpose()?);
    let scenario = replay::scenario(directory, variant, registry)?;
    let experiment = rumormill_sim::simulated(scenario, registry)?;
    let mut monitor = Monitor::open(args.quiet || args.json || !io::stderr().is_terminal())?;
    let (explanation, repeated) = explain(&experiment.variants[0], &subject, registry, &mut monitor)?;
    monitor.clear();
    interruption::check()?;
    if repeated.event_hash != variant.event_hash {
        let culprit =
            if variant.lacks(Unreported::Hashes) { "the library" } else { "this version of rumormill" };
        output::print_error(&format!("{culprit} runs differently this time, so the story can differ too"));
    }
    if let Some(file) = &args.plot {
        save_chart(file, &chart(&explanation))?;
    }
    if args.json {
        return output::print_json(&json!(explanation)).map(|()| DONE);
    }
    output::print(&explanation.to_string()).map(|()| DONE)
}

/// A run that can be explained.
struct SavedRun {
    directory: PathBuf,
    variant: VariantResult,
}

/// The runs of a result, in the order of its summary. The result may also be the one that `hunt` saved below `home`.
fn cluster_runs(home: &Path) -> Result<Vec<SavedRun>, Error> {
    let below = fs::read_dir(home).into_iter().flatten().flatten().map(|entry| entry.path());
    let find = below.filter(|path| !path.is_symlink() && path.join(SavedFinding::NAME).exists()).min();

    let mut runs = Vec::new();
    for run in results::read_runs(find.as_deref().unwrap_or(home))?.runs {
        let Measurement::Cluster(mut result, _) = run.measurement else {
            return Err(Error::BadInput(
                "an epidemic has no messages to trace: give the result of a cluster".to_owned(),
            ));
        };
        runs.push(SavedRun { directory: run.directory, variant: result.variants.remove(0) });
    }
    Ok(runs)
}

/// The anomaly that `hunt` has recorded beside the result, unless the user chooses something.
fn saved_finding(args: &ExplainArgs, SavedRun { directory, variant }: &SavedRun) -> Option<Subject> {
    if args.node.is_some() || args.write.is_some() || args.at.is_some() {
        return None;
    }
    let text = read_text_inside(directory, SavedFinding::NAME).ok()?;
    let anomaly = serde_json::from_str::<SavedFinding>(&text).ok()?.anomaly?;
    // Another run can have replaced the result.
    variant.anomalies.contains(&anomaly).then_some(Subject::Anomaly(anomaly))
}

/// The run and the part of it that the user wants to understand. Without a choice, this is the worst anomaly.
fn choose<'a>(args: &ExplainArgs, runs: &'a [SavedRun]) -> Option<(&'a SavedRun, Subject)> {
    let anomalies =
        runs.iter().flat_map(|run| run.variant.anomalies.iter().map(move |anomaly| (run, anomaly)));
    let fits = |anomaly: &Anomaly| match (args.node, args.write) {
        (Some(node), _) => anomaly.is_bad() && (anomaly.node == node || anomaly.first == node),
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
        let belief = Self {
            seconds: fields.next()?.parse().ok()?,
            node: fields.next()?.parse().ok()?,
            status: fields.next()?,
        };
        (fields.next()?.parse() == Ok(member)).then_some(belief)
    }
}

/// Prints what real nodes believed about a node. Nobody knows their messages.
fn print_status_changes(
    directory: &Path,
    variant: &VariantResult,
    subject: &Subject,
    json: bool,
) -> Result<(), Error> {
    const LINES_MAX: usize = 18;
    let (headline, about) = match subject {
        Subject::Anomaly(anomaly) => (anomaly.to_string(), anomaly.node),
        Subject::Node(node) => (format!("The life of {node}"), node.0),
        Subject::Write(_) => {
            let problem = "only a simulation knows the way of a write: measure it with --on sim";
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
    let mut text = format!("{headline}. The nodes believed:\n\n");
    for StatusChangeRow { seconds, node, status } in status_changes.iter().take(LINES_MAX) {
        text += &format!("{seconds:>12.6} s  n{node} considers n{about} {status}\n");
    }
    if status_changes.len() > LINES_MAX {
        text +=
            &format!("{:>12}  {} later changes are in events.csv\n", "…", status_changes.len() - LINES_MAX);
    }
    output::print(&text)
}
