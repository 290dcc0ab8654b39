//! memberlist and Serf messages, and their MessagePack encoding.

use std::sync::Arc;

use rumormill_protocol::{DecodeError, MessageCategory, NodeId, Reader, Sink, length};

use super::{
    Encoding, PushPull, UserEvent,
    identity::{put_ip, put_port, put_tags, put_versions, read_ip, read_port, read_tags, read_versions},
    kind,
    msgpack::{
        expect_map, is_present, put_array, put_bool, put_double, put_field, put_map, put_nil, put_number,
        put_str_length, read_array, read_bool, read_double, read_field, read_number, read_str, read_u32,
    },
    names::{put_name, read_name},
    writes::FIRST_BYTE,
};
use crate::memberlist::{address::Address, wire::UserMessage};

/// A memberlist message. On the wire, Serf and application messages are wrapped in user messages.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MemberlistMessage {
    Ping {
        sequence: u32,
        to: NodeId,
        from: Address,
    },
    /// Asks another member to ping `target`, and to send a nack if `target` doesn't ack.
    IndirectPing {
        sequence: u32,
        target: Address,
        from: Address,
    },
    Ack {
        sequence: u32,
        coordinate: Option<Coordinate>,
    },
    Nack {
        sequence: u32,
    },
    Suspect(Accusation),
    Alive {
        incarnation: u32,
        node: Address,
        generation: u32,
    },
    Dead(Accusation),
    /// Serf: a join intent, which also refutes a leave intent.
    Join {
        time: u64,
        node: NodeId,
    },
    /// Serf: a leave intent.
    Leave {
        time: u64,
        node: NodeId,
    },
    /// Serf: a user event.
    Event(Arc<UserEvent>),
    /// A write without Serf.
    User(Arc<UserMessage>),
    /// A full state exchange over TCP.
    PushPull(Arc<PushPull>),
}

/// The body of a `Suspect` or `Dead` message, in which `from` accuses `node`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Accusation {
    pub(crate) incarnation: u32,
    pub(crate) node: NodeId,
    pub(crate) from: NodeId,
}

/// The network coordinate that Serf adds to acks: adjustment, error, height and 8 dimensions. In this
/// simulation it only affects the size of acks.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Coordinate(Arc<[f64; 11]>);

impl Coordinate {
    const VERSION: u8 = 1;

    /// Creates a random coordinate within 10 ms of the origin.
    pub(crate) fn new(mut random: impl FnMut() -> f64) -> Self {
        Self(Arc::new(std::array::from_fn(|_| random() / 100.0)))
    }

    fn put(&self, out: &mut impl Sink) {
        let (scalars, vector) = self.0.split_at(3);
        out.put(&[Self::VERSION]);
        put_map(out, 4);
        for (name, value) in ["Adjustment", "Error", "Height"].into_iter().zip(scalars) {
            put_double(put_field(out, name), *value);
        }
        put_array(put_field(out, "Vec"), vector.len());
        for value in vector {
            put_double(out, *value);
        }
    }

    fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let version = reader.u8()?;
        if version != Self::VERSION {
            return Err(DecodeError::Version(version));
        }

        let mut values = [0.0; 11];
        expect_map(&mut reader, 4)?;
        for (name, value) in ["Adjustment", "Error", "Height"].into_iter().zip(&mut values) {
            *value = read_double(read_field(&mut reader, name)?)?;
        }
        if read_array(read_field(&mut reader, "Vec")?)? != values.len() - 3 {
            return Err(DecodeError::Range);
        }
        for value in &mut values[3..] {
            *value = read_double(&mut reader)?;
        }

        reader.finish()?;
        Ok(Self(Arc::new(values)))
    }
}

/// Serf's message types.
mod serf {
    pub(super) const LEAVE: u8 = 0;
    pub(super) const JOIN: u8 = 1;
    pub(super) const EVENT: u8 = 3;
}

impl MemberlistMessage {
    /// The encoded length, including the type.
    pub(crate) fn length(&self, encoding: Encoding) -> usize {
        length(|out| self.put(out, encoding))
    }

    /// The category of a packet that contains only this message.
    pub(crate) fn category(&self) -> MessageCategory {
        match self {
            Self::Ping { .. } => MessageCategory::Probe,
            Self::Ack { .. } => MessageCategory::Ack,
            Self::IndirectPing { .. } | Self::Nack { .. } => MessageCategory::Indirect,
            Self::Suspect(_) | Self::Alive { .. } | Self::Dead(_) | Self::Join { .. } => {
                MessageCategory::Updates
            }
            Self::Leave { .. } => MessageCategory::Leave,
            Self::Event(_) | Self::User(_) => MessageCategory::Delta,
            Self::PushPull(_) => MessageCategory::Members,
        }
    }

