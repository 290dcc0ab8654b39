//! Version 2 of the wire format, specified in docs/design/wire.md.
//!
//! A message is a header byte `vvkkkkkc` (version, kind, compressed) followed by the body. A compressed body
//! is its uncompressed length as a varint, followed by one zstd frame.

mod compression;
mod entropy;
#[cfg(test)]
mod estimate_tests;
mod quorum;
mod read;
mod reconcile;
mod sizes;
#[cfg(test)]
mod spec_tests;
mod write;

use rumormill_protocol::{Compressible, DecodeError, MAX_MESSAGE_BYTES, MessageSizes, Reader, Wire};

use self::{
    compression::{compressed, compressed_batch, decompressed},
    entropy::is_incompressible,
    write::Writer,
};
use crate::{
    dictionary::Dictionary,
    id_encoding::IdEncoding,
    wire::{Body, Compression, Message},
};

const VERSION: u8 = 2;
const VERSION_SHIFT: u32 = 6;

/// Shorter messages are not compressed, because a zstd frame itself takes about 10 bytes.
const COMPRESS_FROM_BYTES: usize = 64;
/// Mask for the message kind, after shifting out the compression flag.
const KIND_MASK: u8 = 0x1f;

impl Wire for Message {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        let start = out.len();
        let kind = kind_of(&self.body);
        out.push((VERSION << VERSION_SHIFT) | (kind << 1));
        Writer { out, id_encoding: self.id_encoding }.put_body(&self.body);
        let payload = out.len() - start;

        if self.compression.is_on()
            && payload > COMPRESS_FROM_BYTES
            && let Some(shorter) = compress_if_smaller(self, &out[start + 1..])
        {
            out.truncate(start);
            out.push((VERSION << VERSION_SHIFT) | (kind << 1) | 1);
            out.extend_from_slice(&shorter);
        }

        MessageSizes { payload, compressed: out.len() - start }
    }

    fn sizes(&self) -> MessageSizes {
        sizes::sizes(self)
    }

    fn message_count(&self) -> usize {
        if let Body::FullState(page) = &self.body { page.page_count() } else { 1 }
    }

    fn compressible(&self) -> Option<Compressible> {
        sizes::compressible(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_with(bytes, &Compression::Zstd)
    }
}

impl Message {
    /// Like [`Wire::decode`], but uses the dictionary of `compression` if it has one.
    ///
    /// # Errors
    /// If the message is malformed.
    pub fn decode_with(bytes: &[u8], compression: &Compression) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let header = reader.u8()?;
        if header >> VERSION_SHIFT != VERSION {
            return Err(DecodeError::Version(header >> VERSION_SHIFT));
        }

        let kind = (header >> 1) & KIND_MASK;
        let body = if header & 1 == 0 {
            read::body(kind, reader)?
        } else {
            let length = reader.varint()?;
            if length > MAX_MESSAGE_BYTES as u64 {
                return Err(DecodeError::TooLong);
            }
            let plain = decompressed(
                reader.take(reader.remaining())?,
                length as usize,
                dictionary_for(kind, compression),
            )?;
            read::body(kind, Reader::new(&plain))?
        };

        Ok(Self { id_encoding: IdEncoding::FullId, compression: Compression::None, body })
    }
}

/// Compresses `plain`, the encoding of the message's body, unless that wouldn't save space.
fn compress_if_smaller(message: &Message, plain: &[u8]) -> Option<Vec<u8>> {
    let dictionary = dictionary_for(kind_of(&message.body), &message.compression);
    match &message.body {
        Body::Delta { entries, .. } | Body::Rumors(entries) | Body::SparseWrites { entries, .. } => {
            // Even values that look random can match the dictionary.
            if dictionary.is_none() && is_incompressible(entries, plain.len()) {
                None
            } else {
                compressed_batch(plain, dictionary)
            }
        }
        _ => compressed(plain, dictionary),
    }
}

/// A dictionary is trained on values, so only messages with writes use it.
fn dictionary_for(kind: u8, compression: &Compression) -> Option<&Dictionary> {
    let has_writes = matches!(kind, kind::DELTA | kind::RUMORS | kind::SPARSE_WRITES | kind::FULL_STATE);
    compression.dictionary().filter(|_| has_writes)
}

