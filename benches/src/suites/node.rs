//! Message and timeout handling for one node in a cluster of 10,000.

use std::time::Duration;

use rumormill_node::{Body, Config, Digest, SyncStrategy};
use rumormill_protocol::NodeId;

use crate::{
    Benchmark, Work,
    bench_node::BenchNode,
    messages::{self, MEMBERS, Values},
};

/// A rotation interval that effectively disables neighbor rotation.
pub(crate) const NEVER: Duration = Duration::from_secs(1_000_000_000);

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    let mut benchmarks = vec![
        Benchmark::new("probe/send", send_probe),
        Benchmark::new("probe/answer", answer_probe),
        Benchmark::new("members/rotate a partner", rotate_neighbor),
        Benchmark::new("members/40 new updates", merge_new_updates),
        Benchmark::new("members/40 known updates", || receive(messages::updates(40, 1))),
        Benchmark::new("members/known table of 8192", || receive(messages::members(8_192))),
        Benchmark::new("delta/write 10", write).with_work(Work::Elements(10)),
        Benchmark::new("delta/merge 100", merge_delta).with_work(Work::Elements(100)),
        Benchmark::new("digest/create", create_digest).with_work(Work::Elements(MEMBERS.into())),
        Benchmark::new("digest/compare", compare_digest).with_work(Work::Elements(MEMBERS.into())),
    ];

    for strategy in SyncStrategy::COMPARED_BY_DEFAULT {
        let benchmark = Benchmark::new(format!("sync/{strategy}"), move || sync_for_a_second(strategy));
        benchmarks.push(if strategy.sends_full_state() { benchmark.counted_once() } else { benchmark });
    }
    for name in ["digest", "merkle", "iblt"] {
        let strategy = SyncStrategy::named(name).expect("a strategy");
        benchmarks.push(Benchmark::new(format!("reconcile/{name}"), move || reconcile(strategy)));
    }
    for name in ["full", "digest"] {
        let strategy = SyncStrategy::named(name).expect("a strategy");
        benchmarks
            .push(Benchmark::new(format!("simulated exchange/{name}"), move || simulated_exchange(strategy)));
    }
    benchmarks
}

/// Both ends of an exchange that finds and transfers ten overwritten keys.
fn reconcile(strategy: SyncStrategy) -> impl FnMut() {
    let mut ahead = BenchNode::syncing(on_request(strategy), MEMBERS);
    let mut behind = BenchNode::syncing(on_request(strategy), MEMBERS);
    let (neighbor, _) = ahead.last_probe();
    // The first exchange builds the indexes.
    ahead.sync_with(&mut behind, neighbor);
    exchange_ten_writes(ahead, behind)
}

/// The same in the simulator, after nine in ten members have written. Its cost must not depend on their number.
fn simulated_exchange(strategy: SyncStrategy) -> impl FnMut() {
    let mut pair = BenchNode::simulated_pair(on_request(strategy), MEMBERS);
    let (neighbor, _) = pair[0].last_probe();
    for writer in (0..MEMBERS).filter(|writer| writer % 10 > 0) {
        let entries = vec![messages::random_entry(writer, 2)];
        for node in &mut pair {
            node.receive(neighbor, Body::Delta { complete: false, entries: entries.clone().into() });
        }
    }

    let [mut ahead, mut behind] = pair;
    // The first exchange computes the totals.
    ahead.sync_with(&mut behind, neighbor);
    exchange_ten_writes(ahead, behind)
}

/// Nodes that start no exchanges of their own, and accept ours at any rate.
fn on_request(strategy: SyncStrategy) -> Config {
    Config { rotate_every: NEVER, fanout: 0, sync_interval: Duration::ZERO, ..Config::from(strategy) }
}

fn exchange_ten_writes(mut ahead: BenchNode, mut behind: BenchNode) -> impl FnMut() {
    let (neighbor, _) = ahead.last_probe();
    let mut entries = messages::writes(10, Values::Json);

    move || {
        for entry in &mut entries {
            entry.dot.counter = ahead.version(entry.dot.writer) + 1;
        }
        ahead.receive(neighbor, Body::Delta { complete: false, entries: entries.clone().into() });
        ahead.sync_with(&mut behind, neighbor);
        assert_eq!(behind.applied_writes(), ahead.applied_writes(), "all writes arrive");
    }
}

