//! Type-erased nodes and messages, which let a backend be compiled once for all protocols.

use std::{any::Any, fmt, sync::Arc};

use crate::{
    Command, Compressible, ConnectionEvent, DecodeError, ExternalRuntime, MessageSizes, NodeId, NodeSet,
    Output, Protocol, StartParams, Time, Transport, View, Wire,
};

/// A boxed, type-erased message.
pub type BoxedMessage = Box<dyn AnyMessage>;

/// A dyn-compatible version of [`Wire`].
pub trait AnyMessage: Any + Send {
    /// See [`Wire::sizes`].
    fn sizes(&self) -> MessageSizes;

    /// See [`Wire::message_count`].
    fn message_count(&self) -> usize;

    /// See [`Wire::compressible`].
    fn compressible(&self) -> Option<Compressible>;

    /// See [`Wire::encode`].
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes;

    /// Clones the message into a new box.
    fn copy(&self) -> BoxedMessage;
}

impl<M: Wire + Clone + Send + 'static> AnyMessage for M {
    fn sizes(&self) -> MessageSizes {
        Wire::sizes(self)
    }

    fn message_count(&self) -> usize {
        Wire::message_count(self)
    }

    fn compressible(&self) -> Option<Compressible> {
        Wire::compressible(self)
    }

    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        Wire::encode(self, out)
    }

    fn copy(&self) -> BoxedMessage {
        Box::new(self.clone())
    }
}

impl Clone for BoxedMessage {
    #[inline]
    fn clone(&self) -> Self {
        self.as_ref().copy()
    }
}

impl fmt::Debug for dyn AnyMessage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}", self.sizes())
    }
}

/// A dyn-compatible version of [`Protocol`].
pub trait AnyNode: Send {
    /// See [`Protocol::handle_message`]. Panics if the message belongs to a different protocol.
    fn handle_message(&mut self, now: Time, from: NodeId, message: BoxedMessage);

    /// See [`Protocol::decode`].
    ///
    /// # Errors
    /// Fails if the message is malformed.
    fn decode(&self, bytes: &[u8]) -> Result<BoxedMessage, DecodeError>;

    /// See [`Protocol::handle_connection_event`].
    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent);

    /// See [`Protocol::handle_timeout`].
    fn handle_timeout(&mut self, now: Time);

    /// See [`Protocol::handle_command`].
    fn handle_command(&mut self, now: Time, command: Command);

    /// See [`Protocol::handle_blocked`].
    fn handle_blocked(&mut self, now: Time, blocked: bool);

    /// See [`Protocol::handle_paused`].
    fn handle_paused(&mut self, now: Time, paused: bool);

    /// See [`Protocol::poll_output`].
    fn poll_output(&mut self) -> Option<Output<BoxedMessage>>;

    /// See [`Protocol::poll_timeout`].
    fn poll_timeout(&self) -> Option<Time>;

    /// See [`Protocol::view`].
    fn view(&self) -> &dyn View;
}

/// A shared node factory.
pub type MakeNode = Arc<dyn AnyProtocol>;

/// A type-erased protocol, configured for a whole cluster.
pub trait AnyProtocol: Send + Sync {
    /// See [`Protocol::TRANSPORT`].
    fn transport(&self) -> Transport;

    /// See [`Protocol::external_runtime`].
    fn external_runtime(&self) -> Option<Arc<dyn ExternalRuntime>>;

    /// See [`Protocol::new`].
    fn node(&self, start: &StartParams, now: Time) -> Box<dyn AnyNode>;
}

/// Returns a factory for nodes of protocol `P`.
pub fn make_nodes<P: Protocol + Send + 'static>(configs: impl Into<Configs<P::Config>>) -> MakeNode {
    Arc::new(Configured::<P>(configs.into()))
}

struct Configured<P: Protocol>(Configs<P::Config>);

impl<P: Protocol + Send + 'static> AnyProtocol for Configured<P> {
    fn transport(&self) -> Transport {
        P::TRANSPORT
    }

    fn external_runtime(&self) -> Option<Arc<dyn ExternalRuntime>> {
        P::external_runtime(self.0.common())
    }

    fn node(&self, start: &StartParams, now: Time) -> Box<dyn AnyNode> {
        Box::new(Typed(P::new(self.0.get(start.me), start, now)))
    }
}

/// Adapts a `P` to [`AnyNode`] by boxing its messages.
struct Typed<P>(P);

impl<P: Protocol + Send> AnyNode for Typed<P> {
    fn handle_message(&mut self, now: Time, from: NodeId, message: BoxedMessage) {
        let message: Box<dyn Any> = message;
        let message = message.downcast().expect("all nodes of a cluster have the same protocol");
        self.0.handle_message(now, from, *message);
    }

    fn decode(&self, bytes: &[u8]) -> Result<BoxedMessage, DecodeError> {
        Ok(Box::new(self.0.decode(bytes)?))
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent) {
        self.0.handle_connection_event(now, peer, event);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.0.handle_timeout(now);
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.0.handle_command(now, command);
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.0.handle_blocked(now, blocked);
    }

    fn handle_paused(&mut self, now: Time, paused: bool) {
        self.0.handle_paused(now, paused);
    }

    fn poll_output(&mut self) -> Option<Output<BoxedMessage>> {
        Some(match self.0.poll_output()? {
            Output::Pin(peer) => Output::Pin(peer),
            Output::Unpin(peer) => Output::Unpin(peer),
            Output::Close(peer) => Output::Close(peer),
            Output::SetAddress { id, address } => Output::SetAddress { id, address },
            Output::Event(event) => Output::Event(event),
            Output::Send { to, channel, category, message } => {
                Output::Send { to, channel, category, message: Box::new(message) }
            }
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.0.poll_timeout()
    }

    fn view(&self) -> &dyn View {
        self.0.view()
    }
}

/// The configuration of every node. Groups of nodes may differ, as they do during a rolling upgrade.
#[derive(Clone, Debug)]
pub struct Configs<C> {
    common: C,
    groups: Vec<(NodeSet, C)>,
}

impl<C> Configs<C> {
    /// Combines a default with per-group overrides. If a node is in several groups, the first one wins.
    pub const fn new(common: C, groups: Vec<(NodeSet, C)>) -> Self {
        Self { common, groups }
    }

    /// The configuration for nodes that are not in any group.
    pub const fn common(&self) -> &C {
        &self.common
    }

    /// Applies `convert` to the default and to each override.
    pub fn map<D>(&self, convert: impl Fn(&C) -> D) -> Configs<D> {
        let groups = self.groups.iter().map(|(members, config)| (members.clone(), convert(config)));
        Configs::new(convert(&self.common), groups.collect())
    }

    /// Returns the configuration for `node`.
    pub fn get(&self, node: NodeId) -> &C {
        let group = self.groups.iter().find(|(members, _)| members.contains(node));
        group.map_or(&self.common, |(_, config)| config)
    }
}

impl<C> From<C> for Configs<C> {
    fn from(common: C) -> Self {
        Self::new(common, Vec::new())
    }
}
