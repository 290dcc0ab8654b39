//! The sans-I/O networking layer shared by all of rumormill's backends.
//!
//! Start with [`QuicNode`], which combines a protocol and a QUIC endpoint into a state machine that runs on
//! real sockets or in the simulator. The other main types are:
//!
//! - [`Lifecycle`], which lets a node pause, crash and restart
//! - [`ConnectionPool`], the connection pool, which decides when to dial and close connections
//! - [`Uplink`] and [`Egress`], which model latency, loss, rate limits and network faults
//! - [`TrafficCounters`], which account for every byte that a node sends
//!
//! Nodes authenticate each other through the [`tls`] module.

mod model;
mod node;
mod pool;
mod quic;
pub mod tls;
mod traffic_counters;

pub use model::{
    Downlink, Egress, Impairment, LinkCapacity, MAX_PACKETS_IN_FLIGHT, NetworkConfig, PacketOutcome,
    PacketProtocol, Path, Uplink, Zones,
    packet_log::{PacketLog, Transmission},
};
pub use node::{
    action::Action,
    clock_rate::{ClockRate, NodeClock},
    consistency::{StateHashes, StateQuery, StateReader, StateReport, StateSize, WriterStatus, write_hash},
    lifecycle::{
        Generation, Inspection, Lifecycle, NodeGeneration, NodeProgress, NodeSnapshot, address_after_changes,
    },
};
pub use pool::{
    CloseReason, ConnectionPool, PoolAction, PoolCounts,
    directory::{MAX_ADDRESSES, PeerAddresses},
};
pub use quic::{
    frame::{FrameReader, FrameTooLarge, frame},
    node::{Identify, QuicNode, QuicTemplate, Transmit},
    transport::{MAX_PACKET_BYTES, transport},
};
pub use tls::{
    Credentials,
    name::{parse_server_name, server_name},
};
pub use traffic_counters::{SentTotals, TrafficCounters};

/// A packet's explicit congestion notification (ECN) codepoint.
pub use quinn_proto::EcnCodepoint;
