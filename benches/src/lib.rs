//! Inputs of the benchmarks: typical messages of a busy cluster, and a node whose peers are replaced by
//! simple answers.

mod member;
mod messages;

pub use member::BenchNode;
pub use messages::{delta, digest, encoded, full_state, members, ping, updates};
