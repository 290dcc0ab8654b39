//! Maps nodes to zones.

use rumormill_protocol::NodeId;
use rumormill_scenario::Case;

/// The zone of each node. Empty if the scenario has no zones.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneMap {
    names: Vec<String>,
    /// The index of the zone in `names`, by node ID.
    by_node: Vec<u8>,
    /// The number of nodes that start with the run. Others join later.
    pub(crate) initial_nodes: usize,
}

impl ZoneMap {
    pub(crate) fn from_case(case: &Case) -> Self {
        Self {
            names: case.zones.iter().map(|zone| zone.name.clone()).collect(),
            by_node: case.zone_of_nodes(),
            initial_nodes: case.cluster.nodes,
        }
    }

    /// The name of a node's zone. `None` without zones.
    pub(crate) fn name(&self, node: NodeId) -> Option<&str> {
        self.zone_index(node).map(|number| self.names[usize::from(number)].as_str())
    }

    /// The position of a node's zone in [`ZoneMap::names`]. `None` without zones.
    pub(crate) fn zone_index(&self, node: NodeId) -> Option<u8> {
        self.by_node.get(node.index()).copied().filter(|&number| usize::from(number) < self.names.len())
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }
}
