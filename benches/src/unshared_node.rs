//! One node among 10,000 that owns all of its data, as it would in a separate process.

use std::time::Duration;

use rumormill_node::{Body, Compression, Config, Message, SyncStrategy};
use rumormill_protocol::{Entry, NodeId, Wire, mix};

use crate::{
    bench_node::BenchNode,
    messages::{self, MEMBERS},
    suites::node::NEVER,
};

const WRITES_PER_SECOND: u32 = 10;
/// About 64 KiB, as in a real catch-up.
const WRITES_PER_DELTA: usize = 448;

/// A node with stubbed peers under a steady write load.
#[derive(Debug)]
pub struct UnsharedNode<'a> {
    node: BenchNode,
    /// The other members' initial writes, from which new writes are drawn.
    templates: &'a [Entry],
}

impl<'a> UnsharedNode<'a> {
    /// Generates the cluster's initial state, sorted by writer.
    pub fn cluster_state() -> Vec<Entry> {
        messages::json_state(MEMBERS)
    }

    /// Creates a node with a deep copy of `state`.
    pub fn new(strategy: SyncStrategy, state: &'a [Entry]) -> Self {
        let config = Config { rotate_every: NEVER, shared_cache: None, ..Config::from(strategy) };
        let node = BenchNode::from_deltas(config, MEMBERS, state.chunks(WRITES_PER_DELTA).map(decoded_delta));
        assert_eq!(node.applied_writes(), state.len(), "the node has the whole state");

        let own_writes = state.partition_point(|entry| entry.dot.writer == NodeId(0));
        Self { node, templates: &state[own_writes..] }
    }

    /// Runs for one second of virtual time and returns the number of message bytes sent.
    pub fn run_for_a_second(&mut self) -> usize {
        let node = &mut self.node;
        let bytes_before = node.encoded_bytes();
        let (neighbor, _) = node.last_probe();
        node.receive(neighbor, Body::SyncRequest);

        for _ in 0..WRITES_PER_SECOND {
            let applied = node.applied_writes();
            let mut entry = self.templates[mix(applied as u64) as usize % self.templates.len()].clone();
            entry.dot.counter = node.version(entry.dot.writer) + 1;
            node.receive(neighbor, decoded_delta(&[entry]).body);
            node.run_for(Duration::from_secs(1) / WRITES_PER_SECOND);
            assert_eq!(node.applied_writes(), applied + 1, "the write is new");
        }

        node.encoded_bytes() - bytes_before
    }
}

/// Passes writes through the codec, so that the result shares no allocations with them.
fn decoded_delta(entries: &[Entry]) -> Message {
    let body = Body::Delta { complete: false, entries: entries.to_vec().into() };
    let mut bytes = Vec::new();
    messages::message(body, Compression::Zstd).encode(&mut bytes);
    Message::decode(&bytes).expect("the node reads its own messages")
}