/// Message kind codes, in the range 0 to 31.
mod kind {
    pub(super) const PING: u8 = 0;
    pub(super) const ACK: u8 = 1;
    pub(super) const PING_REQUEST: u8 = 2;
    pub(super) const UPDATES: u8 = 3;
    pub(super) const HELLO: u8 = 4;
    pub(super) const MEMBERS: u8 = 5;
    pub(super) const DIGEST_REQUEST: u8 = 6;
    pub(super) const DIGEST: u8 = 7;
    pub(super) const DELTA: u8 = 8;
    pub(super) const FULL_STATE: u8 = 9;
    pub(super) const RUMORS: u8 = 11;
    pub(super) const IHAVE: u8 = 16;
    pub(super) const GRAFT: u8 = 17;
    pub(super) const PRUNE: u8 = 18;
    pub(super) const WAVE: u8 = 21;
    pub(super) const NACK: u8 = 12;
    pub(super) const ELECTION: u8 = 19;
    pub(super) const PROPOSAL: u8 = 20;
    pub(super) const IWANT: u8 = 14;
    pub(super) const MEMBER_INDEX: u8 = 13;
    pub(super) const VERSIONS: u8 = 15;
    pub(super) const SPARSE_WRITES: u8 = 22;
    pub(super) const FLOW_ACK_REQUEST: u8 = 23;
    pub(super) const FLOW_ACK: u8 = 24;
    pub(super) const GAP_SKETCH: u8 = 25;
    pub(super) const GAP_REQUEST: u8 = 10;
    pub(super) const INVENTORY: u8 = 26;
    pub(super) const SYNC_REQUEST: u8 = 27;
    pub(super) const CHANGED_VERSIONS: u8 = 28;
    pub(super) const RECONCILE: u8 = 29;
    pub(super) const FULL_STATE_REQUEST: u8 = 30;
}

