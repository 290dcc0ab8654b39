//! The simulated machine around each node: its links, its CPU and its faults. `node` drives a transport through
//! the trait in `interface`.

mod blocked;
mod compression;
mod cpu;
mod elided;
mod interface;
mod node;

pub(crate) use self::{
    compression::{CompressionSampler, MAX_EXACT_NODES},
    elided::{ElidedCounters, ElidedPackets},
    interface::{Outbox, SendBuffers, SimTransport},
    node::{Arrival, ElidedCpuWork, SimNode},
};
