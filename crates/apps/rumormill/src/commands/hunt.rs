//! The command `hunt`: finds the smallest fault that breaks a cluster.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use rumormill_harness::{Error, Progress, Registry};
use rumormill_hunt::{Find, Hunt, Invariant, News, kinds};
use rumormill_metrics::RunResult;
use rumormill_protocol::{LIBRARY, Product, text::paragraph};
use rumormill_report::worst;
use rumormill_scenario::{FaultKind, ScenarioBuilder};
use rumormill_sweep::{
    SweepProgress,
    files::{NewDirectory, save},
};
use rumormill_tune::tunes_suspicions;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_VALID},
    monitor::Monitor,
    options::{Source, apply_config, apply_file, limits, refuse_epidemic, set},
    terminal::{interruption, output},
};

/// The name of the smallest find in the directory of --out.
const SMALLEST: &str = "smallest";

/// Without --budget, a search takes at most this long. Large clusters and libraries need seconds for each run.
const BUDGET: Duration = Duration::from_secs(60);
const BUDGET_OF_SLOW: Duration = Duration::from_secs(180);

/// The largest cluster for the short budget.
const LARGE: usize = 100;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill hunt --protocol consul --nodes 50 --out hunt
  rumormill hunt --config /etc/consul.d/consul.hcl --nodes 400
  rumormill hunt --protocol gossipsub --nodes 100 --require 'convergence-99-max <= 4s' --faults partition,loss
  rumormill hunt incident.toml --budget 10m

The command simulates hundreds of clusters, and tries short faults of one node first. It leaves out all that the cluster does not need to
break, and repeats the rest with 20 new seeds. If the scenario has faults, the command tests these first, and makes them smaller.
Exit codes: 0 nothing found, 1 a fault breaks the cluster, 2 bad input, 3 interrupted.";

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Protocol, or product that uses it [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py"
    #[arg(long, value_name = "COMMAND", conflicts_with = "protocol")]
    pub(crate) library: Option<String>,
    /// Number of nodes [default: the smallest cluster that breaks]
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Gossip settings of a product: its configuration file, its command line, or its environment variables
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Kinds of faults to try [default: partition, pause, restart, block, leave, loss, slow, join_storm and crash]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    faults: Vec<String>,
    /// Searches for this long, also after the first find [default: until all short faults were tried, and at most 1m, or 3m with a library or more than 100 nodes]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    budget: Option<Duration>,
    /// Tests only these invariants: messages, crashes, agreement, shards, writes, values or false-deaths [default: all that the protocol makes]
    #[arg(long, alias = "promises", value_name = "NAME,...", value_delimiter = ',')]
    invariants: Vec<String>,
    /// Adds an invariant, such as 'convergence-99-max <= 4s'. Its metric counts only writes between nodes that no fault hits; may be repeated
    #[arg(long, value_name = "LIMIT")]
    require: Vec<String>,
    /// Sets any key of the scenario, such as node.suspicion_mult=6; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Seed of the random numbers
    #[arg(long, value_name = "S")]
    seed: Option<String>,
    /// Directory for the smallest scenario and its result [default: runs/TIME-hunt]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Shows no progress
    #[arg(long)]
    quiet: bool,
}