    /// Whether the message can be long enough to benefit from LZW.
    pub(super) const fn is_compressible(&self) -> bool {
        matches!(self, Self::Event(_) | Self::User(_) | Self::PushPull(_))
    }

    pub(super) fn put(&self, out: &mut impl Sink, encoding: Encoding) {
        match self {
            Self::Ping { sequence, to, from } => {
                out.put(&[kind::PING]);
                put_map(out, 5);
                put_name(put_field(out, "Node"), *to, encoding.names);
                put_sequence(out, *sequence);
                put_source(out, *from, encoding);
            }
            Self::IndirectPing { sequence, target, from } => {
                out.put(&[kind::INDIRECT_PING]);
                put_map(out, 8);
                put_bool(put_field(out, "Nack"), true);
                put_name(put_field(out, "Node"), target.id(), encoding.names);
                put_port(put_field(out, "Port"), *target);
                put_sequence(out, *sequence);
                put_source(out, *from, encoding);
                put_ip(put_field(out, "Target"), *target, encoding);
            }
            Self::Ack { sequence, coordinate } => {
                out.put(&[kind::ACK]);
                put_map(out, 2);
                put_field(out, "Payload");
                match coordinate {
                    Some(coordinate) => {
                        put_str_length(out, length(|out| coordinate.put(out)));
                        coordinate.put(out);
                    }
                    None => put_nil(out),
                }
                put_sequence(out, *sequence);
            }
            Self::Nack { sequence } => {
                out.put(&[kind::NACK]);
                put_map(out, 1);
                put_sequence(out, *sequence);
            }
            Self::Suspect(accusation) => accusation.put(out, kind::SUSPECT, encoding),
            Self::Dead(accusation) => accusation.put(out, kind::DEAD, encoding),
            Self::Alive { incarnation, node, generation } => {
                out.put(&[kind::ALIVE]);
                put_map(out, 6);
                put_ip(put_field(out, "Addr"), *node, encoding);
                put_number(put_field(out, "Incarnation"), (*incarnation).into());
                put_tags(put_field(out, "Meta"), node.id(), *generation, encoding);
                put_name(put_field(out, "Node"), node.id(), encoding.names);
                put_port(put_field(out, "Port"), *node);
                put_versions(put_field(out, "Vsn"), encoding);
            }
            Self::Join { time, node } => {
                out.put(&[kind::USER, serf::JOIN]);
                put_map(out, 2);
                put_intent(out, *time, *node, encoding);
            }
            Self::Leave { time, node } => {
                out.put(&[kind::USER, serf::LEAVE]);
                put_map(out, 3);
                put_intent(out, *time, *node, encoding);
                put_bool(put_field(out, "Prune"), false);
            }
            Self::Event(event) => {
                out.put(&[kind::USER, serf::EVENT]);
                put_map(out, 4);
                put_bool(put_field(out, "CC"), false);
                put_number(put_field(out, "LTime"), event.time);
                event.put_content(out);
            }
            Self::User(message) => {
                out.put(&[kind::USER]);
                message.put(out);
            }
            Self::PushPull(state) => state.put(out, encoding),
        }
    }

