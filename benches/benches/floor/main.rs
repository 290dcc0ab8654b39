//! A lower bound on a cluster's CPU cost: sending its encrypted packets with no protocol on top.
//!
//! Each node has a UDP socket, each link has its own keys, and each packet takes one system call to send and
//! one to receive. There are no timers, loss recovery or metrics. Reported times are CPU time summed over all
//! threads.
#![allow(missing_docs, reason = "criterion's macros generate undocumented functions")]

#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod traffic;

use criterion::{Criterion, criterion_group, criterion_main};

#[cfg(target_os = "linux")]
fn floor(criterion: &mut Criterion) {
    use criterion::{SamplingMode, Throughput};

    use crate::network::Network;

    const IDLE_NODES: usize = 10_000;

    rumormill_coordinator::raise_descriptor_limit();
    let mut group = criterion.benchmark_group("floor");
    group.sampling_mode(SamplingMode::Flat).sample_size(10);

    for nodes in [100, 1_000] {
        let mut tree = None;
        // An element is one delivery.
        group.throughput(Throughput::Elements(nodes as u64 - 1));
        group.bench_function(format!("write to {nodes} nodes"), |bencher| {
            let tree = tree.get_or_insert_with(|| Network::tree(nodes));
            bencher.iter_custom(|writes| traffic::spread_writes(tree, writes));
        });
    }

    let mut rings = None;
    // An element is one node-second.
    group.throughput(Throughput::Elements(1));
    group.bench_function(format!("probe among {IDLE_NODES} nodes"), |bencher| {
        let rings = rings.get_or_insert_with(|| Network::rings(IDLE_NODES));
        bencher.iter_custom(|probes| traffic::probe(rings, probes));
    });
}

#[cfg(not(target_os = "linux"))]
fn floor(_: &mut Criterion) {
    println!("The floor benchmark requires Linux.");
}

criterion_group!(benches, floor);
criterion_main!(benches);
