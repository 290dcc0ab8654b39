use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{
    Action, Capabilities, Cluster, ClusterError, Contention, CounterSnapshot, Inspection, ProgressSample,
    TimedEvent, Transfer,
};
use rumormill_metrics::MachineUsage;
use rumormill_net::{
    ContentQuery, ContentReader, ContentReport, NetworkConfig, QuicNode, QuicTemplate, TrafficCounters,
};
use rumormill_protocol::{ExternalDriver, IpVersion, NodeId, NodeSet, Time, Transport};

use crate::{
    fingerprint::Fingerprint,
    message::{MessageNode, Template},
    node::SimNode,
    shard::{PacketCapture, Shard, by_number},
    simulated::Simulated,
    sockets::SocketNode,
    threads::on_threads,
    windows::{self, ThreadTimes},
};

/// Maximum number of nodes in a cluster, limited by their addresses.
pub const NODES_MAX: usize = 1 << 24;

/// The shortest network latency for several shards. With a shorter one, they would only wait for each other.
const LOOKAHEAD_MIN: Duration = Duration::from_micros(1);

/// Creates a cluster of nodes that are idle until they get commands. They have the transport of their protocol, with
/// modelled packets. If the network's minimum latency is below 1 µs, there is only one shard, because several could
/// not run in parallel.
pub fn cluster(nodes: usize, threads: Threads, template: Template) -> Box<dyn Cluster> {
    let seed = template.seed;
    let network = Arc::clone(&template.model.network);
    match template.make.transport() {
        Transport::Quic => Box::new(SimCluster::<MessageNode>::new(nodes, seed, threads, &network, template)),
        Transport::Sockets | Transport::Tcp => {
            Box::new(SimCluster::<SocketNode>::new(nodes, seed, threads, &network, template))
        }
    }
}

/// Creates a cluster of real nodes, whose QUIC packets are simulated.
pub fn quic_cluster(
    nodes: usize,
    threads: Threads,
    network: &NetworkConfig,
    template: QuicTemplate,
) -> Box<dyn Cluster> {
    Box::new(SimCluster::<QuicNode>::new(nodes, template.seed, threads, network, template))
}

/// The threads of a simulated cluster. Each one drives a shard of the nodes. They do not change the result.
#[derive(Clone, Copy, Debug)]
pub enum Threads {
    /// Always this many.
    Exactly(usize),
    /// At most this many. The cluster continues with one thread if they wait for each other for most of the time.
    AtMost(usize),
}

/// A cluster of nodes in virtual time.
pub(crate) struct SimCluster<M: Simulated> {
    template: M::Template,
    nodes: usize,
    shards: Vec<Shard<M>>,
    lookahead: Duration,
    /// `None` if the number of shards stays as it is.
    contention: Option<Contention>,
    /// The CPU time of all threads but the caller's, since the measured phase began.
    helper_cpu_time: Duration,
    ip: IpVersion,
    now: Time,
    /// The driver of nodes that keep their own time.
    driver: Option<Arc<dyn ExternalDriver>>,
}

impl<M: Simulated> SimCluster<M> {
    fn new(
        nodes: usize,
        seed: u64,
        threads: Threads,
        network: &NetworkConfig,
        template: M::Template,
    ) -> Self {
        let lookahead = network.latency_min();
        let (shards, contention) = match threads {
            Threads::Exactly(shards) => (shards, None),
            Threads::AtMost(shards) => (shards, Some(Contention::default())),
        };
        let driver = M::driver(&template);
        // A driver drives all nodes together.
        let is_single = lookahead < LOOKAHEAD_MIN || driver.is_some();
        let shards = if is_single { 1 } else { shards.clamp(1, nodes.max(1)) };
        tracing::debug!(nodes, threads = shards, ?lookahead, "creating simulated nodes");
        let shared_network = Arc::new(network.clone());
        let mut all = Vec::new();
        for number in 0..shards {
            let ids = (number..nodes).step_by(shards).map(|id| NodeId(id as u32));
            let nodes = ids.map(|id| SimNode::new(&template, id, Arc::clone(&shared_network), seed));
            let mut shard = Shard::new(number, shards, nodes.collect());
            shard.driver.clone_from(&driver);
            all.push(shard);
        }
        let ip = network.ip;
        let now = Time::ZERO;
        Self {
            nodes,
            shards: all,
            lookahead,
            contention,
            helper_cpu_time: Duration::ZERO,
            ip,
            now,
            template,
            driver,
        }
    }

    /// Runs a function on all shards in parallel, and returns the results in order.
    fn map_shards<T: Send>(&mut self, task: impl Fn(&mut Shard<M>) -> T + Sync) -> Vec<T> {
        let (answers, cpu_time) = on_threads(&mut self.shards, |_, shard| task(shard));
        self.helper_cpu_time += cpu_time;
        answers
    }

