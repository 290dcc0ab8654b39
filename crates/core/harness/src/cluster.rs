use std::{error, io, net::SocketAddr, sync::Arc, time::Duration};

use rumormill_metrics::{Fleet, Histogram, LoadReport};
use rumormill_net::Ledger;
use rumormill_protocol::{Contact, Event, IpVersion, NodeId, NodeSet, Time, Unreported};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{Action, Inspection, NodeCensus, NodeLook, Stall};

/// A cluster of nodes in one of the worlds. The runner drives every world through this trait alone.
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
    fn equipment(&self) -> Equipment;

    /// The time since the run began.
    fn now(&self) -> Time;

    /// Runs the cluster until `until`. A real cluster sleeps, a simulated cluster computes.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError>;

    /// Applies an action to a node now. Actions on one node take effect in the order of the calls.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError>;

    /// How far ahead of its time an action must be passed to [`act_at`](Self::act_at). Zero if actions take
    /// effect immediately.
    fn lead(&self) -> Duration {
        Duration::ZERO
    }

    /// Applies an action to a node at a time that is at most [`lead`](Self::lead) in the future. Actions on
    /// one node take effect in the order of their times, then in the order of the calls.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        debug_assert!(at <= self.now() || !self.lead().is_zero(), "only a cluster with a lead can wait");
        self.act(node, action)
    }

    /// The time limit for the boot of a cluster of `nodes` nodes. If the boot takes longer, the run continues
    /// and its result is invalid. 10,000 real nodes that join need 211 s on two cores.
    fn boot_max(&self, nodes: usize) -> Duration {
        Duration::from_secs(60).max(Duration::from_millis(60) * nodes as u32)
    }

    /// Starts to measure the load that the cluster puts on its machines, until [`load`](Self::load).
    fn begin_load(&mut self) {}

    /// The load that the cluster put on its machines since [`begin_load`](Self::begin_load). `own` is the
    /// load of this process.
    fn load(&mut self, own: LoadReport) -> LoadReport {
        own
    }

    /// Whether later events decide if a suspicion was real. The cool-down waits for them. Only logs of programs are unclear about
    /// suspicions.
    fn has_open_suspicions(&self) -> bool {
        false
    }

    /// Passes on all events since the last call. The events of one node come in order.
    fn drain_events(&mut self, into: &mut dyn FnMut(Stamped));

    /// Records all packets from and to these nodes, until [`drain_transfers`](Self::drain_transfers). Only simulated clusters can do this.
    fn follow(&mut self, _nodes: Arc<NodeSet>) {}

    /// Passes on the packets of followed nodes since the last call, in any order.
    fn drain_transfers(&mut self, _into: &mut dyn FnMut(Transfer)) {}

    /// Reads the counters of every node.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn census(&mut self) -> Result<Census, ClusterError>;

    /// Reads the part of a census that progress reports need: total traffic and the state of each node.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn look(&mut self) -> Result<Look, ClusterError> {
        self.census().map(Look::from)
    }

    /// Reads the bytes that each node has sent since the run began, with the headers of this IP version. The runner calls it once per
    /// second, so it must not delay the nodes.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        Ok(self.census()?.sent_wire_bytes(ip))
    }

    /// Asks every live node for its view of these members, and for its latest version of these writers' data.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError>;

    /// The agents that run the nodes, and how well their clocks agree. `None` if this process runs all nodes.
    /// The caller fills in the bytes of each agent and [`Fleet::negative_latencies`].
    fn fleet(&mut self) -> Option<Fleet> {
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

/// An event with its time and node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamped {
    /// The time since the run began.
    pub at: Time,
    /// The node that reported the event.
    pub node: NodeId,
    /// The event.
    pub event: Event,
    /// The message that caused the event. `None` if a timeout or a command caused it, or if the world does not know.
    pub delivery: Option<Delivery>,
}

/// How a message came to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The node that sent it.
    pub from: NodeId,
    /// The parts of its time on the way.
    pub times: TransitTimes,
}

