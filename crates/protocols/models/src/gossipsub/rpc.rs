//! The messages between gossipsub nodes, as protobuf.
//! Their sizes are those of rust-libp2p with short names of topics and anonymous messages.
//!
//! ```text
//! RPC        { 1: subscription { 1: flag, 2: topic }, 2: message { 2: data, 4: topic }, 3: control }
//! control    { 1: IHAVE { 1: topic, 2: ids }, 2: IWANT { 1: ids }, 3: GRAFT { 1: topic }, 4: PRUNE { 1: topic, 3: backoff },
//!              5: IDONTWANT { 1: ids } }
//! ```

use rumormill_protocol::{
    Cause, DecodeError, Dot, NodeId, Reader, Sink, Sizes, Topics, Wire, length, mix, put_varint, varint_len,
};

use super::config::MESSAGE_BYTES_MAX;

/// Length of the name of a topic. Its last byte is the topic's number.
const TOPIC_BYTES: usize = 6;

/// Length of a message id, as in Ethereum.
const ID_BYTES: usize = 20;

/// The data of a message begins with its id, so it is at least this long. A real message has its content there.
pub(super) const DATA_BYTES_MIN: usize = ID_BYTES;

// The field numbers of an RPC, each followed by those of its content.
const SUBSCRIPTION: u8 = 1;
const SUBSCRIPTION_FLAG: u8 = 1;
const SUBSCRIPTION_TOPIC: u8 = 2;
const MESSAGE: u8 = 2;
const MESSAGE_DATA: u8 = 2;
const MESSAGE_TOPIC: u8 = 4;
const CONTROL: u8 = 3;

// The field numbers of a control message, each followed by those of its content.
const IHAVE: u8 = 1;
const IHAVE_TOPIC: u8 = 1;
const IHAVE_IDS: u8 = 2;
const IWANT: u8 = 2;
const IWANT_IDS: u8 = 1;
const GRAFT: u8 = 3;
const GRAFT_TOPIC: u8 = 1;
const PRUNE: u8 = 4;
const PRUNE_TOPIC: u8 = 1;
const PRUNE_BACKOFF: u8 = 3;
const IDONTWANT: u8 = 5;
const IDONTWANT_IDS: u8 = 1;

/// A tag has the wire type in its lowest bits, and the field number above them.
const WIRE_TYPE_BITS: u32 = 3;
const WIRE_TYPE_MASK: u8 = (1 << WIRE_TYPE_BITS) - 1;

/// The wire type of a field that begins with its length.
const WITH_LENGTH: u8 = 2;

/// Maximum number of ids in one RPC (rust-libp2p's `max_ihave_length`).
pub(super) const IDS_MAX: usize = 5_000;

/// A message with one purpose. rust-libp2p never joins several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rpc {
    /// The sender subscribes to a topic, or unsubscribes.
    Subscribe(u8, bool),
    /// A message of a topic.
    Publish(Post),
    /// The sender has these messages of a topic.
    IHave(u8, Vec<Dot>),
    /// The sender wants these messages.
    IWant(Vec<Dot>),
    /// The sender does not want these messages, because it has them.
    IDontWant(Vec<Dot>),
    /// The sender has added the receiver to its mesh of a topic.
    Graft(u8),
    /// The sender has removed the receiver from its mesh of a topic, and does not add it again for this number of seconds.
    Prune(u8, u64),
}

/// A message of a topic. Its data is not stored, only the length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Post {
    /// The write.
    pub id: Dot,
    /// Number of the topic.
    pub topic: u8,
    /// Length of the data in bytes.
    pub bytes: u32,
}

impl Post {
    /// Length of the message with its topic. rust-libp2p compares it with `idontwant_threshold`.
    pub(super) const fn length(&self) -> usize {
        field(self.bytes as usize) + field(TOPIC_BYTES)
    }
}

impl Rpc {
    pub(super) const fn cause(&self) -> Cause {
        match self {
            Self::Subscribe(..) => Cause::Meet,
            Self::Publish(_) => Cause::Delta,
            Self::IHave(..) | Self::IDontWant(_) => Cause::Announce,
            Self::IWant(_) => Cause::Pull,
            Self::Graft(_) | Self::Prune(..) => Cause::Members,
        }
    }

