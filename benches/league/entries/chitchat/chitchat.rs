//! Runs chitchat as nodes of rumormill, without changes.

#[path = "../../../../examples/library/rust/rumormill.rs"]
mod rumormill;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Mutex,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::Context;
use async_trait::async_trait;
use base64::{Engine, prelude::BASE64_STANDARD};
use chitchat::{
    Chitchat, ChitchatConfig, ChitchatEnvelope, ChitchatId, ChitchatMessage, FailureDetectorConfig,
    NodeState, ProtocolVersion, spawn_chitchat,
    transport::{ChannelTransport, RecvOutcome, SendOutcome, Socket, Transport},
};
use rumormill::{NodeHandle, UserCommand};
use tokio::{sync::mpsc, time::interval};

/// In this time, nodes join and learn the interval between heartbeats.
const BOOT: Duration = Duration::from_secs(120);

/// The writer and count of each binary value. Receivers can't tell its base64 encoding from a text value.
static BINARY_WRITES: Mutex<BTreeSet<(usize, u64)>> = Mutex::new(BTreeSet::new());

fn main() {
    rumormill::lacks("suspected");
    rumormill::reports_lost();
    rumormill::keeps_state();
    rumormill::run(BOOT, member);
}

async fn member(node: NodeHandle) {
    let defaults = FailureDetectorConfig::default();
    let address = rumormill::address(node.id);
    let me = ChitchatId::new(
        format!("n{}", node.id),
        first_start_ms(node.id) + u64::from(node.generation),
        address,
    );
    // The library has no default. This is the value of Quickwit.
    let gossip_interval = rumormill::duration("gossip_interval", Duration::from_secs(1));
    let config = ChitchatConfig {
        chitchat_id: me.clone(),
        cluster_id: "default-cluster".to_owned(),
        gossip_interval,
        listen_addr: address,
        seed_nodes: node.seeds.iter().map(|seed| rumormill::address(*seed).to_string()).collect(),
        failure_detector_config: FailureDetectorConfig {
            phi_threshold: rumormill::setting("phi_threshold", defaults.phi_threshold),
            sampling_window_size: rumormill::setting("sampling_window_size", defaults.sampling_window_size),
            max_interval: rumormill::duration("max_interval", defaults.max_interval),
            initial_interval: rumormill::duration("initial_interval", defaults.initial_interval),
            dead_node_grace_period: rumormill::duration(
                "dead_node_grace_period",
                defaults.dead_node_grace_period,
            ),
        },
        marked_for_deletion_grace_period: Duration::from_secs(15 * 60),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::from_code(rumormill::setting("protocol_version", 0))
            .unwrap_or_else(|| rumormill::fail("node.protocol_version must be 0 or 1")),
    };
    let handle = spawn_chitchat(config, Vec::new(), &Network(node.clone())).await.expect("the network works");
    let chitchat = handle.chitchat();
    let (changes, mut changed) = mpsc::unbounded_channel();
    let mut live = {
        let chitchat = chitchat.lock().await;
        let me = me.clone();
        let listener = chitchat.subscribe_event("", move |change| {
            if *change.node != me {
                let _ = changes.send(change.node.clone());
            }
        });
        listener.forever();
        chitchat.live_nodes_watcher()
    };
    // The latest live generation of each member.
    let mut known = BTreeMap::new();
    // By writer, the version of the last write that this node has.
    let mut versions = BTreeMap::new();
    let mut rounds = interval(gossip_interval);
    loop {
        tokio::select! {
            Ok(()) = live.changed() => {
                let members = live.borrow_and_update().keys().map(member_of).collect();
                report(&node, &known, &members);
                known = members;
            }
            Some(writer) = changed.recv() => {
                let version = versions.entry(writer.clone()).or_insert(0);
                follow(&node, &*chitchat.lock().await, &writer, version);
            }
            // A node forgets a member that was dead for `dead_node_grace_period`, and its writes.
            _ = rounds.tick() => {
                let chitchat = chitchat.lock().await;
                versions.iter_mut().for_each(|(writer, version)| follow(&node, &chitchat, writer, version));
            }
            command = node.command() => match command {
                UserCommand::Put { count, key, value } => {
                    // chitchat carries only text.
                    let text = String::from_utf8(value).unwrap_or_else(|binary| {
                        BINARY_WRITES.lock().unwrap().insert((node.id, count));
                        BASE64_STANDARD.encode(binary.as_bytes())
                    });
                    let mut chitchat = chitchat.lock().await;
                    let state = chitchat.self_node_state();
                    state.set(key, text);
                    if count != count_of(&me, state.max_version()) {
                        rumormill::fail("chitchat ignores equal values: set workload.write_bytes to 16");
                    }
                }
                // chitchat has no goodbye.
                UserCommand::Leave => break,
            }
        }
    }
}

