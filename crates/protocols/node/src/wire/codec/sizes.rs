//! The length of a message on the wire. The simulator needs it for each message, but not the bytes.
//!
//! `payload` is always exact. `compressed` is exact too for most messages, which are compressed to find it.
//! That would take too long for three kinds, which a large cluster sends most often and with similar content.
//! Their compressed length is an estimate:
//!
//! - A message with one write saves the same number of bytes as that write alone. The error is about a byte.
//! - A state page with many changed logs, or a bundle of pages, has the compression ratio of a sample or of the warm boot
//!   ([`PageEstimate`]). The errors cancel out in a sum.
//! - The length of a large digest with few changes is the mean of similar states. The error is at most a fifth for each message.
//!
//! The result depends only on the message. The caches save time, and never change a length.

use std::cell::RefCell;

use rumormill_protocol::{Dot, Entry, Sizes, Wire, length, varint_len};

use super::{COMPRESS_FROM_BYTES, write::Writer};
use crate::{
    StatePage,
    config::Compression,
    replication::store::PageEstimate,
    util::mix2,
    wire::{Body, Digest, Message, Names},
};

/// Writes whose compressed lengths a thread remembers.
const CACHED_WRITES: usize = 256;

/// Slots for the pages whose lengths a thread remembers.
const PAGE_SLOTS: usize = 1 << 14;

/// The hashes and the lengths of the last pages that have led to one slot.
type PageSlot = [Option<(u64, Sizes)>; 4];

thread_local! {
    /// The lengths of pages, by a hash of their writes and names.
    static PAGES: RefCell<Vec<PageSlot>> = const { RefCell::new(Vec::new()) };
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static SAVED: RefCell<Vec<Option<SavedBytes>>> = const { RefCell::new(Vec::new()) };
}

/// The number of bytes that compression saves for a write.
struct SavedBytes {
    entry: Entry,
    names: Names,
    bytes: usize,
}

pub(super) fn sizes(message: &Message) -> Sizes {
    if let Body::FullState(page) = &message.body
        && message.compression == Compression::Zstd
        && page.estimate().is_none()
    {
        return page_sizes(page, message.names);
    }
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
            payload - saved_bytes(&entries[0], message.names).min(payload - 1)
        }
        Body::FullState(page) => {
            let bytes = payload as f64 * estimated_ratio(page, message.names);
            (bytes.round() as usize).clamp(1, payload)
        }
        Body::Digest(Digest { first, end, versions }) | Body::Versions(Digest { first, end, versions }) => {
            let about = versions.compressed_bytes(message.names, |versions| {
                let body = Body::Digest(Digest { first: *first, end: *end, versions });
                measure_by_encoding(&Message { body, ..*message }).compressed
            });
            about.map_or_else(|| measure_by_encoding(message).compressed, |bytes| bytes.clamp(1, payload))
        }
        _ => measure_by_encoding(message).compressed,
    }
}

/// The lengths of a message, found by encoding it.
fn measure_by_encoding(message: &Message) -> Sizes {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.clear();
        message.encode(scratch)
    })
}

fn estimated_ratio(page: &StatePage, names: Names) -> f64 {
    match page.estimate() {
        None => ratio(page, names),
        Some(PageEstimate::Sample(sample)) => ratio(sample, names),
        Some(PageEstimate::Boot) => boot_ratio(page, names),
        Some(PageEstimate::CorrectedBoot { sample, probability }) => {
            let change = ratio(sample, names) - boot_ratio(sample, names);
            boot_ratio(page, names) + change / probability
        }
    }
}

/// The compressed length of a page, divided by its length.
fn ratio(page: &StatePage, names: Names) -> f64 {
    let sizes = page_sizes(page, names);
    sizes.compressed as f64 / sizes.payload as f64
}

