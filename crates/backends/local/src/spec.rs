//! Configuration and default thread counts for a local cluster.

use std::time::Duration;

use rumormill_coordinator::{NodeFactory, cores, network};
use rumormill_net::NetworkConfig;
use rumormill_protocol::{Error, MakeNode, PoolConfig, Subject};
use rumormill_scenario::{Case, Clock};

/// Up to this number of nodes per core, there are two threads per core.
const FEW_NODES: usize = 500;

/// Minimum nodes per thread with the stepped clock.
const MIN_STEPPED_NODES: usize = 500;

/// Returns the recommended thread count for real time.
///
/// There is no work stealing, so with one thread per core, a core idles whenever its nodes do. Two threads
/// per core cut a small cluster's convergence latency by a third. Large clusters keep every core busy anyway,
/// so extra threads would only add overhead.
pub fn threads(nodes: usize, cores: usize) -> usize {
    if nodes <= FEW_NODES * cores { 2 * cores } else { cores }
}

/// The number of threads with the stepped clock. The barrier after each step only pays off with many nodes.
pub(crate) fn stepped_threads(nodes: usize, cores: usize) -> usize {
    (nodes / MIN_STEPPED_NODES).clamp(1, cores.max(1))
}

/// The membership that a node must know to count as booted.
#[derive(Clone, Debug)]
pub struct BootGoal {
    /// The initial cluster size.
    pub members: usize,
    /// Determines how many members a node needs to know.
    pub subject: Subject,
}

/// Configuration for a [`LocalCluster`](crate::LocalCluster).
#[derive(Clone)]
pub struct LocalSpec {
    /// Number of nodes.
    pub nodes: usize,
    /// Seed of the run.
    pub seed: u64,
    /// The clock to run on. The stepped clock requires nonzero latency on every path.
    pub clock: Clock,
    /// Number of threads for the nodes.
    pub shards: usize,
    /// Creates a node.
    pub make: MakeNode,
    /// The modeled network between the nodes and the kernel.
    pub network: NetworkConfig,
    /// The connection policy.
    pub links: PoolConfig,
    /// Time without incoming packets after which a connection is closed.
    pub idle_timeout: Duration,
    /// Each node records the time at which it reaches this goal. With `None`, nodes record no boot times.
    pub boot_goal: Option<BootGoal>,
}

impl LocalSpec {
    /// A cluster in real time with the recommended number of threads, the default connection policy and a
    /// perfect network.
    pub fn new(nodes: usize, seed: u64, make: MakeNode) -> Self {
        let shards = threads(nodes, cores());
        Self {
            nodes,
            seed,
            clock: Clock::Real,
            shards,
            make,
            network: NetworkConfig::default(),
            links: PoolConfig::default(),
            idle_timeout: Duration::from_secs(30),
            boot_goal: None,
        }
    }

    /// Configures `nodes` of a scenario's nodes. A fleet agent runs only some of them.
    ///
    /// # Errors
    /// Fails if the protocol rejects the scenario.
    pub fn from_case(case: &Case, factory: &NodeFactory, nodes: usize) -> Result<Self, Error> {
        let links = factory.limits(case)?;
        let defaults = Self::new(nodes, case.run.seed, factory.nodes(case));
        let boot_goal = Some(BootGoal { members: case.cluster.nodes, subject: case.subject().clone() });
        let clock = case.mode().clock().unwrap_or(Clock::Stepped);

        Ok(Self {
            clock,
            shards: if clock == Clock::Stepped { stepped_threads(nodes, cores()) } else { defaults.shards },
            network: network(case),
            idle_timeout: links.quic_idle_timeout(),
            links,
            boot_goal,
            ..defaults
        })
    }
}
