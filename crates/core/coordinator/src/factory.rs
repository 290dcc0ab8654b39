//! Configures a protocol's nodes from a scenario.

use std::sync::Arc;

use rumormill_protocol::{
    AnySpec, ClusterShape, Configs, Error, Footprint, MakeNode, NodeSetup, PoolConfig, Transport,
};
use rumormill_scenario::{Boot, Case, Mode, ProtocolSettings, Protocols, unused_keys};

use crate::workload::dictionary;

/// Creates a protocol's nodes for a scenario. This is a backend's only interface to the protocol.
#[derive(Clone)]
pub struct NodeFactory {
    pub(crate) spec: Arc<dyn AnySpec>,
}

impl NodeFactory {
    /// The command that starts the nodes, if they run in another process.
    pub fn command(&self) -> Option<&str> {
        self.spec.command()
    }

    /// Returns a node's connection limits.
    ///
    /// # Errors
    /// Fails if the protocol rejects the scenario.
    pub fn limits(&self, case: &Case) -> Result<PoolConfig, Error> {
        self.spec.limits(&setup(case))
    }

    /// Estimates a node's resource use.
    pub fn footprint(&self, case: &Case) -> Footprint {
        self.spec.footprint(&setup(case))
    }

    /// Returns a node constructor for one cluster, with any per-group settings applied.
    pub fn nodes(&self, case: &Case) -> MakeNode {
        let mut cluster = shape(case);
        cluster.dictionary = dictionary::train(case).unwrap_or_default();

        let groups = case.groups().map(|(members, own)| (members, own.setup(cluster.clone()))).collect();
        self.spec.nodes(&Configs::new(case.node.setup(cluster), groups))
    }

    /// Keys that the user set but that do not affect this protocol.
    pub(crate) fn unused_settings(&self, case: &Case, protocols: &Protocols) -> Vec<String> {
        let cluster = shape(case);
        let setup = |node: &ProtocolSettings| node.setup(cluster.clone());
        let mut keys =
            unused_keys(case, protocols, |one, other| self.spec.has_same_config(&setup(one), &setup(other)));

        let transport = case.subject().transport;
        if case.mode() == Mode::Packets && transport != Some(Transport::Quic) {
            keys.push("fidelity".to_owned());
        }
        if case.network.duplicate > 0.0 && transport == Some(Transport::Tcp) {
            keys.push("network.duplicate".to_owned());
        }

        keys
    }
}

/// Describes the requested cluster size, for use at the start of an error message.
pub fn describe_size(case: &Case) -> String {
    shape(case).describe_size()
}

fn setup(case: &Case) -> NodeSetup {
    case.node.setup(shape(case))
}

fn shape(case: &Case) -> ClusterShape {
    let cluster = &case.cluster;
    let data = case.stored_data();

    let mut shape = ClusterShape::default();
    shape.nodes = cluster.nodes;
    shape.total_nodes = case.total_nodes();
    shape.zones = if case.zones.is_empty() { Vec::new() } else { case.zone_of_nodes() };
    shape.seed_nodes = case.plan().seeds.clone();
    shape.boots_by_joining = cluster.boot == Boot::Join;
    shape.keys_per_node = data.keys as f64 / case.total_nodes() as f64;
    shape.state_bytes_per_node = data.bytes as f64 / case.total_nodes() as f64;
    shape.writes_per_second = case.peak_writes_per_second();
    shape.has_proposals = case.workload.proposals_per_second > 0.0;
    shape.is_simulated = case.mode().is_simulated();
    shape.allows_bundles = case.allows_bundles();
    shape.backend = case.mode().backend().to_string();
    shape
}
