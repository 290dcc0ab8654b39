//! Runs a cluster of real QUIC nodes in this process.
//!
//! [`Local`] is the backend, and [`Capacity`] checks that a cluster fits on this machine. The core is
//! [`LocalCluster`], whose nodes are driven by either `shards/real_time` or `shards/stepped`, depending on
//! the clock. Connection management and certificates live in `rumormill-net`.

mod backend;
mod capacity;
mod cluster;
mod io;
mod shards;
mod spec;

pub use backend::Local;
pub use capacity::{Capacity, HostCapacityCheck, check_processes, cores_with_headroom};
pub use cluster::{LocalCluster, NodeAssignment};
pub use io::{BUFFER_BYTES, BoundSockets, PortRange, SpareSockets, addresses};
pub use spec::{BootGoal, LocalSpec, threads};
