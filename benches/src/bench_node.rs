//! A single node with stubbed peers.

use std::{collections::VecDeque, hint::black_box, sync::Arc, time::Duration};

use rumormill_node::{Body, Compression, Config, Hello, IdEncoding, Message, Node, SyncStrategy};
use rumormill_protocol::{
    Command, ConnectionEvent, Entry, Event, NodeId, Output, Protocol, StartParams, Time, WarmBoot, Wire,
};

use crate::messages::{contact, json_state, random_entry};

/// Time for the node to connect and sync with all of its neighbors.
const SETTLED_AFTER: Duration = Duration::from_secs(60);
/// Time for the node to forward all pending updates.
const FLUSHED_AFTER: Duration = Duration::from_secs(1);

/// A warm-booted node whose peers are stubs that reply instantly and never have new data.
#[derive(Debug)]
pub(crate) struct BenchNode {
    node: Node,
    now: Time,
    replies: VecDeque<(NodeId, Reply)>,
    applied_writes: usize,
    last_probe: Option<(NodeId, Body)>,
    /// Set if messages are encoded and decoded, as on a real connection.
    wire_buffer: Option<Vec<u8>>,
    encoded_bytes: usize,
}

#[derive(Debug)]
enum Reply {
    Link(ConnectionEvent),
    Message(Body),
}

impl BenchNode {
    /// Creates node 0 of a cluster in which every member has written one value. See [`Config`] for
    /// `rotate_every`.
    pub(crate) fn warm(members: u32, rotate_every: Duration) -> Self {
        let entries: Vec<Entry> = (0..members).map(|writer| random_entry(writer, 1)).collect();
        Self::start(
            Config { rotate_every, ..Config::from(SyncStrategy::DELTA_TREE) },
            warm_boot(members, entries),
        )
    }

    /// Like [`warm`](Self::warm) with JSON values, but the node also pays for encoding what it sends, and for
    /// decoding the state or the versions that its peers send in return.
    pub(crate) fn syncing(config: Config, members: u32) -> Self {
        let mut entries = json_state(members);
        entries.dedup_by_key(|entry| entry.dot.writer);
        assert_eq!(entries.len(), members as usize, "every member has one value");

        Self { wire_buffer: Some(Vec::new()), ..Self::start(config, warm_boot(members, entries)) }
    }

    /// Like [`syncing`](Self::syncing), but the node learns its state from messages, as a standalone node
    /// does. A warm boot's state is more compact and has precomputed pages and digests.
    pub(crate) fn from_deltas(config: Config, members: u32, deltas: impl Iterator<Item = Message>) -> Self {
        let mut bench_node = Self::boot(config, warm_boot(members, Vec::new()));
        // No neighbor is connected yet, so none of them falls behind.
        for delta in deltas {
            bench_node.node.handle_message(Time::ZERO, NodeId(1), delta);
        }

        bench_node.run_for(SETTLED_AFTER);
        Self { wire_buffer: Some(Vec::new()), ..bench_node }
    }

    /// Creates two nodes that share their memory and don't encode messages, as in the simulator.
    pub(crate) fn simulated_pair(config: Config, members: u32) -> [Self; 2] {
        let warm = warm_boot(members, (0..members).map(|writer| random_entry(writer, 1)).collect());
        let config = Config { shared_cache: Some(Arc::default()), compression: Compression::None, ..config };
        [(); 2].map(|()| Self::start(config.clone(), Arc::clone(&warm)))
    }

    fn start(config: Config, warm: Arc<WarmBoot>) -> Self {
        let mut bench_node = Self::boot(config, warm);
        bench_node.run_for(SETTLED_AFTER);
        bench_node
    }

    fn boot(config: Config, warm: Arc<WarmBoot>) -> Self {
        let start = StartParams::new(NodeId(0), contact(0).address, 0, 1);
        let node = Node::new(&Arc::new(config), &start, Time::ZERO);
        let mut bench_node = Self {
            node,
            now: Time::ZERO,
            replies: VecDeque::new(),
            applied_writes: 0,
            last_probe: None,
            wire_buffer: None,
            encoded_bytes: 0,
        };

        bench_node.node.handle_command(Time::ZERO, Command::WarmBoot(warm));
        bench_node
    }

    /// Advances the time to the node's next deadline, and answers its messages. For an idle node this is one
    /// protocol period. Returns the number of messages that the node sent.
    pub(crate) fn tick(&mut self) -> usize {
        if let Some(due) = self.node.poll_timeout() {
            self.now = self.now.max(due);
        }
        self.node.handle_timeout(self.now);
        self.settle()
    }

