//! The wire type of foca's packets.

use std::fmt;

use bytes::Bytes;
use foca::{Codec, Header, Message};
use rumormill_protocol::{DecodeError, MessageCategory, MessageSizes, Wire};

use super::{
    PACKET_BYTES,
    peer::{Format, Peer},
};

/// A packet, as foca encoded it.
#[derive(Clone, PartialEq, Eq)]
pub struct FocaPacket(pub(super) Bytes);

impl FocaPacket {
    pub(super) fn new(data: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(data))
    }

    /// Classifies the packet for accounting. Gossip with no membership updates is attributed to writes.
    pub(super) fn category(&self) -> MessageCategory {
        let mut rest = &self.0[..];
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
        let header: Option<Header<Peer>> = Format.decode_header(&self.0[..]).ok();
        f.debug_tuple("Packet").field(&header).field(&self.0.len()).finish()
    }
}

impl Wire for FocaPacket {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&self.0);
        self.sizes()
    }

    fn sizes(&self) -> MessageSizes {
        let payload = self.0.len();
        MessageSizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > PACKET_BYTES {
            return Err(DecodeError::TooLong);
        }
        Format.decode_header(bytes)?;
        Ok(Self::new(bytes))
    }
}
