//! Benchmarks for rumormill's own code.
//!
//! Each [`Benchmark`] is defined once, in one of the [`suites`]. The targets in `benches/benches` time it
//! with criterion, and `scripts/bench-compare` counts its instructions.

mod bench_node;
mod benchmark;
mod messages;
mod pair;
mod replay;
mod scenario;
pub mod suites;
mod unshared_node;

pub use benchmark::{Benchmark, Operation, Work};
pub use replay::Replay;
pub use scenario::{registry, scenario};
pub use unshared_node::UnsharedNode;
