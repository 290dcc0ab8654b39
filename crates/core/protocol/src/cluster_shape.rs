//! What a protocol is told about its cluster, and what it estimates from that.

use std::{any::Any, sync::Arc};

use crate::{Error, NodeId};

/// A node's memory use at QUIC fidelity, relative to message fidelity.
const QUIC_FACTOR: f64 = 8.0;

/// What a protocol needs to know about a scenario, apart from its own settings.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ClusterShape {
    /// The initial cluster size.
    pub nodes: usize,
    /// Number of nodes, including those that join later.
    pub total_nodes: usize,
    /// The seed of the run, for choices that all nodes must make alike.
    pub seed: u64,
    /// The zone of each node. Empty if the scenario has no zones.
    pub zones: Vec<u8>,
    /// The seed nodes, in ascending order.
    pub seed_nodes: Vec<NodeId>,
    /// Whether the initial nodes join through the seeds, as opposed to a warm boot.
    pub boots_by_joining: bool,
    /// Mean number of keys per node in the initial state.
    pub keys_per_node: f64,
    /// Mean total size of a node's initial values, in bytes.
    pub state_bytes_per_node: f64,
    /// The cluster-wide rate of random writes.
    pub writes_per_second: f64,
    /// Whether the workload includes consensus proposals.
    pub has_proposals: bool,
    /// Whether the nodes are simulated.
    pub is_simulated: bool,
    /// Whether messages sent together may be bundled into one. This requires that messages are never encoded
    /// and that the network would deliver them all at the same instant.
    pub allows_bundles: bool,
    /// A zstd dictionary trained on the initial state. Empty except when creating nodes that use one.
    pub dictionary: Vec<u8>,
    /// The backend's name, such as `local`, for use in error messages.
    pub backend: String,
}

impl ClusterShape {
    /// Describes the requested cluster size, for use at the start of an error message.
    pub fn describe_size(&self) -> String {
        let nodes = self.nodes;
        match self.total_nodes - nodes {
            0 => format!("`cluster.nodes` is {nodes}"),
            more => format!("`cluster.nodes` is {nodes} and {more} more nodes join later"),
        }
    }

    /// Checks that the nodes are simulated. Only simulated nodes can use UDP and TCP without QUIC.
    ///
    /// # Errors
    /// If the nodes are real.
    pub fn require_virtual_time(&self, protocol: &str) -> Result<(), Error> {
        if self.is_simulated {
            return Ok(());
        }
        Err(Error::input(format!("{protocol} only runs in the simulator, not on `{}`", self.backend))
            .hint("simulate it, as in `run --on sim`"))
    }
}

/// The estimated resource use of an idle node.
///
/// Backends add memory for data and faults, and reject clusters that won't fit on the machine.
/// `docs/design/method.md#resource-estimates` describes the calibration.
#[derive(Clone, Debug, PartialEq)]
pub struct Footprint {
    /// Memory of a simulated node, in bytes.
    pub node_bytes: f64,
    /// Memory of a simulated node with `--fidelity quic`, in bytes.
    pub quic_node_bytes: f64,
    /// Additional memory per known member, in bytes.
    pub member_bytes: f64,
    /// Additional memory at the peak of a partition, mass restart or join storm, for each member whose state a node
    /// has to learn anew, in bytes.
    pub changed_member_bytes: f64,
    /// Additional memory for each write that a node has gained or lost since the warm boot, in bytes.
    pub changed_key_bytes: f64,
    /// Number of connections that a real node keeps in a large cluster.
    pub connections: usize,
    /// A real node's traffic, excluding full states and digests, if an estimate exists.
    pub packet_rates: Option<PacketRates>,
    /// The full states or digests that the whole cluster exchanges.
    pub state_bytes_per_second: f64,
}

impl Footprint {
    /// Memory of one end of a QUIC connection, in bytes.
    pub const CONNECTION_BYTES: f64 = 21e3;

    /// Bytes that a typical node allocates for each member it discovers through gossip.
    pub const DISCOVERED_MEMBER_BYTES: f64 = 64.0;

    /// Memory of a node's suspicion of a member, and of the events that report it, in bytes.
    pub const FAILED_MEMBER_BYTES: f64 = 200.0;

    /// Creates a footprint with 8 connections from a simulated node's base and per-member memory, in bytes.
    pub const fn new(node_bytes: f64, member_bytes: f64) -> Self {
        Self {
            node_bytes,
            quic_node_bytes: node_bytes * QUIC_FACTOR,
            member_bytes,
            changed_member_bytes: Self::FAILED_MEMBER_BYTES,
            changed_key_bytes: 0.0,
            connections: 8,
            packet_rates: None,
            state_bytes_per_second: 0.0,
        }
    }

    /// The footprint of a typical node: 22 kB, plus 64 bytes per member if nodes join through seeds.
    pub const fn typical(cluster: &ClusterShape) -> Self {
        Self::new(22e3, if cluster.boots_by_joining { Self::DISCOVERED_MEMBER_BYTES } else { 0.0 })
    }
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

/// Everything a protocol needs to configure a node.
#[derive(Clone, Debug)]
pub struct NodeSetup {
    /// The protocol's [`Settings`](crate::ProtocolSpec::Settings).
    pub settings: Arc<dyn Any + Send + Sync>,
    /// The `[node]` keys that the scenario sets explicitly, with their unparsed values.
    pub texts: Vec<(String, String)>,
    /// The cluster that the node belongs to.
    pub cluster: ClusterShape,
}
