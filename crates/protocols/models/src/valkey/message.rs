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
/// Length of a `PUBLISH` message with a light header, besides the channel and the text.
const PUBLISH_BYTES: usize = 16 + 8;

/// A message on the cluster bus.
///
/// The encoding has the length of a real message, but not its layout. Names, addresses and bitmaps are left out, and zeros fill the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The state of the sender.
    pub(super) sender: Sender,
    pub(super) body: Body,
}

/// The part of the header that matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sender {
    /// Number of earlier starts. Real nodes do not send it, so it only serves the measurement.
    pub(super) life: u32,
    /// The highest epoch that the sender has seen.
    pub(super) epoch: u32,
    /// The epoch of its shard, and the node that it considers the primary.
    pub(super) config_epoch: u32,
    pub(super) primary: NodeId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Body {
    Ping(Box<[Entry]>),
    /// The answer to a ping.
    Pong(Box<[Entry]>),
    /// A `PONG` that nobody asked for. It tells all members about a change.
    Notice(Box<[Entry]>),
    /// The first message of a node that the receiver does not know yet.
    Meet(Box<[Entry]>),
    /// Most primaries think that this node fails.
    Fail(NodeId),
    /// A replica asks for a vote, and a primary gives it.
    AskVote,
    Vote,
    /// The present primary of the receiver's shard, and its epoch.
    Update(NodeId, u32),
    /// A text that clients sent with `PUBLISH`. Has the length of the channel and the text.
    Publish(Dot, u32),
}

/// An entry of the gossip section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) node: NodeId,
    /// When the node last answered, in seconds. The lowest bit says whether the sender thinks that the node fails.
    answered: u32,
}

impl Entry {
    pub(super) const fn new(node: NodeId, answered_s: u32, fails: bool) -> Self {
        Self { node, answered: answered_s << 1 | fails as u32 }
    }

    pub(super) const fn fails(self) -> bool {
        self.answered & 1 == 1
    }

    pub(super) const fn answered_s(self) -> u32 {
        self.answered >> 1
    }
}

impl Message {
    pub(super) const fn cause(&self) -> Cause {
        match &self.body {
            Body::Ping(_) => Cause::Probe,
            Body::Pong(_) => Cause::Ack,
            Body::Notice(_) | Body::Fail(_) | Body::Update(..) => Cause::News,
            Body::Meet(_) => Cause::Meet,
            Body::AskVote | Body::Vote => Cause::Election,
            Body::Publish(..) => Cause::Delta,
        }
    }

    fn kind(&self) -> u8 {
        match &self.body {
            Body::Ping(_) => 0,
            Body::Pong(_) => 1,
            Body::Meet(_) => 2,
            Body::Fail(_) => 3,
            Body::Publish(..) => 4,
            Body::AskVote => 5,
            Body::Vote => 6,
            Body::Update(..) => 7,
            Body::Notice(_) => 8,
        }
    }
}

impl Wire for Message {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        let (before, sizes) = (out.len(), self.sizes());
        out.push(self.kind());
        let Sender { life, epoch, config_epoch, primary } = self.sender;
        [life, epoch, config_epoch, primary.0].into_iter().for_each(|number| put_varint(out, number.into()));
        match &self.body {
            Body::Ping(gossip) | Body::Pong(gossip) | Body::Notice(gossip) | Body::Meet(gossip) => {
                put_varint(out, gossip.len() as u64);
                for Entry { node, answered } in gossip {
                    put_varint(out, node.0.into());
                    put_varint(out, (*answered).into());
                }
            }
            Body::Fail(node) => put_varint(out, node.0.into()),
            Body::AskVote | Body::Vote => {}
            Body::Update(primary, epoch) => {
                [primary.0, *epoch].into_iter().for_each(|number| put_varint(out, number.into()));
            }
            Body::Publish(dot, bytes) => {
                [dot.writer.0.into(), dot.counter, (*bytes).into()]
                    .into_iter()
                    .for_each(|number| put_varint(out, number));
            }
        }
        out.resize(before + sizes.payload, 0);
        sizes
    }

    fn sizes(&self) -> Sizes {
        let payload = match &self.body {
            Body::Ping(gossip) | Body::Pong(gossip) | Body::Notice(gossip) | Body::Meet(gossip) => {
                HEADER_BYTES + gossip.len() * ENTRY_BYTES + SHARD_ID_BYTES
            }
            Body::Fail(_) => HEADER_BYTES + NAME_BYTES,
            Body::AskVote | Body::Vote => HEADER_BYTES,
            Body::Update(..) => HEADER_BYTES + UPDATE_BYTES,
            Body::Publish(_, bytes) => PUBLISH_BYTES + *bytes as usize,
        };
        Sizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let kind = reader.u8()?;
        let sender = Sender {
            life: reader.varint_u32()?,
            epoch: reader.varint_u32()?,
            config_epoch: reader.varint_u32()?,
            primary: NodeId(reader.varint_u32()?),
        };
        let body = match kind {
            0 => Body::Ping(gossip(&mut reader)?),
            1 => Body::Pong(gossip(&mut reader)?),
            2 => Body::Meet(gossip(&mut reader)?),
            3 => Body::Fail(NodeId(reader.varint_u32()?)),
            4 => {
                let dot = Dot { writer: NodeId(reader.varint_u32()?), counter: reader.varint()? };
                Body::Publish(dot, reader.varint_u32()?)
            }
            5 => Body::AskVote,
            6 => Body::Vote,
            7 => Body::Update(NodeId(reader.varint_u32()?), reader.varint_u32()?),
            8 => Body::Notice(gossip(&mut reader)?),
            other => return Err(DecodeError::Tag(other)),
        };
        Ok(Self { sender, body })
    }
}

fn gossip(reader: &mut Reader<'_>) -> Result<Box<[Entry]>, DecodeError> {
    let count = reader.count(2)?;
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        entries.push(Entry { node: NodeId(reader.varint_u32()?), answered: reader.varint_u32()? });
    }
    Ok(entries.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first message of Valkey 9.0.3 to a new node of six has 2,568 bytes. It lacks the extension, because the node does not know yet that
    /// the other one understands it.
    #[test]
    fn the_length_is_that_of_a_real_message() {
        let sender = Sender { life: 0, epoch: 3, config_epoch: 1, primary: NodeId(0) };
        let gossip = [1, 2, 3].map(|node| Entry::new(NodeId(node), 7, false)).into();
        let message = Message { sender, body: Body::Meet(gossip) };
        assert_eq!(message.sizes().payload, 2_568 + SHARD_ID_BYTES);
    }
}
