//! Tests that compare two versions of rumormill.
//!
//! They cannot be part of `suite`, because this program has its own `main`: it also runs itself as the changed version.

mod diff;
mod gate;

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    if let Some(code) = diff::run_as_changed_version().or_else(gate::run_as_changed_version) {
        return code;
    }
    // Skip the tests if the test runner only lists tests or selects others by name.
    let mut arguments: Vec<String> = env::args().skip(1).collect();
    arguments.retain(|argument| !["--nocapture", "-q", "--quiet"].contains(&argument.as_str()));
    if arguments.is_empty() || arguments == ["diff"] {
        diff::run_tests();
    }
    if arguments.is_empty() || arguments == ["gate"] {
        gate::run_tests();
    }
    ExitCode::SUCCESS
}
