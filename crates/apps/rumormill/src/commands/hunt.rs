//! The command `hunt`: finds the smallest fault that breaks a cluster.

use std::{mem::discriminant, time::Duration};

use clap::Args;
use rumormill_harness::{Error, Progress, Registry};
use rumormill_hunt::{Find, Hunt, HuntReport, Invariant, News, kinds};
use rumormill_metrics::RunResult;
use rumormill_protocol::{LIBRARY, Product, text::paragraph};
use rumormill_report::worst;
use rumormill_scenario::{FaultKind, ScenarioBuilder};
use rumormill_sweep::{
    SweepProgress,
    files::{NewDirectory, save},
};
use rumormill_tune::tunes_suspicions;
use serde_json::{Value, json};

use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_VALID},
    monitor::Monitor,
    options::{
        JobsOption, OutputOptions, PrintOption, ScenarioOptions, Source, limits, new_builder,
        refuse_epidemic, refuse_option, set_if_given, values,
    },
    terminal::{interruption, output},
};

/// The name of the smallest find in the directory of --out.
const SMALLEST_NAME: &str = "smallest";

/// Without --budget, a search takes at most this long. Large clusters and libraries need seconds for each run.
const BUDGET: Duration = Duration::from_secs(60);
const LONG_BUDGET: Duration = Duration::from_secs(180);

/// The largest cluster for the short budget.
const SHORT_BUDGET_NODES_MAX: usize = 100;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill hunt --protocol consul --nodes 50 --out hunt
  rumormill hunt --config /etc/consul.d/consul.hcl --nodes 400
  rumormill hunt --protocol gossipsub --nodes 100 --require 'convergence-99-max <= 4s' --faults partition,loss
  rumormill hunt incident.toml --budget 10m

The command simulates hundreds of clusters, and tries short faults of one node first. It leaves out all that the cluster does not need to
break, and repeats the rest with 20 new seeds. If the scenario has faults, the command tests these first, and makes them smaller.
Without --nodes, it finds the smallest cluster that breaks.
Exit codes: 0 nothing found, 1 a fault breaks the cluster, 2 bad input, 3 interrupted.";

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Protocol of the nodes, or a product that uses it [default: rumormill]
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
    /// Searches for this long, also after the first find [default: until all short faults were tried, and at most 1m, or 3m with a library or more than 100 nodes]
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    budget: Option<Duration>,
    /// Tests only these invariants [default: all that apply to the protocol]
    #[arg(long, alias = "promises", value_name = "NAME,...", value_delimiter = ',')]
    invariants: Vec<String>,
    /// Adds an invariant, such as 'convergence-99-max <= 4s'. Its metric counts only writes between nodes that no fault hits; may be repeated
    #[arg(long, value_name = "LIMIT")]
    require: Vec<String>,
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
    refuse_epidemic(&conditions.clone().finish()?, "hunt")?;
    if args.preview.print {
        // Defaults are left out, because the search chooses the keys that the user did not set.
        return output::print(&conditions.to_toml()).map(|()| DONE);
    }
    args.parallel.apply();
    let mut monitor = Monitor::open(args.output.quiet)?;
    let nodes = conditions.nodes();
    let is_slow = nodes > Some(SHORT_BUDGET_NODES_MAX) || registry.libraries().next().is_some();
    let hunt = Hunt {
        registry,
        conditions,
        nodes,
        kinds: fault_kinds(&args.faults)?,
        invariants: invariants(args)?,
        budget: args.budget.unwrap_or(if is_slow { LONG_BUDGET } else { BUDGET }),
        goes_on: args.budget.is_some(),
        interrupted: monitor.interruption(),
    };
    let directory = NewDirectory::claim(args.output.out.as_deref(), "hunt")?;
    let report = hunt.run(&mut |news| match news {
        News::Progress(share, elapsed) => monitor.share(share, None, elapsed),
        News::Found(sentence) => monitor.say(sentence),
    });
    monitor.clear();
    // A search that tested nothing fails, but the interruption is the reason.
    let report = report.map_err(|failure| interruption::check().err().unwrap_or(failure))?;
    if report.finds.is_empty() {
        interruption::check()?;
    }
    if !args.output.json {
        output::print(&report.to_string())?;
    }
    let Some(smallest) = report.finds.first() else {
        if args.output.json {
            output::print_json(&to_json(&report, "nothing_found", &directory))?;
        }
        return Ok(DONE);
    };
    for (index, find) in report.finds.iter().enumerate() {
        directory.staging.write(&file_name(index), find.file.as_bytes())?;
    }
    let kept = keep(smallest, &directory, registry, &mut monitor);
    // The scenarios stay, even if the run of the smallest one fails.
    directory.finish()?;
    let result = kept?;
    if args.output.json {
        let verdict = if result.is_some() { "found" } else { "interrupted" };
        output::print_json(&to_json(&report, verdict, &directory))?;
    } else {
        output::print(&next_steps(args, smallest, result.as_ref(), &directory))?;
    }
    Ok(if result.is_some() { LIMIT_BROKEN } else { NOT_VALID })
}

