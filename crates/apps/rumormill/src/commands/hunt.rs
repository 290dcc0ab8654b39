//! The command `hunt`: finds the smallest fault that breaks a cluster.

use std::{path::Path, time::Duration};

use clap::Args;
use rumormill_harness::{Error, Progress, Registry};
use rumormill_hunt::{Finding, Hunt, HuntReport, Invariant, Outcome, SavedFinding, SearchEvent, kinds};
use rumormill_metrics::{ContentResult, Measurement, VariantResult};
use rumormill_protocol::{LIBRARY, text::paragraph};
use rumormill_report::{Detail, HTML, Layout, Report, html};
use rumormill_scenario::{FaultKind, ScenarioBuilder};
use rumormill_sweep::{
    SweepProgress,
    files::{NewDirectory, save},
};
use serde_json::{Value, json};

use crate::{
    exit_code::{CHECK_FAILED, DONE, NOT_VALID},
    monitor::Monitor,
    options::{
        JobsOption, OutputOptions, PrintOption, ScenarioOptions, Source, new_builder, reject_epidemic,
        reject_option, set_if_given, thresholds, values,
    },
    terminal::{interruption, output},
};

/// The name of the first find in the directory of --out.
const SMALLEST_NAME: &str = "smallest";

/// The name of the broken run that an undecided search keeps.
const FAILING_NAME: &str = "failing";

/// The default of --budget.
const BUDGET: Duration = Duration::from_secs(60);
/// The default of --budget for large clusters and libraries, which need seconds for each run.
const LONG_BUDGET: Duration = Duration::from_secs(180);

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill hunt --protocol memberlist --set node.preset=consul --nodes 50 --out hunt
  rumormill hunt --nodes 100 --threshold 'convergence-99-max <= 4s' --faults partition,loss
  rumormill hunt incident.toml --budget 10m

The command simulates hundreds of clusters, and tries short faults of one node first. \
It leaves out all that the cluster does not need to
break, and repeats the rest with 20 new seeds. If the scenario has faults, the command tests these first, and makes them smaller.
Without --nodes, it finds the smallest cluster that breaks. The worst find comes first. A library that crashes or hangs is a find.
The plan of faults depends only on the command and its seed. A slow machine can make the answer undecided, but never clean.
Exit codes: 0 clean: the plan is finished, and no run broke an invariant. 1 a fault breaks the cluster. 2 bad input.
3 undecided: the budget ended first, broken runs have no proven cause, or the search was interrupted.";

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Protocol of the nodes [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py"
    #[arg(long, value_name = "COMMAND", conflicts_with = "protocol")]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Kinds of faults to try [default: all]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    faults: Vec<String>,
    /// Searches for at most this long, and follows the whole plan also after a find
    /// [default: 1m, or 3m with a library or more than 100 nodes]
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    budget: Option<Duration>,
    /// Tests only these invariants [default: all that apply to the protocol]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    invariants: Vec<String>,
    /// Adds an invariant, such as 'convergence-99-max <= 4s'.
    /// Its metric counts only writes between nodes that no fault hits; may be repeated
    #[arg(long, value_name = "THRESHOLD")]
    threshold: Vec<String>,
    #[command(flatten)]
    parallel: JobsOption,
    #[command(flatten)]
    output: OutputOptions,
    #[command(flatten)]
    preview: PrintOption,
}

