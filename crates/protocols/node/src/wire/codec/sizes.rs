//! The length of a message on the wire. The simulator needs it for each message, but not the bytes.
//!
//! `payload` is always exact. `compressed` is exact too for most messages, which are compressed to find it. That would take too long for
//! three kinds, which a large cluster sends most often and with similar content. Their compressed length is an estimate:
//!
//! - A message with one write saves the same number of bytes as that write alone. The error is a few bytes of names and positions.
//! - The length of a state page follows from the page of the warm boot and the changed logs
//!   ([`StatePage::compressed_bytes`](crate::StatePage)). With values that do not compress, the error is below 1 %.
//! - The length of a digest is the mean of similar states. The error is 2 % on average, and at most a fifth for each message.

use std::cell::RefCell;

use rumormill_protocol::{Dot, Entry, NodeId, Sizes, Wire, length, mix, varint_len};

use super::{COMPRESS_FROM_BYTES, squeeze::compressed, write::Writer};
use crate::{
    config::Compression,
    wire::{Body, Digest, Message, Names},
};

/// Writes whose compressed lengths a thread remembers.
const CACHED_WRITES: usize = 256;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static SAVED: RefCell<Vec<Option<SavedBytes>>> = const { RefCell::new(Vec::new()) };
}

/// The number of bytes that compression saves for a write.
struct SavedBytes {
    entry: Entry,
    bytes: usize,
}

pub(super) fn sizes(message: &Message) -> Sizes {
    let payload = 1 + body_bytes(message);
    let compressed = match message.compression {
        Compression::Zstd if payload > COMPRESS_FROM_BYTES => compressed_bytes(message, payload),
        _ => payload,
    };
    Sizes { payload, compressed }
}

fn body_bytes(message: &Message) -> usize {
    if let Body::FullState(part) = &message.body {
        return part.bytes(message.names);
    }
    if let Body::Digest(Digest { first, end, versions }) | Body::Versions(Digest { first, end, versions }) =
        &message.body
        && let Some(bytes) = versions.bytes(message.names)
    {
        return varint_len(u64::from(*first)) + varint_len(u64::from(*end)) + bytes;
    }
    length(|out| Writer { out, names: message.names }.put_body(&message.body))
}

fn compressed_bytes(message: &Message, payload: usize) -> usize {
    match &message.body {
        Body::Delta { entries, .. } | Body::Rumors(entries) | Body::Run { entries, .. }
            if entries.len() == 1 =>
        {
            payload - saved_bytes(&entries[0]).min(payload - 1)
        }
        Body::FullState(part) => {
            let about = part.compressed_bytes(
                message.names,
                |page| measure_by_encoding(&Message { body: Body::FullState(page), ..*message }),
                |run| compressed_run_bytes(run, message.names),
            );
            about.map_or_else(|| measure_by_encoding(message), |bytes| bytes.clamp(1, payload))
        }
        Body::Digest(Digest { first, end, versions }) | Body::Versions(Digest { first, end, versions }) => {
            let about = versions.compressed_bytes(message.names, |versions| {
                let body = Body::Digest(Digest { first: *first, end: *end, versions });
                measure_by_encoding(&Message { body, ..*message })
            });
            about.map_or_else(|| measure_by_encoding(message), |bytes| bytes.clamp(1, payload))
        }
        _ => measure_by_encoding(message),
    }
}

/// The compressed length of a message, found by encoding it.
fn measure_by_encoding(message: &Message) -> usize {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.clear();
        message.encode(scratch).compressed
    })
}

/// The length of a run without its writer's name. If compression makes it shorter, the compressed length.
fn compressed_run_bytes(run: &[Entry], names: Names) -> usize {
    if run.is_empty() {
        return 0;
    }
    let mut plain = Vec::new();
    Writer { out: &mut plain, names }.put_writes(run);
    compressed(&plain, plain.len()).map_or(plain.len(), |shorter| shorter.len())
}

fn saved_bytes(entry: &Entry) -> usize {
    let Dot { writer, counter } = entry.dot;
    let slot = mix(mix(u64::from(writer.0)) ^ counter) as usize % CACHED_WRITES;
    SAVED.with_borrow_mut(|remembered| {
        remembered.resize_with(CACHED_WRITES, || None);
        match &remembered[slot] {
            Some(known) if known.entry == *entry => known.bytes,
            _ => {
                let bytes = saved_bytes_alone(entry);
                remembered[slot] = Some(SavedBytes { entry: entry.clone(), bytes });
                bytes
            }
        }
    })
}

