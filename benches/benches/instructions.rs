//! The program that `scripts/instructions.py` runs under valgrind.
//!
//! Without arguments, it prints the iterations and the name of each counted benchmark. With these two arguments, it runs one.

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
        eprintln!("This program needs valgrind: run scripts/instructions.py");
        return ExitCode::from(2);
    }
    ExitCode::SUCCESS
}

/// valgrind counts only inside this function, and only its thread. The script finds the function by its name.
#[inline(never)]
fn counted(operation: &mut Operation, iterations: u32) {
    for _ in 0..iterations {
        operation();
    }
}
