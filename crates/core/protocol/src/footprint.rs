//! Per-node resource estimates, for both simulated nodes and *real* ones, which use OS sockets. See
//! `docs/design/method.md#resource-estimates` for how they were calibrated.

use crate::ClusterShape;

/// A node's memory use at QUIC fidelity, relative to message fidelity.
const QUIC_FACTOR: f64 = 8.0;

/// The estimated resource use of an idle node.
///
/// Backends add memory for data and faults, and reject clusters that won't fit on the machine.
#[derive(Clone, Debug, PartialEq)]
pub struct Footprint {
    /// Memory of a simulated node, in bytes.
    pub node_bytes: f64,
    /// Memory of a simulated node with `--fidelity quic`, in bytes.
    pub quic_node_bytes: f64,
    /// Additional memory per known member of a simulated node, in bytes.
    pub member_bytes: f64,
    /// Additional memory for each write that a node has gained or lost since the warm boot, in bytes.
    pub changed_key_bytes: f64,
    /// Number of connections that a real node keeps in a large cluster.
    pub connections: usize,
    /// A real node's traffic, excluding full states and digests, if an estimate exists.
    pub packet_rates: Option<PacketRates>,
    /// The full states or digests that the whole cluster exchanges.
    pub state_bytes_per_second: f64,
}

/// Per-node packet and handshake rates, used to estimate CPU load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PacketRates {
    /// Packets sent per second when there are no writes.
    pub idle_packets_per_second: f64,
    /// Packets sent per write anywhere in the cluster, assuming the value fits in one packet. Zero if writes
    /// spread through full-state or digest exchanges.
    pub packets_per_write: f64,
    /// The packet rate at which write traffic levels off, because writes are batched beyond it.
    pub write_packets_per_second_max: f64,
    /// Connections that the node dials per second.
    pub handshakes_per_second: f64,
}

impl Footprint {
    /// Memory of one end of a QUIC connection, in bytes.
    pub const CONNECTION_BYTES: f64 = 21e3;

    /// Bytes that a typical node allocates for each member it discovers through gossip.
    pub const DISCOVERED_MEMBER_BYTES: f64 = 64.0;

    /// Creates a footprint with 8 connections from a simulated node's base and per-member memory, in bytes.
    pub const fn new(node_bytes: f64, member_bytes: f64) -> Self {
        Self {
            node_bytes,
            quic_node_bytes: node_bytes * QUIC_FACTOR,
            member_bytes,
            changed_key_bytes: 0.0,
            connections: 8,
            packet_rates: None,
            state_bytes_per_second: 0.0,
        }
    }

    /// The footprint of rumormill's own node: 22 kB, plus 64 bytes per member if nodes join through seeds.
    pub const fn typical(cluster: &ClusterShape) -> Self {
        Self::new(22e3, if cluster.boots_by_joining { Self::DISCOVERED_MEMBER_BYTES } else { 0.0 })
    }
}
