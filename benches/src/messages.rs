//! Typical messages of a busy cluster.

use std::{net::Ipv4Addr, sync::Arc};

use rumormill_coordinator::warm_boot;
use rumormill_node::{Body, Compression, Digest, IdEncoding, MemberState, Message, StateChecksum, Update};
use rumormill_protocol::{Contact, Dot, Entry, NodeId, WriteMetadata, mix};

use crate::scenario;

/// The size of the cluster.
pub(crate) const MEMBERS: u32 = 10_000;
pub(crate) const VALUE_BYTES: usize = 128;
const KEYS_PER_NODE: u64 = 8;
/// Gap between node IDs in a message. Consecutive IDs would encode unrealistically well.
const MEMBER_STRIDE: u32 = 37;
const MAX_VERSION: u64 = 300;
const PORT: u16 = 7_946;

/// The content of values.
#[derive(Clone, Copy)]
pub(crate) enum Values {
    /// Compressible records, as written by a default run.
    Json,
    /// Bytes that do not compress.
    Random,
}

/// A probe without updates.
pub(crate) fn ping() -> Body {
    Body::Ping {
        seq: 4_711,
        is_retry: false,
        checksum: StateChecksum { members: 1, state: 2 },
        updates: Vec::new(),
    }
}

/// `Alive` updates for `count` members.
pub(crate) fn updates(count: u32, incarnation: u32) -> Body {
    let state = MemberState::alive(incarnation);
    Body::Updates((1..=count).map(|number| Update::new(NodeId(number * MEMBER_STRIDE), state)).collect())
}

/// A delta containing [`writes`].
pub(crate) fn delta(writers: u32, values: Values) -> Body {
    Body::Delta { complete: true, entries: writes(writers, values).into() }
}

/// One write from each of `writers` nodes, excluding node 0.
pub(crate) fn writes(writers: u32, values: Values) -> Vec<Entry> {
    let entries = (1..=writers).map(|number| random_entry(number * MEMBER_STRIDE, 1));
    match values {
        Values::Random => entries.collect(),
        Values::Json => {
            let pairs = entries.zip(json_state(writers.max(2)));
            pairs.map(|(entry, json)| Entry { key: json.key, value: json.value, ..entry }).collect()
        }
    }
}

/// A digest with pseudorandom versions.
pub(crate) fn digest(writers: u32) -> Body {
    let version = |writer: u32| (NodeId(writer), 1 + mix(u64::from(writer)) % MAX_VERSION);
    Body::Digest(Digest {
        first: 0,
        end: u32::MAX,
        versions: (0..writers).map(version).collect::<Vec<_>>().into(),
    })
}

/// A digest after 8 initial writes per node and an hour of 10 writes/s by random nodes.
pub(crate) fn hour_old_digest(writers: u32) -> Body {
    let mut versions: Vec<_> = (0..writers).map(|writer| (NodeId(writer), KEYS_PER_NODE)).collect();
    for write in 0..10 * 3_600 {
        versions[(mix(write) % u64::from(writers)) as usize].1 += 1;
    }
    Body::Digest(Digest { first: 0, end: u32::MAX, versions: versions.into() })
}

/// A membership table in roster order.
pub(crate) fn members(count: u32) -> Body {
    Body::Members {
        first: 0,
        more: false,
        dense: vec![MemberState::first_of_generation(0); count as usize],
        updates: [].into(),
    }
}

/// A full-state chunk with the JSON values of `writers` nodes.
pub(crate) fn full_state(writers: u32) -> Body {
    Body::FullState(json_state(writers).into())
}

/// A message that names members by their index in the roster.
pub(crate) const fn message(body: Body, compression: Compression) -> Message {
    Message { id_encoding: IdEncoding::Indexed(MEMBERS), compression, body }
}

/// The initial state of a run with this number of nodes.
pub(crate) fn json_state(nodes: u32) -> Vec<Entry> {
    let settings: [&str; 4] = [
        &format!("cluster.nodes={nodes}"),
        &format!("cluster.keys_per_node={KEYS_PER_NODE}"),
        &format!("workload.write_bytes={VALUE_BYTES}"),
        "workload.values=json",
    ];
    let contacts: Vec<_> = (0..nodes).map(contact).collect();
    warm_boot(&scenario("writes", &settings), &contacts).entries
}

/// A write with a pseudorandom value.
pub(crate) fn random_entry(writer: u32, counter: u64) -> Entry {
    let seed = mix(mix(u64::from(writer)) ^ counter);
    Entry {
        dot: Dot { writer: NodeId(writer), counter },
        key: Arc::from(format!("k{}", counter % KEYS_PER_NODE)),
        value: (0..).flat_map(|word| mix(seed ^ word).to_le_bytes()).take(VALUE_BYTES).collect(),
        metadata: WriteMetadata::default(),
    }
}

/// A member with an address in 10.0.0.0/8.
pub(crate) fn contact(number: u32) -> Contact {
    let ip = Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + number);
    Contact { id: NodeId(number), address: (ip, PORT).into() }
}
