//! The command `gate`: measures two versions of a program in turn, until it is clear whether the new one is worse.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use rumormill_gate::{Gate, GateReport, GateVerdict};
use rumormill_harness::Error;
use rumormill_metrics::VersionAnswer;
use serde_json::{Value, json};

use crate::{
    exit_code::{DONE, FAILED, LIMIT_BROKEN, NOT_VALID},
    options::{OutputOptions, ScenarioOptions, limits, metrics, refuse_option, values},
    standard_registry,
    terminal::{interruption, output},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill gate gossip.toml --base origin/main
  rumormill gate gossip.toml --base origin/main --build make --require 'bandwidth <= +10%'
  rumormill gate slow.toml fast.toml --nodes 50
  rumormill gate target/release/mine --base origin/main --build 'cargo build --release' --on sim

A program is a recipe, or an executable that has your protocol and the command line of rumormill. gate measures both
versions in turn until it can tell whether the new one is worse. These metrics count:
  bandwidth    bytes that a node sends
  convergence  time until all nodes have a write
  missing      writes that some node never gets
  detection    time until all nodes know of a crash
  unnoticed    crashes that some node never notices
  recovery     time until the cluster has recovered from a fault
  join-known   time until all nodes know a new node
  false-dead   live nodes that are declared dead
A metric is worse if it grew by more than 5 %, and if this is no chance.

Exit codes: 0 no regression was found, 1 a regression, 2 bad input, or a version does not build or run, 3 not measured.
With --hunt, 3 also means that some faults were not tried, or that only the new version broke an invariant in a few runs.";

#[derive(Debug, Args)]
pub(crate) struct GateArgs {
    /// Recipe or executable of the old version, and of the new one. With --base, only one
    #[arg(value_name = "PROGRAM", required_unless_present = "library", num_args = 1..=2)]
    programs: Vec<PathBuf>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py". It runs in the directories of both versions
    #[arg(long, value_name = "COMMAND", requires = "base", conflicts_with_all = ["programs", "protocol"])]
    library: Option<String>,
    /// Commit of the old version, such as origin/main. The new version is the working tree
    #[arg(long, value_name = "COMMIT")]
    base: Option<String>,
    /// Command that builds a version in the current directory, such as make. The old version is built beside the repository
    #[arg(long, value_name = "COMMAND", requires = "base", default_value = "", hide_default_value = true)]
    build: String,
    /// Only builds both versions, so that the next call starts sooner
    #[arg(long, requires = "base")]
    prepare: bool,
    /// Protocol of the nodes, if the versions are executables [default: the one that the program adds itself]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Scenario file
    #[arg(long, value_name = "FILE.toml", conflicts_with = "preset")]
    scenario: Option<PathBuf>,
    /// Built-in scenario, such as crash or writes
    #[arg(long, value_name = "NAME", default_value = "versions")]
    preset: String,
    #[command(flatten)]
    changes: ScenarioOptions,
    /// Backend of the nodes, if the versions are executables: local or sim
    #[arg(long, alias = "backend", value_name = "BACKEND")]
    on: Option<String>,
    /// Sets the limit of one metric, such as 'bandwidth <= +10%'. The other metrics still count; may be repeated
    #[arg(long, value_name = "LIMIT")]
    require: Vec<String>,
    /// Counts only these metrics, such as bandwidth,detection
    #[arg(long, value_name = "METRIC,...", value_delimiter = ',')]
    only: Vec<String>,
    /// Also tests both versions with many faults of one node, as the command hunt does. Needs --on sim
    #[arg(long, conflicts_with = "duration")]
    hunt: bool,
    /// Stops after this time, even if some metrics are not decided [default: 7m, 50s with --on sim, and 5m with --hunt]
    #[arg(long, alias = "within", value_name = "TIME", value_parser = values::time)]
    budget: Option<Duration>,
    #[command(flatten)]
    output: OutputOptions,
}

/// Measures both versions, prints the comparison, and returns the exit code.
pub(crate) fn run(mut args: GateArgs) -> Result<u8, Error> {
    refuse_option("--seed", args.changes.seed.as_ref(), "gate chooses the seed of each run: leave it out")?;
    let advice = "both versions have their own settings: change single ones with --set";
    refuse_option("--config", args.changes.config.first(), advice)?;
    let OutputOptions { out, json, quiet } = args.output;
    let gate = Gate {
        limits: limits(&args.require, true)?,
        only: metrics("--only", &args.only)?,
        programs: args.programs,
        library: args.library,
        base: args.base,
        build: args.build,
        protocol: args.protocol,
        scenario: args.scenario,
        preset: args.preset,
        nodes: args.changes.nodes.take(),
        on: args.on,
        set: args.changes.settings(),
        hunt: args.hunt,
        within: args.budget,
        out,
        built_in: standard_registry(),
        has_failed: |status| status.code() == Some(FAILED.into()),
        interrupted: interruption::flag(),
    };
    let programs = gate.build()?;
    if args.prepare {
        return Ok(DONE);
    }
    let protocol = gate.choose_protocol(&programs)?;
    if !json {
        output::print(&headline(&gate, protocol.as_deref()))?;
    }
    interruption::watch(quiet)?;
    let report = gate.run(&programs, protocol.as_deref(), &mut |sentence| {
        if !quiet {
            output::print_error(sentence);
        }
    })?;
    if json {
        output::print_json(&to_json(&report))?;
    } else {
        let pages = format!("{} and {}", report.old_page.display(), report.new_page.display());
        output::print(&format!("{}\nAll metrics: {pages}\n", report.text))?;
    }
    Ok(match report.verdict {
        GateVerdict::NoRegression => DONE,
        GateVerdict::Worse => LIMIT_BROKEN,
        GateVerdict::NotMeasured => NOT_VALID,
    })
}

/// The output of --json. `verdict` and `broken_limits` mean the same as in `diff`.
fn to_json(report: &GateReport) -> Value {
    let mut rows = Vec::new();
    for growth in &report.growths {
        rows.push(json!({
            "metric": growth.metric.name,
            "old": growth.values[0].map(|old| old.value),
            "new": growth.values[1].map(|new| new.value),
            "growth": growth.growth,
            "allowed_growth": growth.limit,
            "is_decided": growth.answer != VersionAnswer::Open,
            "is_worse": growth.answer == VersionAnswer::Worse,
        }));
    }
    json!({
        "verdict": match report.verdict {
            GateVerdict::NoRegression => "no_regression",
            GateVerdict::Worse => "regression",
            GateVerdict::NotMeasured => "not_measured",
        },
        "metrics": rows,
        "broken_limits": report.broken,
        "summary": report.text,
        "old_report": report.old_page.to_string_lossy(),
        "new_report": report.new_page.to_string_lossy(),
    })
}

/// The first line of the output: what is measured.
fn headline(gate: &Gate, protocol: Option<&str>) -> String {
    let protocol = protocol.map_or_else(String::new, |name| format!("the protocol {name} of "));
    match (&gate.programs[..], &gate.base) {
        ([old, new], _) => format!("Compares {protocol}{} and {}.\n\n", old.display(), new.display()),
        (programs, base) => {
            let library = gate.library.clone().unwrap_or_default();
            let program = programs.first().map_or(library, |program| program.display().to_string());
            let base = base.as_deref().unwrap_or_default();
            format!("Compares {protocol}{program} in {base} and in the working tree.\n\n")
        }
    }
}
