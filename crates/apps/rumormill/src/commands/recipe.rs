//! The command `recipe check`: tries the recipe of a program.

use clap::Subcommand;
use rumormill_harness::Error;

use crate::{backends::programs, exit_code::DONE};

#[derive(Debug, Subcommand)]
pub(crate) enum RecipeCommand {
    /// Starts three nodes, and reports which patterns matched lines of their logs
    Check {
        /// Built-in recipe (serf, nomad, alertmanager, redis-cluster, chitchat, libp2p-gossipsub), or your own file
        #[arg(value_name = "NAME|FILE.toml")]
        recipe: String,
    },
}

/// Carries out the command and returns its exit code.
pub(crate) fn run(RecipeCommand::Check { recipe }: &RecipeCommand) -> Result<u8, Error> {
    match programs::enter_sandbox()? {
        Some(code) => Ok(code),
        None => programs::check(recipe).map(|()| DONE),
    }
}
