use std::fmt;

use bytes::Bytes;
use foca::{Codec, Header, Message};
use rumormill_protocol::{Cause, DecodeError, Sizes, Wire, length};

use super::{
    PACKET_BYTES,
    message::{self, FIRST_BYTE},
    peer::{Format, Peer},
};

/// The length in front of each message of Corrosion.
const LENGTH_BYTES: usize = 4;

/// A packet of foca, or a message that spreads writes without foca's broadcasts.
#[derive(Clone, PartialEq, Eq)]
pub struct FocaPacket(pub(super) Content);

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Content {
    Swim(Bytes),
    Broadcast(message::BroadcastMessage),
}

impl FocaPacket {
    pub(super) fn new(data: &[u8]) -> Self {
        Self(Content::Swim(Bytes::copy_from_slice(data)))
    }

    /// The cause of the packet. Gossip without an update about a member is sent because of writes.
    pub(super) fn cause(&self) -> Cause {
        let mut rest = match &self.0 {
            Content::Swim(bytes) => &bytes[..],
            Content::Broadcast(message) => return message.cause(),
        };
        match Format.decode_header(&mut rest).map(|header| header.message) {
            Ok(Message::Ping(_)) => Cause::Probe,
            Ok(Message::Ack(_)) => Cause::Ack,
            Ok(
                Message::PingReq { .. }
                | Message::IndirectPing { .. }
                | Message::IndirectAck { .. }
                | Message::ForwardedAck { .. },
            ) => Cause::Indirect,
            Ok(Message::Announce) => Cause::Hello,
            Ok(Message::Feed) => Cause::Members,
            Ok(Message::Gossip) if rest.starts_with(&[0, 0]) => Cause::Delta,
            Ok(Message::Gossip) => Cause::Updates,
            Ok(Message::Broadcast) => Cause::Delta,
            Ok(Message::TurnUndead) => Cause::Reconnect,
            Err(_) => Cause::Other,
        }
    }
}

impl fmt::Debug for FocaPacket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Content::Swim(bytes) => {
                let header: Option<Header<Peer>> = Format.decode_header(&bytes[..]).ok();
                f.debug_tuple("Packet").field(&header).field(&bytes.len()).finish()
            }
            Content::Broadcast(message) => message.fmt(f),
        }
    }
}

impl Wire for FocaPacket {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        match &self.0 {
            Content::Swim(bytes) => out.extend_from_slice(bytes),
            Content::Broadcast(message) => {
                let size = (length(|out| message.put(out)) as u32).to_be_bytes();
                out.push(FIRST_BYTE);
                out.extend_from_slice(&size[1..]);
                message.put(out);
            }
        }
        self.sizes()
    }

    fn sizes(&self) -> Sizes {
        let payload = match &self.0 {
            Content::Swim(bytes) => bytes.len(),
            Content::Broadcast(message) => LENGTH_BYTES + length(|out| message.put(out)),
        };
        Sizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if let [FIRST_BYTE, a, b, c, rest @ ..] = bytes {
            if u32::from_be_bytes([0, *a, *b, *c]) as usize != rest.len() {
                return Err(DecodeError::TooLong);
            }
            return message::BroadcastMessage::read(rest).map(|message| Self(Content::Broadcast(message)));
        }
        if bytes.len() > PACKET_BYTES {
            return Err(DecodeError::TooLong);
        }
        Format.decode_header(bytes)?;
        Ok(Self::new(bytes))
    }
}