/// The name of the scenario file of a find. The smallest find has the index 0.
fn file_name(index: usize) -> String {
    if index == 0 { format!("{SMALLEST_NAME}.toml") } else { format!("other-{index}.toml") }
}

/// Tells what happened in the kept run, and names the commands that repeat, explain and fix the find. `result` is `None` after an interruption.
fn next_steps(
    args: &HuntArgs,
    smallest: &Find,
    result: Option<&RunResult>,
    directory: &NewDirectory,
) -> String {
    let path = directory.path().join(SMALLEST_NAME);
    let path = path.display();
    let library = args.library.as_ref().map_or_else(String::new, |library| format!(" --library {library:?}"));
    let repeat = format!("\nRepeat: rumormill run {path}.toml{library}\n");
    let Some(result) = result else {
        return format!("\nInterrupted, so a smaller fault can exist.\n{repeat}");
    };
    let mut text = String::new();
    if let Some(worst) = worst(result) {
        text += &paragraph("", &format!("In the kept run, this happened: {worst}"));
    }
    text += &format!("{repeat}Why:    rumormill explain {path}{library}\n");
    let is_fixed = smallest.scenario.node.product.is_some_and(Product::fixes_detector);
    if tunes_suspicions(&smallest.scenario)
        && !is_fixed
        && matches!(smallest.invariant, Invariant::NoFalseDeaths)
    {
        text += &format!("Fix:    rumormill tune {path}.toml --detect-within 60s\n");
    }
    text
}

/// The output of --json.
fn to_json(report: &HuntReport, verdict: &str, directory: &NewDirectory) -> Value {
    let mut finds = Vec::new();
    for (index, find) in report.finds.iter().enumerate() {
        finds.push(json!({
            "invariant": invariant_name(&find.invariant),
            "description": find.sentence,
            "nodes": find.scenario.cluster.nodes,
            "other_faults": find.others,
            "scenario": directory.path().join(file_name(index)).to_string_lossy(),
        }));
    }
    let rarely_broken = report
        .rarely_broken
        .iter()
        .map(|(invariant, runs)| json!({"invariant": invariant_name(invariant), "runs": runs}));
    json!({
        "verdict": verdict,
        "finds": finds,
        "kept_invariants": report.kept.iter().map(invariant_name).collect::<Value>(),
        "rarely_broken": rarely_broken.collect::<Value>(),
        "tested": {"runs": report.tested.runs, "faults": report.tested.faults, "kinds": report.tested.kinds},
    })
}

/// The value of --invariants or --require that names an invariant.
fn invariant_name(invariant: &Invariant) -> String {
    if let Invariant::Limit(limit) = invariant {
        return limit.to_string();
    }
    let usual =
        Invariant::USUAL.into_iter().find(|(_, usual)| discriminant(usual) == discriminant(invariant));
    usual.map_or_else(|| invariant.to_string(), |(name, _)| name.to_owned())
}

/// Simulates a find again, and keeps its result. Returns `None` after an interruption.
fn keep(
    find: &Find,
    directory: &NewDirectory,
    registry: &Registry,
    monitor: &mut Monitor,
) -> Result<Option<RunResult>, Error> {
    if interruption::is_requested() {
        return Ok(None);
    }
    let experiment = rumormill_sim::simulated(find.scenario.clone(), registry)?;
    let outcome = experiment.measure_variants(registry, monitor);
    monitor.clear();
    if interruption::is_requested() {
        return Ok(None);
    }
    let (result, records) = outcome?;
    let home = directory.staging.within(SMALLEST_NAME)?;
    save::save(&home, &experiment.scenario_toml(), &result, &records)?.files?;
    Ok(Some(result))
}

/// The invariants that the user named, or all, and the limits of the user.
fn invariants(args: &HuntArgs) -> Result<Vec<Invariant>, Error> {
    let mut invariants = if args.invariants.is_empty() { Invariant::defaults() } else { Vec::new() };
    for name in &args.invariants {
        let Some((_, invariant)) = Invariant::USUAL.into_iter().find(|(known, _)| known == name) else {
            let known = Invariant::USUAL.map(|(known, _)| known).join(", ");
            return Err(Error::BadInput(format!("--invariants {name}: use some of {known}")));
        };
        invariants.push(invariant);
    }
    invariants.extend(limits(&args.require, false)?.into_iter().map(Invariant::Limit));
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
    let advice = "hunt chooses the length of each run: limit the whole search with --budget";
    refuse_option("--duration", args.scenario.duration, advice)?;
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