/// The parts of a message's time between its sender and its receiver, in microseconds. All are 0 if the world does not know them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransitTimes {
    /// The latency of the path.
    pub distance_us: u32,
    /// Waiting for limited uplinks and downlinks, and passing them.
    pub links_us: u32,
    /// Waiting for acknowledgements, because TCP's window was full.
    pub windows_us: u32,
    /// Waiting for packets that were lost, and for windows that losses have narrowed.
    pub losses_us: u32,
}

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

/// The counters of a cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Census {
    /// By node number. The ledger of a crashed node does not change.
    pub nodes: Vec<NodeCensus>,
    /// How late nodes woke up for their timeouts, for all nodes since the run began.
    pub lag: Histogram,
    /// Stalls of the threads and processes that run the nodes. Empty in virtual time.
    pub stalls: Vec<Stall>,
    /// Packets that the kernel dropped since the run began, because a socket buffer was full. 0 in a
    /// simulation.
    pub kernel_drops: u64,
    /// The kernel's counters of the network interface that carries all packets. `None` if there is none.
    pub interface: Option<Interface>,
    /// A hash of all events since the run began. `None` if the run is not deterministic.
    pub event_hash: Option<String>,
    /// A hash of the time, sender, receiver and size of all packets. `None` if the run is not deterministic
    /// or does not simulate single packets.
    pub packet_hash: Option<String>,
}

impl Census {
    /// The bytes that each node has sent, with the headers of this IP version.
    pub fn sent_wire_bytes(&self, ip: IpVersion) -> Vec<u64> {
        self.nodes.iter().map(|node| node.ledger.wire_bytes(ip)).collect()
    }
}

/// The state of a cluster at one moment, for progress reports.
#[derive(Clone, Debug, Default)]
pub struct Look {
    /// Traffic that all nodes sent since the run began.
    pub sent: Ledger,
    /// By node number.
    pub nodes: Vec<NodeLook>,
    /// How late nodes woke up for their timeouts, for all nodes since the run began.
    pub lag: Histogram,
    /// Packets that the kernel dropped since the run began, because a socket buffer was full.
    pub kernel_drops: u64,
}

impl From<Census> for Look {
    fn from(census: Census) -> Self {
        let mut sent = Ledger::default();
        census.nodes.iter().for_each(|node| sent.add(&node.ledger));
        let nodes = census.nodes.iter().map(NodeCensus::look).collect();
        Self { sent, nodes, lag: census.lag, kernel_drops: census.kernel_drops }
    }
}

/// Counters of a network interface since it came up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    /// Bytes sent, IP and UDP headers included.
    pub wire_bytes: u64,
    /// Packets sent.
    pub packets: u64,
    /// Other possible users of the interface since the run began. The text completes "... may have used it
    /// too". `None` if there are no others.
    pub others: Option<String>,
}

/// Properties of a cluster that the result reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Equipment {
    /// Whether the nodes run in real time. If so, a busy machine delays them.
    pub real_time: bool,
    /// Whether the nodes run only on the thread that calls the cluster. Several clusters can then share a process.
    pub uses_one_thread: bool,
    /// Whether the latency of a write starts when the first node has it, instead of at its scheduled time. True
    /// for programs: each write starts a command, and its start must not count.
    pub writes_count_from_origin: bool,
    /// The things that the nodes have not reported until now, and never will.
    pub unreported: Vec<Unreported>,
    /// Whether the nodes report writes that disappear.
    pub reports_losses: bool,
    /// The receive buffer that the operating system granted each socket, in bytes.
    pub socket_receive_buffer_bytes: Option<u64>,
    /// The send buffer that the operating system granted each socket, in bytes.
    pub socket_send_buffer_bytes: Option<u64>,
    /// The crypto provider that QUIC uses.
    pub crypto_provider: Option<String>,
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
    /// A thread or process that runs nodes ended unexpectedly.
    #[error("{0} ended unexpectedly")]
    Lost(String),
    /// The agents could not start or stop the cluster. Holds a full sentence.
    #[error("{0}")]
    Fleet(String),
    /// Programs cannot run as nodes, or one ended during the boot. Holds a full sentence.
    #[error("{0}")]
    Programs(String),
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
