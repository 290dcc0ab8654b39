//! The world `sim`: nodes in virtual time.

use std::{fmt, net::SocketAddr, sync::Arc, thread, time::Duration};

use rumormill_harness::{Cluster, ClusterError, Resources};
#[cfg(not(target_family = "wasm"))]
use rumormill_net::tls::real::{self, Authority};
use rumormill_net::{
    Access, Credentials, Identify, LinkConfig, MakeNode, NetworkConfig, Path, QuicTemplate, Zones, tls::null,
    transport,
};
use rumormill_protocol::{IpVersion, NodeId, Transport};
use rumormill_scenario::{Crypto, Fidelity, NetworkSettings, RunSettings, Scenario, WorldKind};
use rumormill_sim::{Template, Threads, cluster, quic_cluster};
use web_time::Instant;

use crate::{Failure, Launched, MEMORY_SHARE, Observer, Registry, Variant, World};

/// The minimum number of simulated nodes per thread. Threads synchronise at the end of every time window,
/// which costs more than a second thread gains in smaller clusters.
const NODES_OF_A_SHARD: usize = 500;
const LATENCY_OF_SHARDS: Duration = Duration::from_micros(500);

/// A connection without packets for this long is closed, unless its protocol keeps it for longer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The world `sim`: nodes in virtual time.
#[derive(Clone, Copy, Debug)]
pub struct Sim {
    /// The unit of simulation: messages or packets.
    pub fidelity: Fidelity,
    /// The encryption of simulated packets.
    pub crypto: Crypto,
    /// The largest number of threads. `None` means automatic.
    pub shards: Option<usize>,
    /// Whether to run even if the estimate says that this machine has too little memory.
    pub force: bool,
}

impl fmt::Display for Sim {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "--on {} --fidelity {}", self.name(), self.fidelity.name())
    }
}

impl World for Sim {
    fn name(&self) -> WorldKind {
        WorldKind::Sim
    }

    fn fidelity(&self) -> Option<Fidelity> {
        Some(self.fidelity)
    }

    fn on_one_thread(&self) -> Option<Arc<dyn World>> {
        match self.shards {
            None | Some(1) => Some(Arc::new(Self { shards: Some(1), ..*self })),
            Some(_) => None,
        }
    }

    fn memory_needed(&self, variant: &Variant, _: &Registry) -> f64 {
        self.memory_bytes(&variant.scenario, variant.protocol)
    }

    fn threads_alone(&self, scenario: &Scenario) -> usize {
        threads(scenario.plan.nodes)
    }

    fn check(&self, scenario: &Scenario, protocol: &str) -> Result<(), Failure> {
        // An epidemic has limits of its own.
        if self.force || scenario.epidemic.is_some() {
            return Ok(());
        }
        let Some(available) = Resources::here().memory_available_bytes else { return Ok(()) };
        let problem = self.check_memory(scenario, protocol, available as f64 * MEMORY_SHARE);
        problem.map_err(|why| {
            Failure::BadInput(format!("{why}; lower cluster.nodes, free memory, or try it with --force"))
        })
    }

    fn launch(
        &self,
        variant: &Variant,
        registry: &Registry,
        _: &mut dyn Observer,
    ) -> Result<Launched, Failure> {
        let cluster = registry.simulate(variant.protocol, &variant.scenario, self)?;
        Ok(Launched { cluster, finish: None })
    }
}

impl Sim {
    /// The world that a scenario asks for.
    pub const fn of(run: &RunSettings) -> Self {
        Self { fidelity: run.fidelity, crypto: run.crypto, shards: None, force: false }
    }

    /// Creates a cluster of these nodes.
    pub(crate) fn cluster(
        &self,
        scenario: &Scenario,
        links: LinkConfig,
        make: MakeNode,
    ) -> Result<Box<dyn Cluster>, ClusterError> {
        let (nodes, seed, mut network) = (scenario.nodes_ever(), scenario.run.seed, network(scenario));
        let transport = make.transport();
        if transport == Transport::Tcp {
            // The kernel drops duplicates.
            network.duplicate = 0.0;
        }
        let threads = Threads::AtMost(self.shards.unwrap_or_else(|| shards(nodes, &network)));
        let book = book(nodes, network.ip);
        let has_quic = matches!(transport, Transport::Quic | Transport::Streams);
        if has_quic && self.fidelity == Fidelity::Quic {
            let template = host_template(seed, self.crypto, links, make, book)?;
            return Ok(quic_cluster(nodes, threads, &network, template));
        }
        let idle_timeout = idle_timeout(&links);
        Ok(cluster(nodes, threads, Template::new(seed, make, book, links, idle_timeout, network)))
    }
}

