//! A deterministic discrete-event simulator for clusters of gossip nodes.
//!
//! [`Sim`] is the backend. In a test, [`simulate()`] is enough:
//!
//! ```
//! use rumormill_harness::{Error, Registry};
//!
//! fn main() -> Result<(), Error> {
//!     let registry = Registry::new([rumormill_node::all()]);
//!     // One of 20 nodes crashes.
//!     let result = rumormill_sim::simulate(&registry, "crash", &["cluster.nodes=20", "fault.nodes=1"])?;
//!     let detection = &result.variants[0].detection;
//!     println!("the last node learned of the crash after {} µs", detection.all_dead_us.max);
//!     Ok(())
//! }
//! ```
//!
//! To learn how the simulator works, read [`cluster()`] first. The trait `Simulated` describes a node together with
//! its transport. There are three kinds:
//!
//! - `MessageNode` transfers whole messages and models the packets of QUIC.
//! - [`QuicNode`](rumormill_net::QuicNode) runs real nodes, here with simulated packets.
//! - `SocketNode` is for protocols that use UDP and TCP.
//!
//! The same seed and settings always give the same run, with any number of shards. There are three reasons.
//! Events are sorted by time, receiver and cause (`wheel`). Each node has its own random numbers. No shard is
//! ahead of another by more than the network latency (`windows`). `fingerprint` computes a hash of the run.

mod backend;
mod blocked;
mod cluster;
mod connection_id;
mod cpu;
mod elided;
mod fingerprint;
mod fragments;
mod memory;
mod message;
mod node;
mod quic;
mod shard;
mod simulate;
mod simulated;
mod sockets;
mod tcp;
mod threads;
mod wheel;
mod windows;

pub use backend::Sim;
pub use cluster::{NODES_MAX, Threads, address, cluster, node_at, quic_cluster};
pub use message::Template;
pub use simulate::{simulate, simulate_each, simulated};
