use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use quinn_proto::EndpointConfig;
use rumormill_harness::{
    Action, BootStamps, Capabilities, Cluster, ClusterError, CounterSnapshot, Inspection, Look, NodeLook,
    TimedEvent,
};
use rumormill_metrics::Shortcut;
use rumormill_net::{
    ContentQuery, ContentReport, Credentials, QuicTemplate, TrafficCounters,
    tls::real::{Authority, CRYPTO_PROVIDER, identify},
    transport,
};
use rumormill_protocol::{IpVersion, NodeId, Time};
use tokio::sync::mpsc;

use crate::{
    batch::NodeSocket,
    bound_sockets::BoundSockets,
    kernel::KernelWatch,
    node::LocalNode,
    shard::{self, ClusterContext, ShardRequest, Timing},
    socket::Buffers,
    spec::LocalSpec,
    survey::Fold,
};

/// Interval at which a waiting cluster checks its shards.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A cluster of nodes in this process. Each node has its own UDP socket, QUIC endpoint and certificate. The
/// nodes are distributed over threads, called shards.
///
/// Actions take effect immediately, but nodes wait to dial while their shard has many dials in progress.
/// [`act`](Cluster::act) never waits. A shard handles requests before the work of its nodes, and loses writes that have waited for
/// 1 s. So calls that read the nodes return after about 1 s at most, even in an overloaded cluster. A late shard also loses writes
/// while many messages of its nodes wait, so that its memory stays bounded.
///
/// The modelled network and network faults act at the sender, before the kernel. Timers have a resolution of
/// 1 ms, so a packet can arrive up to 1 ms later than the model says. Packets in flight arrive even if their
/// sender is paused or crashes. A restarted node has the same network conditions.
pub struct LocalCluster {
    epoch: Instant,
    /// Number of the first node.
    first: usize,
    addresses: Vec<SocketAddr>,
    authority: Authority,
    buffers: Buffers,
    shards: Vec<ShardThread>,
    watch: KernelWatch,
    shortcuts: Vec<Shortcut>,
}

/// The nodes of one process in a cluster that spans several processes. Node numbers are those of the whole
/// cluster, and begin at `first` in this process. [`LocalCluster`] reports only the nodes of this process.
pub struct Share {
    /// Number of the first node.
    pub first: NodeId,
    /// The sockets of the nodes.
    pub sockets: BoundSockets,
    /// Certificate authority of all nodes.
    pub authority: Authority,
    /// Addresses of all nodes of the cluster, in the order of their numbers.
    pub book: Vec<SocketAddr>,
}