    fn write(&self, out: &mut impl Sink) {
        match self {
            Self::Subscribe(topic, is_subscribed) => {
                put_tag(out, SUBSCRIPTION, 2 + field(TOPIC_BYTES));
                put_number(out, SUBSCRIPTION_FLAG, u64::from(*is_subscribed));
                put_topic(out, SUBSCRIPTION_TOPIC, *topic);
            }
            Self::Publish(post) => {
                let data = post.bytes as usize;
                put_tag(out, MESSAGE, post.length());
                put_tag(out, MESSAGE_DATA, data);
                put_id(out, post.id);
                put_content(out, data - DATA_BYTES_MIN);
                put_topic(out, MESSAGE_TOPIC, post.topic);
            }
            Self::IHave(topic, ids) => {
                put_control(out, IHAVE, field(TOPIC_BYTES) + ids.len() * field(ID_BYTES));
                put_topic(out, IHAVE_TOPIC, *topic);
                put_ids(out, IHAVE_IDS, ids);
            }
            Self::IWant(ids) => {
                put_control(out, IWANT, ids.len() * field(ID_BYTES));
                put_ids(out, IWANT_IDS, ids);
            }
            Self::Graft(topic) => {
                put_control(out, GRAFT, field(TOPIC_BYTES));
                put_topic(out, GRAFT_TOPIC, *topic);
            }
            Self::Prune(topic, seconds) => {
                put_control(out, PRUNE, field(TOPIC_BYTES) + 1 + varint_len(*seconds));
                put_topic(out, PRUNE_TOPIC, *topic);
                put_number(out, PRUNE_BACKOFF, *seconds);
            }
            Self::IDontWant(ids) => {
                put_control(out, IDONTWANT, ids.len() * field(ID_BYTES));
                put_ids(out, IDONTWANT_IDS, ids);
            }
        }
    }
}

/// Length of a field with this many bytes: its tag, its length and its content.
const fn field(bytes: usize) -> usize {
    1 + varint_len(bytes as u64) + bytes
}

/// Begins a field with this many bytes.
fn put_tag(out: &mut impl Sink, number: u8, bytes: usize) {
    out.put(&[(number << WIRE_TYPE_BITS) | WITH_LENGTH]);
    put_varint(out, bytes as u64);
}

fn put_topic(out: &mut impl Sink, number: u8, topic: u8) {
    put_tag(out, number, TOPIC_BYTES);
    out.put(b"topic");
    out.put(&[topic]);
}

fn put_number(out: &mut impl Sink, field: u8, number: u64) {
    out.put(&[field << WIRE_TYPE_BITS]);
    put_varint(out, number);
}

/// Begins a control message of this kind, with this many bytes.
fn put_control(out: &mut impl Sink, kind: u8, bytes: usize) {
    put_tag(out, CONTROL, field(bytes));
    put_tag(out, kind, bytes);
}

fn put_ids(out: &mut impl Sink, field: u8, ids: &[Dot]) {
    for id in ids {
        put_tag(out, field, ID_BYTES);
        put_id(out, *id);
    }
}

/// A real id is a hash of the message.
fn put_id(out: &mut impl Sink, id: Dot) {
    out.put(&id.writer.0.to_le_bytes());
    out.put(&id.counter.to_le_bytes());
    out.put(&mix(id.counter ^ (u64::from(id.writer.0) << 32)).to_le_bytes());
}

/// The rest of the data, whose content does not matter.
fn put_content(out: &mut impl Sink, bytes: usize) {
    const ZEROS: [u8; 4_096] = [0; 4_096];
    let mut left = bytes;
    while left > 0 {
        let part = left.min(ZEROS.len());
        out.put(&ZEROS[..part]);
        left -= part;
    }
}

impl Wire for Rpc {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        self.write(out);
        self.sizes()
    }

    fn sizes(&self) -> Sizes {
        let bytes = length(|out| self.write(out));
        Sizes { payload: bytes, compressed: bytes }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (part, mut reader) = open(&mut Reader::new(bytes))?;
        let rpc = match part {
            SUBSCRIPTION => {
                let is_subscribed = read_number(&mut reader, SUBSCRIPTION_FLAG)? == 1;
                Self::Subscribe(read_topic(&mut reader, SUBSCRIPTION_TOPIC)?, is_subscribed)
            }
            MESSAGE => {
                let mut data = expect(&mut reader, MESSAGE_DATA)?;
                let bytes = data.remaining();
                if bytes > MESSAGE_BYTES_MAX {
                    return Err(DecodeError::TooLong);
                }
                let topic = read_topic(&mut reader, MESSAGE_TOPIC)?;
                let id = read_id(&mut data)?;
                Self::Publish(Post { id, topic, bytes: bytes as u32 })
            }
            CONTROL => {
                let (kind, mut control) = open(&mut reader)?;
                let rpc = match kind {
                    IHAVE => Self::IHave(
                        read_topic(&mut control, IHAVE_TOPIC)?,
                        read_ids(&mut control, IHAVE_IDS)?,
                    ),
                    IWANT => Self::IWant(read_ids(&mut control, IWANT_IDS)?),
                    GRAFT => Self::Graft(read_topic(&mut control, GRAFT_TOPIC)?),
                    PRUNE => Self::Prune(
                        read_topic(&mut control, PRUNE_TOPIC)?,
                        read_number(&mut control, PRUNE_BACKOFF)?,
                    ),
                    IDONTWANT => Self::IDontWant(read_ids(&mut control, IDONTWANT_IDS)?),
                    other => return Err(DecodeError::Tag(other)),
                };
                control.finish()?;
                rpc
            }
            other => return Err(DecodeError::Tag(other)),
        };
        reader.finish()?;
        Ok(rpc)
    }
}