    /// Delivers a message and returns how many the node sent in response.
    pub(crate) fn receive(&mut self, from: NodeId, body: Body) -> usize {
        let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };
        self.node.handle_message(self.now, from, message);
        self.settle()
    }

    /// Starts an exchange with `other`, which each of the two takes for `neighbor`, and runs it to the end.
    pub(crate) fn sync_with(&mut self, other: &mut Self, neighbor: NodeId) {
        let request = Message {
            id_encoding: IdEncoding::FullId,
            compression: Compression::None,
            body: Body::SyncRequest,
        };
        let mut in_flight = vec![request];
        let mut pair = [self, other];
        while !in_flight.is_empty() {
            let [receiver, _] = &mut pair;
            for message in in_flight.drain(..) {
                let received = if receiver.wire_buffer.is_some() {
                    let mut bytes = Vec::new();
                    message.encode(&mut bytes);
                    Message::decode(&bytes).expect("a valid message")
                } else {
                    black_box(message.sizes());
                    message
                };
                receiver.node.handle_message(receiver.now, neighbor, received);
            }
            while let Some(output) = receiver.node.poll_output() {
                match output {
                    Output::Send { message, .. } => in_flight.push(message),
                    other => receiver.answer(other),
                }
            }
            pair.reverse();
        }
    }

    /// Writes the keys and values of `entries` and returns the number of messages sent.
    pub(crate) fn write(&mut self, entries: &[Entry]) -> usize {
        for Entry { key, value, .. } in entries.iter().cloned() {
            self.node.handle_command(self.now, Command::Put { request_id: 1, key, value });
        }
        self.flush()
    }

    /// Runs until all pending updates are forwarded and returns the number of messages sent.
    pub(crate) fn flush(&mut self) -> usize {
        self.run_for(FLUSHED_AFTER)
    }

    /// Advances the time. Returns the number of messages that the node sent.
    pub(crate) fn run_for(&mut self, duration: Duration) -> usize {
        let end = self.now + duration;
        let mut sent = self.settle();
        while self.node.poll_timeout().is_some_and(|due| due <= end) {
            sent += self.tick();
        }
        self.now = end;
        sent
    }

    /// Returns the last probe and its target. That neighbor has the same state, so it could send an identical
    /// probe.
    pub(crate) fn last_probe(&self) -> (NodeId, Body) {
        self.last_probe.clone().expect("the node has probed a neighbor while it settled")
    }

    /// The writes of other members that the node has applied since its start.
    pub(crate) const fn applied_writes(&self) -> usize {
        self.applied_writes
    }

    /// The total size of the messages that the node has encoded.
    pub(crate) const fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// The counter of the last write that the node has from this member.
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        self.node.view().version(writer)
    }

    /// Processes the node's outputs and the stubs' replies until both queues are empty.
    fn settle(&mut self) -> usize {
        let mut sent = 0;
        loop {
            while let Some(output) = self.node.poll_output() {
                sent += usize::from(matches!(output, Output::Send { .. }));
                if let Output::Send { to, message, .. } = &output {
                    self.transmit(*to, message);
                }
                self.answer(output);
            }

            match self.replies.pop_front() {
                Some((peer, Reply::Link(link))) => self.node.handle_connection_event(self.now, peer, link),
                Some((peer, Reply::Message(body))) => {
                    let message =
                        Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };
                    self.node.handle_message(self.now, peer, message);
                }
                None => return sent,
            }
        }
    }

    /// Encodes a message. The peer has the same state, so its half of an exchange is the same bytes.
    fn transmit(&mut self, to: NodeId, message: &Message) {
        let Some(bytes) = &mut self.wire_buffer else { return };
        bytes.clear();
        message.encode(bytes);
        self.encoded_bytes += bytes.len();

        if matches!(message.body, Body::FullState(_) | Body::Versions(_) | Body::ChangedVersions(_)) {
            let reply = Message::decode(bytes).expect("the node reads its own messages");
            self.replies.push_back((to, Reply::Message(reply.body)));
        }
    }

    #[inline]
    fn answer(&mut self, output: Output<Message>) {
        match output {
            Output::Pin(peer) => self.replies.push_back((peer, Reply::Link(ConnectionEvent::Up))),
            Output::Unpin(peer) | Output::Close(peer) => {
                self.replies.push_back((peer, Reply::Link(ConnectionEvent::Down)));
            }
            Output::Send { to, message, .. } => match message.body {
                Body::Ping { seq, .. } => {
                    self.last_probe = Some((to, message.body));
                    self.replies.push_back((to, Reply::Message(Body::Ack { seq, updates: Vec::new() })));
                }
                Body::Hello(hello) if !hello.is_reply => {
                    self.replies
                        .push_back((to, Reply::Message(Body::Hello(Hello { is_reply: true, ..hello }))));
                }
                // The node is the root of the tree. Peers accept its offers, and the rest find other parents.
                Body::Wave(wave) => {
                    let reply = if wave.offers_child_slot { Body::Graft } else { Body::Prune };
                    self.replies.push_back((to, Reply::Message(reply)));
                }
                Body::FlowAckRequest => {
                    let arrived_at_us = (self.now.nanos() / 1_000) as u32;
                    self.replies.push_back((to, Reply::Message(Body::FlowAck { arrived_at_us })));
                }
                _ => {}
            },
            Output::Event(Event::Applied(_)) => self.applied_writes += 1,
            Output::SetAddress { .. } | Output::Event(_) => {}
        }
    }
}

fn warm_boot(members: u32, entries: Vec<Entry>) -> Arc<WarmBoot> {
    Arc::new(WarmBoot::new((0..members).map(contact).collect(), entries))
}
