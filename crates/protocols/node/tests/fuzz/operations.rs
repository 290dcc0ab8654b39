//! Fuzz target for the node's state machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rumormill_node::{Body, Compression, Config, Hello, IdEncoding, Message, Node, Wave, riblt};
use rumormill_protocol::{
    Command, ConnectionEvent, Contact, Dot, Entry, MAX_MESSAGE_BYTES, NodeId, Output, Protocol, Reader,
    StartParams, Time, WarmBoot, Wire, WriteMetadata,
};

/// The number of nodes in the initial member list, including the node under test.
const INITIAL_MEMBERS: u32 = 8;
/// The number of other nodes, inside and outside the initial member list.
const PEERS: u32 = 80;
/// Outputs allowed per input on top of two per item it contains, to cover tables and updates for every peer.
const BASE_OUTPUT_LIMIT: usize = 64 * 1_024;
/// The number of operations in one run.
const OPERATIONS: usize = 200;

/// Feeds a node an arbitrary sequence of messages, connection events, writes and timeouts. It must not panic,
/// send undecodable messages or produce unbounded output.
pub(crate) fn operations(bytes: &[u8]) {
    let mut reader = Reader::new(bytes);
    let Ok(settings) = reader.u8() else { return };
    let mut rig = Rig::new(settings);
    for _ in 0..OPERATIONS {
        if rig.step(&mut reader).is_none() {
            return;
        }
    }
}

struct Rig {
    node: Node,
    now: Time,
    up: BTreeSet<NodeId>,
    /// The last message to each peer.
    last_sent: BTreeMap<NodeId, Body>,
}

impl Rig {
    fn new(settings: u8) -> Self {
        let mut configs = Config::for_all_strategies();
        let strategy = configs.swap_remove(usize::from(settings & 15) % configs.len());
        let config = Config {
            compression: Compression::None,
            patches: settings >> 5 & 1 == 1,
            full_sync_interval: (settings >> 6 & 1 == 1).then_some(Duration::from_secs(3)),
            rotate_every: Duration::from_secs(20),
            ..strategy
        };
        let start = StartParams::new(NodeId(0), contact(0).address, 0, 7);
        let mut rig = Self {
            node: Node::new(&Arc::new(config), &start, Time::ZERO),
            now: Time::ZERO,
            up: BTreeSet::new(),
            last_sent: BTreeMap::new(),
        };

        let begin = if settings >> 4 & 1 == 0 {
            let entries = (0..INITIAL_MEMBERS).map(|writer| Entry {
                dot: Dot { writer: NodeId(writer), counter: 1 },
                key: Arc::from("k"),
                value: Arc::from([writer as u8; 9]),
                metadata: WriteMetadata::default(),
            });
            Command::WarmBoot(Arc::new(WarmBoot::new(
                (0..INITIAL_MEMBERS).map(contact).collect(),
                entries.collect(),
            )))
        } else {
            Command::Join { seeds: vec![contact(1)] }
        };

        rig.node.handle_command(rig.now, begin);
        rig.drain(0);
        rig
    }

