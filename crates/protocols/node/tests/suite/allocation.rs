//! Memory bounds for decoding untrusted messages and for storing members.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use allocation_counter::measure;
use proptest::prelude::*;
use rumormill_node::{Body, Compression, IdEncoding, MemberState, Message, Node, Update};
use rumormill_protocol::{
    Command, Contact, MAX_MESSAGE_BYTES, NodeId, Protocol, StartParams, Status, Time, Wire, put_varint,
};

/// Maximum allocation per uncompressed message byte. The worst case is an update, which takes 2 bytes on the
/// wire and 48 in memory, or up to three times that while its vector grows. Writes expand less.
const BYTES_PER_BYTE: u64 = 80;

/// Maximum allocation for any message.
const MAX_BYTES: u64 = 9 * MAX_MESSAGE_BYTES as u64;
const FIXED_OVERHEAD_BYTES: u64 = 1_024;

/// Returns the peak allocation while decoding `bytes`.
fn peak_bytes(bytes: &[u8]) -> u64 {
    measure(|| drop(Message::decode(bytes))).bytes_max
}

/// Builds a decompression bomb: a few hundred bytes that expand to a megabyte.
fn bomb(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![2 << 6 | kind << 1 | 1];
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
#[ignore = "slow: decodes hundreds of the largest messages"]
fn decompression_bombs_allocate_at_most_nine_times_the_message_limit() {
    let mut peak = 0;
    for body in repeated() {
        for kind in 0..32 {
            let bytes = bomb(kind, &body);
            assert!(bytes.len() < 1_000, "the payload should compress well: {}", bytes.len());
            peak = peak.max(peak_bytes(&bytes));
        }
    }

    assert!(peak <= MAX_BYTES, "{peak}");
    assert!(peak > MAX_BYTES / 4, "the inputs no longer approach the limit: {peak}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn decoding_allocates_at_most_80_times_the_input(
        kind in 0u8..32,
        parts in proptest::collection::vec((proptest::collection::vec(0u8..20, 1..6), 1usize..300), 1..5),
    ) {
        let mut bytes = vec![2 << 6 | kind << 1];
        bytes.extend(parts.into_iter().flat_map(|(part, times)| part.repeat(times)));
        prop_assert!(peak_bytes(&bytes) <= BYTES_PER_BYTE * bytes.len() as u64 + FIXED_OVERHEAD_BYTES);
    }
}

/// Returns an idle node that has learned of `count` members from a peer's table.
fn learned(count: u32, status: Status) -> Node {
    let address = |number: u32| SocketAddr::from((number.to_be_bytes(), 7_946));
    let start = StartParams::new(NodeId(0), address(0), 0, 1);
    let mut node = Node::new(&Arc::default(), &start, Time::ZERO);
    let seeds = vec![Contact { id: NodeId(1), address: address(1) }];
    node.handle_command(Time::ZERO, Command::Join { seeds });

    let record = |number| {
        let state = MemberState::first_of_generation(0).with(status);
        Update {
            member: NodeId(number),
            state,
            accuser: None,
            address: state.is_member().then(|| address(number)),
            age_ms: 0,
        }
    };
    let body =
        Body::Members { first: 0, more: false, dense: Vec::new(), updates: (1..count).map(record).collect() };
    let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body };

    node.handle_message(Time::ZERO, NodeId(1), message);
    while node.poll_output().is_some() {}
    node
}

/// Measures the marginal memory per member between 10,000 and 20,000 members.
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
        println!("{status:?}: {bytes} bytes per member");
        assert!(bytes <= 16.0, "{status:?}: {bytes}");
        assert!(bytes >= 4.0, "the state alone takes 4 bytes: {bytes}");
    }
}
