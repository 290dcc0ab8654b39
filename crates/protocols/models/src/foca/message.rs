//! Corrosion's broadcast messages, with field sizes as of August 2026.

use std::sync::Arc;

use bytes::Bytes;
use rumormill_protocol::{DecodeError, Dot, MessageCategory, Reader, Sink, WIRE_ID_BYTES};

use super::{PACKET_BYTES, received_writes::dot_of};

/// Distinguishes these messages from foca packets, whose first byte is lower. It replaces the high byte
/// of Corrosion's length prefix, which is always 0.
pub(super) const FIRST_BYTE: u8 = 0xc0;

/// Size of a digest: a write ID and its round.
const DIGEST_BYTES: usize = WIRE_ID_BYTES + 40;

// Wire tags for the broadcast protocol.
const PUSH: u32 = 0;
const PLUMTREE: u32 = 1;

// Wire tags for Plumtree messages.
const GOSSIP: u32 = 0;
const IHAVE: u32 = 1;
const GRAFT: u32 = 2;
const PRUNE: u32 = 3;

/// An encoded write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Payload {
    pub(super) dot: Dot,
    pub(super) bytes: Bytes,
}

/// A write ID and its round, which is Plumtree's term for the hop count.
pub(super) type BatchDigest = (Dot, u32);

/// A message that carries or announces writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BroadcastMessage {
    /// A write with `node.broadcast = "push"`, and its round.
    Push(Payload, u16),
    /// An eagerly pushed write and its round (GOSSIP).
    Gossip(Payload, u32),
    /// Writes that the sender has (IHAVE).
    IHave(Arc<[BatchDigest]>),
    /// Makes the sender an eager peer, and requests `writes` if `wants` is set (GRAFT).
    Graft { wants: bool, writes: Vec<BatchDigest> },
    /// Makes the sender a lazy peer, because it received duplicates of this write (PRUNE).
    Prune(Dot),
}

impl BroadcastMessage {
    pub(super) const fn category(&self) -> MessageCategory {
        match self {
            Self::Push(..) | Self::Gossip(..) => MessageCategory::Delta,
            Self::IHave(_) => MessageCategory::Announce,
            Self::Graft { .. } => MessageCategory::Pull,
            Self::Prune(_) => MessageCategory::Members,
        }
    }

    /// Encodes the message without a length prefix.
    pub(super) fn put(&self, out: &mut impl Sink) {
        if let Self::Push(payload, round) = self {
            put_numbers(out, &[0, PUSH]);
            put_payload(out, payload);
            // This takes the place of Corrosion's cluster ID.
            return out.put(&round.to_le_bytes());
        }

        put_numbers(out, &[0, PLUMTREE, 0]);
        match self {
            Self::Push(..) => {}
            Self::Gossip(payload, round) => {
                put_numbers(out, &[GOSSIP, *round]);
                put_sender(out);
                put_id(out, payload.dot);
                put_payload(out, payload);
            }
            Self::IHave(writes) => {
                put_numbers(out, &[IHAVE]);
                put_sender(out);
                put_digests(out, writes);
            }
            Self::Graft { wants, writes } => {
                put_numbers(out, &[GRAFT]);
                put_sender(out);
                out.put(&[u8::from(*wants)]);
                put_digests(out, writes);
            }
            Self::Prune(dot) => {
                put_numbers(out, &[PRUNE]);
                put_sender(out);
                out.put(&[1]);
                put_id(out, *dot);
            }
        }
        out.put(&[0; 2]);
    }

    /// Decodes a message without a length prefix.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        expect_zeros::<4>(&mut reader)?;

        let message = match number(&mut reader)? {
            PUSH => {
                let payload = payload(&mut reader)?;
                Self::Push(payload, u16::from_le_bytes(reader.array()?))
            }
            PLUMTREE => {
                expect_zeros::<4>(&mut reader)?;
                let message = Self::read_plumtree(&mut reader)?;
                expect_zeros::<2>(&mut reader)?;
                message
            }
            _ => return Err(DecodeError::Range),
        };

        reader.finish()?;
        Ok(message)
    }

    fn read_plumtree(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = number(reader)?;
        let round = if kind == GOSSIP { number(reader)? } else { 0 };
        expect_zeros::<WIRE_ID_BYTES>(reader)?;

        Ok(match kind {
            GOSSIP => {
                let dot = id(reader)?;
                let payload = payload(reader)?;
                if payload.dot != dot {
                    return Err(DecodeError::UnknownIdentity);
                }
                Self::Gossip(payload, round)
            }
            IHAVE => Self::IHave(digests(reader)?.into()),
            GRAFT => Self::Graft { wants: flag(reader)?, writes: digests(reader)? },
            PRUNE if flag(reader)? => Self::Prune(id(reader)?),
            _ => return Err(DecodeError::Range),
        })
    }
}