    /// Runs the next operation, or returns `None` once the input is exhausted.
    fn step(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let operation = reader.u8().ok()?;
        let peer = NodeId(1 + u32::from(reader.u8().ok()?) % (PEERS - 1));

        match operation % 8 {
            0 | 1 => {
                let length = usize::from(u16::from_be_bytes(reader.array().ok()?));
                let bytes = reader.take(length.min(reader.remaining())).ok()?;
                let Ok(message) = Message::decode(bytes) else { return Some(()) };
                self.receive(peer, message.body);
            }
            // Mirror the node's last message, since the fuzzer would never guess matching hashes.
            2 => {
                let Some(body) = self.last_sent.get(&peer).cloned() else { return Some(()) };
                let body = match body {
                    Body::Hello(hello) => Body::Hello(Hello { is_reply: true, ..hello }),
                    Body::Ping { seq, .. } => Body::Ack { seq, updates: Vec::new() },
                    Body::GapSketch(symbols) => Body::GapSketch(riblt::encode([1], symbols.len())),
                    Body::MemberIndex { member_set_hash, indexed_count, .. } => {
                        Body::MemberIndex { member_set_hash, indexed_count, is_reply: true }
                    }
                    Body::FlowAckRequest => Body::FlowAck { arrived_at_us: peer.0 << 20 },
                    Body::Wave(wave) => Body::Wave(Wave { epoch: wave.epoch.wrapping_add(1), ..wave }),
                    other => other,
                };
                self.receive(peer, body);
            }
            3 => {
                self.node.handle_connection_event(self.now, peer, ConnectionEvent::Up);
                self.up.insert(peer);
                self.drain(0);
            }
            4 if self.up.remove(&peer) => {
                self.node.handle_connection_event(self.now, peer, ConnectionEvent::Down);
                self.drain(0);
            }
            5 => {
                let key = Arc::from(format!("k{}", peer.0));
                let value = (0..100).chain([operation]).collect();
                self.node.handle_command(self.now, Command::Put { request_id: 1, key, value });
                self.drain(0);
            }
            6 => self.advance(Duration::from_millis(u64::from(peer.0) * 50)),
            7 => {
                let due = self.node.poll_timeout()?;
                self.advance(Duration::from_nanos(due.nanos().saturating_sub(self.now.nanos())));
            }
            _ => {
                self.node.handle_connection_event(self.now, peer, ConnectionEvent::DialFailed);
                self.drain(0);
            }
        }

        Some(())
    }

    fn receive(&mut self, from: NodeId, body: Body) {
        let items = item_count(&body);
        let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };
        self.node.handle_message(self.now, from, message);
        self.drain(items);

        let state = self.node.view().stored_state().expect("the node has a store");
        let mut entries = state.logs.iter().flat_map(|(_, log)| log.iter());
        assert!(entries.all(|entry| !entry.key.ends_with('\0')), "a reader sees a patch");
    }

    /// Advances the clock and fires the timers that are due, possibly late.
    fn advance(&mut self, time: Duration) {
        self.now += time;
        for _ in 0..20 {
            if self.node.poll_timeout().is_none_or(|due| due > self.now) {
                return;
            }
            self.node.handle_timeout(self.now);
            self.drain(0);
        }

        assert!(
            self.node.poll_timeout().is_none_or(|due| due > self.now),
            "a timer is still due after firing"
        );
    }

    /// Checks the node's outputs after an input containing `items` members or writes.
    fn drain(&mut self, items: usize) {
        let mut outputs = 0;
        while let Some(output) = self.node.poll_output() {
            outputs += 1;
            let Output::Send { to, message, .. } = output else { continue };
            assert_ne!(to, NodeId(0), "the node sent a message to itself");

            let mut bytes = Vec::new();
            let sizes = message.encode(&mut bytes);
            assert!(sizes.payload <= MAX_MESSAGE_BYTES, "{sizes:?}");
            assert_eq!(sizes.payload, message.sizes().payload);
            let read = Message::decode(&bytes).map(|message| message.body);
            assert_eq!(read.as_ref(), Ok(&message.body), "sent messages must round-trip");
            self.last_sent.insert(to, message.body);
        }

        assert!(outputs <= 2 * items + BASE_OUTPUT_LIMIT, "{outputs} outputs for {items}");
    }
}

/// The number of members and writes in a message.
fn item_count(body: &Body) -> usize {
    match body {
        Body::Ping { updates, .. } | Body::Ack { updates, .. } | Body::PingRequest { updates, .. } => {
            updates.len()
        }
        Body::Updates(updates) => updates.unpacked().len(),
        Body::Members { dense, updates, .. } => dense.len() + updates.unpacked().len(),
        Body::Digest(digest) | Body::Versions(digest) => digest.versions.pairs().len(),
        Body::Delta { entries, .. } | Body::Rumors(entries) | Body::SparseWrites { entries, .. } => {
            entries.len()
        }
        Body::FullState(part) => part.entries().count(),
        Body::IHave(dots) | Body::ChangedVersions(dots) | Body::Inventory { dots, .. } => dots.len(),
        Body::IWant { after, .. } => after.len(),
        _ => 0,
    }
}

fn contact(number: u32) -> Contact {
    Contact { id: NodeId(number), address: ([127, 0, 0, 1], 10_000 + number as u16).into() }
}
