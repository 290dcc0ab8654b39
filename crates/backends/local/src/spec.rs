use std::time::Duration;

use rumormill_harness::{Error, NodeFactory, cores, idle_timeout, network};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{LinkConfig, MakeNode, ProtocolTraits};
use rumormill_scenario::{BackendKind, Clock, Scenario};

/// Up to this number of nodes per core, there are two threads per core.
const FEW_NODES: usize = 500;

/// The fewest nodes of a thread with the stepped clock.
const STEPPED_NODES_MIN: usize = 500;

/// The recommended number of threads in real time.
///
/// A thread serves only its own nodes. With one thread per core, a core is idle when its nodes have nothing
/// to do. With two threads this is rare, and a write reaches a small cluster in two thirds of the time. With
/// many nodes no core is idle, and more threads only add overhead.
pub fn threads(nodes: usize, cores: usize) -> usize {
    if nodes <= FEW_NODES * cores { 2 * cores } else { cores }
}

/// The number of threads with the stepped clock. The barrier after each step only pays off with many nodes.
pub(crate) fn stepped_threads(nodes: usize, cores: usize) -> usize {
    (nodes / STEPPED_NODES_MIN).clamp(1, cores.max(1))
}

/// The cluster that the nodes form in the boot.
#[derive(Clone, Copy, Debug)]
pub struct BootGoal {
    /// The number of its members.
    pub members: usize,
    /// The properties of its protocol.
    pub traits: ProtocolTraits,
}

/// The settings of a cluster.
#[derive(Clone)]
pub struct LocalSpec {
    /// Number of nodes.
    pub nodes: usize,
    /// Seed of the run.
    pub seed: u64,
    /// The clock of the nodes. The stepped one needs a latency above 0 on each path.
    pub clock: Clock,
    /// Number of threads for the nodes.
    pub shards: usize,
    /// Creates a node.
    pub make: MakeNode,
    /// The modelled network between the nodes and the kernel.
    pub network: NetworkConfig,
    /// The connection policy.
    pub links: LinkConfig,
    /// Time without incoming packets after which a connection is closed.
    pub idle_timeout: Duration,
    /// Each node records the time at which it reaches this goal. With `None`, nodes record no boot times.
    pub boot_goal: Option<BootGoal>,
}

impl LocalSpec {
    /// A cluster in real time with the recommended number of threads, the default connection policy and a perfect network.
    pub fn new(nodes: usize, seed: u64, make: MakeNode) -> Self {
        let shards = threads(nodes, cores());
        Self {
            nodes,
            seed,
            clock: Clock::Real,
            shards,
            make,
            network: NetworkConfig::default(),
            links: LinkConfig::default(),
            idle_timeout: Duration::from_secs(30),
            boot_goal: None,
        }
    }

    /// Describes `nodes` real nodes of a scenario. An agent of a fleet runs fewer nodes than the scenario has.
    ///
    /// # Errors
    /// If the protocol refuses the scenario.
    pub fn from_scenario(scenario: &Scenario, factory: &NodeFactory, nodes: usize) -> Result<Self, Error> {
        let links = factory.limits(scenario, BackendKind::Local)?;
        let defaults = Self::new(nodes, scenario.run.seed, factory.nodes(scenario, BackendKind::Local));
        let boot_goal = Some(BootGoal { members: scenario.cluster.nodes, traits: scenario.node.traits });
        let clock = scenario.run.clock;
        Ok(Self {
            clock,
            shards: if clock == Clock::Stepped { stepped_threads(nodes, cores()) } else { defaults.shards },
            network: network(scenario),
            idle_timeout: idle_timeout(&links),
            links,
            boot_goal,
            ..defaults
        })
    }
}
