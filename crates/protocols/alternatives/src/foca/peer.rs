//! Member identities and the codec that foca uses for them.

use std::net::SocketAddr;

use bytes::{Buf, BufMut};
use foca::{Codec, Header, Identity, Member, Message, State};
use rumormill_protocol::{DecodeError, NodeId, Reader, put_address, put_varint};

use crate::common::MAX_MEMBERS;

/// Number of low bits in `Peer::generation` that count rejoins after a false positive.
const REJOIN_BITS: u32 = 16;

// Wire tags. Messages up to `FORWARDED_ACK` carry a probe number.
const PING: u8 = 0;
const ACK: u8 = 1;
const PING_REQ: u8 = 2;
const INDIRECT_PING: u8 = 3;
const INDIRECT_ACK: u8 = 4;
const FORWARDED_ACK: u8 = 5;
const ANNOUNCE: u8 = 6;
const FEED: u8 = 7;
const GOSSIP: u8 = 8;
const BROADCAST: u8 = 9;
const TURN_UNDEAD: u8 = 10;

/// A member's identity in foca.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) id: NodeId,
    pub(super) address: SocketAddr,
    /// The generation in the high 16 bits, and its rejoin count in the low 16.
    generation: u32,
}

impl Peer {
    pub(super) const fn from_parts(id: NodeId, address: SocketAddr, generation: u32) -> Self {
        Self { id, address, generation: generation << REJOIN_BITS }
    }

    pub(super) const fn generation(&self) -> u32 {
        self.generation >> REJOIN_BITS
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.id.0.to_le_bytes());
        put_address(out, self.address);
        put_varint(out, u64::from(self.generation));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = NodeId(u32::from_le_bytes(reader.array()?));
        if id.index() >= MAX_MEMBERS {
            return Err(DecodeError::Range);
        }
        Ok(Self { id, address: reader.address()?, generation: reader.varint_u32()? })
    }
}

impl Identity for Peer {
    type Addr = NodeId;

    fn renew(&self) -> Option<Self> {
        Some(Self { generation: self.generation.checked_add(1)?, ..self.clone() })
    }

    fn addr(&self) -> NodeId {
        self.id
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation > adversary.generation
    }
}

/// The encoding of foca's headers and updates.
pub(super) struct Format;

impl Codec<Peer> for Format {
    type Error = DecodeError;

    fn encode_header(&mut self, header: &Header<Peer>, buffer: impl BufMut) -> Result<(), DecodeError> {
        let mut out = Vec::new();
        let (kind, number, third) = match &header.message {
            Message::Ping(number) => (PING, Some(number), None),
            Message::Ack(number) => (ACK, Some(number), None),
            Message::PingReq { target, probe_number } => (PING_REQ, Some(probe_number), Some(target)),
            Message::IndirectPing { origin, probe_number } => {
                (INDIRECT_PING, Some(probe_number), Some(origin))
            }
            Message::IndirectAck { target, probe_number } => (INDIRECT_ACK, Some(probe_number), Some(target)),
            Message::ForwardedAck { origin, probe_number } => {
                (FORWARDED_ACK, Some(probe_number), Some(origin))
            }
            Message::Announce => (ANNOUNCE, None, None),
            Message::Feed => (FEED, None, None),
            Message::Gossip => (GOSSIP, None, None),
            Message::Broadcast => (BROADCAST, None, None),
            Message::TurnUndead => (TURN_UNDEAD, None, None),
        };

        out.push(kind);
        out.extend(number);
        if let Some(peer) = third {
            peer.put(&mut out);
        }

        header.src.put(&mut out);
        put_varint(&mut out, u64::from(header.src_incarnation));
        header.dst.put(&mut out);
        append(&out, buffer)
    }

    fn decode_header(&mut self, buffer: impl Buf) -> Result<Header<Peer>, DecodeError> {
        read(buffer, |reader| {
            let kind = reader.u8()?;
            let probe_number = if kind <= FORWARDED_ACK { reader.u8()? } else { 0 };
            let message = match kind {
                PING => Message::Ping(probe_number),
                ACK => Message::Ack(probe_number),
                PING_REQ => Message::PingReq { target: Peer::read(reader)?, probe_number },
                INDIRECT_PING => Message::IndirectPing { origin: Peer::read(reader)?, probe_number },
                INDIRECT_ACK => Message::IndirectAck { target: Peer::read(reader)?, probe_number },
                FORWARDED_ACK => Message::ForwardedAck { origin: Peer::read(reader)?, probe_number },
                ANNOUNCE => Message::Announce,
                FEED => Message::Feed,
                GOSSIP => Message::Gossip,
                BROADCAST => Message::Broadcast,
                TURN_UNDEAD => Message::TurnUndead,
                other => return Err(DecodeError::Tag(other)),
            };

            let src = Peer::read(reader)?;
            Ok(Header { src, src_incarnation: incarnation(reader)?, dst: Peer::read(reader)?, message })
        })
    }

    fn encode_member(&mut self, member: &Member<Peer>, buffer: impl BufMut) -> Result<(), DecodeError> {
        let mut out = Vec::new();
        member.id().put(&mut out);
        put_varint(&mut out, u64::from(member.incarnation()));
        out.push(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        append(&out, buffer)
    }

    fn decode_member(&mut self, buffer: impl Buf) -> Result<Member<Peer>, DecodeError> {
        read(buffer, |reader| {
            let id = Peer::read(reader)?;
            let incarnation = incarnation(reader)?;
            let state = match reader.u8()? {
                0 => State::Alive,
                1 => State::Suspect,
                2 => State::Down,
                other => return Err(DecodeError::Tag(other)),
            };
            Ok(Member::new(id, incarnation, state))
        })
    }
}

fn incarnation(reader: &mut Reader<'_>) -> Result<u16, DecodeError> {
    u16::try_from(reader.varint()?).map_err(|_| DecodeError::Range)
}

/// Appends all of `bytes` or nothing. On an error, foca sends what has fit so far.
fn append(bytes: &[u8], mut buffer: impl BufMut) -> Result<(), DecodeError> {
    if buffer.remaining_mut() < bytes.len() {
        return Err(DecodeError::TooLong);
    }
    buffer.put_slice(bytes);
    Ok(())
}

/// Reads one item and removes it from the buffer.
fn read<T>(
    mut buffer: impl Buf,
    item: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut reader = Reader::new(buffer.chunk());
    let before = reader.remaining();
    let item = item(&mut reader)?;
    let taken = before - reader.remaining();
    buffer.advance(taken);
    Ok(item)
}
