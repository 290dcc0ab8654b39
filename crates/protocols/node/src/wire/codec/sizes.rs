//! Computes message sizes for the simulator, which doesn't need the bytes themselves.
//!
//! `payload` is always exact, and so is `compressed` for most messages. Two kinds are too frequent in large
//! clusters to compress every time, so their compressed size is estimated:
//!
//! - A message with a single write reuses that write's cached savings, which is accurate to about a byte.
//! - A bundle, or a state page with many changed logs, uses the compression ratio of a sample or of the warm
//!   boot (see [`PageEstimate`]). The errors cancel out in aggregate.
//!
//! Sizes depend only on the message, never on what is cached.

use std::cell::RefCell;

use rumormill_protocol::{Compressible, Dot, Entry, MessageSizes, Wire, length, varint_len};

use super::{COMPRESS_FROM_BYTES, kind_of, write::Writer};
use crate::{
    dictionary::Dictionary,
    id_encoding::IdEncoding,
    store::{PageEstimate, StatePage},
    util::mix2,
    wire::{Body, Digest, Message},
};

/// Capacity of the per-thread cache of single-write savings.
const CACHED_WRITES: usize = 256;

/// Number of slots in the per-thread page size cache.
const PAGE_SLOTS: usize = 1 << 14;

/// The keys and sizes of the last four pages that hashed to a slot.
type PageSlot = [Option<(u64, MessageSizes)>; 4];

thread_local! {
    /// The sizes of pages and large batches, keyed by a hash of the contents and ID encoding.
    static PAGES: RefCell<Vec<PageSlot>> = const { RefCell::new(Vec::new()) };
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static SAVED: RefCell<Vec<Option<SavedBytes>>> = const { RefCell::new(Vec::new()) };
}

/// The number of bytes that compression saves for a write.
struct SavedBytes {
    entry: Entry,
    id_encoding: IdEncoding,
    dictionary_hash: u64,
    bytes: usize,
}

pub(super) fn sizes(message: &Message) -> MessageSizes {
    if let Body::FullState(page) = &message.body
        && message.compression.is_on()
        && page.estimate().is_none()
    {
        return page_sizes(page, message);
    }

    let payload = 1 + message.body.bytes(message.id_encoding);
    let is_compressed = message.compression.is_on() && payload > COMPRESS_FROM_BYTES;
    let compressed = if is_compressed { compressed_bytes(message, payload) } else { payload };
    MessageSizes { payload, compressed }
}

pub(super) fn compressible(message: &Message) -> Option<Compressible> {
    let is_cached = match &message.body {
        Body::FullState(page) => page.estimate().is_none(),
        body => single_write(body).is_some(),
    };
    if is_cached || !message.compression.is_on() {
        return None;
    }

    let payload = 1 + message.body.bytes(message.id_encoding);
    let has_full_ids = message.id_encoding == IdEncoding::FullId;
    let has_dictionary = message.compression.dictionary().is_some();
    let kind = kind_of(&message.body) << 2 | u8::from(has_full_ids) << 1 | u8::from(has_dictionary);
    (payload > COMPRESS_FROM_BYTES).then_some(Compressible { kind, payload })
}

fn single_write(body: &Body) -> Option<&Entry> {
    match body {
        Body::Delta { entries, .. } | Body::Rumors(entries) | Body::SparseWrites { entries, .. } => {
            entries.single()
        }
        _ => None,
    }
}

impl Body {
    /// The encoded size, without the header and compression.
    #[inline(always)]
    pub(crate) fn bytes(&self, id_encoding: IdEncoding) -> usize {
        if let Body::FullState(part) = self {
            return part.bytes(id_encoding);
        }
        if let Body::Delta { complete, entries } = self
            && entries.has_parts()
        {
            return varint_len(u64::from(*complete)) + entries.bytes(id_encoding);
        }
        if let Body::Digest(Digest { first, end, versions }) | Body::Versions(Digest { first, end, versions }) =
            self
            && let Some(bytes) = versions.bytes(id_encoding)
        {
            return varint_len(u64::from(*first)) + varint_len(u64::from(*end)) + bytes;
        }
        length(|out| Writer { out, id_encoding }.put_body(self))
    }
}