const fn kind_of(body: &Body) -> u8 {
    match body {
        Body::Ping { .. } => kind::PING,
        Body::Ack { .. } => kind::ACK,
        Body::PingRequest { .. } => kind::PING_REQUEST,
        Body::Updates(_) => kind::UPDATES,
        Body::Hello(_) => kind::HELLO,
        Body::Members { .. } => kind::MEMBERS,
        Body::DigestRequest => kind::DIGEST_REQUEST,
        Body::Digest(_) => kind::DIGEST,
        Body::Delta { .. } => kind::DELTA,
        Body::FullState(_) => kind::FULL_STATE,
        Body::Rumors(_) => kind::RUMORS,
        Body::IHave(_) => kind::IHAVE,
        Body::Graft => kind::GRAFT,
        Body::Prune => kind::PRUNE,
        Body::Wave(_) => kind::WAVE,
        Body::Nack { .. } => kind::NACK,
        Body::Election(_) => kind::ELECTION,
        Body::Proposal(_) => kind::PROPOSAL,
        Body::IWant { .. } => kind::IWANT,
        Body::MemberIndex { .. } => kind::MEMBER_INDEX,
        Body::Versions(_) => kind::VERSIONS,
        Body::SparseWrites { .. } => kind::SPARSE_WRITES,
        Body::FlowAckRequest => kind::FLOW_ACK_REQUEST,
        Body::FlowAck { .. } => kind::FLOW_ACK,
        Body::GapSketch(_) => kind::GAP_SKETCH,
        Body::GapRequest(_) => kind::GAP_REQUEST,
        Body::Inventory { .. } => kind::INVENTORY,
        Body::SyncRequest => kind::SYNC_REQUEST,
        Body::ChangedVersions(_) => kind::CHANGED_VERSIONS,
        Body::Reconcile(_) => kind::RECONCILE,
        Body::FullStateRequest { .. } => kind::FULL_STATE_REQUEST,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rumormill_protocol::{Dot, Entry, NodeId, Status, WriteMetadata, put_varint};

    use super::*;
    use crate::{
        member_state::MemberState,
        wire::{Digest, Hello, StateChecksum, Update},
    };

    const CHECKSUM: StateChecksum = StateChecksum { members: 0x1234, state: 0xff00 };

    fn encoded(message: &Message) -> Vec<u8> {
        let mut out = Vec::new();
        let sizes = message.encode(&mut out);
        assert_eq!(sizes.compressed, out.len());
        assert!(sizes.compressed <= sizes.payload, "compression never makes a message longer");
        out
    }

    fn entry(writer: u32, counter: u64, value: &[u8]) -> Entry {
        let dot = Dot { writer: NodeId(writer), counter };
        Entry { dot, key: Arc::from("key"), value: Arc::from(value), metadata: WriteMetadata::default() }
    }

    fn bodies() -> Vec<Body> {
        let address = Some("127.0.0.1:4000".parse().expect("a literal address"));
        let updates = vec![
            Update::new(NodeId(3), MemberState::alive(1)),
            Update { age_ms: u32::MAX, ..Update::new(NodeId(4), MemberState::alive(1).with(Status::Left)) },
            Update {
                member: NodeId(70_000),
                state: MemberState::alive(9),
                accuser: None,
                address,
                age_ms: 0,
            },
            Update {
                member: NodeId(5),
                state: MemberState::alive(u32::MAX >> 2).with(Status::Suspect),
                accuser: Some(NodeId(200)),
                address,
                age_ms: 0,
            },
        ];

        vec![
            Body::Ping { seq: 7, is_retry: true, checksum: CHECKSUM, updates: updates.clone() },
            Body::Ack { seq: u16::MAX, updates: Vec::new() },
            Body::Nack { seq: 300 },
            Body::PingRequest { seq: 1, target: NodeId(2), updates: updates.clone() },
            Body::Updates(updates.clone().into()),
            Body::Hello(Hello {
                is_reply: false,
                joining: true,
                initial_members_hash: 1,
                members_hash: 2,
                state_hash: 3,
                generation: 0,
                decisions_hash: 0,
            }),
            Body::Hello(Hello {
                is_reply: true,
                joining: false,
                initial_members_hash: 1,
                members_hash: 2,
                state_hash: 3,
                generation: 9,
                decisions_hash: 300,
            }),
            Body::Members {
                first: 5,
                more: true,
                dense: vec![MemberState::alive(1); 200],
                updates: updates.into(),
            },
            Body::DigestRequest,
            Body::Digest(Digest {
                first: 2,
                end: u32::MAX,
                versions: vec![(NodeId(2), 8), (NodeId(40), 1), (NodeId(5000), 3)].into(),
            }),
            Body::Delta {
                complete: true,
                entries: vec![entry(1, 1, b"one"), entry(1, 2, b"two"), entry(2, 1, &[7; 500])].into(),
            },
            Body::Rumors(vec![entry(1, 9, b"one"), entry(7, 2, b"two")].into()),
            Body::IHave(
                [(1, 9), (1, u64::MAX), (700, 1)]
                    .map(|(writer, counter)| Dot { writer: NodeId(writer), counter })
                    .to_vec(),
            ),
            Body::Graft,
            Body::IWant { eager: true, after: vec![(NodeId(1), 0), (NodeId(700), u64::MAX)] },
            Body::Prune,
            Body::Wave(crate::Wave {
                epoch: 1 << 40,
                root: NodeId(700),
                distance: u32::MAX,
                offers_child_slot: true,
            }),
            Body::MemberIndex { member_set_hash: u64::MAX, indexed_count: u32::MAX, is_reply: true },
            Body::GapSketch(crate::riblt::encode([1, u64::MAX], 3)),
            Body::GapRequest(vec![1, u64::MAX]),
            Body::Inventory {
                is_reply: true,
                dots: vec![entry(1, 0, b"").dot, entry(700, 1 << 40, b"").dot],
            },
            Body::Versions(Digest { first: 0, end: 9, versions: vec![(NodeId(2), 8)].into() }),
            Body::SparseWrites {
                after: 1 << 40,
                entries: vec![entry(1, 9, b"one"), entry(1, 12, b"two")].into(),
            },
            Body::FlowAckRequest,
            Body::SyncRequest,
            Body::ChangedVersions(
                [0, 1, 2, 9, 98, 99, 100].map(|writer| entry(writer, 300, b"").dot).to_vec(),
            ),
            Body::FlowAck { arrived_at_us: u32::MAX },
            Body::Rumors(
                vec![
                    Entry { metadata: WriteMetadata::new(true, Vec::new()), ..entry(1, 10, b"") },
                    Entry {
                        metadata: WriteMetadata::new(
                            true,
                            vec![entry(70_000, 4, b"").dot, entry(5, 1 << 40, b"").dot],
                        ),
                        ..entry(1, 11, b"")
                    },
                    Entry {
                        metadata: WriteMetadata::new(false, vec![entry(5, 3, b"").dot]),
                        ..entry(6, 1, b"six")
                    },
                ]
                .into(),
            ),
            Body::FullState(
                (0..40).map(|writer| entry(writer, 8, &[writer as u8; 100])).collect::<Vec<_>>().into(),
            ),
        ]
    }

    #[test]
    fn every_message_round_trips() {
        for body in bodies() {
            for id_encoding in [IdEncoding::FullId, IdEncoding::Indexed(100)] {
                for compression in [Compression::None, Compression::Zstd] {
                    let bytes = encoded(&Message { id_encoding, compression, body: body.clone() });
                    assert_eq!(Message::decode(&bytes).map(|message| message.body), Ok(body.clone()));
                }
            }
        }
    }

    #[test]
    fn an_idle_probe_takes_seven_bytes_at_most() {
        let ping = Body::Ping { seq: (1 << 13) - 1, is_retry: true, checksum: CHECKSUM, updates: Vec::new() };
        assert_eq!(
            encoded(&Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body: ping })
                .len(),
            7
        );
    }

    #[test]
    fn context_and_tombstone_flags_add_no_bytes_to_plain_writes() {
        let bytes = |entry: Entry| {
            let body = Body::Delta { complete: false, entries: vec![entry].into() };
            encoded(&Message { id_encoding: IdEncoding::Indexed(100), compression: Compression::None, body })
                .len()
        };

        let plain = entry(1, 1, b"one");
        // Header, flag, writer, write count, counter, and the length-prefixed key and value.
        assert_eq!(bytes(plain.clone()), 4 + 1 + 1 + 3 + 1 + 3);

        let context = vec![Dot { writer: NodeId(7), counter: 9 }];
        // A context adds a byte to the key length field, a dot count, and an ID and counter per dot.
        assert_eq!(
            bytes(Entry { metadata: WriteMetadata::new(false, context), ..plain.clone() }),
            13 + 1 + 1 + 2
        );

        let deleted = Entry { metadata: WriteMetadata::new(true, Vec::new()), value: Arc::from([]), ..plain };
        assert_eq!(bytes(deleted), 13 + 1 - 1 - 3);
    }

    #[test]
    fn full_member_id_adds_sixteen_bytes() {
        let named = |id_encoding| {
            let updates = vec![Update::new(NodeId(3), MemberState::alive(1))];
            encoded(&Message {
                id_encoding,
                compression: Compression::None,
                body: Body::Updates(updates.into()),
            })
            .len()
        };
        assert_eq!(named(IdEncoding::FullId) - named(IdEncoding::Indexed(10)), 16);
    }

    #[test]
    fn oversized_uncompressed_length_is_rejected() {
        let mut bytes = vec![VERSION << VERSION_SHIFT | kind::UPDATES << 1 | 1];
        put_varint(&mut bytes, MAX_MESSAGE_BYTES as u64 + 1);
        bytes.extend_from_slice(&[0; 20]);
        assert_eq!(Message::decode(&bytes), Err(DecodeError::TooLong));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..300),
            kind in 0u8..32,
        ) {
            let mut forged = vec![VERSION << VERSION_SHIFT | kind << 1];
            forged.extend_from_slice(&bytes);
            let _ = Message::decode(&bytes);
            if let Ok(message) = Message::decode(&forged) {
                let again = encoded(&message);
                prop_assert_eq!(Message::decode(&again).map(|message| message.body), Ok(message.body));
            }
        }

        #[test]
        fn corrupted_messages_never_panic(
            at in 0usize..4000, bit in 0u8..8, which in 0usize..bodies().len(),
        ) {
            let body = bodies()[which].clone();
            let mut bytes =
                encoded(&Message { id_encoding: IdEncoding::FullId, compression: Compression::Zstd, body });
            let at = at % bytes.len();
            bytes[at] ^= 1 << bit;
            let _ = Message::decode(&bytes);
        }
    }
}
