//! A benchmark and load-test harness for gossip protocols.
//!
//! [`simulate`] runs a cluster in virtual time, so a test can assert on its [`metric`]s:
//!
//! ```
//! use rumormill::metric;
//!
//! // Crash one of 50 memberlist nodes.
//! let settings = ["protocol=memberlist", "cluster.nodes=50", "fault.nodes=1"];
//! let run = rumormill::simulate(&rumormill::standard_registry(), "crash", &settings)?;
//!
//! let seconds = run.metrics.number(metric::DETECTION).expect("the crash is detected");
//! assert!(seconds < 15.0);
//! # Ok::<(), rumormill::Error>(())
//! ```
//!
//! To benchmark your own protocol, implement the traits in [`protocol`], add it to a [`Registry`] and call
//! [`run_command_line`].
//!
//! Only this crate, `rumormill-protocol` and `rumormill-standalone` have a public API. The other `rumormill-*` crates
//! are internal and can change in any release.
//!
//! # Internals
//!
//! Each subcommand has a module in `commands`, with shared flags in `options`. A command validates its input,
//! expands it into `cases` on the `backends`, and hands them to `sweep`, which runs
//! them and prints the summary.

use std::{
    panic,
    process::{self, ExitCode},
};

mod backends;
mod cases;
mod commands;
mod dry_run;
mod exit_code;
mod export_path;
mod invocation;
mod junit;
#[cfg(test)]
mod limits;
mod monitor;
pub(crate) mod option_values;
mod options;
mod plot;
mod results;
mod server;
mod sweep;
mod terminal;
mod watch;

use rumormill_library::LIBRARY;
use terminal::output;

pub use rumormill_coordinator::Registry;
pub use rumormill_protocol::{self as protocol, Error};
pub use rumormill_results::{Run, Statistic, metric};
pub use rumormill_scenario::{Case, RUMORMILL};
pub use rumormill_sim::simulate;

/// Returns a registry of the built-in protocols, with hints for names that are often mistaken for one.
pub fn standard_registry() -> Registry {
    let mut registry = Registry::new([rumormill_node::all(), rumormill_alternatives::all()]);

    if cfg!(not(feature = "iroh")) {
        registry.add_unavailable_hint("iroh", "rebuild rumormill with `--features iroh`".to_owned());
    }
    registry.add_unavailable_hint(
        "swim",
        format!("choose one of the SWIM implementations: `{RUMORMILL}`, `memberlist` or `foca`"),
    );
    registry.add_unavailable_hint(LIBRARY, "start your library with `--library COMMAND`".to_owned());
    for name in rumormill_node::SyncStrategy::all().map(rumormill_node::SyncStrategy::name) {
        registry.add_unavailable_hint(name, format!("`{name}` is a sync strategy, so use `--sync {name}`"));
    }
    for program in backends::programs::built_in() {
        registry.add_unavailable_hint(program, format!("use `run --program {program}`, without `--on`"));
    }
    registry
}

/// Parses the process's arguments, runs the command and prints any error to stderr.
pub fn run_command_line(registry: &Registry) -> ExitCode {
    if backends::programs::serve_as_init() {
        return ExitCode::SUCCESS;
    }

    report_spawn_failures();
    let line: Vec<_> = std::env::args_os().collect();
    ExitCode::from(commands::dispatch(&line, registry).unwrap_or_else(|error| {
        output::print_error(&error);
        exit_code::for_error(&error)
    }))
}

/// Exits with a regular error if the OS refuses to spawn a thread. This takes a panic hook because
/// `thread::spawn` panics, including in dependencies.
fn report_spawn_failures() {
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if info
            .payload()
            .downcast_ref::<String>()
            .is_some_and(|text| text.starts_with("failed to spawn thread"))
        {
            output::print_error(&Error::no_thread("the operating system refused"));
            process::exit(exit_code::FAILED.into());
        }
        previous_hook(info);
    }));
}
