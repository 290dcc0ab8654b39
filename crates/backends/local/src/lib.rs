//! Runs a cluster of real QUIC nodes in this process.
//!
//! Read [`LocalCluster`] first. This crate has the sockets, clocks and threads. `rumormill-net` manages the
//! connections of a node, and creates the certificates.

mod bound_sockets;
mod cluster;
mod kernel;
mod node;
mod port;
mod shard;
mod shard_state;
mod socket;
mod spec;

pub use bound_sockets::BoundSockets;
pub use cluster::{LocalCluster, Share};
pub use socket::{BUFFER_BYTES, addresses};
pub use spec::{LocalSpec, threads};
