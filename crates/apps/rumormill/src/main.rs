//! The rumormill binary with the built-in protocols.

use std::process::ExitCode;

use rumormill::standard_registry;
use rumormill_allocator as _;

fn main() -> ExitCode {
    rumormill::run(&standard_registry())
}
