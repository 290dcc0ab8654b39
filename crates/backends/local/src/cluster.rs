//! The [`Cluster`] implementation for the nodes in this process.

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
use rumormill_coordinator::{
    Action, Cluster, CounterSnapshot, Inspection, InterfaceCounter, PacketCounts, ProgressSample, TimedEvent,
    TransportSetup,
};
use rumormill_net::{
    Credentials, PacketLog, QuicTemplate, StateQuery, StateReport, TrafficCounters,
    tls::real::{Authority, CRYPTO_PROVIDER, identify},
    transport,
};
use rumormill_protocol::{Error, IpVersion, NodeId, Time};
use rumormill_results::{Histogram, MachineUsage, Optimization};
use rumormill_scenario::Clock;

use crate::{
    io::{BoundSockets, BufferSizes, KernelCounterReader, PacketCounter, kernel::ledger},
    shards::{
        ClusterContext, Fold, LocalNode, NodeLocation, RealTimeShards, ShardCounters, ShardRequest, Shards,
        SteppedShards, shard_panicked,
    },
    spec::LocalSpec,
};

/// A cluster of nodes in this process, each with its own UDP socket, QUIC endpoint and certificate. Nodes are
/// grouped into shards, and each shard runs on one thread.
///
/// Actions take effect immediately, but dials are throttled per shard.
///
/// The network model and network faults are applied at the sender, before packets reach the kernel. Packets
/// in flight are delivered even if their sender pauses or crashes, and network conditions persist across
/// restarts.
pub struct LocalCluster {
    context: Arc<ClusterContext>,
    addresses: Vec<SocketAddr>,
    authority: Authority,
    buffers: BufferSizes,
    shards: Box<dyn Shards>,
    /// The CPU time of all nodes when the measured phase began.
    cpu_time_before: Option<Duration>,
    /// The same for the helper threads of the stepped clock.
    helper_cpu_time_before: Duration,
    watch: KernelCounterReader,
    optimizations: Vec<Optimization>,
}

/// One process's part of a multi-process cluster. Node IDs are global, but [`LocalCluster`] reports only on
/// the nodes in this process.
pub struct NodeAssignment {
    /// ID of the first node in this process.
    pub first: NodeId,
    /// One socket per local node.
    pub sockets: BoundSockets,
    /// The certificate authority that all nodes trust.
    pub authority: Authority,
    /// The address of every node in the cluster, indexed by node ID.
    pub address_book: Vec<SocketAddr>,
    /// Each agent's first node, in ascending order. `None` turns off [`Cluster::packet_counts`].
    pub first_nodes: Option<Vec<NodeId>>,
}

impl LocalCluster {
    /// Binds sockets, creates certificates and starts the nodes, which stay idle until they receive commands.
    /// The cluster's clock starts once the certificates are ready.
    ///
    /// # Errors
    /// Fails if a socket, thread or certificate cannot be created.
    pub fn launch(spec: LocalSpec) -> Result<Self, Error> {
        let authority = Authority::new()
            .map_err(|error| Error::system("cannot create the certificate authority", error))?;
        let sockets = BoundSockets::bind(spec.nodes, spec.network.ip.loopback(), None)?;
        let address_book = sockets.addresses.clone();
        Self::launch_assigned(
            spec,
            NodeAssignment { first: NodeId(0), sockets, authority, address_book, first_nodes: None },
        )
    }

    /// Starts `spec.nodes` nodes as part of a larger cluster. The stepped clock requires the assignment to
    /// cover the whole cluster.
    ///
    /// # Errors
    /// Fails if a thread or certificate cannot be created.
    pub fn launch_assigned(spec: LocalSpec, assignment: NodeAssignment) -> Result<Self, Error> {
        let NodeAssignment { first, sockets, authority, address_book, first_nodes } = assignment;
        let BoundSockets { sockets, addresses, buffers } = sockets;
        let shards = spec.shards.clamp(1, spec.nodes.max(1));
        let credentials = credentials(&authority, first, spec.nodes, shards)?;

        let host = addresses.first().map_or(spec.network.ip.loopback(), SocketAddr::ip);
        let watch = KernelCounterReader::begin(host, address_book.iter().copied().collect());

        let shares_state_memory =
            spec.boot_goal.as_ref().is_some_and(|goal| goal.subject.state.shares_memory);
        let mut optimizations = Vec::from_iter(shares_state_memory.then_some(Optimization::SharedStores));
        optimizations.push(Optimization::SharedCertificateChecks);

        let epoch = Instant::now();
        let transport = transport(spec.idle_timeout, &spec.links);
        let context = Arc::new(ClusterContext {
            shards,
            first,
            sockets: sockets.into_iter().map(Arc::new).collect(),
            boot_goal: spec.boot_goal.clone(),
            network: Arc::new(spec.network),
            packet_log: Arc::new(PacketLog::new(address_book.len())),
            node_ids: Arc::new(address_book.iter().copied().zip((0..).map(NodeId)).collect()),
            packet_counter: first_nodes.map(|first| PacketCounter::new(first, address_book.len())),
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
                is_exposed: false,
            },
        });

