//! Message decoding. All input is untrusted.

use std::sync::Arc;

use rumormill_protocol::{
    DecodeError, Dot, Entry, MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, Reader, Status, WriteMetadata,
};

use super::{kind, quorum, reconcile};
use crate::{
    id_encoding::{HAS_CONTEXT, IS_TOMBSTONE, KEY_LENGTH_BITS, member_id},
    member_state::MemberState,
    store::{MAX_CONTEXT, MAX_MARKER_BYTES},
    util::limits::{MAX_DIGEST_ENTRIES, MEMBERS_PER_MESSAGE},
    wire::{Body, Digest, Hello, StateChecksum, Update, Wave},
};

/// Maximum number of writes in a message. Legitimate senders hit their size limit long before this.
const ENTRIES_PER_MESSAGE: usize = 1 << 16;

/// Maximum number of items to allocate for before they have been decoded.
const MAX_RESERVED: usize = 512;

/// Decodes a message body of the given kind.
pub(super) fn body(kind: u8, mut reader: Reader<'_>) -> Result<Body, DecodeError> {
    let body = match kind {
        kind::PING => {
            let number = reader.varint_u32()?;
            let seq = u16::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            let checksum = checksum(&mut reader)?;
            Body::Ping { seq, is_retry: number & 1 == 1, checksum, updates: updates(&mut reader)? }
        }
        kind::ACK => Body::Ack { seq: seq(&mut reader)?, updates: updates(&mut reader)? },
        kind::PING_REQUEST => Body::PingRequest {
            seq: seq(&mut reader)?,
            target: member_id(&mut reader)?,
            updates: updates(&mut reader)?,
        },
        kind::NACK => Body::Nack { seq: seq(&mut reader)? },
        kind::UPDATES => Body::Updates(updates(&mut reader)?.into()),
        kind::HELLO => {
            let initial_members_hash = u64::from_le_bytes(reader.array()?);
            let members_hash = u64::from_le_bytes(reader.array()?);
            let state_hash = u64::from_le_bytes(reader.array()?);
            let number = reader.varint()?;
            let generation = u32::try_from(number >> 2).map_err(|_| DecodeError::Range)?;
            let decisions_hash = if reader.remaining() > 0 { u64::from_le_bytes(reader.array()?) } else { 0 };
            let is_reply = number & 1 == 1;
            let joining = number & 2 == 2;
            Body::Hello(Hello {
                is_reply,
                joining,
                initial_members_hash,
                members_hash,
                state_hash,
                generation,
                decisions_hash,
            })
        }
        kind::MEMBERS => {
            let number = reader.varint()?;
            let first = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            let dense = member_states(&mut reader)?;
            Body::Members { first, more: number & 1 == 1, dense, updates: updates(&mut reader)?.into() }
        }
        kind::DIGEST_REQUEST => Body::DigestRequest,
        kind::DIGEST => Body::Digest(digest(&mut reader)?),
        kind::DELTA => {
            Body::Delta { complete: reader.varint()? & 1 == 1, entries: entries(&mut reader)?.into() }
        }
        kind::RUMORS => Body::Rumors(entries(&mut reader)?.into()),
        kind::IHAVE => Body::IHave(dots(&mut reader)?),
        kind::GRAFT => Body::Graft,
        kind::PRUNE => Body::Prune,
        kind::WAVE => Body::Wave(wave(&mut reader)?),
        kind::MEMBER_INDEX => {
            let member_set_hash = u64::from_le_bytes(reader.array()?);
            let number = reader.varint()?;
            let indexed_count = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            Body::MemberIndex { member_set_hash, indexed_count, is_reply: number & 1 == 1 }
        }
        kind::GAP_SKETCH => Body::GapSketch(reconcile::symbols(&mut reader)?),
        kind::GAP_REQUEST => Body::GapRequest(reconcile::items(&mut reader)?),
        kind::INVENTORY => Body::Inventory { is_reply: reader.varint()? & 1 == 1, dots: dots(&mut reader)? },
        kind::VERSIONS => Body::Versions(digest(&mut reader)?),
        kind::SPARSE_WRITES => {
            Body::SparseWrites { after: reader.varint()?, entries: entries(&mut reader)?.into() }
        }
        kind::FLOW_ACK_REQUEST => Body::FlowAckRequest,
        kind::FLOW_ACK => Body::FlowAck { arrived_at_us: u32::from_le_bytes(reader.array()?) },
        kind::SYNC_REQUEST => Body::SyncRequest,
        kind::CHANGED_VERSIONS => Body::ChangedVersions(
            versions(&mut reader, 0)?.into_iter().map(|(writer, counter)| Dot { writer, counter }).collect(),
        ),
        kind::RECONCILE => Body::Reconcile(reconcile::step(&mut reader)?),
        kind::FULL_STATE_REQUEST => Body::FullStateRequest { is_reply: reader.varint()? & 1 == 1 },
        kind::ELECTION => Body::Election(quorum::election(&mut reader)?),
        kind::PROPOSAL => Body::Proposal(quorum::proposal(&mut reader)?),
        kind::FULL_STATE => Body::FullState(entries(&mut reader)?.into()),
        kind::IWANT => Body::IWant { eager: reader.varint()? & 1 == 1, after: after(&mut reader)? },
        other => return Err(DecodeError::Tag(other)),
    };

    reader.finish()?;
    Ok(body)
}

