//! `rumormill check`: checks this machine's capacity, a recipe (which describes how to run an external
//! program as a node), or an adapter for a third-party gossip library.

mod library;
mod machine;

use std::path::PathBuf;

use clap::Args;
use rumormill_harness::{Error, Registry};

use crate::{
    backends::programs,
    exit_code::SUCCESS,
    options::{BackendOptions, PROCESSES_MAX, RunOptions, ScenarioOptions, Source, values},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill check --nodes 10k                    Check that 10,000 real nodes fit
  rumormill check crash.toml --json              Check that a scenario fits
  rumormill check --program serf --nodes 200     Check that 200 Serf agents fit
  rumormill check --program my-recipe.toml       Test a recipe's log patterns with three nodes
  rumormill check --library 'python3 gossip.py'  Test a library adapter with five nodes";

pub(crate) const DETAILS: &str = "\
Exit codes:
  0  All checks passed
  1  The library failed a check
  2  The nodes don't fit, or the recipe doesn't work";

/// The largest value of --nodes with --program.
const PROGRAM_NODES_MAX: usize = 1_000_000;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Scenario to check [default: the idle preset]
    #[arg(value_name = "FILE.toml", conflicts_with = "preset")]
    subject: Option<PathBuf>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    preset: Option<String>,
    /// Protocol to check [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Test a program's recipe, or check that --nodes instances fit
    ///
    /// Accepts a recipe file or the name of a built-in recipe. Linux only.
    #[arg(
        long,
        value_name = "NAME|FILE.toml",
        conflicts_with_all = [
            "subject", "preset", "protocol", "processes", "duration", "rate", "workload", "values",
            "value_size", "state_size", "writers", "topology", "seed", "set"
        ]
    )]
    program: Option<String>,
    /// Test the library adapter that this command starts
    #[arg(
        long,
        value_name = "COMMAND",
        conflicts_with_all = ["subject", "preset", "protocol", "program", "processes", "ScenarioOptions"]
    )]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Split the nodes across this many processes [default: 1]
    #[arg(long, value_name = "P", value_parser = values::count_up_to(PROCESSES_MAX))]
    processes: Option<usize>,
    /// Clock to check for [default: stepped]
    #[arg(long, value_name = "real|stepped", conflicts_with_all = ["program", "library"])]
    clock: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Runs the check that the arguments select and returns the exit code.
pub(crate) fn run(args: CheckArgs, registry: &Registry) -> Result<u8, Error> {
    let CheckArgs { subject, preset, protocol, program, library, scenario, processes, clock, json } = args;
    if let Some(command) = library {
        return library::check(&command, json, registry);
    }

    if let Some(program) = program {
        let nodes = scenario.nodes.as_deref().map(node_count).transpose()?;
        if let Some(code) = programs::enter_sandbox()? {
            return Ok(code);
        }
        match nodes {
            Some(nodes) => programs::estimate_capacity(&program, nodes, json)?,
            None => programs::check(&program, json)?,
        }
        return Ok(SUCCESS);
    }

    let options = RunOptions {
        source: Source { file: subject, preset, built_in: None },
        scenario,
        backend: BackendOptions { processes, clock, ..BackendOptions::default() },
        ..RunOptions::default()
    };
    machine::check(options, protocol.as_slice(), json, registry)
}

fn node_count(text: &str) -> Result<u64, Error> {
    let count = values::count_up_to(PROGRAM_NODES_MAX)(text);
    count
        .map(|count| count as u64)
        .map_err(|error| Error::BadInput(format!("invalid value `{text}` for `--nodes`\nhint: {error}")))
}
