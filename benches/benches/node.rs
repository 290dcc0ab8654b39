//! Measures how fast a node in a cluster of 10,000 processes messages and timeouts.
#![allow(missing_docs, reason = "criterion's macros make the functions")]

use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use rumormill_benches::{self as cases, BenchNode};
use rumormill_node::{Body, Digest, MemberState, Update};
use rumormill_protocol::NodeId;

const MEMBERS: u32 = 10_000;

/// The default setting: one partner is replaced every three minutes.
const ROTATING: Duration = Duration::from_secs(180);

/// With this interval, partners are practically never replaced.
const STILL: Duration = Duration::from_secs(1_000_000_000);

fn tick(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("tick");
    for (name, rotate_every) in [("partners stay", STILL), ("partners rotate", ROTATING)] {
        let mut member = BenchNode::warm(MEMBERS, rotate_every);
        group.bench_function(name, |bencher| bencher.iter(|| member.tick()));
    }
}

fn answer(criterion: &mut Criterion) {
    let (mut member, partner) = settled();
    let (_, probe) = member.last_probe().expect("it probes someone");
    criterion.bench_function("answer", |bencher| bencher.iter(|| member.hear(partner, probe.clone())));
}

/// The node receives one update and passes it on to all partners.
fn updates(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("updates");
    let (mut member, partner) = settled();
    let mut heard = 0;
    group.bench_function("new", |bencher| {
        bencher.iter(|| {
            heard += 1;
            member.hear(partner, about(1 + heard % (MEMBERS - 1), 2 + heard / (MEMBERS - 1)));
            (0..4).map(|_| member.tick()).sum::<usize>()
        });
    });
    group.bench_function("known", |bencher| bencher.iter(|| member.hear(partner, about(5_000, 1))));
}

/// The node receives a part of a partner's member table, which contains nothing new.
fn table(criterion: &mut Criterion) {
    let (mut member, partner) = settled();
    criterion.bench_function("table of 8192", |bencher| {
        bencher.iter(|| member.hear(partner, cases::members(8_192)));
    });
}

/// The node writes ten values and sends them to all partners.
fn delta(criterion: &mut Criterion) {
    let (mut member, _) = settled();
    criterion.bench_function("delta of 10", |bencher| bencher.iter(|| member.write(10)));
}

fn digest(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("digest of 10000");
    let (mut member, partner) = settled();
    // An empty delta ends the exchange, so the next one can begin.
    let done = || Body::Delta { complete: true, entries: Vec::new() };
    group.bench_function("say", |bencher| {
        bencher.iter(|| member.hear(partner, Body::AskDigest) + member.hear(partner, done()));
    });
    let versions: Vec<_> = (0..MEMBERS).map(|writer| (NodeId(writer), 1)).collect();
    group.bench_function("answer", |bencher| {
        bencher.iter(|| {
            let digest = Digest { first: 0, end: u32::MAX, versions: versions.clone().into() };
            member.hear(partner, Body::Digest(digest))
        });
    });
}

fn settled() -> (BenchNode, NodeId) {
    let member = BenchNode::warm(MEMBERS, STILL);
    let (partner, _) = member.last_probe().expect("a node of a large cluster has partners");
    (member, partner)
}

fn about(number: u32, incarnation: u32) -> Body {
    let state = MemberState::alive(incarnation);
    Body::Updates(vec![Update::new(NodeId(number), state)])
}

criterion_group!(node, tick, answer, updates, table, delta, digest);
criterion_main!(node);
