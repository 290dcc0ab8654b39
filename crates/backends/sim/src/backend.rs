//! The backend `sim`: nodes in virtual time.

use std::{
    fmt,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{
    Backend, Cluster, Demand, Error, MEMORY_FRACTION, MeasuredVariant, Progress, Resources, Variant, cores,
    idle_timeout, network,
};
use rumormill_net::{QuicTemplate, tls::null, transport};
use rumormill_protocol::{IpVersion, LinkConfig, MakeNode, NodeId, Transport};
use rumormill_scenario::{BackendKind, Fidelity, RunSettings, Scenario};

use crate::{Template, Threads, address, cluster, message::congestion, quic_cluster};

/// The minimum number of simulated nodes per thread. Threads synchronise at the end of every time window,
/// which costs more than a second thread gains in smaller clusters.
const SHARD_NODES_MIN: usize = 500;
/// The shortest latency of the network at which several threads are faster than one.
const SHARD_LATENCY_MIN: Duration = Duration::from_micros(500);

/// The backend `sim`: nodes in virtual time.
#[derive(Clone, Copy, Debug)]
pub struct Sim {
    /// The unit of simulation: messages or packets.
    pub fidelity: Fidelity,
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

impl Backend for Sim {
    fn name(&self) -> BackendKind {
        BackendKind::Sim
    }

    fn fidelity(&self) -> Option<Fidelity> {
        Some(self.fidelity)
    }

    fn demand(&self, variant: &Variant) -> Option<Demand> {
        // An explicit number of threads is meant for one run at a time.
        if self.shards > Some(1) {
            return None;
        }

        let scenario = &variant.scenario;
        let threads = if variant.command().is_some() {
            1
        } else {
            shards(scenario.total_nodes(), scenario.latency_min())
        };
        Some(Demand {
            threads: self.shards.unwrap_or(threads),
            memory_bytes: self.memory_bytes(scenario, variant.factory.as_ref()?),
            sockets: 0,
        })
    }

    fn with_threads(&self, threads: usize) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { shards: self.shards.or(Some(threads)), ..*self }))
    }

    fn check(&self, variant: &Variant) -> Result<(), Error> {
        let factory = variant.require_factory()?;
        if self.force {
            return Ok(());
        }
        let Some(available) = Resources::current().memory_available_bytes else { return Ok(()) };
        let problem = self.check_memory(&variant.scenario, factory, available as f64 * MEMORY_FRACTION);
        problem.map_err(|why| {
            Error::BadInput(format!(
                "{why}; lower cluster.nodes or the rate of writes, free memory, or try it with --force"
            ))
        })
    }

    fn wall_time(&self, variant: &Variant) -> Duration {
        let seconds =
            variant.factory.as_ref().map_or(0.0, |factory| self.cpu_seconds(&variant.scenario, factory));
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        let factory = variant.require_factory()?;
        let scenario = &variant.scenario;
        if let Some(sentence) = crate::memory::long_simulation(scenario) {
            progress.notify(&format!("{}: {sentence}", variant.name));
        }
        let links = factory.limits(scenario, self.name())?;
        let cluster = self.cluster(scenario, links, factory.nodes(scenario, self.name()));
        let mut measured = variant.drive(cluster, progress)?;
        if self.fidelity == Fidelity::Message && factory.transport() == Transport::Quic {
            let result = &mut measured.variant;
            result.limitations = result.limitations.take().or_else(|| congestion::omission(scenario));
            if let Some(problem) = congestion::warning(scenario, result) {
                result.verdict.add(problem);
            }
        }
        Ok(measured)
    }
}

impl Sim {
    /// The backend that a scenario asks for.
    pub const fn from_settings(run: &RunSettings) -> Self {
        Self { fidelity: run.fidelity, shards: None, force: false }
    }

    /// Creates a cluster of these nodes.
    fn cluster(&self, scenario: &Scenario, links: LinkConfig, make: MakeNode) -> Box<dyn Cluster> {
        let nodes = scenario.total_nodes();
        let seed = scenario.run.seed;
        let mut network = network(scenario);
        let transport = make.transport();
        if transport == Transport::Tcp {
            // The kernel drops duplicates.
            network.duplicate = 0.0;
        }
        let threads = Threads::AtMost(self.shards.unwrap_or_else(|| shards(nodes, network.latency_min())));
        let address_book = address_book(nodes, network.ip);
        tracing::debug!(?transport, fidelity = self.fidelity.name(), cpu_per_packet = ?network.cpu_per_packet, "simulating");
        if transport == Transport::Quic && self.fidelity == Fidelity::Quic {
            return quic_cluster(nodes, threads, &network, quic_template(seed, links, make, address_book));
        }
        let idle_timeout = idle_timeout(&links);
        cluster(nodes, threads, Template::new(seed, make, address_book, links, idle_timeout, network))
    }
}

/// The number of threads for a simulation. Threads synchronise once per network latency. With a short latency, waiting
/// takes longer than the work.
fn shards(nodes: usize, latency_min: Duration) -> usize {
    if latency_min < SHARD_LATENCY_MIN { 1 } else { (nodes / SHARD_NODES_MIN).clamp(1, cores()) }
}

/// Nodes with a stand-in for TLS, which makes packets of the same size.
fn quic_template(
    seed: u64,
    links: LinkConfig,
    make: MakeNode,
    address_book: Arc<[SocketAddr]>,
) -> QuicTemplate {
    QuicTemplate {
        seed,
        make,
        transport: transport(idle_timeout(&links), links.ack_delay),
        links,
        epoch: Instant::now(),
        endpoint: null::endpoint_config(),
        credentials: Box::new(null::credentials),
        identify: null::identify,
        address_book,
    }
}

/// The addresses of simulated nodes.
fn address_book(nodes: usize, ip: IpVersion) -> Arc<[SocketAddr]> {
    (0..nodes as u32).map(|number| address(ip, NodeId(number))).collect()
}
