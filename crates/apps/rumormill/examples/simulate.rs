//! Simulates a preset through the Rust API, and prints its event hash.
//!
//! ```sh
//! cargo run --release --example simulate -- crash cluster.nodes=200
//! ```

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let [preset, settings @ ..] = &arguments[..] else {
        eprintln!("usage: simulate PRESET [KEY=VALUE...]");
        return ExitCode::from(2);
    };

    match rumormill::simulate(&rumormill::standard_registry(), preset, settings) {
        Ok(run) => {
            println!("{}", run.event_hash.unwrap_or_default());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}
