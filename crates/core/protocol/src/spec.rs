//! The description of a protocol: its name, its configuration, its limits and its use of resources.

use crate::{Footprint, LinkConfig, NodeId, Protocol, Settings};

/// The name of the protocol whose nodes run in another process, in virtual time. Only `--library` adds it.
/// If there are several libraries, this is the prefix of their names.
pub const LIBRARY: &str = "library";

/// Describes a protocol to the benchmark. All commands and backends learn about a protocol through this trait.
///
/// A small protocol needs only [`NAME`](Self::NAME), [`Settings`](Self::Settings) and [`config`](Self::config).
pub trait ProtocolSpec: Protocol<Config: PartialEq> + Send + 'static {
    /// The name in scenarios and results.
    const NAME: &'static str;

    /// The table `[node]` of a scenario.
    type Settings: Settings;

    /// Creates the configuration of a node. A setting that does not change it counts as having no effect.
    fn config(settings: &Self::Settings, cluster: &ClusterShape) -> Self::Config;

    /// Returns the limits for the connections of a node. The default allows 256 connections.
    ///
    /// # Errors
    /// If the protocol cannot run in this cluster.
    fn limits(_settings: &Self::Settings, _cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        Ok(LinkConfig::default())
    }

    /// Estimates the resources of a node. The default is [`Footprint::typical`].
    fn footprint(_settings: &Self::Settings, cluster: &ClusterShape) -> Footprint {
        Footprint::typical(cluster)
    }
}

/// The reason why a protocol cannot run in a cluster, as one sentence for the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unsupported(pub String);

/// The facts of a scenario that a protocol needs besides its own settings.
#[derive(Clone, Debug)]
pub struct ClusterShape {
    /// Number of nodes at the start.
    pub nodes: usize,
    /// Number of nodes, including those that join later.
    pub total_nodes: usize,
    /// The zone of each node. Empty if the scenario has no zones.
    pub zones: Vec<u8>,
    /// The seed nodes, in ascending order.
    pub seed_nodes: Vec<NodeId>,
    /// Whether the first nodes join through the seed nodes. Otherwise they start with all members.
    pub boots_by_joining: bool,
    /// Mean number of keys that a node has written before the start.
    pub keys_per_node: f64,
    /// Mean size of all their values together, in bytes.
    pub state_bytes_per_node: f64,
    /// Random writes per second in the whole cluster.
    pub writes_per_second: f64,
    /// Whether nodes propose values to agree on.
    pub has_proposals: bool,
    /// Whether the nodes are simulated.
    pub has_virtual_time: bool,
    /// Whether one message may stand for several that leave together. This holds if messages are never encoded, and
    /// the network delivers them all at once.
    pub allows_bundles: bool,
    /// The name of the backend for error messages, such as `local`.
    pub backend: String,
}

impl ClusterShape {
    /// The requested number of nodes, as the start of an error message.
    pub fn describe_size(&self) -> String {
        let nodes = self.nodes;
        match self.total_nodes - nodes {
            0 => format!("cluster.nodes is {nodes}"),
            more => format!("cluster.nodes is {nodes} and {more} more join later"),
        }
    }

    /// Checks that the nodes are simulated. Only simulated nodes can use UDP and TCP without QUIC.
    ///
    /// # Errors
    /// If the nodes are real.
    pub fn require_virtual_time(&self, protocol: &str) -> Result<(), Unsupported> {
        if self.has_virtual_time {
            return Ok(());
        }
        Err(Unsupported(format!("{protocol} runs in virtual time (--on sim), not on {}", self.backend)))
    }
}
