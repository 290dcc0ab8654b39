//! Hosts an agent's nodes in a [`LocalCluster`].

use std::net::SocketAddr;

use rumormill_coordinator::{Cluster, NodeFactory, Registry};
use rumormill_local::{BoundSockets, HostCapacityCheck, LocalCluster, LocalSpec, NodeAssignment};
use rumormill_protocol::{Error, NodeId};
use rumormill_scenario::{Case, Protocols};
use tracing::debug;

use crate::{AgentSetup, LaunchParams, NodeHost};

/// Runs an agent's nodes in this process.
pub struct LocalNodeHost<'a> {
    registry: &'a Registry,
    prepared: Option<Prepared<'a>>,
}

struct Prepared<'a> {
    factory: &'a NodeFactory,
    case: Case,
    /// The number of threads. `None` means automatic.
    shards: Option<usize>,
    first: NodeId,
    sockets: BoundSockets,
}

impl<'a> LocalNodeHost<'a> {
    /// Creates a host for the protocols in `registry`.
    pub const fn new(registry: &'a Registry) -> Self {
        Self { registry, prepared: None }
    }
}

impl NodeHost for LocalNodeHost<'_> {
    fn protocols(&self) -> &Protocols {
        self.registry.protocols()
    }

    fn check(&self, setup: &AgentSetup, case: &Case) -> Result<(), Error> {
        let Some(host) = &setup.host else { return Ok(()) };
        let footprint = self.registry.named(&setup.protocol)?.footprint(case);
        HostCapacityCheck { agents: setup.agents.max(1) as usize, force: host.force }.check(
            case,
            &footprint,
            host.may_overload,
        )
    }

    fn prepare(
        &mut self,
        setup: &AgentSetup,
        case: &Case,
        sockets: BoundSockets,
    ) -> Result<Vec<SocketAddr>, Error> {
        let factory = self.registry.named(&setup.protocol)?;
        let shards = (setup.shards > 0).then_some(setup.shards as usize);
        let addresses = sockets.addresses().to_vec();
        let first = NodeId(setup.first);
        self.prepared = Some(Prepared { factory, case: case.clone(), shards, first, sockets });
        Ok(addresses)
    }

    fn launch(&mut self, launch: LaunchParams) -> Result<Box<dyn Cluster>, Error> {
        let LaunchParams { address_book, authority, first_nodes } = launch;
        let prepared = self
            .prepared
            .take()
            .ok_or_else(|| Error::failed("nodes must be prepared before they are launched"))?;
        let Prepared { factory, case, shards, first, sockets } = prepared;
        let assignment = NodeAssignment { first, sockets, authority, address_book, first_nodes };

        let mut spec = LocalSpec::from_case(&case, factory, assignment.sockets.addresses().len())?;
        spec.shards = shards.unwrap_or(spec.shards);
        debug!(threads = spec.shards, "starting node threads");
        Ok(Box::new(LocalCluster::launch_assigned(spec, assignment)?))
    }
}