/// Searches, prints the smallest find, and returns the exit code.
pub(crate) fn run(args: &HuntArgs, registry: &Registry) -> Result<u8, Error> {
    let conditions = conditions(args, registry)?;
    let scenario = conditions.clone().finish()?;
    reject_epidemic(&scenario, "hunt")?;
    if args.preview.print {
        // Defaults are left out, because the search chooses the keys that the user did not set.
        return output::print(&conditions.to_toml()).map(|()| DONE);
    }
    args.parallel.apply();
    let mut monitor = Monitor::open(args.output.quiet)?;
    let nodes = conditions.nodes();
    let is_slow = Hunt::is_slow(&scenario, nodes);
    let limitations = scenario.node.traits.limitations;
    let hunt = Hunt {
        registry,
        conditions,
        nodes,
        kinds: fault_kinds(&args.faults)?,
        invariants: invariants(args, &scenario.thresholds)?,
        budget: args.budget.unwrap_or(if is_slow { LONG_BUDGET } else { BUDGET }),
        keep_going: args.budget.is_some(),
        interrupted: monitor.interruption(),
    };
    let directory = NewDirectory::claim(args.output.out.as_deref(), "hunt")?;
    let report = hunt.run(&mut |event| match event {
        SearchEvent::Progress(fraction, elapsed) => monitor.set_progress(fraction, elapsed),
        SearchEvent::Found(description) => monitor.notify(description),
    });
    monitor.clear();
    // A library can fail, but the interruption is the reason.
    let report = report.map_err(|failure| interruption::check().err().unwrap_or(failure))?;
    if report.findings.is_empty() {
        interruption::check()?;
    }
    if !args.output.json {
        output::print(&report.to_string())?;
        if let Some(description) = limitations {
            output::print(&paragraph("", description))?;
        }
    }
    let mut next = String::new();
    if let Some(first) = report.findings.first().or(report.failing_run.as_ref()) {
        let name = if report.findings.is_empty() { FAILING_NAME } else { SMALLEST_NAME };
        directory.staging.write(&format!("{name}.toml"), first.file.as_bytes())?;
        for (index, finding) in report.findings.iter().enumerate().skip(1) {
            directory.staging.write(&file_name(index), finding.file.as_bytes())?;
        }
        let kept = keep(first, name, &directory, registry, &mut monitor);
        // The scenarios stay, even if the run of the first one fails.
        directory.finish()?;
        next = next_steps(args, first, kept?.as_ref(), &directory.path().join(name));
    }
    let (verdict, code) = match report.outcome() {
        _ if interruption::is_requested() => ("interrupted", NOT_VALID),
        Outcome::Found => ("found", CHECK_FAILED),
        Outcome::Clean => ("clean", DONE),
        Outcome::Undecided => ("undecided", NOT_VALID),
    };
    if args.output.json {
        output::print_json(&to_json(&report, verdict, limitations, &directory))?;
    } else {
        output::print(&next)?;
    }
    Ok(code)
}

/// The name of the scenario file of a find. The worst find has the index 0.
fn file_name(index: usize) -> String {
    if index == 0 { format!("{SMALLEST_NAME}.toml") } else { format!("other-{index}.toml") }
}

/// Tells what happened in the run that is kept at `path`, and names the commands that repeat and explain it.
/// `result` is `None` after an interruption, and if the library fails.
fn next_steps(args: &HuntArgs, smallest: &Finding, result: Option<&VariantResult>, path: &Path) -> String {
    let path = path.display();
    let library = args.library.as_ref().map_or_else(String::new, |library| format!(" --library {library:?}"));
    let repeat = format!("\nRepeat: rumormill run {path}.toml{library}\n");
    if let Some(failure) = &smallest.failure {
        return paragraph("", &format!("In the kept scenario, {failure}.")) + &repeat;
    }
    let Some(result) = result else { return repeat };
    if matches!(smallest.invariant, Invariant::Content) {
        // `explain` follows events, and no event shows a wrong value.
        let ContentResult { diverged, lost_keys, .. } = result.content;
        let [diverged, lost_keys] = [diverged, lost_keys].map(Option::unwrap_or_default);
        return format!("In the saved run: diverged nodes {diverged}, lost keys {lost_keys}.\n{repeat}");
    }

    let anomaly = smallest
        .to_saved(result)
        .anomaly
        .or_else(|| result.anomalies.iter().find(|anomaly| anomaly.is_bad()).cloned());
    let text =
        anomaly.map(|anomaly| paragraph("", &format!("In the saved run: {anomaly}."))).unwrap_or_default();
    text + &format!("{repeat}Why:    rumormill explain {path}{library}\n")
}

