//! The benchmarks by subject. Each suite has a program of the same name for `cargo bench --bench NAME`.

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
