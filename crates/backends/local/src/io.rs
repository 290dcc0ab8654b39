//! The nodes' UDP sockets, and the counters that check their traffic.

mod batch;
mod bound_sockets;
pub(crate) mod kernel;
mod packet_counter;
mod port;
mod socket;

pub(crate) use self::{
    batch::{GsoBatch, NodeSocket, RECEIVE_BATCH_SIZE, ReceiveBuffers, SendOutcome},
    kernel::KernelCounterReader,
    packet_counter::PacketCounter,
    port::{MAX_BUFFERED_PACKETS, NetworkPort, NodeIdsByAddress, ReceiveMode},
    socket::BufferSizes,
};
pub use self::{
    bound_sockets::{BoundSockets, SpareSockets},
    socket::{BUFFER_BYTES, PortRange, addresses},
};