    fn continue_with_one_thread(&mut self) {
        self.shards = vec![Shard::join(std::mem::take(&mut self.shards))];
    }

    fn fingerprint(&self, select: impl Fn(&Shard<M>) -> Fingerprint) -> Fingerprint {
        let mut sum = Fingerprint::default();
        for shard in &self.shards {
            sum.join(select(shard));
        }
        sum
    }
}

/// The address of a simulated node.
pub fn address(ip: IpVersion, node: NodeId) -> SocketAddr {
    let ip = match ip {
        IpVersion::V4 => IpAddr::V4(Ipv4Addr::from_bits((10 << 24) | (node.0 & 0x00ff_ffff))),
        IpVersion::V6 => IpAddr::V6(Ipv6Addr::from(IPV6_PREFIX | u128::from(node.0))),
    };
    SocketAddr::new(ip, PORT)
}

/// The node at an address. `None` if the address does not belong to the simulated network.
pub fn node_at(address: SocketAddr) -> Option<NodeId> {
    match address.ip() {
        IpAddr::V4(ip) if ip.octets()[0] == 10 && address.port() >= PORT => {
            Some(NodeId(u32::from(ip) & 0x00ff_ffff))
        }
        IpAddr::V6(ip) if u128::from(ip) & !NODE_NUMBER_MASK == IPV6_PREFIX && address.port() >= PORT => {
            Some(NodeId((u128::from(ip) & NODE_NUMBER_MASK) as u32))
        }
        _ => None,
    }
}

const PORT: u16 = 7_946;

/// Prefix of the IPv6 addresses: fd00::, which is not routed. The last 24 bits are the node number.
const IPV6_PREFIX: u128 = 0xfd << 120;
const NODE_NUMBER_MASK: u128 = NODES_MAX as u128 - 1;

impl<M: Simulated> Cluster for SimCluster<M> {
    fn addresses(&self) -> Vec<SocketAddr> {
        (0..self.nodes as u32).map(|node| address(self.ip, NodeId(node))).collect()
    }

    fn capabilities(&self) -> Capabilities {
        let unreported = self.driver.iter().flat_map(|driver| driver.unreported());
        Capabilities {
            unreported: unreported.collect(),
            reports_losses: self.driver.as_ref().is_some_and(|driver| driver.reports_losses()),
            ..Capabilities::default()
        }
    }

    fn now(&self) -> Time {
        self.now
    }

    /// Virtual time is cheap, so this limit is higher than that of real clusters. With memberlist, a node can miss
    /// the announcement of a member. It learns of this member when it exchanges tables, which takes 5 minutes in a
    /// cluster of 10,000 nodes.
    fn boot_max(&self, nodes: usize) -> Duration {
        const BOOT_TIMEOUT_MIN: Duration = Duration::from_secs(20 * 60);
        const BOOT_TIMEOUT_PER_NODE: Duration = Duration::from_millis(60);
        BOOT_TIMEOUT_MIN.max(BOOT_TIMEOUT_PER_NODE * nodes as u32)
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        let begun = Instant::now();
        let ThreadTimes { waited, helper_cpu_time } =
            windows::run_until(&mut self.shards, self.now, until, self.lookahead);
        self.helper_cpu_time += helper_cpu_time;
        self.now = self.now.max(until);
        if let Some(why) = self.driver.as_ref().and_then(|driver| driver.failure()) {
            return Err(ClusterError::Library(why));
        }
        let threads = self.shards.len();
        if threads > 1
            && let Some(contention) = &mut self.contention
            && contention.add(threads, begun.elapsed(), waited)
        {
            tracing::debug!(threads, "the threads mostly wait for each other, so one of them continues");
            self.continue_with_one_thread();
        }
        Ok(())
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        let shards = self.shards.len();
        self.shards[node.index() % shards].act(self.now, &self.template, node, action);
        Ok(())
    }