fn boot_ratio(page: &StatePage, names: Names) -> f64 {
    let sizes = page.sizes_at_boot(names, |page| page_sizes(page, names));
    sizes.compressed as f64 / sizes.payload as f64
}

/// The exact lengths of a page with zstd.
fn page_sizes(page: &StatePage, names: Names) -> Sizes {
    let Some(fingerprint) = page.fingerprint() else { return encode_page(page, names) };
    let key = match names {
        Names::Full => fingerprint,
        Names::Roster(length) => mix2(fingerprint, u64::from(length)),
    };
    PAGES.with_borrow_mut(|known| {
        known.resize(PAGE_SLOTS, PageSlot::default());
        let slot = &mut known[key as usize % PAGE_SLOTS];
        if let Some(&(_, sizes)) = slot.iter().flatten().find(|(other, _)| *other == key) {
            return sizes;
        }
        let sizes = encode_page(page, names);
        slot.rotate_right(1);
        slot[0] = Some((key, sizes));
        sizes
    })
}

fn encode_page(page: &StatePage, names: Names) -> Sizes {
    measure_by_encoding(&Message {
        names,
        compression: Compression::Zstd,
        body: Body::FullState(page.clone()),
    })
}

fn saved_bytes(entry: &Entry, names: Names) -> usize {
    let Dot { writer, counter } = entry.dot;
    // All rosters with the writer give it the same name.
    let is_short = matches!(names, Names::Roster(length) if writer.0 < length);
    let names = if is_short { Names::Roster(u32::MAX) } else { Names::Full };
    let slot = (mix2(u64::from(writer.0), counter) ^ u64::from(is_short)) as usize % CACHED_WRITES;
    SAVED.with_borrow_mut(|remembered| {
        remembered.resize_with(CACHED_WRITES, || None);
        match &remembered[slot] {
            Some(known) if known.entry == *entry && known.names == names => known.bytes,
            _ => {
                let bytes = saved_bytes_alone(entry, names);
                remembered[slot] = Some(SavedBytes { entry: entry.clone(), names, bytes });
                bytes
            }
        }
    })
}

fn saved_bytes_alone(entry: &Entry, names: Names) -> usize {
    let body = Body::Delta { complete: true, entries: vec![entry.clone()] };
    let sizes = measure_by_encoding(&Message { names, compression: Compression::Zstd, body });
    sizes.payload - sizes.compressed
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rumormill_protocol::{NodeId, Status, Tag};

    use super::*;
    use crate::{
        membership::MemberState,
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
            Update { accuser, address, ..Update::new(NodeId(member), state) }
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
        let decided = any::<u64>();
        let meet = (any::<[u64; 3]>(), any::<[bool; 2]>(), any::<u32>(), decided).prop_map(
            |([roster, members, state], [answer, joining], generation, decided)| Hello {
                answer,
                joining,
                roster,
                members,
                state,
                generation,
                decided,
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
                Body::IWant { eager: false, after }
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
            updates().prop_map(Body::Updates),
            meet.prop_map(Body::Hello),
            (any::<u32>(), states, updates()).prop_map(|(first, dense, updates)| Body::Members {
                more: first % 2 == 1,
                first,
                dense,
                updates
            }),
            Just(Body::DigestRequest),
            digest.prop_map(Body::Digest),
            versions,
            (any::<bool>(), entries()).prop_map(|(complete, entries)| Body::Delta { complete, entries }),
            entries().prop_map(|entries| Body::FullState(entries.into())),
        ]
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
            let dot = Dot { writer: NodeId(writer), counter };
            let entry = Entry { dot, key: Arc::from("k3"), value: value.into(), tag: Tag::default() };
            for names in [Names::Full, Names::Roster(100_000)] {
                let body = Body::Delta { complete: true, entries: vec![entry.clone()] };
                let message = Message { names, compression: Compression::Zstd, body };
                prop_assert_eq!(message.sizes(), message.encode(&mut Vec::new()));
            }
        }
    }
}
