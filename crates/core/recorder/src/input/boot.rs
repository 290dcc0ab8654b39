//! How a cluster formed.

use rumormill_protocol::Subject;
use rumormill_results::Problem;

/// Cluster startup, before the warm-up.
#[derive(Clone, Debug, Default)]
pub struct BootResult {
    /// Whether the nodes joined through seeds, instead of starting with the member list.
    pub has_joined: bool,
    /// Nodes that knew all members and had their connections at the end.
    pub nodes_up: u64,
    /// Time from the first command until all nodes knew each other, or until the boot timed out.
    pub seconds: f64,
    /// The mean bytes that a node sent.
    pub wire_bytes_per_node: f64,
    /// Set if the initial state of a library or program didn't reach all nodes.
    pub preload_problem: Option<Problem>,
    /// The relative change in traffic between the last two windows, unless the traffic became steady.
    pub unsteady_change: Option<f64>,
}

/// Whether a node has joined the cluster.
/// `alive` is the number of live members that it knows, and `nodes` the size of the cluster.
pub const fn is_member(subject: &Subject, alive: usize, nodes: usize) -> bool {
    if subject.has_partial_view { alive > 1 || nodes == 1 } else { alive == nodes }
}
