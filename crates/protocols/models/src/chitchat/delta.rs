use std::sync::Arc;

use rumormill_protocol::{DecodeError, Dot, Entry, MAX_KEY_BYTES, MAX_VALUE_BYTES, Reader, Sizes, Tag};

use super::{
    identity::ChitchatId,
    stream::{StreamWriter, read_stream},
    text::{put_text, read_text, to_text},
};
use crate::writes::written_before;

/// Writes that the receiver lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Delta {
    pub(super) nodes: Vec<NodeDelta>,
    /// The encoded delta.
    stream: Arc<[u8]>,
    pub(super) sizes: Sizes,
}

/// The writes of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeDelta {
    pub(super) id: ChitchatId,
    /// The receiver must have the writes up to this version.
    pub(super) after: u64,
    /// In ascending order.
    pub(super) writes: Vec<Entry>,
}

const NODE: u8 = 0;
const WRITE: u8 = 1;
/// The state of a write that is no deletion.
const SET: u8 = 0;

/// The version of the latest deletion that the sender has forgotten. There are no deletions.
const FORGOTTEN_VERSION: [u8; 8] = [0; 8];

/// A delta that is being written. It never exceeds its limit.
pub(super) struct DeltaWriter {
    ipv6: bool,
    stream: StreamWriter,
    nodes: Vec<NodeDelta>,
}

impl DeltaWriter {
    pub(super) fn new(limit: usize, ipv6: bool) -> Self {
        Self { ipv6, stream: StreamWriter::new(limit), nodes: Vec::new() }
    }

    /// Begins the writes of the next node. Returns whether there was room.
    pub(super) fn add_node(&mut self, id: ChitchatId, after: u64) -> bool {
        let mut item = vec![NODE];
        id.put(&mut item, self.ipv6);
        item.extend(FORGOTTEN_VERSION);
        item.extend(after.to_le_bytes());
        let has_room = self.stream.append(&item);
        if has_room {
            self.nodes.push(NodeDelta { id, after, writes: Vec::new() });
        }
        has_room
    }

    /// Adds a write of the latest node. Returns whether there was room.
    pub(super) fn add_write(&mut self, write: &Entry) -> bool {
        let Some(node) = self.nodes.last_mut() else { return false };
        let mut item = vec![WRITE];
        put_text(&mut item, write.key.as_bytes());
        put_text(&mut item, &to_text(&write.value));
        item.extend((write.dot.counter - written_before(node.id.generation)).to_le_bytes());
        item.push(SET);
        let has_room = self.stream.append(&item);
        if has_room {
            node.writes.push(write.clone());
        }
        has_room
    }

    pub(super) fn finish(self) -> Delta {
        let (stream, sizes) = self.stream.finish();
        Delta { nodes: self.nodes, stream: stream.into(), sizes }
    }
}

impl Delta {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        out.extend(&*self.stream);
    }

    /// Reads a delta, and stores in `ipv6` whether its nodes have IPv6 addresses.
    pub(super) fn read(reader: &mut Reader<'_>, ipv6: &mut bool) -> Result<Self, DecodeError> {
        let mut rest = *reader;
        let (items, sizes) = read_stream(reader)?;
        let stream = rest.take(sizes.compressed)?.into();
        let mut nodes = Vec::<NodeDelta>::new();
        let mut items = Reader::new(&items);
        while items.remaining() > 0 {
            match (items.u8()?, nodes.last_mut()) {
                (NODE, _) => nodes.push(read_node(&mut items, ipv6)?),
                (WRITE, Some(node)) => {
                    let write = read_write(&mut items, node.id)?;
                    if node.writes.last().is_some_and(|last| last.dot >= write.dot) {
                        return Err(DecodeError::Range);
                    }
                    node.writes.push(write);
                }
                (other, _) => return Err(DecodeError::Tag(other)),
            }
        }
        Ok(Self { nodes, stream, sizes })
    }
}

fn read_node(reader: &mut Reader<'_>, ipv6: &mut bool) -> Result<NodeDelta, DecodeError> {
    let id = ChitchatId::read(reader, ipv6)?;
    if reader.array()? != FORGOTTEN_VERSION {
        return Err(DecodeError::Range);
    }
    Ok(NodeDelta { id, after: u64::from_le_bytes(reader.array()?), writes: Vec::new() })
}

fn read_write(reader: &mut Reader<'_>, writer: ChitchatId) -> Result<Entry, DecodeError> {
    let key = read_text(reader)?;
    let value = read_text(reader)?;
    if key.len() > MAX_KEY_BYTES || value.len() > MAX_VALUE_BYTES {
        return Err(DecodeError::TooLong);
    }
    let key = std::str::from_utf8(key).map_err(|_| DecodeError::Text)?;
    // A generation has counters of 32 bits.
    let version = u32::try_from(u64::from_le_bytes(reader.array()?)).map_err(|_| DecodeError::Range)?;
    let counter = written_before(writer.generation) + u64::from(version);
    match reader.u8()? {
        SET if version > 0 => {}
        SET => return Err(DecodeError::Range),
        other => return Err(DecodeError::Tag(other)),
    }
    let dot = Dot { writer: writer.node, counter };
    Ok(Entry { dot, key: Arc::from(key), value: Arc::from(value), tag: Tag::default() })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Wire;

    use super::{
        super::packet::{ChitchatPacket, Content},
        *,
    };

    /// The messages of the library have deltas of one to three nodes, and of up to two blocks.
    #[test]
    fn deltas_are_as_long_as_those_of_the_library() {
        let mut compared = 0;
        for line in include_str!("../../tests/vectors/chitchat.txt").lines() {
            let digits = line.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).expect("text"));
            let wire: Vec<_> = digits.map(|pair| u8::from_str_radix(pair, 16).expect("a byte")).collect();
            let packet = ChitchatPacket::decode(&wire).expect("a message of the library");
            let (Content::SynAck(_, theirs) | Content::Ack(theirs)) = packet.content else { continue };
            let mut ours = DeltaWriter::new(ChitchatPacket::room_for_delta(0), false);
            for node in &theirs.nodes {
                assert!(ours.add_node(node.id, node.after));
                assert!(node.writes.iter().all(|write| ours.add_write(write)));
            }
            assert_eq!(ours.finish(), theirs);
            compared += 1;
        }
        assert_eq!(compared, 7);
    }
}
