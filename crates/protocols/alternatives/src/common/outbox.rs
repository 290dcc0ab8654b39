//! The output queue shared by this crate's reference protocols.

use std::{collections::VecDeque, net::SocketAddr};

use rumormill_protocol::{Channel, Event, MessageCategory, NodeId, Output};
use smart_default::SmartDefault;

/// A node's pending outputs, which are drained after every input.
#[derive(Debug, SmartDefault)]
pub(crate) struct Outbox<M> {
    queue: VecDeque<Output<M>>,
}

impl<M> Outbox<M> {
    pub(crate) fn pop(&mut self) -> Option<Output<M>> {
        let output = self.queue.pop_front();
        if output.is_none() {
            // Free the buffer. It may have held one output per member, which adds up over thousands of
            // nodes.
            self.queue = VecDeque::new();
        }
        output
    }

    pub(crate) fn pin(&mut self, peer: NodeId) {
        self.queue.push_back(Output::Pin(peer));
    }

    pub(crate) fn unpin(&mut self, peer: NodeId) {
        self.queue.push_back(Output::Unpin(peer));
    }

    pub(crate) fn close(&mut self, peer: NodeId) {
        self.queue.push_back(Output::Close(peer));
    }

    pub(crate) fn set_address(&mut self, id: NodeId, address: SocketAddr) {
        self.queue.push_back(Output::SetAddress { id, address });
    }

    pub(crate) fn send(&mut self, to: NodeId, channel: Channel, category: MessageCategory, message: M) {
        self.queue.push_back(Output::Send { to, channel, category, message });
    }

    pub(crate) fn emit(&mut self, event: Event) {
        self.queue.push_back(Output::Event(event));
    }
}
