//! The command line of the backend `programs`.

mod capacity;
mod check;

use rumormill_harness::Error;
use rumormill_programs::{ProgramError, Recipe};
use rumormill_scenario::BackendKind;

use crate::options::RunOptions;

pub(crate) use capacity::examine;
pub(crate) use check::check;
pub(crate) use rumormill_programs::{protocol, serve_as_init, variant};

/// Moves this process into a sandbox. In the outer process, returns the exit code of the sandboxed one.
pub(crate) fn enter_sandbox() -> Result<Option<u8>, Error> {
    rumormill_programs::enter().map_err(|error| match error {
        ProgramError::Rejected { .. } | ProgramError::CongestionControl { .. } => {
            Error::BadInput(error.to_string())
        }
        ProgramError::System { .. } | ProgramError::Killed(_) => Error::Failed(error.to_string()),
    })
}

/// The programs with a built-in recipe.
pub(crate) fn built_in() -> impl Iterator<Item = &'static str> {
    Recipe::built_in()
}

/// Sets the options of a run with programs as nodes.
pub(crate) fn set_options(options: &mut RunOptions) {
    options.backend.on = Some(BackendKind::Programs.to_string());
    // A program joins through one seed node, unless the user sets others.
    options.scenario.set_defaults(&["cluster.boot=join", "cluster.seeds=1"]);
}
