//! The simulator, with the counters and faults that only the node's tests need.

mod simulator;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rumormill_node::{Body, Compression, Config, IdEncoding, Message, Node, Peers, SyncStrategy};
use rumormill_protocol::{
    Command, ConnectionEvent, MessageCategory, NodeId, Output, Protocol, Time, Wire, mix,
};

use simulator::{Delivery, Observer, Simulator};
pub(crate) use simulator::{contact, entry};

const DELAY: Duration = Duration::from_millis(5);

pub(crate) type World = Simulator<Node, Traffic>;

#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) hellos: usize,
    /// Number of values sent, excluding full-state transfers.
    pub(crate) values: usize,
    /// The number of encoded messages and their bytes before compression, by category.
    pub(crate) bytes: BTreeMap<MessageCategory, (usize, usize)>,
    /// Running hash of every output.
    pub(crate) trace: u64,
}

impl Observer<Node> for Traffic {
    const DELAY: Duration = DELAY;

    fn record(&mut self, now: Time, from: NodeId, output: &Output<Message>) {
        let mut bytes = match output {
            Output::Send { to, channel, category, message } => {
                self.hellos += usize::from(matches!(message.body, Body::Hello(_)));
                if let Body::Delta { entries, .. }
                | Body::Rumors(entries)
                | Body::SparseWrites { entries, .. } = &message.body
                {
                    self.values += entries.len();
                }

                let mut bytes = format!("{to} {channel:?} {category:?}").into_bytes();
                let written = message.encode(&mut bytes);
                assert_eq!(message.sizes().payload, written.payload);
                let (messages, payload) = self.bytes.entry(*category).or_default();
                *messages += 1;
                *payload += written.payload;
                bytes
            }
            other => format!("{other:?}").into_bytes(),
        };

        bytes.extend_from_slice(&from.0.to_le_bytes());
        bytes.extend_from_slice(&now.nanos().to_le_bytes());
        self.trace = bytes.into_iter().fold(self.trace, |trace, byte| mix(trace ^ u64::from(byte)));
    }
}

impl World {
    pub(crate) fn idle(count: u32, config: &Config) -> Self {
        Self::unstarted(count, &Arc::new(config.clone()), 1)
    }

    pub(crate) fn warm(count: u32, config: &Config) -> Self {
        Self::warm_with_seed(1, count, config)
    }

    pub(crate) fn warm_with_seed(seed: u64, count: u32, config: &Config) -> Self {
        Self::warm_boot(count, &Arc::new(config.clone()), seed)
    }

    pub(crate) fn restart(&mut self, node: NodeId, generation: u32, seed: NodeId) {
        self.respawn(node, generation, &[seed.0]);
    }

    /// Adds a node, which stays idle until told to join.
    pub(crate) fn add_node(&mut self, number: u32) {
        let node = self.node(NodeId(number), 0);
        self.nodes.push(Some(node));
    }

    /// Holds all messages to and from `node`.
    pub(crate) fn block(&mut self, node: NodeId) {
        self.blocked.insert(node, Vec::new());
        let now = self.now;
        self.nodes[node.index()].as_mut().expect("the node is running").handle_blocked(now, true);
    }

    /// Releases the messages held by [`block`](Self::block).
    pub(crate) fn unblock(&mut self, node: NodeId) {
        let waited = self.blocked.remove(&node).expect("the node was blocked");
        for (_, to, body) in waited.iter().filter(|(sent, ..)| *sent).cloned() {
            self.post(to, DELAY, Delivery::Message(node, body));
        }

        let now = self.now;
        self.nodes[node.index()].as_mut().expect("the node is running").handle_blocked(now, false);
        self.drain(node);

        for (_, from, body) in waited.into_iter().filter(|(sent, ..)| !sent) {
            self.deliver(node, Delivery::Message(from, body));
            self.drain(node);
        }
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().flatten()
    }

    /// Closes a connection at `node` alone. The peer notices once it sends something.
    pub(crate) fn forget_connection(&mut self, node: NodeId, peer: NodeId) {
        self.links.remove(&(node.min(peer), node.max(peer)));
        self.notify_link(node, peer, ConnectionEvent::Down);
    }

    /// Injects a message that appears to come from `from`.
    pub(crate) fn forge(&mut self, from: NodeId, to: NodeId, body: Body) {
        let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };
        self.post(to, DELAY, Delivery::Message(from, Err(message)));
    }
}

pub(crate) fn put(key: &str) -> Command {
    Command::Put { request_id: 1, key: Arc::from(key), value: Arc::from([1; 64]) }
}

/// The default settings with this sync strategy.
pub(crate) fn with_sync(name: &str) -> Config {
    SyncStrategy::named(name).expect("a strategy").into()
}

/// The default settings, with the strategy that pushes writes to this kind of peers.
pub(crate) fn with_peers(peers: Peers) -> Config {
    match peers {
        Peers::Sticky => with_sync("delta-tree"),
        Peers::Uniform => with_sync("rumor"),
    }
}
