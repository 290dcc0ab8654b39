//! Measures QUIC with real TLS between two nodes, without the kernel.
#![allow(missing_docs, reason = "criterion's macros make the functions")]

use criterion::{Criterion, criterion_group, criterion_main};
use rumormill_benches::{NodePair, PairTemplate};

fn quic(criterion: &mut Criterion) {
    let template = PairTemplate::default();
    let mut group = criterion.benchmark_group("quic");
    group.bench_function("handshake", |bencher| bencher.iter(|| NodePair::connect(&template)));
    let mut pair = NodePair::connect(&template);
    group.bench_function("packet through two nodes", |bencher| bencher.iter(|| pair.write()));
}

criterion_group!(benches, quic);
criterion_main!(benches);
