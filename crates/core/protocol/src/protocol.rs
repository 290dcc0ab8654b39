//! The sans-I/O interface between a gossip protocol and the backend that runs it.
//!
//! The *backend*, such as the simulator, supplies the network and the clock. The *coordinator* sits above it,
//! issuing commands and collecting events.

use std::{net::SocketAddr, sync::Arc};

use crate::{
    Command, ConnectionEvent, DecodeError, Error, NodeId, Observations, Output, Time, Transport, View, Wire,
};

/// A gossip protocol, written as a state machine with no I/O, clock or global randomness.
///
/// # Driving a node
/// Inputs arrive through the `handle_*` methods and outputs leave through `poll_*`. The backend runs this
/// loop:
///
/// 1. Make one or more `handle_*` calls with the current time.
/// 2. Drain [`poll_output`](Self::poll_output) until it returns `None`.
/// 3. Wait for the next input or the [`poll_timeout`](Self::poll_timeout) deadline. Timers may fire late, but
///    never early.
///
/// Messages to the same peer within one iteration are sent together.
///
/// # Determinism
/// The same configuration and inputs must produce the same outputs. Derive all randomness from
/// [`StartParams::seed`], and never iterate over a collection whose order is unspecified.
///
/// # Untrusted input
/// Peers are authenticated, but their messages may still be invalid. A node is free to ignore those, but must
/// not panic or let its tables grow past their limits.
pub trait Protocol: Sized {
    /// Per-node configuration.
    type Config: Clone + Send + Sync + 'static;
    /// The messages that nodes exchange.
    type Message: Wire + Clone + Send + 'static;

    /// The transport to simulate. Outside the simulator, nodes always use QUIC.
    const TRANSPORT: Transport = Transport::Quic;

    /// What reports call node 0 if the protocol treats it specially, such as `"the server"` in a centralized
    /// protocol. The randomized fault search (`rumormill hunt`) targets that node first.
    const FIRST_NODE_ROLE: Option<&'static str> = None;

    /// Returns the runtime for nodes that run their own timers, such as those in another process. Ordinary
    /// nodes act only within `handle_*` calls and don't need one.
    ///
    /// Only the simulator calls this, and only for [`Transport::UdpAndTcp`].
    #[doc(hidden)]
    fn external_runtime(_config: &Self::Config) -> Option<Arc<dyn ExternalRuntime>> {
        None
    }

    /// Creates a node. It sends nothing until [`Command::WarmBoot`] or [`Command::Join`].
    fn new(config: &Self::Config, start: &StartParams, now: Time) -> Self;

    /// Decodes a peer's message. Override this if decoding depends on the configuration.
    ///
    /// # Errors
    /// As for [`Wire::decode`].
    fn decode(&self, bytes: &[u8]) -> Result<Self::Message, DecodeError> {
        Self::Message::decode(bytes)
    }

    /// Handles a message from a peer.
    fn handle_message(&mut self, now: Time, from: NodeId, message: Self::Message);

    /// Handles a change in the connection to `peer`.
    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent);

    /// Called once the [`poll_timeout`](Self::poll_timeout) deadline has passed.
    fn handle_timeout(&mut self, now: Time);

    /// Handles a command from the coordinator.
    fn handle_command(&mut self, now: Time, command: Command);

    /// Called when the node's network I/O is blocked or unblocked.
    ///
    /// While it is blocked, nothing is received and outgoing messages are queued in order. Override this to
    /// model a process that blocks on send.
    fn handle_blocked(&mut self, _now: Time, _blocked: bool) {}

    /// Called when the node's process is paused or resumed.
    fn handle_paused(&mut self, _now: Time, _paused: bool) {}

    /// The next request to the backend, if any.
    fn poll_output(&mut self) -> Option<Output<Self::Message>>;

    /// When to call [`handle_timeout`](Self::handle_timeout) next, by the node's own clock.
    fn poll_timeout(&self) -> Option<Time>;

    /// Exposes the node's membership and replicated state to the coordinator.
    fn view(&self) -> &dyn View;
}

/// Hosts nodes that run their own timers. The simulator advances them before each of its own events.
pub trait ExternalRuntime: Send + Sync {
    /// Runs the nodes until `end`, stopping early as soon as any of them produces output. Appends those nodes
    /// to `woken` and returns the time reached.
    fn run_until(&self, end: Time, woken: &mut Vec<NodeId>) -> Time;

    /// The process group that hosts the nodes, while it is running.
    fn process_group(&self) -> Option<i32>;

    /// Returns the failure that stopped the nodes, if any.
    fn failure(&self) -> Option<Error>;

    /// What the nodes have declared or turned out to report.
    fn reports(&self) -> Observations;

    /// The `[node]` keys that the nodes have looked up so far, if they say.
    fn settings_read(&self) -> Option<Vec<String>>;
}

/// A node's startup parameters.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct StartParams {
    /// This node's ID.
    pub me: NodeId,
    /// This node's advertised address.
    pub address: SocketAddr,
    /// How many times this node has been started before. A higher generation supersedes a lower one.
    pub generation: u32,
    /// The seed for all of the node's randomness.
    pub seed: u64,
}

impl StartParams {
    /// Creates the parameters, for example to start a node in a unit test.
    pub const fn new(me: NodeId, address: SocketAddr, generation: u32, seed: u64) -> Self {
        Self { me, address, generation, seed }
    }
}
