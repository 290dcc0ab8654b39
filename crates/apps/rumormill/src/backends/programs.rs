//! Command-line support for the `programs` backend, which runs unmodified programs as nodes.

mod check;

use rumormill_harness::Error;
use rumormill_programs::{ProgramError, Recipe};

pub(crate) use check::check;
pub(crate) use rumormill_programs::{carries_json, declaration, protocol, serve_as_init, variant};

/// Re-executes this process in a sandbox. Returns the child's exit code in the parent, and `None` inside the
/// sandbox.
pub(crate) fn enter_sandbox() -> Result<Option<u8>, Error> {
    rumormill_programs::enter_sandbox().map_err(|error| match error {
        ProgramError::Rejected { .. } | ProgramError::CongestionControl { .. } => Error::input(error),
        ProgramError::System { .. } | ProgramError::Killed(_) => Error::Failed(error.to_string()),
    })
}

/// The programs with a built-in recipe.
pub(crate) fn built_in() -> impl Iterator<Item = &'static str> {
    Recipe::built_in()
}
