//! memberlist's messages and their encoding, from MessagePack up to whole packets.

mod identity;
mod kind;
mod lzw;
mod message;
mod msgpack;
pub(crate) mod names;
mod packet;
mod state;
mod table_size;
mod writes;

pub use self::packet::MemberlistPacket;
pub(super) use self::{
    identity::Encoding,
    message::{Accusation, Coordinate, MemberlistMessage},
    packet::{ENCRYPTION_BYTES, PacketFormat, PacketTransport},
    state::{EVENT_BUFFER, PushPull, SerfState, UserState},
    writes::{LatestValues, UserEvent, UserMessage},
};