/// One second of a node with its own copy of the state: it applies ten writes and spreads them. Under a
/// periodic strategy it begins one exchange and answers another, with peers that need no values.
fn sync_for_a_second(strategy: SyncStrategy) -> impl FnMut() {
    const WRITES: u32 = 10;
    let mut node = BenchNode::syncing(Config { rotate_every: NEVER, ..Config::from(strategy) }, MEMBERS);
    let mut entries = messages::writes(WRITES, Values::Json);

    move || {
        let (neighbor, _) = node.last_probe();
        let applied_before = node.applied_writes();
        let mut sent = node.receive(neighbor, Body::SyncRequest);
        for entry in &mut entries {
            entry.dot.counter = node.version(entry.dot.writer) + 1;
            sent +=
                node.receive(neighbor, Body::Delta { complete: false, entries: vec![entry.clone()].into() });
            sent += node.run_for(Duration::from_secs(1) / WRITES);
        }

        assert_eq!(node.applied_writes() - applied_before, entries.len(), "all writes are new");
        assert!(sent > 0, "the node syncs");
    }
}

/// An idle node sends one probe in two protocol periods.
fn send_probe() -> impl FnMut() {
    let (mut node, _) = node_and_neighbor();
    move || assert_eq!(node.tick() + node.tick(), 1, "the node sends one probe")
}

fn answer_probe() -> impl FnMut() {
    let (mut node, _) = node_and_neighbor();
    let (neighbor, probe) = node.last_probe();
    move || assert_eq!(node.receive(neighbor, probe.clone()), 1, "the node sends only an ack")
}

/// Runs for one rotation interval, including its probes.
fn rotate_neighbor() -> impl FnMut() -> usize {
    let interval = Config::default().rotate_every;
    let mut node = BenchNode::warm(MEMBERS, interval);
    move || node.run_for(interval)
}

/// The node receives new incarnations and forwards them to all neighbors.
fn merge_new_updates() -> impl FnMut() {
    let (mut node, neighbor) = node_and_neighbor();
    let mut incarnation = 1;
    move || {
        incarnation += 1;
        let sent = node.receive(neighbor, messages::updates(40, incarnation)) + node.flush();
        assert!(sent > 1, "the node sends more than a probe");
    }
}

/// The node receives the same message again and again.
fn receive(body: Body) -> impl FnMut() -> usize {
    let (mut node, neighbor) = node_and_neighbor();
    move || node.receive(neighbor, body.clone())
}

/// The node writes values, and pushes them along the tree.
fn write() -> impl FnMut() {
    let (mut node, _) = node_and_neighbor();
    let entries = messages::writes(10, Values::Json);
    move || assert!(node.write(&entries) > 1, "the node sends more than a probe")
}

/// The node receives and forwards one new write from each of 100 members.
fn merge_delta() -> impl FnMut() {
    let (mut node, neighbor) = node_and_neighbor();
    let mut entries = messages::writes(100, Values::Json);
    move || {
        for entry in &mut entries {
            entry.dot.counter += 1;
        }

        let applied_before = node.applied_writes();
        node.receive(neighbor, Body::Delta { complete: true, entries: entries.clone().into() });
        node.flush();
        assert_eq!(node.applied_writes() - applied_before, entries.len(), "all writes are new");
    }
}

fn create_digest() -> impl FnMut() -> usize {
    let (mut node, neighbor) = node_and_neighbor();
    move || {
        assert!(node.receive(neighbor, Body::DigestRequest) > 0, "the node sends a digest");
        // An empty delta ends the exchange, so the next one can begin.
        node.receive(neighbor, Body::Delta { complete: true, entries: Vec::new().into() })
    }
}

/// The node receives a digest that has the same versions as its own store.
fn compare_digest() -> impl FnMut() -> usize {
    let versions: Vec<_> = (0..MEMBERS).map(|writer| (NodeId(writer), 1)).collect();
    receive(Body::Digest(Digest { first: 0, end: u32::MAX, versions: versions.into() }))
}

fn node_and_neighbor() -> (BenchNode, NodeId) {
    let node = BenchNode::warm(MEMBERS, NEVER);
    let (neighbor, _) = node.last_probe();
    (node, neighbor)
}
