//! The wire type that carries both foca's packets and Corrosion's broadcasts.

use std::fmt;

use bytes::Bytes;
use foca::{Codec, Header, Message};
use rumormill_protocol::{DecodeError, MessageCategory, MessageSizes, Wire, length};

use super::{
    PACKET_BYTES,
    message::{self, FIRST_BYTE},
    peer::{Format, Peer},
};

/// Size of Corrosion's length prefix.
const LENGTH_BYTES: usize = 4;

/// A foca packet or a Corrosion broadcast message.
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

    /// Classifies the packet for accounting. Gossip with no membership updates is attributed to writes.
    pub(super) fn category(&self) -> MessageCategory {
        let mut rest = match &self.0 {
            Content::Swim(bytes) => &bytes[..],
            Content::Broadcast(message) => return message.category(),
        };

        match Format.decode_header(&mut rest).map(|header| header.message) {
            Ok(Message::Ping(_)) => MessageCategory::Probe,
            Ok(Message::Ack(_)) => MessageCategory::Ack,
            Ok(
                Message::PingReq { .. }
                | Message::IndirectPing { .. }
                | Message::IndirectAck { .. }
                | Message::ForwardedAck { .. },
            ) => MessageCategory::Indirect,
            Ok(Message::Announce) => MessageCategory::Hello,
            Ok(Message::Feed) => MessageCategory::Members,
            Ok(Message::Gossip) if rest.starts_with(&[0, 0]) => MessageCategory::Delta,
            Ok(Message::Gossip) => MessageCategory::Updates,
            Ok(Message::Broadcast) => MessageCategory::Delta,
            Ok(Message::TurnUndead) => MessageCategory::Reconnect,
            Err(_) => MessageCategory::Other,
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
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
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

    fn sizes(&self) -> MessageSizes {
        let payload = match &self.0 {
            Content::Swim(bytes) => bytes.len(),
            Content::Broadcast(message) => LENGTH_BYTES + length(|out| message.put(out)),
        };
        MessageSizes { payload, compressed: payload }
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