/// Reads a field with a length. Returns its number and its content.
fn open<'a>(reader: &mut Reader<'a>) -> Result<(u8, Reader<'a>), DecodeError> {
    let tag = reader.u8()?;
    if tag & WIRE_TYPE_MASK != WITH_LENGTH {
        return Err(DecodeError::Tag(tag));
    }
    let content = reader.bytes(usize::MAX)?;
    Ok((tag >> WIRE_TYPE_BITS, Reader::new(content)))
}

/// Reads a field that must have this number.
fn expect<'a>(reader: &mut Reader<'a>, number: u8) -> Result<Reader<'a>, DecodeError> {
    match open(reader)? {
        (found, content) if found == number => Ok(content),
        (found, _) => Err(DecodeError::Tag(found)),
    }
}

fn read_number(reader: &mut Reader<'_>, field: u8) -> Result<u64, DecodeError> {
    match reader.u8()? {
        tag if tag == field << WIRE_TYPE_BITS => reader.varint(),
        tag => Err(DecodeError::Tag(tag)),
    }
}

fn read_topic(reader: &mut Reader<'_>, number: u8) -> Result<u8, DecodeError> {
    let mut name = expect(reader, number)?;
    let topic = name.array::<TOPIC_BYTES>()?[TOPIC_BYTES - 1];
    name.finish()?;
    if usize::from(topic) < Topics::MAX { Ok(topic) } else { Err(DecodeError::Range) }
}

fn read_ids(reader: &mut Reader<'_>, number: u8) -> Result<Vec<Dot>, DecodeError> {
    let mut ids = Vec::new();
    while reader.remaining() > 0 {
        if ids.len() == IDS_MAX {
            return Err(DecodeError::TooLong);
        }
        let mut id = expect(reader, number)?;
        ids.push(read_id(&mut id)?);
        id.finish()?;
    }
    Ok(ids)
}

fn read_id(reader: &mut Reader<'_>) -> Result<Dot, DecodeError> {
    let writer = NodeId(u32::from_le_bytes(reader.array()?));
    let counter = u64::from_le_bytes(reader.array()?);
    reader.array::<8>()?;
    Ok(Dot { writer, counter })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(count: u32) -> Vec<Dot> {
        (0..count)
            .map(|writer| Dot { writer: NodeId(writer), counter: u64::from(writer) << 33 | 1 })
            .collect()
    }

    /// The sizes were measured with rust-libp2p and a topic of 6 bytes.
    #[test]
    fn messages_are_as_long_as_those_of_rust_libp2p() {
        let post = Post { id: ids(1)[0], topic: 7, bytes: 1_000 };
        for (rpc, bytes) in [
            (Rpc::Subscribe(127, true), 12),
            (Rpc::Publish(post), 1_014),
            (Rpc::IHave(1, ids(1)), 34),
            (Rpc::IWant(ids(1)), 26),
            (Rpc::IDontWant(ids(1)), 26),
            (Rpc::Graft(2), 12),
            (Rpc::Prune(3, 60), 14),
        ] {
            let mut encoded = Vec::new();
            assert_eq!(rpc.encode(&mut encoded).payload, bytes, "{rpc:?}");
            assert_eq!(encoded.len(), bytes, "{rpc:?}");
            assert_eq!(Rpc::decode(&encoded), Ok(rpc));
        }
    }

    #[test]
    fn long_lists_and_messages_read_back() {
        let post = Post { id: ids(1)[0], topic: 0, bytes: MESSAGE_BYTES_MAX as u32 };
        for rpc in [Rpc::Publish(post), Rpc::IHave(0, ids(500)), Rpc::IWant(ids(IDS_MAX as u32))] {
            let mut encoded = Vec::new();
            rpc.encode(&mut encoded);
            assert_eq!(Rpc::decode(&encoded), Ok(rpc));
        }
        assert_eq!(
            Rpc::decode(&[10, 10, 8, 1, 18, 6, b't', b'o', b'p', b'i', b'c', 128]),
            Err(DecodeError::Range)
        );
        let mut encoded = Vec::new();
        Rpc::IWant(ids(IDS_MAX as u32 + 1)).encode(&mut encoded);
        assert_eq!(Rpc::decode(&encoded), Err(DecodeError::TooLong));
    }
}
