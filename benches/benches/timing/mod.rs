//! Times a suite with criterion.

use std::collections::BTreeMap;

use criterion::{Criterion, Throughput};
use rumormill_benches::{Benchmark, Work};

/// Times the benchmarks selected on the command line, skipping setup for the rest.
pub(crate) fn time(criterion: Criterion, benchmarks: &[Benchmark]) {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for benchmark in benchmarks {
        let (group, case) = benchmark.name.split_once('/').expect("benchmarks are named GROUP/CASE");
        groups.entry(group).or_default().push((case, benchmark));
    }

    let mut criterion = criterion.configure_from_args();
    for (name, cases) in groups {
        let mut group = criterion.benchmark_group(name);
        for (case, benchmark) in cases {
            group.throughput(match &benchmark.work {
                Work::Elements(count) => Throughput::Elements(*count),
                Work::Bytes(size) => Throughput::BytesDecimal(size() as u64),
            });

            let mut operation = None;
            group.bench_function(case, |bencher| {
                bencher.iter(operation.get_or_insert_with(|| benchmark.prepare()));
            });
        }
    }
    criterion.final_summary();
}
