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

mod accounting;
mod action;
mod clock;
mod clock_rate;
mod connection;
mod consistency;
mod directory;
mod frame;
mod lifecycle;
mod links;
mod name;
mod network;
mod packet_log;
mod quic_node;
mod table;
pub mod tls;
mod traffic_counters;
mod transport;
mod unsent;
mod waiting;

pub use action::Action;
pub use clock_rate::{ClockRate, NodeClock};
pub use consistency::{
    StateHashes, StateQuery, StateReader, StateReport, StateSize, WriterStatus, write_hash,
};
pub use directory::{MAX_ADDRESSES, PeerAddresses};
pub use frame::{FrameReader, FrameTooLarge, frame};
pub use lifecycle::{
    Generation, Inspection, Lifecycle, NodeGeneration, NodeProgress, NodeSnapshot, address_after_changes,
};
pub use links::{CloseReason, ConnectionPool, PoolAction};
pub use name::{parse_server_name, server_name};
pub use network::{
    Downlink, Egress, Impairment, LinkCapacity, MAX_PACKETS_IN_FLIGHT, NetworkConfig, PacketOutcome,
    PacketProtocol, Path, Uplink, Zones,
};
pub use packet_log::{PacketLog, Transmission};
pub use quic_node::{Credentials, Identify, QuicNode, QuicTemplate, Transmit};
pub use traffic_counters::{SentTotals, TrafficCounters};
pub use transport::{MAX_PACKET_BYTES, transport};

/// A packet's explicit congestion notification (ECN) codepoint.
pub use quinn_proto::EcnCodepoint;
