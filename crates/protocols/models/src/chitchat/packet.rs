use rumormill_protocol::{Cause, DecodeError, Reader, Sizes, Wire};

use super::{
    delta::Delta,
    digest::ChitchatDigest,
    text::{put_text, read_text},
};

/// A message between chitchat nodes. Its length is that of the library's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChitchatPacket {
    /// Whether the nodes have IPv6 addresses.
    pub(super) ipv6: bool,
    pub(super) content: Content,
}

/// The three messages of an exchange between two nodes, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Syn(ChitchatDigest),
    SynAck(ChitchatDigest, Delta),
    Ack(Delta),
}

/// The longest UDP payload over IPv4.
pub(super) const PACKET_BYTES_MAX: usize = 65_507;

/// Number at the start of each message, the version of the protocol, and the type of the message.
const HEADER_BYTES: usize = 4;
const MAGIC: [u8; 2] = 45_139_u16.to_le_bytes();
const VERSION: u8 = 0;

const SYN: u8 = 0;
const SYN_ACK: u8 = 1;
const ACK: u8 = 2;

/// The name of the cluster in the library's tests.
const CLUSTER: &[u8] = b"default-cluster";

impl ChitchatPacket {
    /// The room for a delta beside a digest of this length.
    pub(super) const fn room_for_delta(digest_bytes: usize) -> usize {
        (PACKET_BYTES_MAX - HEADER_BYTES).saturating_sub(digest_bytes)
    }

    pub(super) fn cause(&self) -> Cause {
        match &self.content {
            Content::SynAck(_, delta) | Content::Ack(delta) if !delta.nodes.is_empty() => Cause::Delta,
            Content::Syn(_) | Content::SynAck(..) => Cause::Heartbeat,
            Content::Ack(_) => Cause::Ack,
        }
    }
}

impl Wire for ChitchatPacket {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        out.extend(MAGIC);
        out.push(VERSION);
        match &self.content {
            Content::Syn(digest) => {
                out.push(SYN);
                digest.put(out, self.ipv6);
                put_text(out, CLUSTER);
            }
            Content::SynAck(digest, delta) => {
                out.push(SYN_ACK);
                digest.put(out, self.ipv6);
                delta.put(out);
            }
            Content::Ack(delta) => {
                out.push(ACK);
                delta.put(out);
            }
        }
        self.sizes()
    }

    fn sizes(&self) -> Sizes {
        let nothing = Sizes { payload: 0, compressed: 0 };
        let (plain, delta) = match &self.content {
            Content::Syn(digest) => (digest.bytes + 2 + CLUSTER.len(), nothing),
            Content::SynAck(digest, delta) => (digest.bytes, delta.sizes),
            Content::Ack(delta) => (0, delta.sizes),
        };
        let plain = HEADER_BYTES + plain;
        Sizes { payload: plain + delta.payload, compressed: plain + delta.compressed }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        if reader.array()? != MAGIC {
            return Err(DecodeError::Range);
        }
        let version = reader.u8()?;
        if version != VERSION {
            return Err(DecodeError::Version(version));
        }
        let mut ipv6 = false;
        let content = match reader.u8()? {
            SYN => {
                let digest = ChitchatDigest::read(&mut reader, &mut ipv6)?;
                if read_text(&mut reader)? != CLUSTER {
                    return Err(DecodeError::UnknownIdentity);
                }
                Content::Syn(digest)
            }
            SYN_ACK => Content::SynAck(
                ChitchatDigest::read(&mut reader, &mut ipv6)?,
                Delta::read(&mut reader, &mut ipv6)?,
            ),
            ACK => Content::Ack(Delta::read(&mut reader, &mut ipv6)?),
            other => return Err(DecodeError::Tag(other)),
        };
        reader.finish()?;
        Ok(Self { ipv6, content })
    }
}
