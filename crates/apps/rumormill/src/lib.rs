//! The command line of rumormill, for a registry of protocols.
//!
//! To measure your own protocol, fill a [`Registry`] and call [`run_command_line`].
//!
//! `commands` has a file for each command, and `options` has the options that they share. The commands create
//! experiments for the crate `rumormill-harness`, and `sweep` measures them and prints the outcome.
//! `backends` lists where nodes can run. All input is checked before anything starts or is written.

use std::{
    panic,
    process::{self, ExitCode},
};

mod backends;
mod clock;
mod commands;
mod default_experiment;
mod exit_code;
mod invocation;
mod junit;
mod monitor;
mod options;
mod plot;
mod replay;
mod results;
mod server;
mod sweep;
mod terminal;
mod variants;
mod warm_up;
mod watch;

use rumormill_protocol::LIBRARY;
use terminal::output;

pub use rumormill_harness::{Error, Registry};
pub use rumormill_protocol as protocol;
pub use rumormill_scenario::{RUMORMILL, Scenario};
pub use rumormill_sim::simulate;

/// The registry of this program: all built-in protocols, and the fix for each name that is none.
pub fn standard_registry() -> Registry {
    let mut registry = Registry::new([rumormill_node::all(), rumormill_models::all()]);
    if cfg!(not(feature = "iroh")) {
        registry.explain("iroh", "use a program that was built with --features iroh".to_owned());
    }
    registry.explain(
        "swim",
        format!(
            "our own node \"{RUMORMILL}\" uses SWIM, and so do \"memberlist\" and \"foca\": \
        choose one of them"
        ),
    );
    registry.explain(LIBRARY, "start your library with --library COMMAND".to_owned());
    for program in backends::programs::built_in() {
        registry.explain(program, format!("use --program {program}"));
    }
    registry
}

/// Runs the command line of this process and returns its exit code.
pub fn run_command_line(registry: &Registry) -> ExitCode {
    if backends::programs::serve_as_init() {
        return ExitCode::SUCCESS;
    }
    report_spawn_failures();
    let line: Vec<_> = std::env::args_os().collect();
    ExitCode::from(commands::dispatch(&line, registry).unwrap_or_else(|error| {
        output::print_error(&error.to_string());
        exit_code::for_error(&error)
    }))
}

/// Ends the process with an error message if the operating system refuses a thread.
/// This needs a panic hook, because the standard library panics in this case, also inside dependencies.
fn report_spawn_failures() {
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if info
            .payload()
            .downcast_ref::<String>()
            .is_some_and(|text| text.starts_with("failed to spawn thread"))
        {
            output::print_error(
                "cannot start a thread. Raise the limit of processes, with ulimit -u or that of the container",
            );
            process::exit(exit_code::FAILED.into());
        }
        previous_hook(info);
    }));
}