    /// Reads one message, inferring `encoding` from its addresses and tags.
    pub(super) fn read(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            kind::PING => {
                expect_map(reader, 5)?;
                let to = read_name(read_field(reader, "Node")?, encoding.names)?;
                let sequence = read_sequence(reader)?;
                Self::Ping { sequence, to, from: read_source(reader, encoding)? }
            }
            kind::INDIRECT_PING => {
                expect_map(reader, 8)?;
                read_bool(read_field(reader, "Nack")?)?;
                let target = read_name(read_field(reader, "Node")?, encoding.names)?;
                let target = read_port(read_field(reader, "Port")?, target)?;
                let sequence = read_sequence(reader)?;
                let from = read_source(reader, encoding)?;
                read_ip(read_field(reader, "Target")?, encoding)?;
                Self::IndirectPing { sequence, target, from }
            }
            kind::ACK => {
                expect_map(reader, 2)?;
                read_field(reader, "Payload")?;
                let coordinate =
                    if is_present(reader)? { Some(Coordinate::read(read_str(reader)?)?) } else { None };
                Self::Ack { sequence: read_sequence(reader)?, coordinate }
            }
            kind::NACK => {
                expect_map(reader, 1)?;
                Self::Nack { sequence: read_sequence(reader)? }
            }
            kind::SUSPECT => Self::Suspect(Accusation::read(reader, encoding)?),
            kind::DEAD => Self::Dead(Accusation::read(reader, encoding)?),
            kind::ALIVE => {
                expect_map(reader, 6)?;
                read_ip(read_field(reader, "Addr")?, encoding)?;
                let incarnation = read_u32(read_field(reader, "Incarnation")?)?;
                let tags = read_str(read_field(reader, "Meta")?)?;
                let node = read_name(read_field(reader, "Node")?, encoding.names)?;
                let generation = read_tags(tags, node, encoding)?;
                let node = read_port(read_field(reader, "Port")?, node)?;
                read_versions(read_field(reader, "Vsn")?, encoding)?;
                Self::Alive { incarnation, node, generation }
            }
            kind::USER => Self::read_user(reader, encoding)?,
            kind::PUSH_PULL => Self::PushPull(Arc::new(PushPull::read(reader, encoding)?)),
            other => return Err(DecodeError::Tag(other)),
        })
    }

    fn read_user(reader: &mut Reader<'_>, encoding: &Encoding) -> Result<Self, DecodeError> {
        let mut ahead = *reader;
        if ahead.u8()? == FIRST_BYTE {
            return Ok(Self::User(Arc::new(UserMessage::read(reader)?)));
        }

        Ok(match reader.u8()? {
            serf::JOIN => {
                expect_map(reader, 2)?;
                let (time, node) = read_intent(reader, encoding)?;
                Self::Join { time, node }
            }
            serf::LEAVE => {
                expect_map(reader, 3)?;
                let (time, node) = read_intent(reader, encoding)?;
                read_bool(read_field(reader, "Prune")?)?;
                Self::Leave { time, node }
            }
            serf::EVENT => {
                expect_map(reader, 4)?;
                read_bool(read_field(reader, "CC")?)?;
                let time = read_number(read_field(reader, "LTime")?)?;
                Self::Event(Arc::new(UserEvent::read_content(reader, time)?))
            }
            other => return Err(DecodeError::Tag(other)),
        })
    }
}

impl Accusation {
    fn put(&self, out: &mut impl Sink, kind: u8, encoding: Encoding) {
        out.put(&[kind]);
        put_map(out, 3);
        put_name(put_field(out, "From"), self.from, encoding.names);
        put_number(put_field(out, "Incarnation"), self.incarnation.into());
        put_name(put_field(out, "Node"), self.node, encoding.names);
    }

    fn read(reader: &mut Reader<'_>, encoding: &Encoding) -> Result<Self, DecodeError> {
        expect_map(reader, 3)?;
        let from = read_name(read_field(reader, "From")?, encoding.names)?;
        let incarnation = read_u32(read_field(reader, "Incarnation")?)?;
        Ok(Self { incarnation, node: read_name(read_field(reader, "Node")?, encoding.names)?, from })
    }
}

fn put_sequence(out: &mut impl Sink, sequence: u32) {
    put_number(put_field(out, "SeqNo"), sequence.into());
}

fn read_sequence(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    read_u32(read_field(reader, "SeqNo")?)
}

/// Writes the reply address.
fn put_source(out: &mut impl Sink, from: Address, encoding: Encoding) {
    put_ip(put_field(out, "SourceAddr"), from, encoding);
    put_name(put_field(out, "SourceNode"), from.id(), encoding.names);
    put_port(put_field(out, "SourcePort"), from);
}

fn read_source(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<Address, DecodeError> {
    read_ip(read_field(reader, "SourceAddr")?, encoding)?;
    let from = read_name(read_field(reader, "SourceNode")?, encoding.names)?;
    read_port(read_field(reader, "SourcePort")?, from)
}

fn put_intent(out: &mut impl Sink, time: u64, node: NodeId, encoding: Encoding) {
    put_number(put_field(out, "LTime"), time);
    put_name(put_field(out, "Node"), node, encoding.names);
}

fn read_intent(reader: &mut Reader<'_>, encoding: &Encoding) -> Result<(u64, NodeId), DecodeError> {
    let time = read_number(read_field(reader, "LTime")?)?;
    Ok((time, read_name(read_field(reader, "Node")?, encoding.names)?))
}
