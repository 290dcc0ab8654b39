use std::{
    net::SocketAddr,
    sync::{
        Arc,
        mpsc::{SyncSender, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};

use quinn_proto::EndpointConfig;
use rumormill_harness::{
    Action, BootTimes, Capabilities, Cluster, ClusterError, CounterSnapshot, Inspection, Interface,
    NodeProgress, ProgressSample, TimedEvent,
};
use rumormill_metrics::{Histogram, MachineUsage, Optimization};
use rumormill_net::{
    ContentQuery, ContentReport, Credentials, QuicTemplate, TrafficCounters,
    tls::real::{Authority, CRYPTO_PROVIDER, identify},
    transport,
};
use rumormill_protocol::{IpVersion, NodeId, Time};
use rumormill_scenario::Clock;

use crate::{
    bound_sockets::BoundSockets,
    kernel::{KernelWatch, ledger},
    node::LocalNode,
    query::Fold,
    real_time::RealTimeShards,
    shards::{ClusterContext, NodeLocation, ShardCounters, ShardRequest, Shards, lost},
    socket::Buffers,
    spec::LocalSpec,
    stepped::SteppedShards,
};

/// A cluster of nodes in this process. Each node has its own UDP socket, QUIC endpoint and certificate. The
/// nodes are distributed over threads, called shards.
///
/// Actions take effect immediately, but nodes wait to dial while their shard has many dials in progress.
///
/// The modelled network and network faults act at the sender, before the kernel. Packets in flight arrive even if their
/// sender is paused or crashes. A restarted node has the same network conditions.
pub struct LocalCluster {
    clock: Clock,
    context: Arc<ClusterContext>,
    addresses: Vec<SocketAddr>,
    authority: Authority,
    buffers: Buffers,
    shards: Box<dyn Shards>,
    /// The CPU time of all nodes when the measured phase began.
    cpu_time_before: Option<Duration>,
    /// The same for the helper threads of the stepped clock.
    helper_cpu_time_before: Duration,
    watch: KernelWatch,
    optimizations: Vec<Optimization>,
}

/// The nodes of one process in a cluster that spans several processes. Node numbers are those of the whole
/// cluster, and begin at `first` in this process. [`LocalCluster`] reports only the nodes of this process.
pub struct NodeAssignment {
    /// Number of the first node.
    pub first: NodeId,
    /// The sockets of the nodes.
    pub sockets: BoundSockets,
    /// Certificate authority of all nodes.
    pub authority: Authority,
    /// Addresses of all nodes of the cluster, in the order of their numbers.
    pub address_book: Vec<SocketAddr>,
}

impl LocalCluster {
    /// Binds the sockets, creates the certificates and starts all nodes. The nodes are idle until they get
    /// commands. The time of the cluster begins after the certificates are ready.
    ///
    /// # Errors
    /// If the operating system refuses a socket or a thread, or if a certificate cannot be created.
    pub fn launch(spec: LocalSpec) -> Result<Self, ClusterError> {
        let authority = Authority::new()
            .map_err(|error| ClusterError::system("make the certificate authority", error))?;
        let sockets = BoundSockets::bind(spec.nodes, spec.network.ip.loopback(), None)?;
        let address_book = sockets.addresses.clone();
        Self::launch_assigned(spec, NodeAssignment { first: NodeId(0), sockets, authority, address_book })
    }

    /// Starts the nodes of one process in a larger cluster. `spec.nodes` is their number.
    /// Only a whole cluster can have the stepped clock.
    ///
    /// # Errors
    /// If the operating system refuses a thread, or if a certificate cannot be created.
    pub fn launch_assigned(spec: LocalSpec, assignment: NodeAssignment) -> Result<Self, ClusterError> {
        let NodeAssignment { first, sockets, authority, address_book } = assignment;
        let BoundSockets { sockets, addresses, buffers } = sockets;
        let shards = spec.shards.clamp(1, spec.nodes.max(1));
        let credentials = credentials(&authority, first, spec.nodes, shards)?;
        let host = addresses.first().map_or(spec.network.ip.loopback(), SocketAddr::ip);
        let watch = KernelWatch::begin(host, address_book.iter().copied().collect());
        let shares_stores = spec.boot_goal.is_some_and(|goal| goal.traits.shares_stores);
        let mut optimizations = Vec::from_iter(shares_stores.then_some(Optimization::SharedStores));
        optimizations.push(Optimization::SharedCertificateChecks);
        let epoch = Instant::now();
        let transport = transport(spec.idle_timeout, spec.links.ack_delay);
        let context = Arc::new(ClusterContext {
            shards,
            first,
            sockets: sockets.into_iter().map(Arc::new).collect(),
            boot_goal: spec.boot_goal,
            network: Arc::new(spec.network),
            numbers: Arc::new(address_book.iter().copied().zip((0..).map(NodeId)).collect()),
            template: QuicTemplate {
                seed: spec.seed,
                make: spec.make,
                links: spec.links,
                transport,
                epoch,
                endpoint: EndpointConfig::default(),
                credentials: Box::new(move |node| credentials[node.index() - first.index()].clone()),
                identify,
                address_book: address_book.into(),
            },
        });
        let clock = spec.clock;
        let shards: Box<dyn Shards> = match clock {
            Clock::Real => Box::new(RealTimeShards::start(&context)?),
            Clock::Stepped => Box::new(SteppedShards::new(&context, buffers.receive.min(buffers.send))),
        };
        tracing::debug!(nodes = spec.nodes, threads = context.shards, %clock, "started the nodes");
        Ok(Self {
            clock,
            context,
            addresses,
            authority,
            buffers,
            shards,
            cpu_time_before: None,
            helper_cpu_time_before: Duration::ZERO,
            watch,
            optimizations,
        })
    }

    /// The certificate authority of this run. External endpoints with its credentials can connect to the
    /// nodes.
    pub const fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Sends a question to all shards, and waits for all answers. They are in the order of the shards.
    fn ask<T>(&mut self, question: impl Fn(SyncSender<T>) -> ShardRequest) -> Result<Vec<T>, ClusterError> {
        let mut answers = Vec::new();
        for shard in 0..self.context.shards {
            let (reply, answer) = sync_channel(1);
            self.shards.send(shard, question(reply))?;
            answers.push(answer);
        }
        answers.iter().enumerate().map(|(shard, answer)| answer.recv().map_err(|_| lost(shard))).collect()
    }

    /// Lets each shard visit its nodes. Returns what each shard has collected.
    fn node_query<A: Default + Send + 'static>(
        &mut self,
        visit: impl Fn(&mut A, Time, &LocalNode) + Clone + Send + 'static,
    ) -> Result<Vec<A>, ClusterError> {
        self.ask(|reply| {
            ShardRequest::NodeQuery(Box::new(Fold { answers: A::default(), visit: visit.clone(), reply }))
        })
    }

    /// Reads one value of each node, in the order of node numbers.
    fn read_nodes<T: Send + 'static>(
        &mut self,
        read: impl Fn(Time, &LocalNode) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, ClusterError> {
        self.node_query(move |values: &mut Vec<T>, now, node| values.push(read(now, node))).map(in_node_order)
    }

    /// The counters of all shards together.
    fn counters(&mut self) -> Result<ShardCounters, ClusterError> {
        let mut all = ShardCounters::default();
        for shard in self.ask(ShardRequest::Counters)? {
            all.lag.add(&shard.lag);
            all.stalls.extend(shard.stalls);
            all.cpu_time += shard.cpu_time;
            all.ledger_bytes += shard.ledger_bytes;
            all.missing_packets += shard.missing_packets;
            all.in_flight_wire_bytes += shard.in_flight_wire_bytes;
        }
        Ok(all)
    }

    /// The CPU time of all nodes. `None` if a shard has ended, which the next call that can fail reports.
    fn cpu_time(&mut self) -> Option<Duration> {
        Some(self.counters().ok()?.cpu_time)
    }
}

impl Cluster for LocalCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            clock: Some(self.clock),
            socket_receive_buffer_bytes: Some(self.buffers.receive as u64),
            socket_send_buffer_bytes: Some(self.buffers.send as u64),
            crypto_provider: Some(CRYPTO_PROVIDER.into()),
            optimizations: self.optimizations.clone(),
            ..Capabilities::default()
        }
    }

    fn now(&self) -> Time {
        self.shards.now()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        self.shards.advance_to(until)
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        let NodeLocation { shard, index } = self.context.place(node);
        let sent_at = self.now();
        self.shards.send(shard, ShardRequest::Act { index, action, sent_at })
    }

    fn begin_usage(&mut self) {
        self.cpu_time_before = self.cpu_time();
        self.helper_cpu_time_before = self.shards.helper_cpu_time();
    }

    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        let used = self.cpu_time().zip(self.cpu_time_before).map(|(now, before)| now.saturating_sub(before));
        let helped = self.shards.helper_cpu_time().saturating_sub(self.helper_cpu_time_before);
        MachineUsage {
            cpu_seconds: own.cpu_seconds + helped.as_secs_f64(),
            nodes_cpu_seconds: used.map(|time| time.as_secs_f64()),
            ..own
        }
    }

    fn lag(&mut self) -> Result<Histogram, ClusterError> {
        Ok(self.counters()?.lag)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        // This function cannot fail. The next call that can fail reports a shard that has ended.
        let Ok(events) = self.ask(ShardRequest::Events) else { return };
        for event in events.into_iter().flatten() {
            into(event);
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError> {
        let nodes = self.read_nodes(|now, node| node.snapshot(now))?;
        let (interface_bytes, process_bytes) = ledger::read(|| self.watch.sent_wire_bytes());
        let ShardCounters { lag, stalls, missing_packets, in_flight_wire_bytes, ledger_bytes, .. } =
            self.counters()?;

        // The nodes have counted the bytes that are under way, and the kernel will count them at their arrival.
        let other_clusters_bytes = process_bytes.saturating_sub(ledger_bytes);
        let interface = interface_bytes.map(|bytes| Interface {
            wire_bytes: bytes.saturating_sub(other_clusters_bytes) + in_flight_wire_bytes,
            is_shared: true,
        });
        Ok(CounterSnapshot {
            nodes,
            lag,
            stalls,
            // The kernel does not count the packets that a firewall drops.
            kernel_drops: self.watch.drops().max(missing_packets),
            interface,
            ..CounterSnapshot::default()
        })
    }

    fn sample_progress(&mut self) -> Result<ProgressSample, ClusterError> {
        let answers = self.node_query(
            |(sent, progress_samples): &mut (TrafficCounters, Vec<NodeProgress>), now, node| {
                let snapshot = node.snapshot(now);
                sent.add(&snapshot.traffic_counters);
                progress_samples.push(snapshot.sample_progress());
            },
        )?;
        let mut sent = TrafficCounters::default();
        for (shard_sent, _) in &answers {
            sent.add(shard_sent);
        }
        let nodes =
            in_node_order(answers.into_iter().map(|(_, progress_samples)| progress_samples).collect());
        Ok(ProgressSample {
            sent,
            nodes,
            lag: self.lag()?,
            kernel_drops: self.watch.drops(),
            busiest_host: None,
        })
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        self.read_nodes(move |now, node| node.snapshot(now).traffic_counters.wire_bytes(ip))
    }

    fn boot_times(&mut self) -> Result<Vec<BootTimes>, ClusterError> {
        self.read_nodes(|_, node| node.boot_times)
    }

    fn content(&mut self, query: &ContentQuery) -> Result<ContentReport, ClusterError> {
        let shared = Arc::new(query.clone());
        let readers = self.node_query(move |reader, _, node| node.lifecycle.show_content(&shared, reader))?;
        Ok(readers.into_iter().map(|reader| reader.finish(query)).collect())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        let members: Arc<[NodeId]> = members.into();
        let writers: Arc<[NodeId]> = writers.into();
        let answers = self.read_nodes(move |_, node| node.lifecycle.inspect(&members, &writers))?;
        Ok(answers.into_iter().flatten().collect())
    }
}

/// Joins the values of all shards. The nodes were assigned to the shards round-robin.
fn in_node_order<T>(by_shard: Vec<Vec<T>>) -> Vec<T> {
    let mut all = Vec::with_capacity(by_shard.iter().map(Vec::len).sum());
    let mut shards: Vec<_> = by_shard.into_iter().map(Vec::into_iter).collect();
    all.extend((0..shards.len()).cycle().map_while(|shard| shards[shard].next()));
    all
}

/// Creates the certificates of all nodes on several threads, in the order of their numbers.
fn credentials(
    authority: &Authority,
    first: NodeId,
    nodes: usize,
    threads: usize,
) -> Result<Vec<Credentials>, ClusterError> {
    let ids: Vec<NodeId> = (first.0..first.0 + nodes as u32).map(NodeId).collect();
    thread::scope(|scope| {
        let mut workers = Vec::new();
        for ids in ids.chunks(nodes.div_ceil(threads).max(1)) {
            let make = || ids.iter().map(|&id| authority.credentials(id)).collect::<Result<Vec<_>, _>>();
            workers.push(thread::Builder::new().spawn_scoped(scope, make).map_err(ClusterError::NoThread)?);
        }
        let mut all = Vec::new();
        for worker in workers {
            let made = worker.join().expect("making certificates does not panic");
            all.extend(made.map_err(|error| ClusterError::system("make the nodes' certificates", error))?);
        }
        Ok(all)
    })
}
