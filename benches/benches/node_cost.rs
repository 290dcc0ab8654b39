//! CPU time and heap of one unshared node among 10,000.
//!
//! This is a separate target because `allocation_counter` replaces the global allocator.

use std::{cell::LazyCell, hint::black_box, time::Duration};

use allocation_counter::measure;
use criterion::{Criterion, SamplingMode};
use rumormill_benches::UnsharedNode;
use rumormill_node::SyncStrategy;
use rumormill_protocol::Entry;
use rustix::time::{ClockId, clock_gettime};

/// How long the node runs while its heap is measured.
const HEAP_SECONDS: usize = 5;

fn main() {
    let state = LazyCell::new(UnsharedNode::cluster_state);
    let mut criterion = Criterion::default().sample_size(20).configure_from_args();
    let mut group = criterion.benchmark_group("cost");
    group.sampling_mode(SamplingMode::Flat);

    for strategy in SyncStrategy::COMPARED_BY_DEFAULT {
        let mut node = None;
        group.bench_function(strategy.to_string(), |bencher| {
            let node = node.get_or_insert_with(|| start_and_print_heap(strategy, &state));
            bencher.iter_custom(|seconds| {
                let started = cpu_time();
                for _ in 0..seconds {
                    black_box(node.run_for_a_second());
                }
                cpu_time() - started
            });
        });
    }

    group.finish();
    criterion.final_summary();
}

fn start_and_print_heap(strategy: SyncStrategy, state: &[Entry]) -> UnsharedNode<'_> {
    let mut node = None;
    let setup = measure(|| node = Some(UnsharedNode::new(strategy, state)));
    let mut node = node.expect("`measure` runs its closure");

    let mut sent_bytes = 0;
    let running = measure(|| {
        for _ in 0..HEAP_SECONDS {
            sent_bytes += node.run_for_a_second();
        }
    });
    assert!(sent_bytes > 0, "the node syncs");

    let retained_mb = (setup.bytes_current + running.bytes_current) as f64 / 1e6;
    let peak_mb = (setup.bytes_current as f64 + running.bytes_max as f64) / 1e6;
    let send_rate = sent_bytes / HEAP_SECONDS;
    println!("\ncost/{strategy}: heap {retained_mb:.1} MB, peak {peak_mb:.1} MB, sends {send_rate} B/s");
    node
}

fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
