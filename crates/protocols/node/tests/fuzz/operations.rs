use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rumormill_node::{Body, Compression, Config, Hello, Message, Names, Node, Wave};
use rumormill_protocol::{
    Command, Contact, Dot, Entry, LinkEvent, MAX_MESSAGE_BYTES, NodeId, Output, Protocol, Reader, Start, Tag,
    Time, WarmBoot, Wire,
};

/// The number of nodes in the roster, including the node under test.
const ROSTER: u32 = 8;
/// The number of other nodes, inside and outside the roster.
const PEERS: u32 = 80;
/// Outputs that one input may cause, besides two for each item that it contains. They are tables and updates for each peer.
const OUTPUTS_BESIDES: usize = 64 * 1_024;
/// The number of operations in one run.
const OPERATIONS: usize = 200;

/// A node receives random inputs in any order: messages of any content from many peers,
/// connections that open and close, writes, and time. It does not panic,
/// sends nothing that others would reject, and answers each input with a limited number of outputs.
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
        let mut configs = Config::of_every_strategy();
        let strategy = configs.swap_remove(usize::from(settings & 15) % configs.len());
        let config =
            Config { compression: Compression::None, rotate_every: Duration::from_secs(20), ..strategy };
        let start = Start { me: NodeId(0), address: contact(0).address, generation: 0, seed: 7 };
        let mut rig = Self {
            node: Node::new(&Arc::new(config), &start, Time::ZERO),
            now: Time::ZERO,
            up: BTreeSet::new(),
            last_sent: BTreeMap::new(),
        };
        let begin = if settings >> 4 & 1 == 0 {
            let entries = (0..ROSTER).map(|writer| Entry {
                dot: Dot { writer: NodeId(writer), counter: 1 },
                key: Arc::from("k"),
                value: Arc::from([writer as u8; 9]),
                tag: Tag::default(),
            });
            Command::Warm(Arc::new(WarmBoot::new((0..ROSTER).map(contact).collect(), entries.collect())))
        } else {
            Command::Join { seeds: vec![contact(1)] }
        };
        rig.node.handle_command(rig.now, begin);
        rig.drain(0);
        rig
    }

    /// Runs the next operation. Returns nothing at the end of the bytes.
    fn step(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let operation = reader.u8().ok()?;
        let peer = NodeId(1 + u32::from(reader.u8().ok()?) % (PEERS - 1));
        match operation % 8 {
            0 | 1 => {
                let length = usize::from(u16::from_be_bytes(reader.array().ok()?));
                let bytes = reader.take(length.min(reader.remaining())).ok()?;
                let Ok(message) = Message::decode(bytes) else { return Some(()) };
                self.hear(peer, message.body);
            }
            // The peer agrees with the node: two nodes with equal data send equal hashes. Random bytes would never contain
            // them.
            2 => {
                let Some(body) = self.last_sent.get(&peer).cloned() else { return Some(()) };
                let body = match body {
                    Body::Hello(meet) => Body::Hello(Hello { answer: true, ..meet }),
                    Body::Ping { seq, .. } => Body::Ack { seq, updates: Vec::new() },
                    Body::PastWritesHash { hash } => Body::PastWritesHash { hash: !hash },
                    Body::Names { known, ranked, .. } => Body::Names { known, ranked, answer: true },
                    Body::FlowAckRequest => Body::FlowAck { arrived_at_us: peer.0 << 20 },
                    Body::Wave(wave) => Body::Wave(Wave { epoch: wave.epoch.wrapping_add(1), ..wave }),
                    other => other,
                };
                self.hear(peer, body);
            }
            3 => {
                self.node.handle_link(self.now, peer, LinkEvent::Up);
                self.up.insert(peer);
                self.drain(0);
            }
            4 if self.up.remove(&peer) => {
                self.node.handle_link(self.now, peer, LinkEvent::Down);
                self.drain(0);
            }
            5 => {
                let key = Arc::from(format!("k{}", peer.0));
                self.node
                    .handle_command(self.now, Command::Put { number: 1, key, value: Arc::from([9; 20]) });
                self.drain(0);
            }
            6 => self.pass(Duration::from_millis(u64::from(peer.0) * 50)),
            7 => {
                let due = self.node.poll_timeout()?;
                self.pass(Duration::from_nanos(due.nanos().saturating_sub(self.now.nanos())));
            }
            _ => {
                self.node.handle_link(self.now, peer, LinkEvent::DialFailed);
                self.drain(0);
            }
        }
        Some(())
    }

    fn hear(&mut self, from: NodeId, body: Body) {
        let things = things(&body);
        let message = Message { names: Names::Full, compression: Compression::None, body };
        self.node.handle_message(self.now, from, message);
        self.drain(things);
    }

    /// Time passes, and the timers of the node run, some of them late.
    fn pass(&mut self, time: Duration) {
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
            "a deadline that was met stays due"
        );
    }

    /// Checks the outputs of the node after an input with this number of items.
    fn drain(&mut self, things: usize) {
        let mut outputs = 0;
        while let Some(output) = self.node.poll_output() {
            outputs += 1;
            let Output::Send { to, message, .. } = output else { continue };
            assert_ne!(to, NodeId(0), "nobody talks to itself");
            let mut bytes = Vec::new();
            let sizes = message.encode(&mut bytes);
            assert!(sizes.payload <= MAX_MESSAGE_BYTES, "{sizes:?}");
            assert_eq!(sizes.payload, message.sizes().payload);
            let read = Message::decode(&bytes).map(|message| message.body);
            assert_eq!(read.as_ref(), Ok(&message.body), "others can read what it says");
            self.last_sent.insert(to, message.body);
        }
        assert!(outputs <= 2 * things + OUTPUTS_BESIDES, "{outputs} outputs for {things}");
    }
}

/// The number of members and writes in a message.
fn things(body: &Body) -> usize {
    match body {
        Body::Ping { updates, .. } | Body::Ack { updates, .. } | Body::PingRequest { updates, .. } => {
            updates.len()
        }
        Body::Updates(updates) => updates.len(),
        Body::Members { dense, updates, .. } => dense.len() + updates.len(),
        Body::Digest(digest) | Body::Versions(digest) => digest.versions.iter().count(),
        Body::Delta { entries, .. } | Body::Rumors(entries) | Body::Run { entries, .. } => entries.len(),
        Body::FullState(part) => part.entries().count(),
        Body::IHave(dots) | Body::Changes(dots) | Body::Inventory { dots, .. } => dots.len(),
        Body::IWant { after, .. } => after.len(),
        _ => 0,
    }
}

fn contact(number: u32) -> Contact {
    Contact { id: NodeId(number), address: ([127, 0, 0, 1], 10_000 + number as u16).into() }
}
