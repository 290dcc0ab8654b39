//! Times a suite with criterion.

use criterion::Criterion;
use rumormill_benches::Benchmark;

/// Times the benchmarks selected on the command line, skipping setup for the rest.
pub(crate) fn time(criterion: Criterion, benchmarks: &[Benchmark]) {
    let mut criterion = criterion.configure_from_args();
    for benchmark in benchmarks {
        let mut operation = None;
        criterion.bench_function(&benchmark.name, |bencher| {
            bencher.iter(operation.get_or_insert_with(|| benchmark.prepare()));
        });
    }
    criterion.final_summary();
}
