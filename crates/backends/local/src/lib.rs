//! Runs a cluster of real QUIC nodes in this process.
//!
//! [`Local`] is the backend, and [`Capacity`] checks whether a cluster fits on this machine.
//!
//! Read [`LocalCluster`] first. The modules `real_time` and `stepped` drive the same nodes with the two clocks.
//! `rumormill-net` manages the connections of a node, and creates the certificates.

mod backend;
mod batch;
mod bound_sockets;
mod capacity;
mod cluster;
mod full_state;
mod kernel;
mod needs;
mod node;
mod packet_cost;
mod port;
mod real_time;
mod shard_state;
mod shards;
mod share_check;
mod socket;
mod spec;
mod stepped;
mod survey;
#[cfg(test)]
mod testing;
mod wakeups;
mod write_cost;

pub use backend::Local;
pub use bound_sockets::{BoundSockets, SpareSockets};
pub use capacity::{Capacity, Grade, ResourceCheck, check_processes};
pub use cluster::{LocalCluster, Share};
pub use needs::Needs;
pub use packet_cost::PacketCost;
pub use share_check::ShareCheck;
pub use socket::{BUFFER_BYTES, PortRange, addresses};
pub use spec::{BootGoal, LocalSpec, threads};
