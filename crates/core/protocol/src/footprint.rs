//! Estimates of the resources that a node needs. docs/design/method.md lists the constants.

use std::time::Duration;

use crate::ClusterShape;

/// A node with all its QUIC connections needs this many times the memory of one that sends whole messages.
const QUIC_FACTOR: f64 = 8.0;

/// The resources that one idle node needs. Backends add memory for data and faults, and refuse clusters that do not fit.
#[derive(Clone, Debug, PartialEq)]
pub struct Footprint {
    /// Memory of a simulated node, in bytes.
    pub node_bytes: f64,
    /// Memory of a simulated node with `--fidelity quic`, in bytes.
    pub quic_node_bytes: f64,
    /// Additional memory of a simulated node for each member, in bytes.
    pub member_bytes: f64,
    /// Number of connections that a real node keeps in a large cluster.
    pub connections: usize,
    /// The traffic of a real node, without [`state_exchange`](Self::state_exchange). `None` if there is no estimate.
    pub packet_rates: Option<PacketRates>,
    /// `None` if nodes do not send their state periodically.
    pub state_exchange: Option<StateExchange>,
}

/// The traffic of one node that takes CPU time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PacketRates {
    /// Packets that the node sends per second without writes.
    pub idle_packets_per_second: f64,
    /// Packets that the node sends for each write in the cluster, without the further packets of a long value.
    /// 0 if full state or digests carry the writes.
    pub packets_per_write: f64,
    /// The greatest rate of these packets. At higher rates, writes share packets.
    pub write_packets_per_second_max: f64,
    /// Connections that the node dials per second.
    pub handshakes_per_second: f64,
}

/// The periodic exchange of full state or digests.
#[derive(Clone, Debug, PartialEq)]
pub struct StateExchange {
    /// The name of the data, such as `digests`.
    pub name: &'static str,
    /// The time between two exchanges of a node.
    pub interval: Duration,
    /// The key that sets the interval, such as `node.sync_interval`.
    pub interval_key: &'static str,
    /// Bytes that all nodes together send per interval.
    pub bytes_per_interval: f64,
    /// The calculation of these bytes, as the start of an error message.
    pub calculation: String,
}

impl Footprint {
    /// Memory of one end of a QUIC connection, in bytes.
    pub const CONNECTION_BYTES: f64 = 21e3;

    /// Memory of a typical node for each member that it learned from a message, in bytes.
    pub const JOINED_BYTES: f64 = 64.0;

    /// A node with 8 connections and this memory in a simulation: `node_bytes`, and `member_bytes` for each member.
    pub const fn new(node_bytes: f64, member_bytes: f64) -> Self {
        Self {
            node_bytes,
            quic_node_bytes: node_bytes * QUIC_FACTOR,
            member_bytes,
            connections: 8,
            packet_rates: None,
            state_exchange: None,
        }
    }

    /// The memory of rumormill's own node: 22 kB, and 64 bytes for each member if nodes join through seed nodes.
    pub const fn typical(cluster: &ClusterShape) -> Self {
        Self::new(22e3, if cluster.boots_by_joining { Self::JOINED_BYTES } else { 0.0 })
    }
}