fn compressed_bytes(message: &Message, payload: usize) -> usize {
    if let Some(write) = single_write(&message.body) {
        payload - saved_bytes(write, message).min(payload - 1)
    } else if let Body::FullState(page) = &message.body {
        let bytes = payload as f64 * estimated_ratio(page, message);
        (bytes.round() as usize).clamp(1, payload)
    } else if let Body::Delta { complete, entries } = &message.body
        && let Some(content_hash) = entries.content_hash()
    {
        // Nodes that join at the same time get the same batches.
        let content_hash = mix2(content_hash, u64::from(*complete));
        cached_sizes(content_hash, message, || measure_by_encoding(message)).compressed
    } else {
        measure_by_encoding(message).compressed
    }
}

fn measure_by_encoding(message: &Message) -> MessageSizes {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.clear();
        message.encode(scratch)
    })
}

fn estimated_ratio(page: &StatePage, like: &Message) -> f64 {
    match page.estimate() {
        None => ratio(page, like),
        Some(PageEstimate::Sample(sample)) => ratio(sample, like),
        Some(PageEstimate::Boot) => boot_ratio(page, like),
        Some(PageEstimate::CorrectedBoot { sample, probability }) => {
            let change = ratio(sample, like) - boot_ratio(sample, like);
            boot_ratio(page, like) + change / probability
        }
    }
}

/// Returns a page's compressed size as a fraction of its uncompressed size.
fn ratio(page: &StatePage, like: &Message) -> f64 {
    let sizes = page_sizes(page, like);
    sizes.compressed as f64 / sizes.payload as f64
}

fn boot_ratio(page: &StatePage, like: &Message) -> f64 {
    let sizes = page.sizes_at_warm_boot(like.id_encoding, |page| page_sizes(page, like));
    sizes.compressed as f64 / sizes.payload as f64
}

/// Returns a page's exact sizes if it is encoded `like` this message.
fn page_sizes(page: &StatePage, like: &Message) -> MessageSizes {
    let Some(content_hash) = page.content_hash() else { return encode_page(page, like) };
    cached_sizes(content_hash, like, || encode_page(page, like))
}

/// Returns the sizes of some writes if they are encoded `like` this message, and only calls `measure` for new ones.
fn cached_sizes(content_hash: u64, like: &Message, measure: impl FnOnce() -> MessageSizes) -> MessageSizes {
    let content_hash = content_hash ^ dictionary_hash(like);
    let key = match like.id_encoding {
        IdEncoding::FullId => content_hash,
        IdEncoding::Indexed(length) => mix2(content_hash, u64::from(length)),
    };

    PAGES.with_borrow_mut(|known| {
        known.resize(PAGE_SLOTS, PageSlot::default());
        let slot = &mut known[key as usize % PAGE_SLOTS];
        if let Some(&(_, sizes)) = slot.iter().flatten().find(|(other, _)| *other == key) {
            return sizes;
        }

        let sizes = measure();
        slot.rotate_right(1);
        slot[0] = Some((key, sizes));
        sizes
    })
}

fn encode_page(page: &StatePage, like: &Message) -> MessageSizes {
    measure_by_encoding(&with_body(like, Body::FullState(page.clone())))
}

fn with_body(like: &Message, body: Body) -> Message {
    Message { id_encoding: like.id_encoding, compression: like.compression.clone(), body }
}

/// Part of every cache key, because a thread may run clusters with different dictionaries.
fn dictionary_hash(message: &Message) -> u64 {
    message.compression.dictionary().map_or(0, Dictionary::hash)
}