        let clock = spec.clock;
        let shards: Box<dyn Shards> = match clock {
            Clock::Real => Box::new(RealTimeShards::start(&context)?),
            Clock::Stepped => Box::new(SteppedShards::new(&context, buffers.receive.min(buffers.send))),
        };
        tracing::debug!(nodes = spec.nodes, threads = context.shards, %clock, "started the nodes");

        Ok(Self {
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

    /// Sends a request to every shard and returns the responses in shard order.
    fn ask<T>(&mut self, request: impl Fn(SyncSender<T>) -> ShardRequest) -> Result<Vec<T>, Error> {
        let mut responses = Vec::new();
        for shard in 0..self.context.shards {
            let (reply, response) = sync_channel(1);
            self.shards.send(shard, request(reply))?;
            responses.push(response);
        }

        responses
            .iter()
            .enumerate()
            .map(|(shard, response)| response.recv().map_err(|_| shard_panicked(shard)))
            .collect()
    }

    /// Folds `visit` over each shard's nodes and returns one result per shard.
    fn node_query<A: Default + Send + 'static>(
        &mut self,
        visit: impl Fn(&mut A, Time, &LocalNode) + Clone + Send + 'static,
    ) -> Result<Vec<A>, Error> {
        self.ask(|reply| {
            ShardRequest::NodeQuery(Box::new(Fold { accumulator: A::default(), visit: visit.clone(), reply }))
        })
    }

    /// Reads one value from each node, ordered by node ID.
    fn read_nodes<T: Send + 'static>(
        &mut self,
        read: impl Fn(Time, &LocalNode) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, Error> {
        self.node_query(move |values: &mut Vec<T>, now, node| values.push(read(now, node))).map(in_node_order)
    }

    /// Sums the counters of all shards.
    fn counters(&mut self) -> Result<ShardCounters, Error> {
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

    /// Returns the nodes' total CPU time, or `None` if a shard has died. The next fallible call reports that.
    fn cpu_time(&mut self) -> Option<Duration> {
        Some(self.counters().ok()?.cpu_time)
    }
}

impl Cluster for LocalCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    fn transport_setup(&self) -> TransportSetup {
        TransportSetup {
            socket_receive_buffer_bytes: Some(self.buffers.receive as u64),
            socket_send_buffer_bytes: Some(self.buffers.send as u64),
            crypto_provider: Some(CRYPTO_PROVIDER.into()),
            optimizations: self.optimizations.clone(),
        }
    }

    fn now(&self) -> Time {
        self.shards.now()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        self.shards.advance_to(until)
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), Error> {
        let NodeLocation { shard, index } = self.context.locate(node);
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

    fn lag(&mut self) -> Result<Histogram, Error> {
        Ok(self.counters()?.lag)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        // A dead shard is reported by the next fallible call.
        let Ok(events) = self.ask(ShardRequest::Events) else { return };
        for event in events.into_iter().flatten() {
            into(event);
        }
    }

    fn packet_log(&self) -> Option<&PacketLog> {
        Some(&self.context.packet_log)
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        let nodes = self.read_nodes(|now, node| node.snapshot(now))?;
        let (interface_bytes, process_bytes) = ledger::read(|| self.watch.sent_wire_bytes());
        let ShardCounters { lag, stalls, missing_packets, in_flight_wire_bytes, ledger_bytes, .. } =
            self.counters()?;

        // Make the kernel's count comparable to the nodes': remove parallel runs, and add bytes in flight,
        // which the kernel only sees on arrival.
        let other_clusters_bytes = process_bytes.saturating_sub(ledger_bytes);
        let interface = interface_bytes.map(|bytes| InterfaceCounter {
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

    fn sample_progress(&mut self) -> Result<ProgressSample, Error> {
        let responses =
            self.node_query(|(sent, progress_samples): &mut (TrafficCounters, Vec<_>), now, node| {
                let snapshot = node.snapshot(now);
                sent.add(&snapshot.traffic_counters);
                progress_samples.push((snapshot.sample_progress(), snapshot.traffic_counters.totals()));
            })?;

        let sent = responses.iter().map(|(sent, _)| sent).sum();
        let by_shard = responses.into_iter().map(|(_, progress_samples)| progress_samples).collect();
        let (nodes, sent_by_node) = in_node_order(by_shard).into_iter().unzip();

        Ok(ProgressSample {
            sent,
            sent_by_node,
            nodes,
            lag: self.lag()?,
            kernel_drops: self.watch.drops(),
            busiest_host: None,
        })
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, Error> {
        self.read_nodes(move |now, node| node.snapshot(now).traffic_counters.wire_bytes(ip))
    }

    fn packet_counts(&mut self) -> Result<PacketCounts, Error> {
        let Some(counter) = &self.context.packet_counter else { return Ok(PacketCounts::default()) };
        // Visiting the nodes afterward ensures that every counted packet has left its shard.
        let sent = counter.sent();
        let mut sockets = self.read_nodes(|_, node| node.port.socket_counts())?;

        let drops = self.watch.drops_by_socket();
        for (socket, address) in sockets.iter_mut().zip(&self.addresses) {
            socket.drops = drops.get(address).copied().unwrap_or(0);
        }
        Ok(PacketCounts { sent, sockets })
    }

    fn boot_times(&mut self) -> Result<Vec<Option<Time>>, Error> {
        self.read_nodes(|_, node| node.up_at)
    }

    fn query_state(&mut self, query: &StateQuery) -> Result<StateReport, Error> {
        // Nodes that are still catching up could keep this going, so allow one round per writer.
        for _ in &query.writers {
            if !self.read_nodes(|_, node| node.lifecycle.prepare_state())?.contains(&true) {
                break;
            }
        }

        let shared = Arc::new(query.clone());
        let readers = self.node_query(move |reader, _, node| node.lifecycle.read_state(&shared, reader))?;
        thread::scope(|scope| {
            let mut workers = Vec::new();
            for reader in readers {
                let finish = || reader.finish(query);
                workers.push(thread::Builder::new().spawn_scoped(scope, finish).map_err(Error::no_thread)?);
            }
            Ok(workers.into_iter().map(|worker| worker.join().expect("hashing does not panic")).collect())
        })
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        let members: Arc<[NodeId]> = members.into();
        let writers: Arc<[NodeId]> = writers.into();
        let responses = self.read_nodes(move |_, node| node.lifecycle.inspect(&members, &writers))?;
        Ok(responses.into_iter().flatten().collect())
    }
}

/// Interleaves per-shard values, undoing the round-robin assignment of nodes to shards.
fn in_node_order<T>(by_shard: Vec<Vec<T>>) -> Vec<T> {
    let mut all = Vec::with_capacity(by_shard.iter().map(Vec::len).sum());
    let mut shards: Vec<_> = by_shard.into_iter().map(Vec::into_iter).collect();
    all.extend((0..shards.len()).cycle().map_while(|shard| shards[shard].next()));
    all
}

/// Generates the nodes' certificates in parallel, ordered by node ID.
fn credentials(
    authority: &Authority,
    first: NodeId,
    nodes: usize,
    threads: usize,
) -> Result<Vec<Credentials>, Error> {
    let ids: Vec<NodeId> = (first.0..first.0 + nodes as u32).map(NodeId).collect();
    thread::scope(|scope| {
        let mut workers = Vec::new();
        for ids in ids.chunks(nodes.div_ceil(threads).max(1)) {
            let make = || ids.iter().map(|&id| authority.credentials(id)).collect::<Result<Vec<_>, _>>();
            workers.push(thread::Builder::new().spawn_scoped(scope, make).map_err(Error::no_thread)?);
        }

        let mut all = Vec::new();
        for worker in workers {
            let made = worker.join().expect("making certificates does not panic");
            all.extend(made.map_err(|error| Error::system("cannot create the nodes' certificates", error))?);
        }
        Ok(all)
    })
}
