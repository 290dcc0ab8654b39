//! Configures a protocol's nodes from a scenario.

use std::sync::Arc;

use rumormill_protocol::{AnySpec, Configs, Error, Footprint, MakeNode, NodeSetup, PoolConfig, Transport};
use rumormill_scenario::{Case, Mode, ProtocolSettings, Protocols, unused_keys};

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
        let mut cluster = case.shape();
        cluster.dictionary = dictionary::train(case).unwrap_or_default();

        let groups = case.groups().map(|(members, own)| (members, own.setup(cluster.clone()))).collect();
        self.spec.nodes(&Configs::new(case.node.setup(cluster), groups))
    }

    /// Keys that the user set but that do not affect this protocol.
    pub(crate) fn unused_settings(&self, case: &Case, protocols: &Protocols) -> Vec<String> {
        let cluster = case.shape();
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
    case.shape().describe_size()
}

fn setup(case: &Case) -> NodeSetup {
    case.node.setup(case.shape())
}