struct ShardThread {
    name: String,
    /// `None` after the shard was told to end.
    requests: Option<mpsc::UnboundedSender<ShardRequest>>,
    thread: Option<JoinHandle<()>>,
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
        let book = sockets.addresses.clone();
        Self::launch_share(spec, Share { first: NodeId(0), sockets, authority, book })
    }

    /// Starts the nodes of one process in a larger cluster. `spec.nodes` is their number.
    ///
    /// # Errors
    /// If the operating system refuses a thread, or if a certificate cannot be created.
    pub fn launch_share(spec: LocalSpec, share: Share) -> Result<Self, ClusterError> {
        let Share { first, sockets, authority, book } = share;
        let BoundSockets { sockets, addresses, buffers } = sockets;
        let shards = spec.shards.clamp(1, spec.nodes.max(1));
        let credentials = credentials(&authority, first, spec.nodes, shards)?;
        let host = addresses.first().map_or(spec.network.ip.loopback(), SocketAddr::ip);
        let watch = KernelWatch::begin(host, book.iter().copied().collect());
        let shares_stores = spec.boot_goal.is_some_and(|goal| goal.traits.shares_stores);
        let mut shortcuts = Vec::from_iter(shares_stores.then_some(Shortcut::SharedStores));
        shortcuts.push(Shortcut::SharedCertificateChecks);
        let epoch = Instant::now();
        let transport = transport(spec.idle_timeout, spec.links.ack_delay);
        let context = Arc::new(ClusterContext {
            boot_goal: spec.boot_goal,
            network: Arc::new(spec.network),
            numbers: Arc::new(book.iter().copied().zip((0..).map(NodeId)).collect()),
            template: QuicTemplate {
                seed: spec.seed,
                make: spec.make,
                links: spec.links,
                transport,
                epoch,
                endpoint: EndpointConfig::default(),
                credentials: Box::new(move |node| credentials[node.index() - first.index()].clone()),
                identify,
                book: book.into(),
            },
        });
        let mut sockets_by_shard: Vec<Vec<_>> = (0..shards).map(|_| Vec::new()).collect();
        for (index, (id, socket)) in (first.0..).map(NodeId).zip(sockets).enumerate() {
            sockets_by_shard[index % shards].push((id, socket));
        }
        let started: Vec<_> = sockets_by_shard
            .into_iter()
            .enumerate()
            .map(|(number, sockets)| ShardThread::start(number, context.clone(), sockets))
            .collect();
        let mut cluster = Self {
            epoch,
            first: first.index(),
            addresses,
            authority,
            buffers,
            shards: Vec::new(),
            watch,
            shortcuts,
        };
        let mut ready = Vec::new();
        for shard in started {
            let (shard, start_result) = shard?;
            cluster.shards.push(shard);
            ready.push(start_result);
        }
        for (shard, ready) in cluster.shards.iter().zip(ready) {
            let started = ready.recv().map_err(|_| shard.shard_lost_error())?;
            started.map_err(|error| ClusterError::system(format!("start {}", shard.name), error))?;
        }
        tracing::debug!(nodes = spec.nodes, threads = shards, "started the nodes");
        Ok(cluster)
    }

    /// The certificate authority of this run. External endpoints with its credentials can connect to the
    /// nodes.
    pub const fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Sends a question to all shards, and waits for all answers. They are in the order of the shards.
    fn ask<T>(&self, question: impl Fn(SyncSender<T>) -> ShardRequest) -> Result<Vec<T>, ClusterError> {
        let receivers: Result<Vec<Receiver<T>>, ClusterError> = self
            .shards
            .iter()
            .map(|shard| {
                let (reply, answer) = sync_channel(1);
                shard.send(question(reply))?;
                Ok(answer)
            })
            .collect();
        let answers = self.shards.iter().zip(receivers?);
        answers.map(|(shard, answer)| answer.recv().map_err(|_| shard.shard_lost_error())).collect()
    }

    /// Lets each shard visit its nodes. Returns what each shard has collected.
    fn survey<A: Default + Send + 'static>(
        &self,
        visit: impl Fn(&mut A, Time, &LocalNode) + Clone + Send + 'static,
    ) -> Result<Vec<A>, ClusterError> {
        self.ask(|reply| {
            ShardRequest::Survey(Box::new(Fold { answers: A::default(), visit: visit.clone(), reply }))
        })
    }

    /// Reads one value of each node, in the order of node numbers.
    fn read_nodes<T: Send + 'static>(
        &self,
        read: impl Fn(Time, &LocalNode) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, ClusterError> {
        self.survey(move |values: &mut Vec<T>, now, node| values.push(read(now, node))).map(in_node_order)
    }

    /// The lag and the stalls of all shards.
    fn timing(&self) -> Result<Timing, ClusterError> {
        let mut all = Timing::default();
        for shard in self.ask(ShardRequest::Timing)? {
            all.lag.add(&shard.lag);
            all.stalls.extend(shard.stalls);
        }
        Ok(all)
    }

    fn check(&self) -> Result<(), ClusterError> {
        for shard in &self.shards {
            if shard.thread.as_ref().is_none_or(JoinHandle::is_finished) {
                return Err(shard.shard_lost_error());
            }
        }
        Ok(())
    }
}

