//! The binary that `scripts/bench-compare` runs under valgrind.
//!
//! Without arguments, it lists each counted benchmark as `ITERATIONS NAME`. Given those two arguments, it
//! runs that benchmark.

use std::{env, process::ExitCode};

use rumormill_benches::{Operation, suites};

fn main() -> ExitCode {
    let benchmarks = suites::all();
    let arguments: Vec<_> = env::args().skip(1).collect();

    if arguments.is_empty() {
        for benchmark in &benchmarks {
            if let Some(iterations) = benchmark.counted_iterations {
                println!("{iterations} {}", benchmark.name);
            }
        }
    } else if let [iterations, name] = arguments.as_slice()
        && let Ok(iterations) = iterations.parse()
        && let Some(benchmark) = benchmarks.iter().find(|benchmark| benchmark.name == *name)
    {
        counted(&mut benchmark.prepare(), iterations);
    } else {
        eprintln!("error: expected `ITERATIONS NAME`\nhint: run this through scripts/bench-compare");
        return ExitCode::from(2);
    }

    ExitCode::SUCCESS
}

/// valgrind counts only this function, on the calling thread. The script looks it up by name.
#[inline(never)]
fn counted(operation: &mut Operation, iterations: u32) {
    for _ in 0..iterations {
        operation();
    }
}
