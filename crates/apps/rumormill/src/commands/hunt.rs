//! `rumormill hunt`: searches for the smallest fault that breaks a cluster.

use std::{path::Path, time::Duration};

use clap::Args;
use rumormill_coordinator::{Progress, Registry};
use rumormill_hunt::{Finding, Hunt, HuntReport, Invariant, Outcome, SearchEvent, fault_kinds};
use rumormill_library::LIBRARY;
use rumormill_protocol::Error;
use rumormill_report::{Detail, Export, HTML, Layout, html};
use rumormill_results::{Report, Run, metric};
use rumormill_scenario::{BackendKind, FaultKind, ScenarioBuilder, key};
use rumormill_sweep::{Destination, KeyColumns, SweepProgress, files::staging};
use serde_json::{Value, json};

use crate::{
    backends::options::JobsOption,
    exit_code::{CHECK_FAILED, NOT_VALID, SUCCESS},
    monitor::Monitor,
    option_values,
    options::{
        OutputOptions, PrintOption, ScenarioOptions, Source, new_builder, reject_option, set_if_given,
        thresholds,
    },
    terminal::{interruption, output},
};

/// File stem of the most severe finding.
const SMALLEST_NAME: &str = "smallest";

/// File stem of the failing run that an undecided search saves.
const FAILING_NAME: &str = "failing";

/// The default `--budget`.
const BUDGET: Duration = Duration::from_secs(60);
/// The default `--budget` for large clusters and libraries, where each run takes seconds.
const LONG_BUDGET: Duration = Duration::from_secs(180);

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill hunt --protocol memberlist --set node.preset=consul --nodes 50 --out hunt
  rumormill hunt --nodes 100 --threshold 'time-to-99pct-max <= 4s' --faults partition,loss
  rumormill hunt incident.toml --budget 10m";

pub(crate) const DETAILS: &str = "\
`hunt` simulates hundreds of clusters, starting with the scenario's own faults, if any, and then
short single-node faults. When a run violates an invariant, it shrinks the scenario to a minimal
one and confirms it with 20 new seeds. Without --nodes, it also minimizes the cluster size. Findings
are sorted by severity, and include library crashes and hangs.

The search plan depends only on the options and the seed, so a slow machine can leave a search
undecided but can't make it pass.

Exit codes:
  0  Clean: the search completed without violating an invariant
  1  A fault breaks the cluster
  2  Invalid input
  3  Undecided: the budget ran out, a failure has no confirmed cause, or the search was interrupted";

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Protocol to test [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Test your own library, such as 'python3 gossip.py'
    #[arg(long, value_name = "COMMAND", conflicts_with = "protocol")]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Fault kinds to inject [default: all]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    faults: Vec<String>,
    /// Time limit for the search
    ///
    /// Defaults to 1m, or 3m with a library or more than 100 nodes. With an explicit budget, the search
    /// continues after the first finding.
    #[arg(long, value_name = "TIME", value_parser = option_values::time)]
    budget: Option<Duration>,
    /// Invariants to check [default: all that apply]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    invariants: Vec<String>,
    /// Add an invariant, such as 'time-to-99pct-max <= 4s'
    ///
    /// Only writes between nodes that no fault affects are counted. May be repeated.
    #[arg(long, value_name = "THRESHOLD")]
    threshold: Vec<String>,
    #[command(flatten)]
    parallel: JobsOption,
    #[command(flatten)]
    output: OutputOptions,
    #[command(flatten)]
    preview: PrintOption,
}