impl Cluster for LocalCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            real_time: true,
            socket_receive_buffer_bytes: Some(self.buffers.receive as u64),
            socket_send_buffer_bytes: Some(self.buffers.send as u64),
            crypto_provider: Some(CRYPTO_PROVIDER.into()),
            shortcuts: self.shortcuts.clone(),
            ..Capabilities::default()
        }
    }

    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        loop {
            self.check()?;
            let left = until - self.now();
            if left.is_zero() {
                return Ok(());
            }
            thread::sleep(left.min(CHECK_INTERVAL));
        }
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        let shards = self.shards.len();
        let index = node.index().wrapping_sub(self.first);
        debug_assert!(index < self.addresses.len(), "{node} does not belong to this process");
        let sent_at = self.now();
        self.shards[index % shards].send(ShardRequest::Act { index: index / shards, action, sent_at })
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
        let kernel = self.watch.look();
        let Timing { lag, stalls } = self.timing()?;
        let interface = kernel.interface;
        Ok(CounterSnapshot {
            nodes,
            lag,
            stalls,
            kernel_drops: kernel.drops,
            interface,
            ..CounterSnapshot::default()
        })
    }

    fn look(&mut self) -> Result<Look, ClusterError> {
        let answers = self.survey(|(sent, looks): &mut (TrafficCounters, Vec<NodeLook>), now, node| {
            let snapshot = node.snapshot(now);
            sent.add(&snapshot.traffic_counters);
            looks.push(snapshot.look());
        })?;
        let mut sent = TrafficCounters::default();
        for (shard_sent, _) in &answers {
            sent.add(shard_sent);
        }
        let nodes = in_node_order(answers.into_iter().map(|(_, looks)| looks).collect());
        Ok(Look { sent, nodes, lag: self.timing()?.lag, kernel_drops: self.watch.look().drops })
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        self.read_nodes(move |now, node| node.snapshot(now).traffic_counters.wire_bytes(ip))
    }

    fn boot_stamps(&mut self) -> Result<Vec<BootStamps>, ClusterError> {
        self.read_nodes(|_, node| node.boot_stamps)
    }

    fn content(&mut self, query: &ContentQuery) -> Result<ContentReport, ClusterError> {
        let shared = Arc::new(query.clone());
        let readers = self.survey(move |reader, _, node| node.lifecycle.show_content(&shared, reader))?;
        Ok(readers.into_iter().map(|reader| reader.finish(query)).collect())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        let members: Arc<[NodeId]> = members.into();
        let writers: Arc<[NodeId]> = writers.into();
        let answers = self.read_nodes(move |_, node| node.lifecycle.inspect(&members, &writers))?;
        Ok(answers.into_iter().flatten().collect())
    }
}

impl Drop for LocalCluster {
    /// Stops all threads and waits for them.
    fn drop(&mut self) {
        for shard in &mut self.shards {
            shard.requests = None;
        }
        for thread in self.shards.iter_mut().filter_map(|shard| shard.thread.take()) {
            // An earlier call has already reported the panic of a shard.
            let _ = thread.join();
        }
    }
}

impl ShardThread {
    fn start(
        number: usize,
        context: Arc<ClusterContext>,
        sockets: Vec<(NodeId, NodeSocket)>,
    ) -> Result<(Self, Receiver<io::Result<()>>), ClusterError> {
        let name = format!("shard-{number}");
        let (requests, inbox) = mpsc::unbounded_channel();
        let (ready, start_result) = sync_channel(1);
        let thread = thread::Builder::new()
            .name(name.clone())
            .spawn(move || shard::run(context, sockets, inbox, &ready))
            .map_err(ClusterError::NoThread)?;
        Ok((Self { name, requests: Some(requests), thread: Some(thread) }, start_result))
    }

    fn send(&self, request: ShardRequest) -> Result<(), ClusterError> {
        let requests = self.requests.as_ref().ok_or_else(|| self.shard_lost_error())?;
        requests.send(request).map_err(|_| self.shard_lost_error())
    }

    fn shard_lost_error(&self) -> ClusterError {
        ClusterError::Lost(self.name.clone())
    }
}

/// Joins the values of all shards. The shards got their nodes in turn, like cards.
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