fn wave(reader: &mut Reader<'_>) -> Result<Wave, DecodeError> {
    let epoch = reader.varint()?;
    let root = member_id(reader)?;
    let number = reader.varint()?;
    let distance = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
    Ok(Wave { epoch, root, distance, offers_child_slot: number & 1 == 1 })
}

fn seq(reader: &mut Reader<'_>) -> Result<u16, DecodeError> {
    u16::try_from(reader.varint()?).map_err(|_| DecodeError::Range)
}

fn checksum(reader: &mut Reader<'_>) -> Result<StateChecksum, DecodeError> {
    let members = reader.array()?;
    let state = reader.array()?;
    Ok(StateChecksum { members: u16::from_le_bytes(members), state: u16::from_le_bytes(state) })
}

fn member_states(reader: &mut Reader<'_>) -> Result<Vec<MemberState>, DecodeError> {
    let count = at_most(MEMBERS_PER_MESSAGE, reader.count(1)?)?;
    let mut states = vec![MemberState::UNKNOWN; count];
    for state in &mut states {
        *state = MemberState::from_wire(reader.varint_u32()?);
    }
    Ok(states)
}

/// Most probes carry no updates.
#[inline]
fn updates(reader: &mut Reader<'_>) -> Result<Vec<Update>, DecodeError> {
    if reader.remaining() == 0 { Ok(Vec::new()) } else { nonempty_updates(reader) }
}

fn nonempty_updates(reader: &mut Reader<'_>) -> Result<Vec<Update>, DecodeError> {
    // An update takes at least two bytes.
    let mut updates = Vec::with_capacity((reader.remaining() / 2).min(64));
    while reader.remaining() > 0 {
        let member = member_id(reader)?;
        let bits = reader.varint()?;
        let state = MemberState::from_wire(u32::try_from(bits >> 2).map_err(|_| DecodeError::Range)?);
        if state.status() == Status::Unknown {
            return Err(DecodeError::Range);
        }

        let accuser = if bits & 2 == 2 { Some(member_id(reader)?) } else { None };
        let address = if bits & 1 == 1 { Some(reader.address()?) } else { None };
        let age_ms = if state.status() == Status::Left { reader.varint_u32()? } else { 0 };
        at_most(MEMBERS_PER_MESSAGE, updates.len() + 1)?;
        updates.push(Update { member, state, accuser, address, age_ms });
    }
    Ok(updates)
}

fn digest(reader: &mut Reader<'_>) -> Result<Digest, DecodeError> {
    let first = reader.varint_u32()?;
    let end = reader.varint_u32()?;
    Ok(Digest { first, end, versions: versions(reader, first)?.into() })
}

fn versions(reader: &mut Reader<'_>, first: u32) -> Result<Vec<(NodeId, u64)>, DecodeError> {
    let by_index = at_most(MAX_DIGEST_ENTRIES as usize, reader.count(1)?)?;
    let mut versions = Vec::with_capacity(by_index);

    // Indexed writers come first, run-length encoded (see `encode_writer_ranges`), followed by their
    // versions.
    let mut next = first;
    while versions.len() < by_index {
        let number = reader.varint_u32()?;
        let length = if number & 1 == 1 { reader.varint_u32()? } else { 1 };
        at_most(by_index - versions.len(), length as usize)?;
        let start = next.checked_add(number >> 1).ok_or(DecodeError::Range)?;
        next = start.checked_add(length).ok_or(DecodeError::Range)?;
        versions.extend((start..next).map(|writer| (NodeId(writer), 0)));
    }
    for (_, version) in &mut versions {
        *version = reader.varint()?;
    }

    // Any other writers follow with their full identities.
    while reader.remaining() > 0 {
        at_most(MAX_DIGEST_ENTRIES as usize, versions.len() + 1)?;
        versions.push((reader.identity()?, reader.varint()?));
    }
    Ok(versions)
}