fn put_numbers(out: &mut impl Sink, numbers: &[u32]) {
    for number in numbers {
        out.put(&number.to_le_bytes());
    }
}

/// Pads the space for Corrosion's sender ID, which we get from the connection instead.
fn put_sender(out: &mut impl Sink) {
    out.put(&[0; WIRE_ID_BYTES]);
}

/// Encodes a change ID: actor, version and rows.
fn put_id(out: &mut impl Sink, dot: Dot) {
    out.put(&dot.writer.to_wire());
    put_numbers(out, &[0]);
    out.put(&dot.counter.to_le_bytes());
    out.put(&[0; 24]);
}

fn put_digests(out: &mut impl Sink, writes: &[BatchDigest]) {
    put_numbers(out, &[writes.len() as u32]);
    for (dot, round) in writes {
        put_id(out, *dot);
        put_numbers(out, &[*round]);
    }
}

/// Encodes the payload like a compressed change, which is an opaque byte string.
fn put_payload(out: &mut impl Sink, payload: &Payload) {
    put_numbers(out, &[1, payload.bytes.len() as u32]);
    out.put(&payload.bytes);
}

fn expect_zeros<const N: usize>(reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    if reader.array::<N>()? == [0; N] { Ok(()) } else { Err(DecodeError::Range) }
}

fn number(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    Ok(u32::from_le_bytes(reader.array()?))
}

fn id(reader: &mut Reader<'_>) -> Result<Dot, DecodeError> {
    let writer = reader.identity()?;
    expect_zeros::<4>(reader)?;
    let counter = u64::from_le_bytes(reader.array()?);
    expect_zeros::<24>(reader)?;
    Ok(Dot { writer, counter })
}

fn digests(reader: &mut Reader<'_>) -> Result<Vec<BatchDigest>, DecodeError> {
    let count = number(reader)? as usize;
    if count > reader.remaining() / DIGEST_BYTES {
        return Err(DecodeError::TooLong);
    }
    (0..count).map(|_| Ok((id(reader)?, number(reader)?))).collect()
}

fn payload(reader: &mut Reader<'_>) -> Result<Payload, DecodeError> {
    if number(reader)? != 1 {
        return Err(DecodeError::Range);
    }
    let length = number(reader)? as usize;
    if length > PACKET_BYTES {
        return Err(DecodeError::TooLong);
    }
    let bytes = Bytes::copy_from_slice(reader.take(length)?);
    Ok(Payload { dot: dot_of(&bytes)?, bytes })
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        other => Err(DecodeError::Tag(other)),
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{Entry, NodeId, WriteMetadata, length};

    use super::*;
    use crate::foca::received_writes::encode_write;

    /// The expected sizes come from Corrosion at commit 0d0dd7a6 with speedy 0.8, minus the length
    /// prefix.
    #[test]
    fn message_sizes_match_corrosion() {
        let dot = Dot { writer: NodeId(7), counter: 5 };
        let payload = Payload { dot, bytes: Bytes::from_static(&[1, 2, 3]) };
        for (message, bytes) in [
            (BroadcastMessage::Gossip(payload, 3), 101),
            (BroadcastMessage::IHave([(dot, 3); 2].into()), 150),
            (BroadcastMessage::Graft { wants: true, writes: vec![(dot, 3)] }, 95),
            (BroadcastMessage::Prune(dot), 87),
        ] {
            assert_eq!(length(|out| message.put(out)), bytes, "{message:?}");
        }
    }
    #[test]
    fn a_corrupted_message_is_rejected_or_round_trips() {
        let entry = |counter| {
            let dot = Dot { writer: NodeId(7), counter };
            Entry {
                dot,
                key: "key".into(),
                value: [9; 5].as_slice().into(),
                metadata: WriteMetadata::default(),
            }
        };
        let dot = entry(5).dot;
        let bytes = encode_write(&entry(5)).into();
        let payload = Payload { dot, bytes };

        for message in [
            BroadcastMessage::Push(payload.clone(), 2),
            BroadcastMessage::Gossip(payload, 3),
            BroadcastMessage::IHave([(dot, 3); 2].into()),
            BroadcastMessage::Graft { wants: true, writes: vec![(dot, 3)] },
            BroadcastMessage::Prune(dot),
        ] {
            let mut encoded = Vec::new();
            message.put(&mut encoded);
            assert_eq!(BroadcastMessage::read(&encoded), Ok(message));

            for index in 0..encoded.len() {
                for change in [1, 2, 0x80, 0xff] {
                    let mut damaged = encoded.clone();
                    damaged[index] ^= change;
                    let mut again = Vec::new();
                    if let Ok(read) = BroadcastMessage::read(&damaged) {
                        read.put(&mut again);
                        assert_eq!(again, damaged);
                    }
                }
            }
        }
    }
}
