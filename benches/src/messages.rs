use std::sync::Arc;

use rumormill_node::{Body, Compression, Digest, MemberState, Message, Names, StateChecksum, Update};
use rumormill_protocol::{Dot, Entry, NodeId, Tag, Wire, mix};

/// The size of a value. Its bytes are pseudorandom, so they do not compress.
const VALUE_BYTES: u64 = 128;

/// A probe without updates.
pub fn ping() -> Body {
    Body::Ping {
        seq: 4_711,
        again: false,
        checksum: StateChecksum { members: 1, state: 2 },
        updates: Vec::new(),
    }
}

/// Updates about this number of members.
pub fn updates(updates: u32) -> Body {
    let update = |number: u32| Update {
        member: NodeId(number * 37),
        state: MemberState::alive(1 + number % 5),
        accuser: None,
        address: None,
        age_ms: 0,
    };
    Body::Updates((0..updates).map(update).collect())
}

/// A delta with this number of writes, each by a different node.
pub fn delta(entries: u32) -> Body {
    Body::Delta {
        complete: true,
        entries: (0..entries).map(|number| entry(number * 37, 9 + u64::from(number))).collect(),
    }
}

/// The version numbers of this number of writers.
pub fn digest(writers: u32) -> Body {
    let version = |writer: u32| (NodeId(writer), 1 + mix(u64::from(writer)) % 300);
    Body::Digest(Digest {
        first: 0,
        end: u32::MAX,
        versions: (0..writers).map(version).collect::<Vec<_>>().into(),
    })
}

/// The versions of a cluster in which random nodes have made 10 writes per second for an hour, after their 8 initial writes.
pub fn hour_old_digest(writers: u32) -> Body {
    let mut versions: Vec<_> = (0..writers).map(|writer| (NodeId(writer), 8)).collect();
    for write in 0..10 * 3_600 {
        versions[(mix(write) % u64::from(writers)) as usize].1 += 1;
    }
    Body::Digest(Digest { first: 0, end: u32::MAX, versions: versions.into() })
}

/// The states of this number of members, in the order of the roster.
pub fn members(count: u32) -> Body {
    Body::Members {
        first: 0,
        more: false,
        dense: vec![MemberState::first_of_generation(0); count as usize],
        updates: Vec::new(),
    }
}

/// A part of the full state: 8 keys of each writer.
pub fn full_state(writers: u32) -> Body {
    let entries = (0..writers).flat_map(|writer| (1..=8).map(move |counter| entry(writer, counter)));
    Body::FullState(entries.collect::<Vec<_>>().into())
}

/// The encoded message. It names members by their index in a roster of 10,000.
pub fn encoded(body: Body, compression: Compression) -> Vec<u8> {
    let mut bytes = Vec::new();
    Message { names: Names::Roster(10_000), compression, body }.encode(&mut bytes);
    bytes
}

pub(crate) fn entry(writer: u32, counter: u64) -> Entry {
    let word = |index: u64| mix(u64::from(writer) << 40 | counter << 20 | index).to_le_bytes();
    Entry {
        dot: Dot { writer: NodeId(writer), counter },
        key: Arc::from(format!("k{}", counter % 8)),
        value: (0..VALUE_BYTES / 8).flat_map(word).collect(),
        tag: Tag::default(),
    }
}
