//! Manages the QUIC connections of a gossip node in all backends: dialling, framing, transport settings and
//! accounting. This crate does no I/O.
//!
//! Read [`QuicNode`] first. It combines a protocol and its QUIC endpoint in one state machine. It runs on
//! sockets or in the simulator. [`Lifecycle`] lets it pause, crash and restart. [`Links`] is the connection
//! policy. It decides when to dial, keep and close connections. [`Uplink`] models the network with latency,
//! loss and faults. [`Egress`] holds the packets in flight. [`TrafficCounters`] counts what a node sent, and
//! [`tls`] authenticates the nodes.

mod accounting;
mod action;
mod clock;
mod clock_rate;
mod connection;
mod content;
mod directory;
mod frame;
mod lifecycle;
mod links;
mod name;
mod network;
mod quic_node;
mod table;
pub mod tls;
mod traffic_counters;
mod transport;
mod unsent;
mod waiting;

pub use action::Action;
pub use clock_rate::{ClockRate, NodeClock};
pub use content::{ContentQuery, ContentReader, ContentReport, ContentRole, NodeContent};
pub use directory::{Directory, MAX_ADDRESSES};
pub use frame::{FrameReader, Oversized, frame};
pub use lifecycle::{Generation, Inspection, Lifecycle, NodeGeneration, NodeProgress, NodeSnapshot, moved};
pub use links::{CloseReason, LinkAction, Links};
pub use name::{node_named, server_name};
pub use network::{
    Downlink, Egress, Impairment, LinkCapacity, NetworkConfig, PACKETS_IN_FLIGHT_MAX, PacketOutcome,
    PacketProtocol, Path, Uplink, Zones,
};
pub use quic_node::{Credentials, Identify, QuicNode, QuicTemplate, Transmit};
pub use traffic_counters::TrafficCounters;
pub use transport::{MAX_PACKET_BYTES, transport};

/// Congestion marks of a packet (ECN).
pub use quinn_proto::EcnCodepoint;
