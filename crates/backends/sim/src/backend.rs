//! The `sim` backend, which runs nodes in virtual time.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{
    Backend, Cluster, Progress, ResourceNeeds, Resources, SPARE_DESCRIPTORS, Variant, check_memory, cores,
    memory_bytes, network,
};
use rumormill_net::{QuicTemplate, tls::null, transport};
use rumormill_protocol::{Error, IpVersion, MakeNode, NodeId, PoolConfig, Transport};
use rumormill_results::Run;
use rumormill_scenario::{Case, Mode};

use crate::{Template, Threads, address, cluster, quic_cluster};

/// Minimum number of nodes per thread. With fewer, synchronizing after every time window costs more
/// than the extra thread gains.
const MIN_SHARD_NODES: usize = 500;
/// Minimum network latency at which multithreading pays off.
const MIN_SHARD_LATENCY: Duration = Duration::from_micros(500);

/// The `sim` backend, which runs nodes in virtual time.
#[derive(Clone, Copy, Debug, Default, derive_more::Display)]
#[display("--on sim")]
pub struct Sim {
    /// Maximum number of threads, or `None` to choose automatically.
    pub shards: Option<usize>,
    /// Whether to skip the memory check.
    pub force: bool,
}

impl Backend for Sim {
    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        let factory = variant.require_factory()?;
        let case = &variant.case;
        let threads =
            if variant.command().is_some() { 1 } else { shards(case.total_nodes(), case.latency_min()) };

        let cpu_seconds =
            if case.mode() == Mode::Packets { case.quic_cpu_seconds() } else { case.message_cpu_seconds() };

        Ok(ResourceNeeds {
            memory_bytes: Some(memory_bytes(case, &factory.footprint(case), 1)),
            descriptors: SPARE_DESCRIPTORS,
            cores: Some(cpu_seconds / case.expected_duration().as_secs_f64()),
            // An explicit thread count applies to a single run, so don't run several in parallel.
            parallel_threads: if self.shards > Some(1) { None } else { Some(self.shards.unwrap_or(threads)) },
            ..ResourceNeeds::default()
        })
    }

    fn with_threads(&self, threads: usize) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { shards: self.shards.or(Some(threads)), ..*self }))
    }

    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        let factory = variant.require_factory()?;
        if self.force {
            return Ok(());
        }

        check_memory(
            &variant.case,
            &factory.footprint(&variant.case),
            1,
            Resources::current().usable_memory_bytes(),
        )
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        let factory = variant.require_factory()?;
        let case = &variant.case;

        debug_assert!(case.mode().is_simulated());
        let links = factory.limits(case)?;
        let cluster = self.cluster(case, links, factory.nodes(case));
        variant.drive(cluster, progress)
    }
}

impl Sim {
    fn cluster(&self, case: &Case, links: PoolConfig, make: MakeNode) -> Box<dyn Cluster> {
        let nodes = case.total_nodes();
        let seed = case.run.seed;
        let mut network = network(case);
        let transport = make.transport();
        if transport == Transport::Tcp {
            // The kernel drops duplicates.
            network.duplicate = 0.0;
        }

        let threads = Threads::AtMost(self.shards.unwrap_or_else(|| shards(nodes, network.latency_min())));
        let address_book = address_book(nodes, network.ip);
        tracing::debug!(
            ?transport,
            mode = ?case.mode(),
            cpu_per_packet = ?network.cpu_per_packet,
            "simulating"
        );

        if transport == Transport::Quic && case.mode() == Mode::Packets {
            return quic_cluster(nodes, threads, &network, quic_template(seed, links, make, address_book));
        }
        let idle_timeout = links.quic_idle_timeout();
        cluster(nodes, threads, Template::new(seed, make, address_book, links, idle_timeout, network))
    }
}

/// Chooses the thread count. Threads synchronize once per `latency_min`, so on a fast network they
/// would spend more time waiting than working.
fn shards(nodes: usize, latency_min: Duration) -> usize {
    if latency_min < MIN_SHARD_LATENCY { 1 } else { (nodes / MIN_SHARD_NODES).clamp(1, cores()) }
}

/// Builds a node template with null encryption, which preserves the packet sizes of TLS.
fn quic_template(
    seed: u64,
    links: PoolConfig,
    make: MakeNode,
    address_book: Arc<[SocketAddr]>,
) -> QuicTemplate {
    QuicTemplate {
        seed,
        make,
        transport: transport(links.quic_idle_timeout(), &links),
        links,
        epoch: Instant::now(),
        endpoint: null::endpoint_config(),
        credentials: Box::new(null::credentials),
        identify: null::identify,
        address_book,
        is_exposed: false,
    }
}

fn address_book(nodes: usize, ip: IpVersion) -> Arc<[SocketAddr]> {
    (0..nodes as u32).map(|number| address(ip, NodeId(number))).collect()
}
