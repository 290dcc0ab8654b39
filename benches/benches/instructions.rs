//! Counts the instructions of frequent operations with valgrind. The count does not depend on the load of the
//! machine.
//! The benchmarks return their inputs, so creating and dropping them is not counted.
#![allow(missing_docs, unused_qualifications, reason = "gungraun's macros make the functions")]

use std::{hint::black_box, time::Duration};

use gungraun::{Callgrind, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main};
use rumormill_benches::{self as cases, BenchNode, NodePair, PairTemplate};
use rumormill_metrics::Histogram;
use rumormill_node::{Body, Compression, Message, Names};
use rumormill_protocol::{DecodeError, NodeId, Wire};

const MEMBERS: u32 = 10_000;
const STILL: Duration = Duration::from_secs(1_000_000_000);

fn message(body: Body) -> (Message, Vec<u8>) {
    let message = Message { names: Names::Roster(MEMBERS), compression: Compression::None, body };
    (message, Vec::with_capacity(1 << 20))
}

fn bytes(body: Body) -> Vec<u8> {
    cases::encoded(body, Compression::None)
}

/// The first use of zstd in a thread creates its contexts. That happens here, so it is not counted.
fn zstd_bytes(body: Body) -> Vec<u8> {
    let bytes = cases::encoded(body, Compression::Zstd);
    Message::decode(&bytes).expect("the node reads its own messages");
    bytes
}

fn zstd_message(body: Body) -> (Message, Vec<u8>) {
    zstd_bytes(cases::digest(MEMBERS));
    let (plain, out) = message(body);
    (Message { compression: Compression::Zstd, ..plain }, out)
}

fn pair(_: ()) -> NodePair {
    NodePair::connect(&PairTemplate::default())
}

fn histogram_and_latencies(count: u64) -> (Histogram, Vec<u64>) {
    (cases::histogram(count), cases::latencies_us(count))
}

fn two_histograms(count: u64) -> [Histogram; 2] {
    [count; 2].map(cases::histogram)
}

fn member(_: ()) -> BenchNode {
    BenchNode::warm(MEMBERS, STILL)
}

fn partner(_: ()) -> (BenchNode, NodeId) {
    let member = BenchNode::warm(MEMBERS, STILL);
    let (partner, _) = member.last_probe().expect("a node of a large cluster has partners");
    (member, partner)
}

#[library_benchmark(setup = message)]
#[bench::ping(cases::ping())]
#[bench::updates(cases::updates(40))]
#[bench::delta(cases::delta(100))]
#[bench::digest(cases::digest(MEMBERS))]
fn encode((message, mut out): (Message, Vec<u8>)) -> (Message, Vec<u8>) {
    black_box(&message).encode(&mut out);
    (message, out)
}

#[library_benchmark(setup = bytes)]
#[bench::ping(cases::ping())]
#[bench::updates(cases::updates(40))]
#[bench::delta(cases::delta(100))]
#[bench::digest(cases::digest(MEMBERS))]
fn decode(bytes: Vec<u8>) -> (Result<Message, DecodeError>, Vec<u8>) {
    (Message::decode(black_box(&bytes)), bytes)
}

#[library_benchmark(setup = zstd_message)]
#[bench::delta(cases::delta(100))]
#[bench::one_write(cases::delta(1))]
#[bench::hour_old_digest(cases::hour_old_digest(MEMBERS))]
#[bench::full_state(cases::full_state(60))]
fn compress((message, mut out): (Message, Vec<u8>)) -> (Message, Vec<u8>) {
    black_box(&message).encode(&mut out);
    (message, out)
}

#[library_benchmark(setup = zstd_bytes)]
#[bench::hour_old_digest(cases::hour_old_digest(MEMBERS))]
fn decompress(bytes: Vec<u8>) -> (Result<Message, DecodeError>, Vec<u8>) {
    (Message::decode(black_box(&bytes)), bytes)
}

// A hundred writes through two nodes. The handshake has no count, because its instructions depend on random keys.
#[library_benchmark(setup = pair)]
#[bench::writes(())]
fn packets(mut pair: NodePair) -> NodePair {
    (0..100).for_each(|_| pair.write());
    pair
}

#[library_benchmark(setup = histogram_and_latencies)]
#[bench::thousand(1_000)]
fn record((mut histogram, latencies_us): (Histogram, Vec<u64>)) -> (Histogram, Vec<u64>) {
    for &latency_us in black_box(&latencies_us) {
        histogram.record_value(latency_us);
    }
    (histogram, latencies_us)
}

#[library_benchmark(setup = two_histograms)]
#[bench::thousand(1_000)]
fn merge([mut all, part]: [Histogram; 2]) -> [Histogram; 2] {
    all.add(black_box(&part));
    [all, part]
}

// A hundred protocol periods without updates.
#[library_benchmark(setup = member)]
#[bench::idle(())]
fn tick(mut member: BenchNode) -> (usize, BenchNode) {
    ((0..100).map(|_| member.tick()).sum(), member)
}

// Ten writes, which are sent to all partners.
#[library_benchmark(setup = member)]
#[bench::writes(())]
fn delta(mut member: BenchNode) -> (usize, BenchNode) {
    (member.write(10), member)
}

#[library_benchmark(setup = partner)]
#[bench::say(())]
fn digest((mut member, partner): (BenchNode, NodeId)) -> (usize, BenchNode) {
    (member.hear(partner, Body::AskDigest), member)
}

library_benchmark_group!(name = codec, benchmarks = [encode, decode, compress, decompress]);
library_benchmark_group!(name = quic, benchmarks = [packets]);
library_benchmark_group!(name = histogram, benchmarks = [record, merge]);
library_benchmark_group!(name = node, benchmarks = [tick, delta, digest]);

main!(
    config = LibraryBenchmarkConfig::default().tool(Callgrind::with_args(["--cache-sim=no"])),
    library_benchmark_groups = [codec, node, quic, histogram]
);
