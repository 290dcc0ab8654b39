//! Runs a cluster of real QUIC nodes in this process.
//!
//! [`Local`] is the backend, and [`Capacity`] checks that a cluster fits on this machine. The core is
//! [`LocalCluster`], whose nodes are driven by either the `real_time` or the `stepped` module, depending on
//! the clock. Connection management and certificates live in `rumormill-net`.

mod backend;
mod batch;
mod bound_sockets;
mod capacity;
mod cluster;
mod estimate;
mod host_capacity;
mod kernel;
mod node;
mod packet_cost;
mod packet_counter;
mod port;
mod query;
mod real_time;
mod shard_state;
mod shards;
mod socket;
mod spec;
mod stepped;
#[cfg(test)]
mod testing;
mod wakeups;

pub use backend::Local;
pub use bound_sockets::{BoundSockets, SpareSockets};
pub use capacity::{Capacity, check_processes, cores_with_headroom};
pub use cluster::{LocalCluster, NodeAssignment};
pub use host_capacity::HostCapacityCheck;
pub use socket::{BUFFER_BYTES, PortRange, addresses};
pub use spec::{BootGoal, LocalSpec, threads};
