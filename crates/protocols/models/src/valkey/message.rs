use rumormill_protocol::{Cause, DecodeError, Dot, NodeId, Reader, Sizes, Wire, put_varint};

/// Length of the header, `clusterMsg` without its data. Most of it is the bitmap of the sender's slots.
const HEADER_BYTES: usize = 2_256;
/// Length of an entry of the gossip section, `clusterMsgDataGossip`.
const ENTRY_BYTES: usize = 104;
/// Length of the extension with the sender's shard, which each heartbeat has.
const SHARD_ID_BYTES: usize = 48;
/// Length of a node's name, and of the data of an `UPDATE` message.
const NAME_BYTES: usize = 40;
const UPDATE_BYTES: usize = 8 + NAME_BYTES + 2_048;
/// Length of Valkey's light header, `clusterMsgLight` without its data.
const LIGHT_HEADER_BYTES: usize = 16;
/// Length of the data of a `PUBLISH` message, besides the channel and the text.
const PUBLISH_BYTES: usize = 8;

// The kinds of messages in the encoding of this model.
const PING: u8 = 0;
const PONG: u8 = 1;
const MEET: u8 = 2;
const FAIL: u8 = 3;
const PUBLISH: u8 = 4;
const ASK_VOTE: u8 = 5;
const VOTE: u8 = 6;
const UPDATE: u8 = 7;
const NOTICE: u8 = 8;
const LIGHT_PUBLISH: u8 = 9;

/// A message on the cluster bus.
///
/// The encoding has the length of a real message, but not its layout.
/// Names, addresses and bitmaps are left out, and zeros fill the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusMessage {
    /// The state of the sender.
    pub(super) sender: Sender,
    pub(super) body: BusBody,
}

/// The part of the header that matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sender {
    /// Number of earlier starts. Real nodes do not send it, so it only serves the measurement.
    pub(super) generation: u32,
    /// The highest epoch that the sender has seen.
    pub(super) epoch: u32,
    /// The epoch of its shard, and the node that it considers the primary.
    pub(super) config_epoch: u32,
    pub(super) primary: NodeId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BusBody {
    Ping(Box<[GossipEntry]>),
    /// The answer to a ping.
    Pong(Box<[GossipEntry]>),
    /// A `PONG` that nobody asked for. It tells all members about a change.
    Notice(Box<[GossipEntry]>),
    /// The first message of a node that the receiver does not know yet.
    Meet(Box<[GossipEntry]>),
    /// Most primaries think that this node fails.
    Fail(NodeId),
    /// A replica asks for a vote, and a primary gives it.
    AskVote,
    Vote,
    /// The present primary of the receiver's shard, and its epoch.
    Update(NodeId, u32),
    /// A text that clients sent with `PUBLISH`. Has the length of the channel and the text.
    Publish(Dot, u32),
    /// The same with Valkey's light header.
    LightPublish(Dot, u32),
}

/// An entry of the gossip section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GossipEntry {
    pub(super) node: NodeId,
    /// When the node last answered, in seconds. The lowest bit says whether the sender thinks that the node fails.
    answered: u32,
}

impl GossipEntry {
    pub(super) const fn new(node: NodeId, answered_s: u32, fails: bool) -> Self {
        Self { node, answered: (answered_s << 1) | fails as u32 }
    }

    pub(super) const fn fails(self) -> bool {
        self.answered & 1 == 1
    }

    pub(super) const fn answered_s(self) -> u32 {
        self.answered >> 1
    }
}

impl BusMessage {
    pub(super) const fn cause(&self) -> Cause {
        match &self.body {
            BusBody::Ping(_) => Cause::Probe,
            BusBody::Pong(_) => Cause::Ack,
            BusBody::Notice(_) | BusBody::Fail(_) | BusBody::Update(..) => Cause::News,
            BusBody::Meet(_) => Cause::Meet,
            BusBody::AskVote | BusBody::Vote => Cause::Election,
            BusBody::Publish(..) | BusBody::LightPublish(..) => Cause::Delta,
        }
    }

    fn kind(&self) -> u8 {
        match &self.body {
            BusBody::Ping(_) => PING,
            BusBody::Pong(_) => PONG,
            BusBody::Meet(_) => MEET,
            BusBody::Fail(_) => FAIL,
            BusBody::Publish(..) => PUBLISH,
            BusBody::AskVote => ASK_VOTE,
            BusBody::Vote => VOTE,
            BusBody::Update(..) => UPDATE,
            BusBody::Notice(_) => NOTICE,
            BusBody::LightPublish(..) => LIGHT_PUBLISH,
        }
    }
}