/// The number of threads for a simulation. Threads synchronise once per network latency. With a short latency, waiting
/// takes longer than the work.
fn shards(nodes: usize, network: &NetworkConfig) -> usize {
    if network.latency_min() < LATENCY_OF_SHARDS { 1 } else { threads(nodes) }
}

/// The number of threads that make a simulation of this many nodes fastest, if it has all cores.
pub fn threads(nodes: usize) -> usize {
    (nodes / NODES_OF_A_SHARD).clamp(1, cores())
}

/// The time after which a connection without packets is closed.
pub fn idle_timeout(links: &LinkConfig) -> Duration {
    IDLE_TIMEOUT.max(links.linger)
}

fn host_template(
    seed: u64,
    crypto: Crypto,
    links: LinkConfig,
    make: MakeNode,
    book: Arc<[SocketAddr]>,
) -> Result<QuicTemplate, ClusterError> {
    let (endpoint, identify, credentials): (_, Identify, MakeCredentials) = match crypto {
        Crypto::Null => (null::endpoint_config(), null::identify, Box::new(null::credentials)),
        // TLS would make the download of the web page a tenth larger.
        #[cfg(target_family = "wasm")]
        Crypto::Real => {
            return Err(ClusterError::system("make certificates in a web page", "set crypto = \"null\""));
        }
        #[cfg(not(target_family = "wasm"))]
        Crypto::Real => {
            let authority = Authority::seeded(seed).map_err(no_certificates)?;
            let endpoint = authority.endpoint_config();
            // Certificates either all work or all fail, so one attempt is enough.
            authority.credentials(NodeId(0)).map_err(no_certificates)?;
            let make = Box::new(move |node| authority.credentials(node).expect("the first node's were made"));
            (endpoint, real::identify, make)
        }
    };
    let (transport, epoch) = (transport(idle_timeout(&links)), Instant::now());
    Ok(QuicTemplate { seed, make, links, transport, epoch, endpoint, credentials, identify, book })
}

type MakeCredentials = Box<dyn Fn(NodeId) -> Credentials + Send + Sync>;

#[cfg(not(target_family = "wasm"))]
fn no_certificates(error: real::IdentityError) -> ClusterError {
    ClusterError::system("make the nodes' certificates", error)
}

/// The addresses of simulated nodes.
fn book(nodes: usize, ip: IpVersion) -> Arc<[SocketAddr]> {
    (0..nodes as u32).map(|number| rumormill_sim::address(ip, NodeId(number))).collect()
}

/// The number of cores that this process may use.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The modelled network of a scenario.
pub fn network(scenario: &Scenario) -> NetworkConfig {
    let &NetworkSettings { ip, latency, jitter, loss, burst, rate, down, reorder, duplicate, .. } =
        &scenario.network;
    let zones = scenario.zones.len();
    let mut paths = Vec::new();
    for from in 0..zones {
        paths.push((0..zones).map(|to| path(scenario, from, to)).collect());
    }
    let zones = (zones > 0).then(|| Arc::new(Zones::new(scenario.zone_of_nodes(), paths)));
    let groups = scenario
        .rates()
        .map(|(nodes, [up, down])| (nodes, Access { up: up.bits_per_second, down: down.bits_per_second }));
    NetworkConfig {
        ip,
        latency,
        jitter,
        loss,
        burst,
        rate_bits_per_second: rate.bits_per_second,
        down_bits_per_second: down.bits_per_second,
        groups: groups.collect(),
        reorder,
        duplicate,
        zones,
    }
}

/// The network between two zones.
fn path(scenario: &Scenario, from: usize, to: usize) -> Path {
    let NetworkSettings { latency, jitter, loss, rate, .. } = scenario.network_between(from, to);
    Path { latency, jitter, loss, rate_bits_per_second: rate.bits_per_second }
}