/// Real nodes use their start time as generation. These times lie within a minute. Equal ones would
/// compress too well.
fn first_start_ms(node: usize) -> u64 {
    const DECEMBER_2025_MS: u64 = 1_766_448_000_000;
    const PRIME: u64 = 7_919;
    DECEMBER_2025_MS + node as u64 * PRIME % 60_000
}

fn member_of(id: &ChitchatId) -> (usize, u32) {
    let node = rumormill::node_at(id.gossip_advertise_addr);
    (node, (id.generation_id - first_start_ms(node)) as u32)
}

/// Each write increases the version of its writer. A restarted writer begins again, so each generation
/// has its own counts.
fn count_of(writer: &ChitchatId, version: u64) -> u64 {
    (u64::from(member_of(writer).1) << 32) + version
}

/// Reports the changes between two sets of live members.
fn report(node: &NodeHandle, before: &BTreeMap<usize, u32>, now: &BTreeMap<usize, u32>) {
    for (&member, &generation) in now.iter().filter(|(member, _)| **member != node.id) {
        if before.get(&member) != Some(&generation) {
            node.alive(member, generation);
        }
    }
    before.keys().filter(|member| !now.contains_key(member)).for_each(|&member| node.dead(member));
}

/// Reports the writes that this node has got or lost since it had this version of the writer.
fn follow(node: &NodeHandle, chitchat: &Chitchat, writer: &ChitchatId, version: &mut u64) {
    let id = member_of(writer).0;
    let before = *version;
    *version = chitchat.node_state(writer).map_or(0, NodeState::max_version);
    for version in before + 1..=*version {
        node.applied(id, count_of(writer, version), stored_value(chitchat, writer, version).as_deref());
    }
    (*version + 1..=before).for_each(|version| node.lost(id, count_of(writer, version)));
}

/// The value that this node stores for a write, or `None` if a later write has superseded it.
fn stored_value(chitchat: &Chitchat, writer: &ChitchatId, version: u64) -> Option<Vec<u8>> {
    let mut entries = chitchat.node_state(writer)?.key_values_including_deleted();
    let (_, entry) = entries.find(|(_, entry)| entry.version == version)?;

    if BINARY_WRITES.lock().unwrap().contains(&(member_of(writer).0, count_of(writer, version))) {
        // Damaged base64 must show up as a wrong checksum.
        return Some(BASE64_STANDARD.decode(&entry.value).unwrap_or_default());
    }
    Some(entry.value.clone().into_bytes())
}

/// chitchat does not export its encoding, but its `ChannelTransport` encodes and decodes each message, and
/// reports the length.
/// So a datagram of rumormill has this length, and begins with the number of a message in `SENT`.
struct Network(NodeHandle);

struct NodeSocket {
    node: NodeHandle,
    codec: Box<dyn Socket>,
}

static SENT: Mutex<BTreeMap<u32, RecvOutcome>> = Mutex::new(BTreeMap::new());
static COUNT: AtomicU32 = AtomicU32::new(0);

/// The longest UDP payload over IPv4.
const MAX_PACKET_BYTES: usize = 65_507;

#[async_trait]
impl Transport for Network {
    async fn open(&self, address: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let codec = ChannelTransport::with_mtu(MAX_PACKET_BYTES).open(address).await?;
        Ok(Box::new(NodeSocket { node: self.0.clone(), codec }))
    }
}

#[async_trait]
impl Socket for NodeSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        self.codec.local_addr()
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> anyhow::Result<SendOutcome> {
        let cause = cause(&envelope.message);
        let outcome = self.codec.send(self.local_addr()?, envelope).await?;
        let decoded = self.codec.recv().await?;
        let number = COUNT.fetch_add(1, Relaxed);
        SENT.lock().unwrap().insert(number, decoded);
        let mut data = number.to_le_bytes().to_vec();
        data.resize(outcome.num_bytes_sent, 0);
        self.node.send(rumormill::node_at(to), &data, cause);
        Ok(outcome)
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        let (_, data) = self.node.receive().await;
        let number = u32::from_le_bytes(*data.first_chunk().context("a short datagram")?);
        let message = SENT.lock().unwrap().remove(&number);
        Ok(message.unwrap_or_else(|| {
            rumormill::fail("a message of chitchat can arrive only once, so network.duplicate must be 0")
        }))
    }
}

/// Each message has a digest or a delta, and a delta can be empty.
fn cause(message: &ChitchatMessage) -> &'static str {
    match message {
        ChitchatMessage::SynAck { delta, .. } | ChitchatMessage::Ack { delta }
            if *delta != Default::default() =>
        {
            "delta"
        }
        ChitchatMessage::Syn { .. } | ChitchatMessage::SynAck { .. } => "heartbeat",
        ChitchatMessage::Ack { .. } | ChitchatMessage::BadCluster => "ack",
    }
}
