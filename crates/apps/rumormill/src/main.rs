//! The rumormill binary with the built-in protocols.

use std::process::ExitCode;

use rumormill::standard_registry;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    rumormill::run_command_line(&standard_registry())
}
