use std::{error, io, net::SocketAddr, sync::Arc, time::Duration};

use rumormill_metrics::{
    BootTimes, Capabilities, CounterSnapshot, FleetResult, Histogram, MachineUsage, ProgressSample,
    TimedEvent,
};
use rumormill_protocol::{Contact, DriverFailure, IpVersion, NodeId, NodeSet, Time};
use thiserror::Error;

use crate::{Action, ContentQuery, ContentReport, Inspection, RemoteCluster};

/// A cluster of nodes in one of the backends. The runner drives every backend through this trait alone.
///
/// Nodes are numbered from 0. They exist from the start, but send nothing until they get a command.
pub trait Cluster {
    /// The address of each node, in the order of node numbers.
    fn addresses(&self) -> Vec<SocketAddr>;

    /// The number of nodes, crashed nodes included.
    fn nodes(&self) -> usize {
        self.addresses().len()
    }

    /// The id and address of each node, in the order of node numbers.
    fn contacts(&self) -> Vec<Contact> {
        contacts(self.addresses())
    }

    /// Properties of the cluster that the result reports.
    fn capabilities(&self) -> Capabilities;

    /// The time since the run began.
    fn now(&self) -> Time;

    /// Runs the cluster until `until`. A cluster in real time sleeps, and all others compute.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError>;

    /// Applies an action to a node now. Actions on one node take effect in the order of the calls.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError>;

    /// The additions of a cluster whose nodes run in other processes. `None` if actions take effect immediately.
    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        None
    }

    /// Applies an action to a node at a time. Only a [remote](Self::remote) cluster takes times in the future. Actions on
    /// one node take effect in the order of their times, then in the order of the calls.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        assert!(at <= self.now(), "only a remote cluster can wait");
        self.act(node, action)
    }

    /// The times that each node has noted during the boot, by node number. Empty if the nodes note none.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn boot_times(&mut self) -> Result<Vec<BootTimes>, ClusterError> {
        Ok(Vec::new())
    }

    /// The time limit for the boot of a cluster of `nodes` nodes. If the boot takes longer, the run continues
    /// and its result is invalid. 10,000 real nodes that join need 211 s on two cores.
    fn boot_max(&self, nodes: usize) -> Duration {
        Duration::from_secs(60).max(Duration::from_millis(60) * nodes as u32)
    }

    /// Starts to measure the usage of the cluster's machines, until [`end_usage`](Self::end_usage).
    fn begin_usage(&mut self) {}

    /// Returns the usage of the cluster's machines since [`begin_usage`](Self::begin_usage).
    /// `own` is the usage of this process. Outside real time, its CPU time is only that of the calling thread.
    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        own
    }

    /// Whether later events decide if a suspicion was real. The cool-down waits for them.
    /// Only logs of programs are unclear about suspicions.
    fn has_open_suspicions(&self) -> bool {
        false
    }

    /// Passes on all events since the last call. The events of one node come in order.
    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent));

    /// Records all packets from and to these nodes, until [`drain_transfers`](Self::drain_transfers).
    /// Only simulated clusters can do this.
    fn capture_packets(&mut self, _nodes: Arc<NodeSet>) {}

    /// Passes on the packets of followed nodes since the last call, in any order.
    fn drain_transfers(&mut self, _into: &mut dyn FnMut(Transfer)) {}

    /// Reads the counters of every node.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError>;

    /// Reads the part of a snapshot that progress reports need: total traffic and the state of each node.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn sample_progress(&mut self) -> Result<ProgressSample, ClusterError> {
        self.snapshot().map(ProgressSample::from)
    }

    /// Reads how late nodes woke up since the run began, without delaying them. Empty if the cluster cannot tell it immediately.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn lag(&mut self) -> Result<Histogram, ClusterError> {
        Ok(Histogram::default())
    }

    /// Reads the bytes that each node has sent since the run began, with the headers of this IP version.
    /// The runner calls it once per second, so it must not delay the nodes.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        Ok(self.snapshot()?.sent_wire_bytes(ip))
    }

    /// Asks every live node for its view of these members, and for its latest version of these writers' data.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError>;

    /// Asks every live node for its keys and values. By default no node shows them.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn content(&mut self, _query: &ContentQuery) -> Result<ContentReport, ClusterError> {
        Ok(ContentReport::default())
    }

    /// The agents that run the nodes, and how well their clocks agree. `None` if this process runs all nodes.
    /// The caller fills in the bytes of each agent and [`FleetResult::negative_latencies`].
    fn fleet(&mut self) -> Option<FleetResult> {
        None
    }

    /// Ends all nodes and frees their resources.
    fn shut_down(self: Box<Self>) {}
}

/// The nodes with these addresses, numbered from 0.
pub fn contacts(addresses: impl IntoIterator<Item = SocketAddr>) -> Vec<Contact> {
    (0..).zip(addresses).map(|(number, address)| Contact { id: NodeId(number), address }).collect()
}

/// Tells whether the user interrupted the run.
pub type Interrupted = Arc<dyn Fn() -> bool + Send + Sync>;

/// A message, or several that leave together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// When it left.
    pub sent: Time,
    /// When it arrives. `None` if packets were lost.
    pub arrives: Option<Time>,
}

/// Why a cluster cannot start or continue.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// A system call failed.
    #[error("{what}: {source}")]
    System {
        /// The attempted operation.
        what: String,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The operating system refused a thread.
    #[error(
        "cannot start a thread: {0}. Raise the limit of processes, with ulimit -u or that of the container"
    )]
    NoThread(io::Error),
    /// A thread or process that runs nodes ended unexpectedly.
    #[error("{0} ended unexpectedly")]
    Lost(String),
    /// The agents could not start or stop the cluster. Holds a full sentence.
    #[error("{0}")]
    Fleet(String),
    /// A host has too few resources for its nodes. Holds a full sentence.
    #[error("{0}")]
    Rejected(String),
    /// Programs cannot run as nodes, or one ended during the boot. Holds a full sentence.
    #[error("{0}")]
    Programs(String),
    /// A library in virtual time cannot continue.
    #[error("{}", .0.message)]
    Library(DriverFailure),
    /// The user interrupted the run before it began.
    #[error("interrupted before the cluster was ready")]
    Interrupted,
}

impl ClusterError {
    /// The error of an operation that needs the operating system or cryptography.
    pub fn system(what: impl Into<String>, error: impl Into<Box<dyn error::Error + Send + Sync>>) -> Self {
        Self::System { what: what.into(), source: io::Error::other(error) }
    }
}
