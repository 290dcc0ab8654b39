//! `rumormill check`: tests a recipe (which describes how to run an external program as a node), or an adapter
//! for a third-party gossip library.

mod library;

use clap::{ArgGroup, Args};
use rumormill_coordinator::Registry;
use rumormill_protocol::Error;

use crate::{backends::programs, exit_code::SUCCESS};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill check --program my-recipe.toml       Test a recipe's log patterns with three nodes
  rumormill check --library 'python3 gossip.py'  Test a library adapter with five nodes

To validate a scenario and see whether it fits on this machine, use `run --dry-run`.";

pub(crate) const DETAILS: &str = "\
Exit codes:
  0  All checks passed
  1  The library failed a check
  2  The recipe doesn't work";

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("subject").required(true))]
pub(crate) struct CheckArgs {
    /// Test a program's recipe
    ///
    /// Accepts a recipe file or the name of a built-in recipe. Linux only.
    #[arg(long, value_name = "NAME|FILE.toml", group = "subject")]
    program: Option<String>,
    /// Test the library adapter that this command starts
    #[arg(long, value_name = "COMMAND", group = "subject")]
    pub(crate) library: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Runs the check that the arguments select and returns the exit code.
pub(crate) fn run(args: CheckArgs, registry: &Registry) -> Result<u8, Error> {
    if let Some(command) = args.library {
        return library::check(&command, args.json, registry);
    }

    if let Some(code) = programs::enter_sandbox()? {
        return Ok(code);
    }
    programs::check(&args.program.expect("clap requires a library or a program"), args.json)?;
    Ok(SUCCESS)
}
