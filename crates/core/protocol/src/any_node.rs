use std::{any::Any, fmt, sync::Arc};

use crate::{
    Command, Configs, DecodeError, ExternalDriver, LinkEvent, NodeId, Output, Protocol, Sizes, Start, Time,
    Transport, View, Wire,
};

/// A message of any protocol.
pub type BoxedMessage = Box<dyn AnyMessage>;

/// The methods of [`Wire`] for a message whose type is not known.
pub trait AnyMessage: Any + Send {
    /// See [`Wire::sizes`].
    fn sizes(&self) -> Sizes;

    /// See [`Wire::encode`].
    fn encode(&self, out: &mut Vec<u8>) -> Sizes;

    /// Returns a copy of the message.
    fn copy(&self) -> BoxedMessage;
}

impl<M: Wire + Clone + Send + 'static> AnyMessage for M {
    fn sizes(&self) -> Sizes {
        Wire::sizes(self)
    }

    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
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

/// A node of any protocol. Hosts use this trait, so they are compiled only once for all protocols.
/// The methods correspond to those of [`Protocol`].
pub trait AnyNode: Send {
    /// Handles a message of the same protocol.
    fn handle_message(&mut self, now: Time, from: NodeId, message: BoxedMessage);

    /// Decodes a message of the protocol.
    ///
    /// # Errors
    /// If the bytes are no valid message.
    fn decode(&self, bytes: &[u8]) -> Result<BoxedMessage, DecodeError>;

    /// See [`Protocol::handle_link`].
    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent);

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

/// Creates the nodes of one protocol.
pub type MakeNode = Arc<dyn AnyProtocol>;

/// A protocol with the settings of all nodes.
pub trait AnyProtocol: Send + Sync {
    /// See [`Protocol::TRANSPORT`].
    fn transport(&self) -> Transport;

    /// See [`Protocol::driver`].
    fn driver(&self) -> Option<Arc<dyn ExternalDriver>>;

    /// See [`Protocol::new`].
    fn node(&self, start: &Start, now: Time) -> Box<dyn AnyNode>;
}

/// Creates nodes of the protocol `P`.
pub fn make_nodes<P: Protocol + Send + 'static>(configs: impl Into<Configs<P::Config>>) -> MakeNode {
    Arc::new(Configured::<P>(configs.into()))
}

struct Configured<P: Protocol>(Configs<P::Config>);

impl<P: Protocol + Send + 'static> AnyProtocol for Configured<P> {
    fn transport(&self) -> Transport {
        P::TRANSPORT
    }

    fn driver(&self) -> Option<Arc<dyn ExternalDriver>> {
        P::driver(self.0.common())
    }

    fn node(&self, start: &Start, now: Time) -> Box<dyn AnyNode> {
        Box::new(Typed(P::new(self.0.get(start.me), start, now)))
    }
}

/// Wraps a node of the protocol `P`, and boxes its messages.
struct Typed<P>(P);

impl<P: Protocol + Send> AnyNode for Typed<P> {
    fn handle_message(&mut self, now: Time, from: NodeId, message: BoxedMessage) {
        let message: Box<dyn Any> = message;
        let message = message.downcast().expect("all nodes of a cluster have the same protocol");
        self.0.handle_message(now, from, *message);
    }

    fn decode(&self, bytes: &[u8]) -> Result<BoxedMessage, DecodeError> {
        Ok(Box::new(P::Message::decode(bytes)?))
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        self.0.handle_link(now, peer, link);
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
            Output::Connect(peer) => Output::Connect(peer),
            Output::Disconnect(peer) => Output::Disconnect(peer),
            Output::Release(peer) => Output::Release(peer),
            Output::Introduce { id, address } => Output::Introduce { id, address },
            Output::Event(event) => Output::Event(event),
            Output::Send { to, channel, cause, message } => {
                Output::Send { to, channel, cause, message: Box::new(message) }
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
