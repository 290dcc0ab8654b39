//! Inputs of the benchmarks: typical messages of a busy cluster, a node whose peers are replaced by simple answers, and two nodes with QUIC.

mod latencies;
mod member;
mod messages;
mod pair;

pub use latencies::{histogram, latencies_us};
pub use member::BenchNode;
pub use messages::{delta, digest, encoded, full_state, hour_old_digest, members, ping, updates};
pub use pair::{NodePair, PairTemplate};