impl Wire for BusMessage {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        let before = out.len();
        let sizes = self.sizes();
        out.push(self.kind());
        let Sender { generation, epoch, config_epoch, primary } = self.sender;
        for number in [generation, epoch, config_epoch, primary.0] {
            put_varint(out, number.into());
        }
        match &self.body {
            BusBody::Ping(gossip)
            | BusBody::Pong(gossip)
            | BusBody::Notice(gossip)
            | BusBody::Meet(gossip) => {
                put_varint(out, gossip.len() as u64);
                for GossipEntry { node, answered } in gossip {
                    put_varint(out, node.0.into());
                    put_varint(out, (*answered).into());
                }
            }
            BusBody::Fail(node) => put_varint(out, node.0.into()),
            BusBody::AskVote | BusBody::Vote => {}
            BusBody::Update(primary, epoch) => {
                for number in [primary.0, *epoch] {
                    put_varint(out, number.into());
                }
            }
            BusBody::Publish(dot, bytes) | BusBody::LightPublish(dot, bytes) => {
                for number in [dot.writer.0.into(), dot.counter, (*bytes).into()] {
                    put_varint(out, number);
                }
            }
        }
        out.resize(before + sizes.payload, 0);
        sizes
    }

    fn sizes(&self) -> Sizes {
        let payload = match &self.body {
            BusBody::Ping(gossip)
            | BusBody::Pong(gossip)
            | BusBody::Notice(gossip)
            | BusBody::Meet(gossip) => HEADER_BYTES + gossip.len() * ENTRY_BYTES + SHARD_ID_BYTES,
            BusBody::Fail(_) => HEADER_BYTES + NAME_BYTES,
            BusBody::AskVote | BusBody::Vote => HEADER_BYTES,
            BusBody::Update(..) => HEADER_BYTES + UPDATE_BYTES,
            BusBody::Publish(_, bytes) => HEADER_BYTES + PUBLISH_BYTES + *bytes as usize,
            BusBody::LightPublish(_, bytes) => LIGHT_HEADER_BYTES + PUBLISH_BYTES + *bytes as usize,
        };
        Sizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let kind = reader.u8()?;
        let sender = Sender {
            generation: reader.varint_u32()?,
            epoch: reader.varint_u32()?,
            config_epoch: reader.varint_u32()?,
            primary: NodeId(reader.varint_u32()?),
        };
        let body = match kind {
            PING => BusBody::Ping(gossip(&mut reader)?),
            PONG => BusBody::Pong(gossip(&mut reader)?),
            MEET => BusBody::Meet(gossip(&mut reader)?),
            FAIL => BusBody::Fail(NodeId(reader.varint_u32()?)),
            PUBLISH => BusBody::Publish(dot(&mut reader)?, reader.varint_u32()?),
            ASK_VOTE => BusBody::AskVote,
            VOTE => BusBody::Vote,
            UPDATE => BusBody::Update(NodeId(reader.varint_u32()?), reader.varint_u32()?),
            NOTICE => BusBody::Notice(gossip(&mut reader)?),
            LIGHT_PUBLISH => BusBody::LightPublish(dot(&mut reader)?, reader.varint_u32()?),
            other => return Err(DecodeError::Tag(other)),
        };
        Ok(Self { sender, body })
    }
}

fn dot(reader: &mut Reader<'_>) -> Result<Dot, DecodeError> {
    Ok(Dot { writer: NodeId(reader.varint_u32()?), counter: reader.varint()? })
}

fn gossip(reader: &mut Reader<'_>) -> Result<Box<[GossipEntry]>, DecodeError> {
    let count = reader.count(2)?;
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        entries.push(GossipEntry { node: NodeId(reader.varint_u32()?), answered: reader.varint_u32()? });
    }
    Ok(entries.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first message of Valkey 9.0.3 to a new node of six has 2,568 bytes. It lacks the extension,
    /// because the node does not know yet that the other one understands it.
    #[test]
    fn the_length_is_that_of_a_real_message() {
        let sender = Sender { generation: 0, epoch: 3, config_epoch: 1, primary: NodeId(0) };
        let gossip = [1, 2, 3].map(|node| GossipEntry::new(NodeId(node), 7, false)).into();
        let message = BusMessage { sender, body: BusBody::Meet(gossip) };
        assert_eq!(message.sizes().payload, 2_568 + SHARD_ID_BYTES);
    }
}
