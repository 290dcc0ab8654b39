use std::sync::Arc;

use rumormill_protocol::{
    DecodeError, Dot, Entry, MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, Reader, Status, Tag,
};

use super::{kind, quorum};
use crate::{
    membership::MemberState,
    replication::store::MAX_CONTEXT,
    util::limits::{DIGEST_WRITERS, MEMBERS_PER_MESSAGE},
    wire::{
        Body, Digest, Hello, StateChecksum, Update, Wave,
        names::{DELETES, HAS_CONTEXT, KEY_LENGTH_BITS},
    },
};

/// Limit for the number of writes in one message. Real nodes send far fewer, because their messages have a limited length.
const ENTRIES_PER_MESSAGE: usize = 1 << 16;

/// Reads the body of a message of this kind.
pub(super) fn body(kind: u8, mut reader: Reader<'_>) -> Result<Body, DecodeError> {
    let body = match kind {
        kind::PING => {
            let number = reader.varint_u32()?;
            let seq = u16::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            let checksum = checksum(&mut reader)?;
            Body::Ping { seq, again: number & 1 == 1, checksum, updates: updates(&mut reader)? }
        }
        kind::ACK => Body::Ack { seq: seq(&mut reader)?, updates: updates(&mut reader)? },
        kind::PING_REQUEST => Body::PingRequest {
            seq: seq(&mut reader)?,
            target: name(&mut reader)?,
            updates: updates(&mut reader)?,
        },
        kind::NACK => Body::Nack { seq: seq(&mut reader)? },
        kind::UPDATES => Body::Updates(updates(&mut reader)?),
        kind::HELLO => {
            let roster = u64::from_le_bytes(reader.array()?);
            let members = u64::from_le_bytes(reader.array()?);
            let state = u64::from_le_bytes(reader.array()?);
            let number = reader.varint()?;
            let generation = u32::try_from(number >> 2).map_err(|_| DecodeError::Range)?;
            let decided = if reader.remaining() > 0 { u64::from_le_bytes(reader.array()?) } else { 0 };
            let answer = number & 1 == 1;
            let joining = number & 2 == 2;
            Body::Hello(Hello { answer, joining, roster, members, state, generation, decided })
        }
        kind::MEMBERS => {
            let number = reader.varint()?;
            let first = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            let count = at_most(MEMBERS_PER_MESSAGE, reader.count(1)?)?;
            let mut dense = Vec::with_capacity(count);
            for _ in 0..count {
                dense.push(MemberState::from_wire(reader.varint_u32()?));
            }
            Body::Members { first, more: number & 1 == 1, dense, updates: updates(&mut reader)? }
        }
        kind::DIGEST_REQUEST => Body::DigestRequest,
        kind::DIGEST => Body::Digest(digest(&mut reader)?),
        kind::DELTA => Body::Delta { complete: reader.varint()? & 1 == 1, entries: entries(&mut reader)? },
        kind::RUMORS => Body::Rumors(entries(&mut reader)?),
        kind::IHAVE => Body::IHave(dots(&mut reader)?),
        kind::GRAFT => Body::Graft,
        kind::PRUNE => Body::Prune,
        kind::WAVE => Body::Wave(wave(&mut reader)?),
        kind::NAMES => {
            let known = u64::from_le_bytes(reader.array()?);
            let number = reader.varint()?;
            let ranked = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
            Body::Names { known, ranked, answer: number & 1 == 1 }
        }
        kind::PAST_WRITES_HASH => Body::PastWritesHash { hash: u64::from_le_bytes(reader.array()?) },
        kind::INVENTORY => Body::Inventory { answer: reader.varint()? & 1 == 1, dots: dots(&mut reader)? },
        kind::VERSIONS => Body::Versions(digest(&mut reader)?),
        kind::RUN => Body::Run { after: reader.varint()?, entries: entries(&mut reader)? },
        kind::FLOW_ACK_REQUEST => Body::FlowAckRequest,
        kind::FLOW_ACK => Body::FlowAck { arrived_at_us: u32::from_le_bytes(reader.array()?) },
        kind::EXCHANGE => Body::Exchange,
        kind::CHANGES => Body::Changes(
            versions(&mut reader, 0)?.into_iter().map(|(writer, counter)| Dot { writer, counter }).collect(),
        ),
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
    let root = name(reader)?;
    let number = reader.varint()?;
    let distance = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
    Ok(Wave { epoch, root, distance, offers: number & 1 == 1 })
}

fn seq(reader: &mut Reader<'_>) -> Result<u16, DecodeError> {
    u16::try_from(reader.varint()?).map_err(|_| DecodeError::Range)
}

fn checksum(reader: &mut Reader<'_>) -> Result<StateChecksum, DecodeError> {
    let members = reader.array()?;
    let state = reader.array()?;
    Ok(StateChecksum { members: u16::from_le_bytes(members), state: u16::from_le_bytes(state) })
}

pub(super) fn name(reader: &mut Reader<'_>) -> Result<NodeId, DecodeError> {
    match reader.varint_u32()? {
        0 => reader.identity(),
        index => Ok(NodeId(index - 1)),
    }
}

fn updates(reader: &mut Reader<'_>) -> Result<Vec<Update>, DecodeError> {
    let mut updates = Vec::new();
    while reader.remaining() > 0 {
        let member = name(reader)?;
        let bits = reader.varint()?;
        let state = MemberState::from_wire(u32::try_from(bits >> 2).map_err(|_| DecodeError::Range)?);
        if state.status() == Status::Unknown {
            return Err(DecodeError::Range);
        }
        let accuser = if bits & 2 == 2 { Some(name(reader)?) } else { None };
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
    let by_index = at_most(DIGEST_WRITERS as usize, reader.count(1)?)?;
    let mut versions = Vec::with_capacity(by_index);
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
    while reader.remaining() > 0 {
        at_most(DIGEST_WRITERS as usize, versions.len() + 1)?;
        versions.push((reader.identity()?, reader.varint()?));
    }
    Ok(versions)
}

fn dots(reader: &mut Reader<'_>) -> Result<Vec<Dot>, DecodeError> {
    let mut dots = Vec::new();
    while reader.remaining() > 0 {
        let writer = name(reader)?;
        let mut counter = 0u64;
        for _ in 0..reader.count(1)? {
            at_most(ENTRIES_PER_MESSAGE, dots.len() + 1)?;
            counter = counter.checked_add(reader.varint()?).ok_or(DecodeError::Range)?;
            dots.push(Dot { writer, counter });
        }
    }
    Ok(dots)
}

/// The writers must ascend. Otherwise the node would send the writes of a repeated writer several times.
fn after(reader: &mut Reader<'_>) -> Result<Vec<(NodeId, u64)>, DecodeError> {
    let mut after: Vec<(NodeId, u64)> = Vec::new();
    while reader.remaining() > 0 {
        at_most(DIGEST_WRITERS as usize, after.len() + 1)?;
        let writer = name(reader)?;
        if after.last().is_some_and(|(before, _)| *before >= writer) {
            return Err(DecodeError::Range);
        }
        after.push((writer, reader.varint()?));
    }
    Ok(after)
}

fn entries(reader: &mut Reader<'_>) -> Result<Vec<Entry>, DecodeError> {
    let mut entries = Vec::new();
    let mut named = 0;
    while reader.remaining() > 0 {
        let writer = name(reader)?;
        for _ in 0..reader.count(3)? {
            at_most(ENTRIES_PER_MESSAGE, entries.len() + 1)?;
            let entry = entry(reader, writer)?;
            named += entry.tag.context().len();
            at_most(ENTRIES_PER_MESSAGE, named)?;
            entries.push(entry);
        }
    }
    Ok(entries)
}

/// Limits the number of items in a message. Otherwise a short forged message could take much memory or time.
const fn at_most(limit: usize, count: usize) -> Result<usize, DecodeError> {
    if count > limit { Err(DecodeError::TooLong) } else { Ok(count) }
}

fn entry(reader: &mut Reader<'_>, writer: NodeId) -> Result<Entry, DecodeError> {
    let counter = reader.varint()?;
    let field = reader.varint()?;
    let length = field & ((1 << KEY_LENGTH_BITS) - 1);
    let marks = field >> KEY_LENGTH_BITS;
    if length > MAX_KEY_BYTES as u64 || marks > (DELETES | HAS_CONTEXT) {
        return Err(DecodeError::TooLong);
    }
    let key = std::str::from_utf8(reader.take(length as usize)?).map_err(|_| DecodeError::Text)?;
    let deletes = marks & DELETES > 0;
    let value = if deletes { &[] } else { reader.bytes(MAX_VALUE_BYTES)? };
    let context = if marks & HAS_CONTEXT > 0 { context(reader)? } else { Vec::new() };
    Ok(Entry {
        dot: Dot { writer, counter },
        key: Arc::from(key),
        value: Arc::from(value),
        tag: Tag::new(deletes, context),
    })
}

fn context(reader: &mut Reader<'_>) -> Result<Vec<Dot>, DecodeError> {
    let count = reader.count(2)?;
    match count {
        0 => return Err(DecodeError::Range),
        1..=MAX_CONTEXT => {}
        _ => return Err(DecodeError::TooLong),
    }
    (0..count).map(|_| Ok(Dot { writer: name(reader)?, counter: reader.varint()? })).collect()
}
