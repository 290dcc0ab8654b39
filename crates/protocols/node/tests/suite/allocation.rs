//! The memory that a message takes while it is read, whatever it contains, and the memory for each known member.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use allocation_counter::measure;
use proptest::prelude::*;
use rumormill_node::{Body, Compression, MemberState, Message, Names, Node, Update};
use rumormill_protocol::{
    Command, Contact, MAX_MESSAGE_BYTES, NodeId, Protocol, Start, Status, Time, Wire, put_varint,
};

/// The greatest allocation for each byte of a message before compression.
/// An update takes 2 bytes on the wire and 48 in memory, and up to three times as much while its list grows.
/// A write takes 3 bytes on the wire, and less memory for each of them.
const BYTES_PER_BYTE: u64 = 80;

/// The greatest allocation for any message, and the greatest one before anything is read.
const AT_MOST: u64 = 9 * MAX_MESSAGE_BYTES as u64;
const AT_LEAST: u64 = 1_024;

/// The greatest number of bytes that are allocated together while a message is read.
fn taken(bytes: &[u8]) -> u64 {
    measure(|| drop(Message::decode(bytes))).bytes_max
}

/// A message of a few hundred bytes that claims to be a megabyte.
fn bomb(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![1 << 6 | kind << 1 | 1];
    put_varint(&mut bytes, body.len() as u64);
    bytes.extend(zstd::bulk::compress(body, 1).expect("zstd compresses"));
    bytes
}

/// Bodies that repeat a few bytes: lists of the shortest updates and writes, and empty lists.
fn repeated() -> Vec<Vec<u8>> {
    let run = [&[1, 0xff, 0xff, 3][..], &[1, 0, 0].repeat(65_535)].concat();
    let mut bodies: Vec<Vec<u8>> = (0u8..=255).map(|byte| vec![byte; MAX_MESSAGE_BYTES]).collect();
    bodies.extend([&[1, 8][..], &[1, 1, 1, 0, 0], &run].map(|part| {
        let mut body = part.repeat(MAX_MESSAGE_BYTES / part.len());
        body.truncate(MAX_MESSAGE_BYTES / part.len() * part.len());
        body
    }));
    bodies
}

#[test]
fn no_forged_message_takes_more_than_nine_times_the_longest() {
    let mut most = 0;
    for body in repeated() {
        for kind in 0..32 {
            let bytes = bomb(kind, &body);
            assert!(bytes.len() < 1_000, "it is no bomb: {}", bytes.len());
            most = most.max(taken(&bytes));
        }
    }
    assert!(most <= AT_MOST, "{most}");
    assert!(most > AT_MOST / 4, "the test has lost its teeth: {most}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_message_takes_at_most_80_times_its_length(
        kind in 0u8..32,
        parts in proptest::collection::vec((proptest::collection::vec(0u8..20, 1..6), 1usize..300), 1..5),
    ) {
        let mut bytes = vec![1 << 6 | kind << 1];
        bytes.extend(parts.into_iter().flat_map(|(part, times)| part.repeat(times)));
        prop_assert!(taken(&bytes) <= BYTES_PER_BYTE * bytes.len() as u64 + AT_LEAST);
    }
}

/// A node that has received `count` members from another's table, and has nothing to send.
fn learned(count: u32, status: Status) -> Node {
    let address = |number: u32| SocketAddr::from((number.to_be_bytes(), 7_946));
    let start = Start { me: NodeId(0), address: address(0), generation: 0, seed: 1 };
    let mut node = Node::new(&Arc::default(), &start, Time::ZERO);
    let seeds = vec![Contact { id: NodeId(1), address: address(1) }];
    node.handle_command(Time::ZERO, Command::Join { seeds });
    let record = |number| {
        let standing = MemberState::first_of_generation(0).with(status);
        Update {
            member: NodeId(number),
            state: standing,
            accuser: None,
            address: standing.is_member().then(|| address(number)),
            age_ms: 0,
        }
    };
    let body =
        Body::Members { first: 0, more: false, dense: Vec::new(), updates: (1..count).map(record).collect() };
    let message = Message { names: Names::Full, compression: Compression::None, body };
    node.handle_message(Time::ZERO, NodeId(1), message);
    while node.poll_output().is_some() {}
    node
}

/// The memory for each of 10,000 further members.
fn bytes_per_member(status: Status) -> f64 {
    let takes = |count| {
        let mut node = None;
        let info = measure(|| node = Some(learned(count, status)));
        assert!(node.is_some_and(|node| node.poll_timeout() > Some(Time::ZERO + Duration::from_nanos(1))));
        info.bytes_current as f64
    };
    (takes(20_000) - takes(10_000)) / 10_000.0
}

#[test]
fn a_known_member_takes_sixteen_bytes_at_most() {
    for status in [Status::Alive, Status::Dead] {
        let bytes = bytes_per_member(status);
        println!("{status:?}: {bytes} bytes a member");
        assert!(bytes <= 16.0, "{status:?}: {bytes}");
        assert!(bytes >= 4.0, "a standing alone takes four: {bytes}");
    }
}
