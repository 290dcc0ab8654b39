//! Benchmarks grouped by subject. Run a suite with `cargo bench --bench NAME`.

pub mod codec;
pub mod node;
pub mod quic;
pub mod recorder;
pub mod runs;

use crate::Benchmark;

/// The benchmarks of all suites.
pub fn all() -> Vec<Benchmark> {
    [codec::all(), node::all(), quic::all(), recorder::all(), runs::all()].into_iter().flatten().collect()
}
