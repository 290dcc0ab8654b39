use std::{net::SocketAddr, sync::Arc};

use crate::{Command, LinkEvent, NodeId, Output, Time, Transport, Unreported, View, Wire};

/// A gossip protocol as a state machine without I/O, clock or global randomness.
///
/// # Driving it
/// There are three groups of methods: `handle_*` for inputs, `poll_*` for outputs, and [`view`](Self::view)
/// for reading. The backend makes one or several `handle_*` calls for the same time. Then it calls
/// [`poll_output`](Self::poll_output) until that returns `None`. It waits until
/// [`poll_timeout`](Self::poll_timeout) or the next input, whichever is earlier. A timeout may be late, but
/// never early.
///
/// All messages to the same peer between two waits are sent together.
///
/// # Determinism
/// Two nodes with the same settings and the same calls return the same outputs. So a node never iterates over
/// a map without a fixed order, and takes all randomness from [`Start::seed`].
///
/// # Trust
/// Messages come from authenticated peers, but their content may be wrong. A node may ignore such content. It
/// must not panic, and its tables must not exceed their limits.
pub trait Protocol: Sized {
    /// Settings of the protocol.
    type Config: Clone + Send + Sync + 'static;
    /// Messages between nodes.
    type Message: Wire + Clone + Send + 'static;

    /// The transport of simulated nodes. Real nodes always use QUIC.
    const TRANSPORT: Transport = Transport::Quic;

    /// The task of node 0 that most other nodes do not have, such as `the server`. `hunt` tries faults of this node first.
    const FIRST_NODE_ROLE: Option<&'static str> = None;

    /// The driver of nodes that keep their own time, such as those in another process. Other nodes only act in `handle_*` calls.
    /// Only the simulator with [`Transport::Sockets`] asks for it.
    fn driver(_config: &Self::Config) -> Option<Arc<dyn ExternalDriver>> {
        None
    }

    /// Creates a node. It sends nothing until [`Command::Warm`] or [`Command::Join`].
    fn new(config: &Self::Config, start: &Start, now: Time) -> Self;

    /// Handles a message.
    fn handle_message(&mut self, now: Time, from: NodeId, message: Self::Message);

    /// Handles a change of a connection.
    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent);

    /// Handles the timeout of [`poll_timeout`](Self::poll_timeout).
    fn handle_timeout(&mut self, now: Time);

    /// Handles a command.
    fn handle_command(&mut self, now: Time, command: Command);

    /// Called when the node's packets are blocked or released. While they are blocked, nothing arrives, and
    /// outgoing messages wait in order. A protocol can use this to behave like a process that blocks when it
    /// sends.
    fn handle_blocked(&mut self, _now: Time, _blocked: bool) {}

    /// Called when the process of the node stands still, and when it continues.
    fn handle_paused(&mut self, _now: Time, _paused: bool) {}

    /// The next request to the backend, if any.
    fn poll_output(&mut self) -> Option<Output<Self::Message>>;

    /// The time of the next [`handle_timeout`](Self::handle_timeout), on the node's own clock.
    fn poll_timeout(&self) -> Option<Time>;

    /// The node's view of members and writes, for the measurement.
    fn view(&self) -> &dyn View;
}

/// Drives nodes that keep their own time. The simulator lets them run before each of its events.
pub trait ExternalDriver: Send + Sync {
    /// Lets the nodes run until `end`, or until the first time at which one of them has an output.
    /// Adds these nodes to `woken`, and returns the time.
    fn run_until(&self, end: Time, woken: &mut Vec<NodeId>) -> Time;

    /// Why the nodes cannot continue. `None` while they can.
    fn failure(&self) -> Option<DriverFailure>;

    /// The kinds of data that the nodes do not report.
    fn unreported(&self) -> Vec<Unreported>;

    /// Whether the nodes report writes that disappear ([`Event::Lost`](crate::Event::Lost)).
    fn reports_losses(&self) -> bool;
}

/// Why the nodes of an [`ExternalDriver`] cannot continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverFailure {
    /// The kind of the failure.
    pub kind: DriverFailureKind,
    /// The last virtual time that the nodes have reached.
    pub at: Time,
    /// A sentence for the user, without a full stop.
    pub message: String,
}

/// The kinds of [`DriverFailure`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverFailureKind {
    /// The process has ended. Holds its signal or exit code, such as `SIGFPE`, unless it has reported success.
    Crash(Option<String>),
    /// The process does not answer, or does not let time pass.
    Hang,
    /// The process did not start, or its answer has no meaning.
    Unusable,
}

/// The parameters of a single node.
#[derive(Clone, Copy, Debug)]
pub struct Start {
    /// Number of the node.
    pub me: NodeId,
    /// The address at which other nodes can reach this node.
    pub address: SocketAddr,
    /// Number of earlier starts of this node. A higher generation has priority over a lower one.
    pub generation: u32,
    /// Seed of all random choices.
    pub seed: u64,
}