fn saved_bytes_alone(entry: &Entry) -> usize {
    let mut plain = Vec::new();
    let body = Body::Delta { complete: true, entries: vec![entry.clone()] };
    let message = Message { names: Names::Roster(NodeId(u32::MAX).0), compression: Compression::Zstd, body };
    let sizes = message.encode(&mut plain);
    sizes.payload - sizes.compressed
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rand::Rng;
    use rumormill_protocol::{Contact, Status, Tag, WarmBoot, generator};

    use super::*;
    use crate::{
        membership::MemberState,
        replication::store::{BootState, NodeStore, Snapshot},
        wire::{Hello, StateChecksum, Update},
    };

    fn updates() -> impl Strategy<Value = Vec<Update>> {
        let address = prop_oneof![
            Just(None),
            any::<([u8; 4], u16)>().prop_map(|address| Some(address.into())),
            any::<([u8; 16], u16)>().prop_map(|address| Some(address.into())),
        ];
        let accuser = proptest::option::of((0u32..300).prop_map(NodeId));
        let update = (0u32..300, 1u32..5000, accuser, address).prop_map(|parts| {
            let (member, state, accuser, address) = parts;
            let state = MemberState::alive(state).with(Status::Suspect);
            Update { member: NodeId(member), state, accuser, address }
        });
        proptest::collection::vec(update, 0..60)
    }

    fn tags() -> impl Strategy<Value = Tag> {
        let dot =
            (0u32..300, any::<u64>()).prop_map(|(writer, counter)| Dot { writer: NodeId(writer), counter });
        (any::<bool>(), proptest::collection::vec(dot, 0..5))
            .prop_map(|(deletes, context)| Tag::new(deletes, context))
    }

    fn entries() -> impl Strategy<Value = Vec<Entry>> {
        let value = prop_oneof![
            proptest::collection::vec(any::<u8>(), 0..300),
            (any::<u8>(), 0usize..300).prop_map(|(byte, length)| vec![byte; length]),
        ];
        let entry = (0u32..300, any::<u64>(), "[a-z]{0,12}", value, tags()).prop_map(
            |(writer, counter, key, value, tag)| Entry {
                dot: Dot { writer: NodeId(writer), counter },
                key: Arc::from(key),
                value: if tag.deletes() { Arc::from([]) } else { Arc::from(value) },
                tag,
            },
        );
        proptest::collection::vec(entry, 0..20)
    }

    fn bodies() -> impl Strategy<Value = Body> {
        let checksum = any::<(u16, u16)>().prop_map(|(members, state)| StateChecksum { members, state });
        let settled = any::<u64>();
        let meet = (any::<[u64; 3]>(), any::<[bool; 2]>(), any::<u32>(), settled).prop_map(
            |([roster, members, state], [answer, joining], generation, settled)| Hello {
                answer,
                joining,
                roster,
                members,
                state,
                generation,
                settled,
            },
        );
        let digest =
            proptest::collection::btree_map(0u32..300, any::<u64>(), 0..100).prop_map(|versions| Digest {
                first: 0,
                end: u32::MAX,
                versions: versions
                    .into_iter()
                    .map(|(writer, version)| (NodeId(writer), version))
                    .collect::<Vec<_>>()
                    .into(),
            });
        let versions =
            proptest::collection::btree_map(0u32..300, any::<u64>(), 0..100).prop_map(|versions| {
                let versions = versions.into_iter();
                let after = versions.map(|(writer, version)| (NodeId(writer), version)).collect();
                Body::Want { eager: false, after }
            });
        let states = proptest::collection::vec((1u32..1000).prop_map(MemberState::alive), 0..100);
        prop_oneof![
            (any::<u16>(), any::<bool>(), checksum.clone(), updates())
                .prop_map(|(seq, again, checksum, updates)| Body::Ping { seq, again, checksum, updates }),
            (any::<u16>(), updates()).prop_map(|(seq, updates)| Body::Ack { seq, updates }),
            (any::<u16>(), 0u32..300, updates()).prop_map(|(seq, target, updates)| Body::PingRequest {
                seq,
                target: NodeId(target),
                updates
            }),
            (any::<u16>(), checksum).prop_map(|(salt, checksum)| Body::Pull { salt, checksum }),
            updates().prop_map(Body::Updates),
            meet.prop_map(Body::Hello),
            (any::<u32>(), states, updates()).prop_map(|(first, dense, updates)| Body::Members {
                more: first % 2 == 1,
                first,
                dense,
                updates
            }),
            Just(Body::AskDigest),
            digest.prop_map(Body::Digest),
            versions,
            (any::<bool>(), entries()).prop_map(|(complete, entries)| Body::Delta { complete, entries }),
            entries().prop_map(|entries| Body::FullState(entries.into())),
        ]
    }

    /// A state of `writers` with 8 keys of 128 bytes each.
    fn state(writers: u32, fill: impl Fn(u64, &mut [u8])) -> NodeStore {
        let address = ([127, 0, 0, 1], 1).into();
        let roster = (0..writers).map(|number| Contact { id: NodeId(number), address }).collect();
        let entries = (0..writers).flat_map(|writer| (1..=8).map(move |counter| (writer, counter)));
        let entries = entries
            .map(|(writer, counter)| {
                let mut value = [0; 128];
                fill(u64::from(writer) << 8 | counter, &mut value);
                Entry {
                    dot: Dot { writer: NodeId(writer), counter },
                    key: Arc::from(format!("k{}", counter - 1)),
                    value: Arc::from(value),
                    tag: Tag::default(),
                }
            })
            .collect();
        let mut store = NodeStore::default();
        store.load(Arc::new(BootState::new(&Arc::new(WarmBoot::new(roster, entries)))));
        store
    }

    fn put(store: &mut NodeStore, writer: u32, key: u64, value: &[u8]) {
        let key = Arc::from(format!("k{key}"));
        store.write(NodeId(writer), 0, key, Arc::from(value)).expect("a new write");
    }

    fn random(seed: u64, value: &mut [u8]) {
        generator(seed).fill_bytes(value);
    }

    /// Values in which four bytes of five are equal.
    fn wordy(seed: u64, value: &mut [u8]) {
        random(seed, value);
        value.iter_mut().enumerate().filter(|(at, _)| at % 5 > 0).for_each(|(_, byte)| *byte = b'x');
    }

    fn messages(state: &Snapshot, names: Names) -> Vec<Message> {
        let compression = Compression::Zstd;
        let pages = state.pages().into_iter();
        pages.map(|page| Message { names, compression, body: Body::FullState(page) }).collect()
    }

    /// The greatest relative error of the estimate over all pages.
    fn worst(state: &Snapshot, names: Names) -> f64 {
        let off = |message: &Message| {
            let estimated = message.sizes();
            let written = message.encode(&mut Vec::new());
            assert_eq!(estimated.payload, written.payload);
            (estimated.compressed as f64 - written.compressed as f64).abs() / written.compressed as f64
        };
        messages(state, names).iter().map(off).fold(0.0, f64::max)
    }

    #[test]
    fn the_compressed_length_of_a_state_with_random_values_is_accurate_to_one_percent() {
        let mut store = state(400, random);
        let first = messages(store.state(), Names::Roster(400));
        assert!(first.len() > 5, "several pages");
        for round in 0..300u64 {
            let mut value = [0; 128];
            random(round << 32, &mut value);
            put(&mut store, (round * 7 % 450) as u32, round % 11, &value);
            if round % 20 == 0 {
                for names in [Names::Roster(400), Names::Full, Names::Roster(7)] {
                    let off = worst(store.state(), names);
                    assert!(off <= 0.01, "{off} with {names:?} after {round}");
                }
            }
        }
    }

    #[test]
    fn the_compressed_length_of_a_state_with_regular_values_is_accurate_to_two_percent() {
        let mut store = state(400, wordy);
        for round in 0..150u64 {
            let mut value = [0; 128];
            // Random and regular values alternate.
            let fill = if round % 2 == 0 { wordy } else { random };
            fill(round << 32, &mut value);
            put(&mut store, (round * 7 % 400) as u32, round % 8, &value);
            let off = worst(store.state(), Names::Roster(400));
            assert!(off <= 0.02, "{off} after {round}");
        }
    }

    proptest! {
        #[test]
        fn the_lengths_are_those_of_the_encoded_message(
            body in bodies(),
            roster in 0u32..400,
            zstd in any::<bool>(),
        ) {
            let names = if roster == 0 { Names::Full } else { Names::Roster(roster) };
            let compression = if zstd { Compression::Zstd } else { Compression::None };
            let single = matches!(&body, Body::Delta { entries, .. } if entries.len() == 1);
            let message = Message { names, compression, body };
            let estimated = message.sizes();
            let written = message.encode(&mut Vec::new());
            prop_assert_eq!(estimated.payload, written.payload);
            if single {
                prop_assert!(estimated.compressed.abs_diff(written.compressed) <= 30, "{estimated:?} {written:?}");
            } else {
                prop_assert_eq!(estimated.compressed, written.compressed);
            }
        }

        #[test]
        fn the_lengths_of_a_single_random_write_are_exact(
            value in proptest::collection::vec(any::<u8>(), 0..2000),
            writer in 0u32..100_000,
            counter in 1u64..1000,
        ) {
            let entry = Entry { dot: Dot { writer: NodeId(writer), counter }, key: Arc::from("k3"), value: value.into(), tag: Tag::default() };
            for names in [Names::Full, Names::Roster(100_000)] {
                let body = Body::Delta { complete: true, entries: vec![entry.clone()] };
                let message = Message { names, compression: Compression::Zstd, body };
                prop_assert_eq!(message.sizes(), message.encode(&mut Vec::new()));
            }
        }
    }
}