pub(crate) fn run(args: &HuntArgs, registry: &Registry) -> Result<u8, Error> {
    let mut monitor = Monitor::open(args.quiet)?;
    let (conditions, nodes) = builder(args, registry)?;
    refuse_epidemic(&conditions.clone().finish()?, "hunt")?;
    let is_slow = nodes > Some(LARGE) || registry.libraries().next().is_some();
    let hunt = Hunt {
        registry,
        conditions,
        nodes,
        kinds: chosen(&args.faults)?,
        invariants: invariants(args)?,
        budget: args.budget.unwrap_or(if is_slow { BUDGET_OF_SLOW } else { BUDGET }),
        goes_on: args.budget.is_some(),
        interrupted: monitor.interruption(),
    };
    let answer = NewDirectory::claim(args.out.as_deref(), "hunt")?;
    let report = hunt.run(&mut |news| match news {
        News::Progress(share, elapsed) => monitor.share(share, None, elapsed),
        News::Found(sentence) => monitor.say(sentence),
    });
    monitor.clear();
    // A search that tested nothing fails, but the interruption is the reason.
    let report = report.map_err(|failure| interruption::check().err().unwrap_or(failure))?;
    let Some((smallest, others)) = report.finds.split_first() else {
        interruption::check()?;
        return output::print(&report.to_string()).map(|()| DONE);
    };
    output::print(&report.to_string())?;
    answer.builder.write(&format!("{SMALLEST}.toml"), smallest.file.as_bytes())?;
    for (number, find) in others.iter().enumerate() {
        answer.builder.write(&format!("other-{}.toml", number + 1), find.file.as_bytes())?;
    }
    let path = answer.path().join(SMALLEST);
    let path = path.display();
    let library = args.library.as_ref().map_or_else(String::new, |library| format!(" --library {library:?}"));
    let mut commands = format!("\nRepeat: rumormill run {path}.toml{library}\n");
    let kept = keep(smallest, &answer, registry, &mut monitor);
    // The scenarios stay, even if the run of the smallest one fails.
    answer.finish()?;
    let Some(result) = kept? else {
        output::print(&format!("\nInterrupted, so a smaller fault can exist.\n{commands}"))?;
        return Ok(NOT_VALID);
    };
    if let Some(worst) = worst(&result) {
        output::print(&paragraph("", &format!("In the kept run, this happened: {worst}")))?;
    }
    commands += &format!("Why:    rumormill explain {path}{library}\n");
    let is_fixed = smallest.scenario.node.product.is_some_and(Product::fixes_detector);
    if tunes_suspicions(&smallest.scenario)
        && !is_fixed
        && matches!(smallest.invariant, Invariant::NoFalseDeaths)
    {
        commands += &format!("Fix:    rumormill tune {path}.toml --detect-within 60s\n");
    }
    output::print(&commands)?;
    Ok(LIMIT_BROKEN)
}

/// Simulates a find again, and keeps its result. Returns `None` after an interruption.
fn keep(
    find: &Find,
    answer: &NewDirectory,
    registry: &Registry,
    monitor: &mut Monitor,
) -> Result<Option<RunResult>, Error> {
    if interruption::is_asked() {
        return Ok(None);
    }
    let experiment = rumormill_sim::simulated(find.scenario.clone(), registry)?;
    let ran = experiment.run(registry, monitor);
    monitor.clear();
    if interruption::is_asked() {
        return Ok(None);
    }
    let (result, records) = ran?;
    let home = answer.builder.within(SMALLEST)?;
    save::save(&home, &experiment.scenario_toml(), &result, &records)?.files?;
    Ok(Some(result))
}

/// The invariants that the user named, or all, and the limits of the user.
fn invariants(args: &HuntArgs) -> Result<Vec<Invariant>, Error> {
    let mut invariants = if args.invariants.is_empty() { Invariant::usual() } else { Vec::new() };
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
fn chosen(names: &[String]) -> Result<Vec<FaultKind>, Error> {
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

/// The conditions of the cluster, and the number of nodes that the user chose.
fn builder(args: &HuntArgs, registry: &Registry) -> Result<(ScenarioBuilder, Option<usize>), Error> {
    let mut builder = registry.builder();
    builder.set("name=smallest-fault")?;
    if let Some(path) = &args.source.file {
        apply_file(&mut builder, path)?;
    }
    if let Some(name) = &args.source.preset {
        builder.lay_preset(name)?;
    }
    builder.set("on=sim")?;
    if args.library.is_some() {
        builder.set(&format!("protocol={LIBRARY}"))?;
    }
    if let Some(protocol) = &args.protocol {
        set(&mut builder, &format!("--protocol {protocol}"), &format!("protocol={protocol}"))?;
    }
    if let Some(nodes) = args.nodes {
        set(&mut builder, &format!("--nodes {nodes}"), &format!("cluster.nodes={nodes}"))?;
    }
    if let Some(seed) = &args.seed {
        set(&mut builder, &format!("--seed {seed}"), &format!("seed={seed}"))?;
    }
    if let Some(path) = &args.config {
        apply_config(&mut builder, path)?;
    }
    for setting in &args.set {
        set(&mut builder, &format!("--set {setting}"), setting)?;
    }
    let nodes = builder.nodes();
    Ok((builder, nodes))
}
