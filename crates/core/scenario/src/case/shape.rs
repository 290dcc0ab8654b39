//! What a protocol learns about a case.

use rumormill_protocol::{ClusterShape, Footprint};

use crate::{Boot, Case};

impl Case {
    /// The cluster as its nodes are configured for it.
    pub fn shape(&self) -> ClusterShape {
        let data = self.stored_data();

        let mut shape = ClusterShape::default();
        shape.nodes = self.cluster.nodes;
        shape.total_nodes = self.total_nodes();
        shape.seed = self.run.seed;
        shape.zones = if self.zones.is_empty() { Vec::new() } else { self.zone_of_nodes() };
        shape.seed_nodes = self.plan().seeds.clone();
        shape.boots_by_joining = self.cluster.boot == Boot::Join;
        shape.keys_per_node = data.keys as f64 / self.total_nodes() as f64;
        shape.state_bytes_per_node = data.bytes as f64 / self.total_nodes() as f64;
        shape.writes_per_second = self.peak_writes_per_second();
        shape.has_proposals = self.workload.proposals_per_second > 0.0;
        shape.is_simulated = self.mode().is_simulated();
        shape.allows_bundles = self.allows_bundles();
        shape.backend = self.mode().backend().to_string();
        shape
    }

    /// The resources that the protocol expects a node to use.
    pub(super) fn footprint(&self) -> Footprint {
        (self.node.footprint)(&self.node.setup(self.shape()))
    }
}