    fn begin_usage(&mut self) {
        self.helper_cpu_time = Duration::ZERO;
    }

    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        MachineUsage { cpu_seconds: own.cpu_seconds + self.helper_cpu_time.as_secs_f64(), ..own }
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        for event in self.shards.iter_mut().flat_map(|shard| shard.events.drain(..)) {
            into(event);
        }
    }

    fn capture_packets(&mut self, nodes: Arc<NodeSet>) {
        for shard in &mut self.shards {
            shard.followed = Some(PacketCapture { nodes: Arc::clone(&nodes), transfers: Vec::new() });
        }
    }

    fn drain_transfers(&mut self, into: &mut dyn FnMut(Transfer)) {
        let followed = self.shards.iter_mut().filter_map(|shard| shard.followed.as_mut());
        for transfer in followed.flat_map(|followed| followed.transfers.drain(..)) {
            into(transfer);
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError> {
        let mut snapshot = CounterSnapshot {
            event_hash: Some(
                self.fingerprint(|shard| {
                    let mut sum = shard.packet_fingerprint;
                    sum.join(shard.event_fingerprint);
                    sum
                })
                .to_string(),
            ),
            packet_hash: M::SIMULATES_EVERY_PACKET
                .then(|| self.fingerprint(|shard| shard.packet_fingerprint).to_string()),
            ..CounterSnapshot::default()
        };
        let now = self.now;
        let nodes =
            self.map_shards(|shard| shard.nodes().iter().map(|node| node.snapshot(now)).collect::<Vec<_>>());
        snapshot.nodes = by_number(nodes);
        if let Some(elided) = M::elided_counters(&self.template) {
            for (id, node) in (0..).map(NodeId).zip(&mut snapshot.nodes) {
                elided.add_traffic_to(id, &mut node.traffic_counters);
            }
        }
        Ok(snapshot)
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        let now = self.now;
        let sent = |node: &SimNode<M>| node.snapshot(now).traffic_counters.wire_bytes(ip);
        Ok(by_number(self.map_shards(|shard| shard.nodes().iter().map(sent).collect())))
    }

    fn sample_progress(&mut self) -> Result<ProgressSample, ClusterError> {
        let now = self.now;
        let by_shard = self.map_shards(|shard| {
            let mut sent = TrafficCounters::default();
            for node in shard.nodes() {
                node.add_traffic_to(now, &mut sent);
            }
            (sent, shard.nodes().iter().map(|node| node.lifecycle.sample_progress()).collect::<Vec<_>>())
        });
        let mut sent = TrafficCounters::default();
        let mut nodes = Vec::new();
        for (shard_sent, progress_samples) in by_shard {
            sent.add(&shard_sent);
            nodes.push(progress_samples);
        }
        if let Some(elided) = M::elided_counters(&self.template) {
            for id in (0..self.nodes as u32).map(NodeId) {
                elided.add_traffic_to(id, &mut sent);
            }
        }
        Ok(ProgressSample { sent, nodes: by_number(nodes), ..ProgressSample::default() })
    }

    fn content(&mut self, query: &ContentQuery) -> Result<ContentReport, ClusterError> {
        let by_shard = self.map_shards(|shard| {
            let mut reader = ContentReader::default();
            for node in shard.nodes() {
                node.lifecycle.show_content(query, &mut reader);
            }
            reader.finish(query)
        });
        Ok(by_shard.into_iter().collect())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        let by_shard = self.map_shards(|shard| {
            let nodes = shard.nodes().iter();
            nodes.filter_map(|node| node.lifecycle.inspect(members, writers)).collect::<Vec<_>>()
        });
        let mut inspections = by_shard.concat();
        inspections.sort_unstable_by_key(|inspection| inspection.node);
        Ok(inspections)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_node::{Config, Node};
    use rumormill_protocol::{Command, LinkConfig, WarmBoot, make_nodes};

    use super::*;

    const NODES: usize = 30;

    /// Runs 20 s with a crash. With `joins`, one thread continues after 10 s.
    fn event_hash(threads: usize, joins: bool) -> Option<String> {
        let network = NetworkConfig {
            latency: Duration::from_millis(5),
            jitter: Duration::from_millis(5),
            ..NetworkConfig::default()
        };
        let address_book = (0..NODES as u32).map(|number| address(network.ip, NodeId(number))).collect();
        let make = make_nodes::<Node>(Arc::new(Config::default()));
        let idle_timeout = Duration::from_secs(30);
        let template =
            Template::new(1, make, address_book, LinkConfig::default(), idle_timeout, network.clone());
        let mut cluster =
            SimCluster::<MessageNode>::new(NODES, 1, Threads::Exactly(threads), &network, template);
        let warm = Arc::new(WarmBoot::new(cluster.contacts(), Vec::new()));
        for node in (0..NODES as u32).map(NodeId) {
            cluster.act(node, Action::Command(Command::Warm(warm.clone()))).expect("the node exists");
        }
        cluster.advance_to(Time::ZERO + Duration::from_secs(5)).expect("a simulation cannot fail");
        cluster.act(NodeId(7), Action::Crash).expect("the node exists");
        cluster.advance_to(Time::ZERO + Duration::from_secs(10)).expect("a simulation cannot fail");
        if joins {
            cluster.continue_with_one_thread();
            assert_eq!(cluster.shards.len(), 1);
        }
        cluster.advance_to(Time::ZERO + Duration::from_secs(20)).expect("a simulation cannot fail");
        cluster.snapshot().expect("a simulation cannot fail").event_hash
    }

    #[test]
    fn a_run_is_the_same_if_one_thread_continues_it() {
        let expected = event_hash(1, false);
        assert_eq!(event_hash(3, false), expected);
        assert_eq!(event_hash(3, true), expected);
    }
}