fn saved_bytes(entry: &Entry, like: &Message) -> usize {
    let dictionary_hash = dictionary_hash(like);
    let Dot { writer, counter } = entry.dot;
    // The writer's encoding doesn't depend on the number of initial members, so normalize it for a better hit
    // rate.
    let is_short = matches!(like.id_encoding, IdEncoding::Indexed(length) if writer.0 < length);
    let id_encoding = if is_short { IdEncoding::Indexed(u32::MAX) } else { IdEncoding::FullId };

    let slot = (mix2(u64::from(writer.0), counter) ^ u64::from(is_short)) as usize % CACHED_WRITES;
    SAVED.with_borrow_mut(|cache| {
        cache.resize_with(CACHED_WRITES, || None);
        match &cache[slot] {
            Some(known)
                if known.entry == *entry
                    && known.id_encoding == id_encoding
                    && known.dictionary_hash == dictionary_hash =>
            {
                known.bytes
            }
            _ => {
                let body = Body::Delta { complete: true, entries: vec![entry.clone()].into() };
                let sizes = measure_by_encoding(&Message { id_encoding, ..with_body(like, body) });
                let bytes = sizes.payload - sizes.compressed;
                cache[slot] = Some(SavedBytes { entry: entry.clone(), id_encoding, dictionary_hash, bytes });
                bytes
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rumormill_protocol::{NodeId, Status, WriteMetadata};

    use super::*;
    use crate::{
        member_state::MemberState,
        wire::{Compression, Hello, StateChecksum, Update},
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

    fn tags() -> impl Strategy<Value = WriteMetadata> {
        let dot =
            (0u32..300, any::<u64>()).prop_map(|(writer, counter)| Dot { writer: NodeId(writer), counter });
        (any::<bool>(), proptest::collection::vec(dot, 0..5))
            .prop_map(|(deletes, context)| WriteMetadata::new(deletes, context))
    }

    fn entries() -> impl Strategy<Value = Vec<Entry>> {
        let value = prop_oneof![
            proptest::collection::vec(any::<u8>(), 0..300),
            (any::<u8>(), 0usize..300).prop_map(|(byte, length)| vec![byte; length]),
        ];
        let entry = (0u32..300, any::<u64>(), "[a-z]{0,12}", value, tags()).prop_map(
            |(writer, counter, key, value, metadata)| Entry {
                dot: Dot { writer: NodeId(writer), counter },
                key: Arc::from(key),
                value: if metadata.deletes() { Arc::from([]) } else { Arc::from(value) },
                metadata,
            },
        );
        proptest::collection::vec(entry, 0..20)
    }

    fn bodies() -> impl Strategy<Value = Body> {
        let checksum = any::<(u16, u16)>().prop_map(|(members, state)| StateChecksum { members, state });
        let decided = any::<u64>();
        let hello = (any::<[u64; 3]>(), any::<[bool; 2]>(), any::<u32>(), decided).prop_map(
            |(
                [initial_members_hash, members_hash, state_hash],
                [is_reply, joining],
                generation,
                decisions_hash,
            )| Hello {
                is_reply,
                joining,
                initial_members_hash,
                members_hash,
                state_hash,
                generation,
                decisions_hash,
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
            (any::<u16>(), any::<bool>(), checksum.clone(), updates()).prop_map(
                |(seq, is_retry, checksum, updates)| Body::Ping { seq, is_retry, checksum, updates }
            ),
            (any::<u16>(), updates()).prop_map(|(seq, updates)| Body::Ack { seq, updates }),
            (any::<u16>(), 0u32..300, updates()).prop_map(|(seq, target, updates)| Body::PingRequest {
                seq,
                target: NodeId(target),
                updates
            }),
            updates().prop_map(|updates| Body::Updates(updates.into())),
            hello.prop_map(Body::Hello),
            (any::<u32>(), states, updates()).prop_map(|(first, dense, updates)| Body::Members {
                more: first % 2 == 1,
                first,
                dense,
                updates: updates.into()
            }),
            Just(Body::DigestRequest),
            digest.prop_map(Body::Digest),
            versions,
            (any::<bool>(), entries())
                .prop_map(|(complete, entries)| Body::Delta { complete, entries: entries.into() }),
            entries().prop_map(|entries| Body::FullState(entries.into())),
        ]
    }

    proptest! {
        #[test]
        fn computed_sizes_match_encoding(
            body in bodies(),
            initial_count in 0u32..400,
            zstd in any::<bool>(),
        ) {
            let id_encoding =
                if initial_count == 0 { IdEncoding::FullId } else { IdEncoding::Indexed(initial_count) };
            let compression = if zstd { Compression::Zstd } else { Compression::None };
            let single = matches!(&body, Body::Delta { entries, .. } if entries.len() == 1);
            let message = Message { id_encoding, compression, body };

            let estimated = message.sizes();
            let written = message.encode(&mut Vec::new());
            prop_assert_eq!(estimated.payload, written.payload);
            if single {
                let error = estimated.compressed.abs_diff(written.compressed);
                prop_assert!(error <= 30, "{estimated:?} {written:?}");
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
            let entry =
                Entry { dot, key: Arc::from("k3"), value: value.into(), metadata: WriteMetadata::default() };
            for id_encoding in [IdEncoding::FullId, IdEncoding::Indexed(100_000)] {
                let body = Body::Delta { complete: true, entries: vec![entry.clone()].into() };
                let message = Message { id_encoding, compression: Compression::Zstd, body };
                prop_assert_eq!(message.sizes(), message.encode(&mut Vec::new()));
            }
        }
    }
}