/// The output of --json.
fn to_json(report: &HuntReport, verdict: &str, limitations: Option<&str>, directory: &NewDirectory) -> Value {
    let mut findings = Vec::new();
    for (index, finding) in report.findings.iter().enumerate() {
        findings.push(json!({
            "invariant": finding.invariant.name(),
            "description": finding.description,
            "nodes": finding.scenario.cluster.nodes,
            "other_faults": finding.others,
            "scenario": directory.path().join(file_name(index)).to_string_lossy(),
        }));
    }
    let rarely_violated = report
        .rarely_violated
        .iter()
        .map(|(invariant, runs)| json!({"invariant": invariant.name(), "runs": runs}));
    let failing_path = directory.path().join(format!("{FAILING_NAME}.toml"));
    json!({
        "verdict": verdict,
        "limitations": limitations,
        "findings": findings,
        "held_invariants": report.held.iter().map(Invariant::name).collect::<Value>(),
        "rarely_violated": rarely_violated.collect::<Value>(),
        "failing_run": report.failing_run.as_ref().map(|_| failing_path.to_string_lossy().into_owned()),
        "untried": report.unfinished.as_ref().map(|unfinished| &unfinished.untried),
        "needed_seconds": report.unfinished.as_ref().map(|unfinished| unfinished.needs.as_secs_f64().ceil()),
        "tested": {"runs": report.tested.runs, "faults": report.tested.faults, "kinds": report.tested.kinds},
    })
}

/// Simulates a find again, and keeps its result under this name. Returns `None` after an interruption, and if the library fails.
fn keep(
    finding: &Finding,
    name: &str,
    directory: &NewDirectory,
    registry: &Registry,
    monitor: &mut Monitor,
) -> Result<Option<VariantResult>, Error> {
    if interruption::is_requested() || finding.failure.is_some() {
        return Ok(None);
    }
    let experiment = rumormill_sim::simulated(finding.scenario.clone(), registry)?;
    let outcome = experiment.measure(0, registry, monitor);
    monitor.clear();
    if interruption::is_requested() {
        return Ok(None);
    }
    let (result, record) = outcome?;
    let variant = result.variants[0].clone();
    let run = Measurement::Cluster(Box::new(result), record);

    let home = directory.staging.within(name)?;
    save::run_files(&home, &run)?;
    home.write(SavedFinding::NAME, finding.to_saved(&variant).json().as_bytes())?;
    let report = Report::from(run);
    home.write(HTML, html::report(&report, &Layout::new(&report, Detail::Summary)).as_bytes())?;
    Ok(Some(variant))
}

/// The invariants that the user named, or all, and the thresholds.
fn invariants(args: &HuntArgs, of_scenario: &[String]) -> Result<Vec<Invariant>, Error> {
    if let Some(name) =
        args.invariants.iter().find(|name| Invariant::DEFAULTS.iter().all(|(known, _)| known != name))
    {
        let known = Invariant::DEFAULTS.map(|(known, _)| known).join(", ");
        return Err(Error::BadInput(format!("--invariants {name}: use some of {known}")));
    }
    let mut invariants = Invariant::defaults();
    invariants.retain(|invariant| args.invariants.is_empty() || args.invariants.contains(&invariant.name()));
    for threshold in thresholds(&[of_scenario, &args.threshold].concat(), false)? {
        if !threshold.selector().0.is_empty() {
            return Err(Error::BadInput(format!(
                "the threshold \"{threshold}\" has a selector, but hunt has no rows to select: leave it out"
            )));
        }
        invariants.push(Invariant::Threshold(threshold));
    }
    Ok(invariants)
}

/// The kinds of faults that the user named, or all.
fn fault_kinds(names: &[String]) -> Result<Vec<FaultKind>, Error> {
    let all = kinds();
    if names.is_empty() {
        return Ok(all);
    }
    let mut chosen = Vec::new();
    for name in names {
        let Some(kind) = all.iter().find(|kind| kind.name() == name) else {
            let known: Vec<_> = all.iter().map(|kind| kind.name()).collect();
            return Err(Error::BadInput(format!("--faults {name}: use some of {}", known.join(", "))));
        };
        chosen.push(*kind);
    }
    Ok(chosen)
}

/// The conditions of the cluster.
fn conditions(args: &HuntArgs, registry: &Registry) -> Result<ScenarioBuilder, Error> {
    let hint = "hunt chooses the length of each run: limit the whole search with --budget";
    reject_option("--duration", args.scenario.duration, hint)?;
    let mut builder = new_builder(registry);
    builder.set("name=smallest-fault")?;
    args.source.apply(&mut builder)?;
    builder.set("on=sim")?;
    if args.library.is_some() {
        builder.set(&format!("protocol={LIBRARY}"))?;
    }
    set_if_given(&mut builder, "--protocol", "protocol", args.protocol.as_deref())?;
    args.scenario.apply(&mut builder)?;
    Ok(builder)
}