/// Runs the search, prints and saves its findings, and returns the exit code.
pub(crate) fn run(args: &HuntArgs, registry: &Registry) -> Result<u8, Error> {
    let conditions = conditions(args, registry)?;
    let scenario = conditions.clone().finish()?;
    if args.preview.print {
        // Omit defaults, because the search varies any key that the user didn't set.
        return output::print(&conditions.to_toml()).map(|()| SUCCESS);
    }

    args.parallel.apply();
    let mut monitor = Monitor::open(args.output.quiet)?;
    let nodes = conditions.nodes();
    let is_slow = Hunt::is_slow(&scenario, nodes);
    let limitations = scenario.subject().notes.limitations;
    let hunt = Hunt {
        registry,
        conditions,
        nodes,
        kinds: parse_fault_kinds(&args.faults)?,
        invariants: invariants(args, &scenario.thresholds)?,
        budget: args.budget.unwrap_or(if is_slow { LONG_BUDGET } else { BUDGET }),
        keep_going: args.budget.is_some(),
        interrupted: monitor.interruption(),
    };

    let directory = Destination::claim_empty("hunt", args.output.out.as_deref(), None)?;
    let report = hunt.run(&mut |event| match event {
        SearchEvent::Progress(fraction, elapsed) => monitor.set_progress(fraction, elapsed),
        SearchEvent::Found(description) => monitor.notify(description),
    });
    monitor.clear();

    // An interrupt can make a library fail, so report the interrupt instead.
    let report = report.map_err(|failure| interruption::check().err().unwrap_or(failure))?;
    if report.findings.is_empty() {
        interruption::check()?;
    }

    if !args.output.json {
        output::print(&format!("{report:width$}", width = output::line_width()))?;
        if let Some(description) = limitations {
            output::print(&output::paragraph("", description))?;
        }
    }

    let mut next = String::new();
    if let Some(first) = report.findings.first().or(report.failing_run.as_ref()) {
        let name = if report.findings.is_empty() { FAILING_NAME } else { SMALLEST_NAME };
        let mut files = vec![Export::new(format!("{name}.toml"), first.file.clone())];
        for (index, finding) in report.findings.iter().enumerate().skip(1) {
            files.push(Export::new(file_name(index), finding.file.clone()));
        }

        // Save the scenario files even if the replay fails.
        let replayed = replay(first, registry, &mut monitor);
        if let Ok(Some(run)) = &replayed {
            files.extend(replay_files(run, name));
        }
        directory.save(files)?;
        next = next_steps(args, first, replayed?.as_ref(), &directory.path().join(name));
    }

    let (verdict, code) = match report.outcome() {
        _ if interruption::is_requested() => ("interrupted", NOT_VALID),
        Outcome::Found => ("found", CHECK_FAILED),
        Outcome::Clean => ("clean", SUCCESS),
        Outcome::Undecided => ("undecided", NOT_VALID),
    };
    if args.output.json {
        output::print_json(&to_json(&report, verdict, limitations, &directory))?;
    } else {
        output::print(&next)?;
    }
    Ok(code)
}

/// The scenario file name for a finding. Index 0 is the most severe.
fn file_name(index: usize) -> String {
    if index == 0 { format!("{SMALLEST_NAME}.toml") } else { format!("other-{index}.toml") }
}

/// Summarizes the run saved at `path`, with the command to rerun it. `result` is `None` if the
/// replay was interrupted or the library fails.
fn next_steps(args: &HuntArgs, smallest: &Finding, result: Option<&Run>, path: &Path) -> String {
    let path = path.display();
    let library = args.library.as_deref().map_or_else(String::new, |library| {
        format!(" --library {:?}", rumormill_library::redact_command(library))
    });
    let repeat = format!("\nRerun: rumormill run {path}.toml{library}\n");

    if let Some(failure) = &smallest.failure {
        return output::paragraph("", &format!("In the saved scenario, {failure}.")) + &repeat;
    }
    let Some(result) = result else { return repeat };
    if matches!(smallest.invariant, Invariant::Consistency) {
        // No anomaly describes a wrong value.
        let [diverged, lost_keys] =
            [metric::DIVERGED, metric::LOST_KEYS].map(|metric| result.metrics.count(metric));
        return format!("In the saved run: diverged nodes {diverged}, lost keys {lost_keys}.\n{repeat}");
    }

    let anomaly = smallest.anomaly(result).or(result.details.anomalies.first());
    let text = anomaly
        .map(|anomaly| output::paragraph("", &format!("In the saved run: {anomaly}.")))
        .unwrap_or_default();
    text + &format!("{repeat}Timeline: {path}/{HTML}\n")
}

/// The output of --json.
fn to_json(report: &HuntReport, verdict: &str, limitations: Option<&str>, directory: &Destination) -> Value {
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
    let unfinished = report.unfinished.as_ref();
    let failing_path = directory.path().join(format!("{FAILING_NAME}.toml"));

    json!({
        "verdict": verdict,
        "limitations": limitations,
        "findings": findings,
        "held_invariants": report.held_invariants.iter().map(Invariant::name).collect::<Value>(),
        "rarely_violated": rarely_violated.collect::<Value>(),
        "failing_run": report.failing_run.as_ref().map(|_| failing_path.to_string_lossy().into_owned()),
        "untried": unfinished.map(|unfinished| &unfinished.untried),
        "needed_seconds": unfinished.map(|unfinished| unfinished.estimated_duration.as_secs_f64().ceil()),
        "tested": {"runs": report.tested.runs, "faults": report.tested.faults, "kinds": report.tested.kinds},
    })
}

