//! Measures the histograms in which a run records its times.
#![allow(missing_docs, reason = "criterion's macros make the functions")]

use std::hint::black_box;

use criterion::{Criterion, criterion_group, criterion_main};
use rumormill_benches as cases;

const VALUES: u64 = 1_000;

fn histogram(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("histogram");
    let latencies_us = cases::latencies_us(VALUES);
    let mut all = cases::histogram(VALUES);
    group.bench_function("record 1000", |bencher| {
        bencher.iter(|| {
            for &latency_us in black_box(&latencies_us) {
                all.record_value(latency_us);
            }
        });
    });
    let part = cases::histogram(VALUES);
    group.bench_function("merge", |bencher| bencher.iter(|| all.add(black_box(&part))));
}

criterion_group!(benches, histogram);
criterion_main!(benches);
