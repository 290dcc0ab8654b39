//! Configures a protocol's nodes from a scenario.

use std::sync::Arc;

use rumormill_protocol::{
    AnySpec, ClusterShape, Configs, Error, Footprint, MakeNode, NodeSetup, PoolConfig, Transport,
};
use rumormill_scenario::{
    BackendKind, Boot, FaultKind, Fidelity, PlannedFault, ProtocolSettings, Protocols, RUMORMILL, Scenario,
    unused_keys,
};

use crate::workload::dictionary;

/// Creates a protocol's nodes for a scenario. This is a backend's only interface to the protocol.
#[derive(Clone)]
pub struct NodeFactory {
    pub(crate) spec: Arc<dyn AnySpec>,
}

impl NodeFactory {
    /// The protocol's name.
    pub fn name(&self) -> &'static str {
        self.spec.name()
    }

    /// The command that starts the nodes, if they run in another process.
    pub fn command(&self) -> Option<&str> {
        self.spec.command()
    }

    /// The transport that the protocol uses.
    pub fn transport(&self) -> Transport {
        self.spec.transport()
    }

    /// The fidelity at which to simulate a scenario. Never [`Fidelity::Auto`].
    pub fn fidelity(&self, scenario: &Scenario) -> Fidelity {
        match scenario.run.fidelity {
            Fidelity::Auto if self.transport() != Transport::Quic => Fidelity::Message,
            _ => scenario.fidelity(),
        }
    }

    /// Checks that the protocol can run a scenario on a backend.
    ///
    /// # Errors
    /// Fails if this combination doesn't support one of the faults, or the protocol rejects the scenario.
    pub fn check(&self, scenario: &Scenario, backend: BackendKind) -> Result<(), Error> {
        let protocol = self.name();
        let transport = self.spec.transport();

        let changes_address = scenario.plan.faults.iter().any(PlannedFault::changes_address);
        let handles_address_changes =
            transport == Transport::Quic || scenario.node.capabilities.handles_address_changes;
        if changes_address && !(backend.has_virtual_time() && handles_address_changes) {
            return Err(Error::input(format!(
                "`fault.address` is \"new\", but {protocol} cannot change addresses on `{backend}`"
            ))
            .hint(format!(
                "simulate {RUMORMILL} or memberlist, as in `run --on sim --protocol memberlist`"
            )));
        }

        let filters = scenario.faults.iter().any(|fault| fault.kind == FaultKind::Filter);
        let has_packets = transport == Transport::UdpAndTcp || self.fidelity(scenario) == Fidelity::Quic;
        if filters && backend.has_virtual_time() && !has_packets {
            return Err(Error::input(format!(
                "`fault.kind` is \"filter\", but {protocol} has no packets to filter at message fidelity"
            ))
            .hint("set `fidelity` to \"quic\""));
        }

        dictionary::check(scenario)?;
        self.limits(scenario, backend).map(drop)
    }

    /// Returns a node's connection limits.
    ///
    /// # Errors
    /// Fails if the protocol rejects the scenario.
    pub fn limits(&self, scenario: &Scenario, backend: BackendKind) -> Result<PoolConfig, Error> {
        self.spec.limits(&setup(scenario, backend))
    }

    /// Estimates a node's resource use.
    pub fn footprint(&self, scenario: &Scenario) -> Footprint {
        self.footprint_at_size(scenario, scenario.total_nodes())
    }

    /// Like [`footprint`](Self::footprint), but for a hypothetical cluster of `total_nodes` nodes.
    pub fn footprint_at_size(&self, scenario: &Scenario, total_nodes: usize) -> Footprint {
        let mut setup = setup(scenario, scenario.run.on);
        setup.cluster.nodes = setup.cluster.nodes.min(total_nodes);
        setup.cluster.total_nodes = total_nodes;
        self.spec.footprint(&setup)
    }

    /// Returns a node constructor for one cluster, with any per-group settings applied.
    pub fn nodes(&self, scenario: &Scenario, backend: BackendKind) -> MakeNode {
        let dictionary = dictionary::train(scenario).unwrap_or_default();
        let setup = |own: &Scenario| {
            own.node.setup(ClusterShape { dictionary: dictionary.clone(), ..shape(own, backend) })
        };
        let groups = scenario.groups().map(|(members, own)| (members, setup(&own))).collect();
        self.spec.nodes(&Configs::new(setup(scenario), groups))
    }

    /// Keys that the user set but that do not affect this protocol.
    pub(crate) fn unused_settings(&self, scenario: &Scenario, protocols: &Protocols) -> Vec<String> {
        let cluster = shape(scenario, scenario.run.on);
        let setup = |node: &ProtocolSettings| node.setup(cluster.clone());
        let mut keys = unused_keys(scenario, protocols, |one, other| {
            self.spec.has_same_config(&setup(one), &setup(other))
        });

        let has_own_sockets = matches!(self.spec.transport(), Transport::UdpAndTcp | Transport::Tcp);
        if scenario.run.fidelity == Fidelity::Quic && has_own_sockets {
            keys.push("fidelity".to_owned());
        }
        if scenario.network.duplicate > 0.0 && matches!(self.spec.transport(), Transport::Tcp) {
            keys.push("network.duplicate".to_owned());
        }

        keys
    }
}

/// Describes the requested cluster size, for use at the start of an error message.
pub fn describe_size(scenario: &Scenario) -> String {
    shape(scenario, scenario.run.on).describe_size()
}

fn setup(scenario: &Scenario, backend: BackendKind) -> NodeSetup {
    scenario.node.setup(shape(scenario, backend))
}

fn shape(scenario: &Scenario, backend: BackendKind) -> ClusterShape {
    let cluster = &scenario.cluster;
    let data = scenario.stored_data();
    ClusterShape {
        nodes: cluster.nodes,
        total_nodes: scenario.total_nodes(),
        zones: if scenario.zones.is_empty() { Vec::new() } else { scenario.zone_of_nodes() },
        seed_nodes: scenario.plan.seeds.clone(),
        boots_by_joining: cluster.boot == Boot::Join,
        keys_per_node: data.keys as f64 / scenario.total_nodes() as f64,
        state_bytes_per_node: data.bytes as f64 / scenario.total_nodes() as f64,
        writes_per_second: scenario.peak_writes_per_second(),
        has_proposals: scenario.workload.proposals_per_second > 0.0,
        has_virtual_time: backend.has_virtual_time(),
        allows_bundles: backend.has_virtual_time() && scenario.allows_bundles(),
        dictionary: Vec::new(),
        backend: backend.to_string(),
    }
}