/// Returns `None` if interrupted, or if the finding is a library failure.
fn replay(finding: &Finding, registry: &Registry, monitor: &mut Monitor) -> Result<Option<Run>, Error> {
    if interruption::is_requested() || finding.failure.is_some() {
        return Ok(None);
    }

    let variant = rumormill_sim::build_variant(finding.scenario.clone(), registry)?;
    let outcome = variant.measure_with_origin(registry, monitor);
    monitor.clear();
    if interruption::is_requested() { Ok(None) } else { outcome.map(Some) }
}

/// The result and report of a replay, in the subdirectory `name`.
fn replay_files(run: &Run, name: &str) -> impl Iterator<Item = Export> {
    let report = Report::from(run.clone());
    let mut files = staging::run_files(run, &KeyColumns::default());
    files.push(Export::new(HTML, html::report(&report, &Layout::new(&report, Detail::Summary))));
    files.into_iter().map(move |file| Export { name: format!("{name}/{}", file.name), ..file })
}

/// The selected invariants (all by default), plus one for each threshold.
fn invariants(args: &HuntArgs, scenario_thresholds: &[String]) -> Result<Vec<Invariant>, Error> {
    if let Some(name) =
        args.invariants.iter().find(|name| Invariant::DEFAULTS.iter().all(|(known, _)| known != name))
    {
        let known = Invariant::DEFAULTS.map(|(known, _)| known).join(", ");
        return Err(Error::input(format!("invalid value `{name}` for `--invariants`"))
            .hint(format!("possible values: {known}")));
    }

    let mut invariants = Invariant::defaults();
    invariants.retain(|invariant| args.invariants.is_empty() || args.invariants.contains(&invariant.name()));

    for threshold in thresholds(&[scenario_thresholds, &args.threshold].concat(), false)? {
        if metric::NODE_COSTS.contains(&threshold.metric()) {
            return Err(Error::input(format!(
                "`hunt` doesn't measure the metric of threshold `{threshold}`"
            ))
            .hint("check it with `run`"));
        }
        if !threshold.selector().0.is_empty() {
            return Err(Error::input(format!(
                "`hunt` doesn't support the selector in threshold `{threshold}`"
            ))
            .hint("remove the part in braces"));
        }
        invariants.push(Invariant::Threshold(threshold));
    }
    Ok(invariants)
}

/// Parses `--faults`, which defaults to all kinds.
fn parse_fault_kinds(names: &[String]) -> Result<Vec<FaultKind>, Error> {
    let all = fault_kinds();
    if names.is_empty() {
        return Ok(all);
    }

    let mut chosen = Vec::new();
    for name in names {
        let Some(kind) = all.iter().find(|kind| kind.name() == name) else {
            let known: Vec<_> = all.iter().map(|kind| kind.name()).collect();
            return Err(Error::input(format!("invalid value `{name}` for `--faults`"))
                .hint(format!("possible values: {}", known.join(", "))));
        };
        chosen.push(*kind);
    }
    Ok(chosen)
}

/// Builds the base scenario into which the search injects faults.
fn conditions(args: &HuntArgs, registry: &Registry) -> Result<ScenarioBuilder, Error> {
    let hint = "`hunt` chooses each run's duration; use `--budget` to limit the whole search";
    reject_option("--duration", args.scenario.duration, hint)?;
    reject_option(
        "--trace",
        args.scenario.trace.as_ref(),
        "`hunt` chooses its own cluster sizes and faults",
    )?;

    let mut builder = new_builder(registry);
    builder.assign(key::NAME, "smallest-fault".to_owned())?;
    args.source.apply(&mut builder)?;
    builder.assign(key::ON, BackendKind::Sim)?;

    if args.library.is_some() {
        builder.assign(key::PROTOCOL, LIBRARY.to_owned())?;
    }
    set_if_given(&mut builder, "--protocol", "protocol", args.protocol.as_deref())?;
    args.scenario.apply(&mut builder)?;

    if let Some(key) = builder.first_axis() {
        return Err(Error::input(format!(
            "`hunt` doesn't support sweeps, but the scenario lists values for `{key}`"
        ))
        .hint(format!("choose one with `--set {key}=VALUE`")));
    }
    Ok(builder)
}