fn dots(reader: &mut Reader<'_>) -> Result<Vec<Dot>, DecodeError> {
    let mut dots = Vec::new();
    while reader.remaining() > 0 {
        let writer = member_id(reader)?;
        let mut counter = 0u64;
        for _ in 0..reader.count(1)? {
            at_most(ENTRIES_PER_MESSAGE, dots.len() + 1)?;
            counter = counter.checked_add(reader.varint()?).ok_or(DecodeError::Range)?;
            dots.push(Dot { writer, counter });
        }
    }
    Ok(dots)
}

/// Decodes an IWANT's versions. Writers must be strictly ascending, or repeats would amplify the response.
fn after(reader: &mut Reader<'_>) -> Result<Vec<(NodeId, u64)>, DecodeError> {
    // A version takes at least two bytes.
    let mut after: Vec<(NodeId, u64)> = Vec::with_capacity((reader.remaining() / 2).min(MAX_RESERVED));
    while reader.remaining() > 0 {
        at_most(MAX_DIGEST_ENTRIES as usize, after.len() + 1)?;
        let writer = member_id(reader)?;
        if after.last().is_some_and(|(before, _)| *before >= writer) {
            return Err(DecodeError::Range);
        }
        after.push((writer, reader.varint()?));
    }
    Ok(after)
}

fn entries(reader: &mut Reader<'_>) -> Result<Vec<Entry>, DecodeError> {
    let body_bytes = reader.remaining();
    let mut entries = Vec::new();
    let mut context_dots = 0;
    while reader.remaining() > 0 {
        let writer = member_id(reader)?;
        for _ in 0..reader.count(3)? {
            at_most(ENTRIES_PER_MESSAGE, entries.len() + 1)?;
            let entry = entry(reader, writer)?;
            context_dots += entry.metadata.context().len();
            at_most(ENTRIES_PER_MESSAGE, context_dots)?;

            // The writes in a message tend to have similar sizes.
            if entries.is_empty() {
                entries.reserve((body_bytes / (body_bytes - reader.remaining()) * 9 / 8).min(MAX_RESERVED));
            }
            entries.push(entry);
        }
    }
    Ok(entries)
}

/// Enforces an item limit, so that a small malicious message can't consume much memory or CPU time.
const fn at_most(limit: usize, count: usize) -> Result<usize, DecodeError> {
    if count > limit { Err(DecodeError::TooLong) } else { Ok(count) }
}

fn entry(reader: &mut Reader<'_>, writer: NodeId) -> Result<Entry, DecodeError> {
    let counter = reader.varint()?;
    let field = reader.varint()?;
    let length = field & ((1 << KEY_LENGTH_BITS) - 1);
    let flags = field >> KEY_LENGTH_BITS;
    if length > MAX_KEY_BYTES as u64 || flags > (IS_TOMBSTONE | HAS_CONTEXT) {
        return Err(DecodeError::TooLong);
    }

    let key = std::str::from_utf8(reader.take(length as usize)?).map_err(|_| DecodeError::Text)?;
    let deletes = flags & IS_TOMBSTONE > 0;
    let value_bytes_max = if Entry::is_internal_key(key) { MAX_MARKER_BYTES } else { MAX_VALUE_BYTES };
    let value = if deletes { &[] } else { reader.bytes(value_bytes_max)? };
    let context = if flags & HAS_CONTEXT > 0 { context(reader)? } else { Vec::new() };

    Ok(Entry {
        dot: Dot { writer, counter },
        key: Arc::from(key),
        value: Arc::from(value),
        metadata: WriteMetadata::new(deletes, context),
    })
}

fn context(reader: &mut Reader<'_>) -> Result<Vec<Dot>, DecodeError> {
    let count = reader.count(2)?;
    match count {
        0 => return Err(DecodeError::Range),
        1..=MAX_CONTEXT => {}
        _ => return Err(DecodeError::TooLong),
    }
    (0..count).map(|_| Ok(Dot { writer: member_id(reader)?, counter: reader.varint()? })).collect()
}
