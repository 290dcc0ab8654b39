//! The encodings of writes: Serf's user events, and Alertmanager's user messages.

use std::sync::Arc;

use itertools::{EitherOrBoth, Itertools};
use rumormill_protocol::{
    DecodeError, Dot, Entry, Key, MAX_KEY_BYTES, NodeId, Reader, Sink, Value, length, put_bytes, put_varint,
};

use super::{
    msgpack::{put_field, put_str, read_field, read_str},
    names::number,
};

/// A Serf user event. Events have no sender field, so we prefix the name with the dot: `17.3.key` is
/// node 17's third write.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UserEvent {
    pub(crate) time: u64,
    pub(crate) dot: Dot,
    name: Box<str>,
    payload: Value,
}

impl UserEvent {
    pub(crate) fn new(time: u64, dot: Dot, key: &str, payload: Value) -> Self {
        Self { time, dot, name: write_name(dot, key), payload }
    }

    /// Combined length of the name and payload.
    pub(crate) fn content_bytes(&self) -> usize {
        self.name.len() + self.payload.len()
    }

    /// Writes the fields that are common to event messages and the push/pull event buffer.
    pub(super) fn put_content(&self, out: &mut impl Sink) {
        put_str(put_field(out, "Name"), self.name.as_bytes());
        put_str(put_field(out, "Payload"), &self.payload);
    }

    pub(super) fn read_content(reader: &mut Reader<'_>, time: u64) -> Result<Self, DecodeError> {
        let (dot, name) = read_write_name(read_str(read_field(reader, "Name")?)?)?;
        let payload = read_str(read_field(reader, "Payload")?)?.into();
        Ok(Self { time, dot, name, payload })
    }
}

/// Formats a write's name as `writer.counter.key`.
fn write_name(dot: Dot, key: &str) -> Box<str> {
    format!("{}.{}.{key}", dot.writer.0, dot.counter).into()
}

/// Reads a name from [`write_name`].
fn read_write_name(text: &[u8]) -> Result<(Dot, Box<str>), DecodeError> {
    let name = std::str::from_utf8(text).map_err(|_| DecodeError::Text)?;
    let mut parts = name.splitn(3, '.');
    let mut next = || number(parts.next()?.as_bytes());
    let dot = next().and_then(|writer| u32::try_from(writer).ok()).zip(next());
    let (writer, counter) = dot.ok_or(DecodeError::UnknownIdentity)?;
    let key = parts.next().ok_or(DecodeError::UnknownIdentity)?;
    if key.len() > MAX_KEY_BYTES {
        return Err(DecodeError::TooLong);
    }
    Ok((Dot { writer: NodeId(writer), counter }, name.into()))
}

/// Protobuf tags for the length-delimited fields of Alertmanager's `Part`.
const KEY: u8 = (1 << 3) | 2;

const DATA: u8 = (2 << 3) | 2;

/// Protobuf tag for the repeated `Part` field of Alertmanager's `FullState`.
const PART: u8 = (1 << 3) | 2;

/// The first byte of every message, which distinguishes it from Serf's.
pub(super) const FIRST_BYTE: u8 = KEY;

/// A write in Alertmanager's format. Its key is prefixed with the dot, as in
/// [`UserEvent`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UserMessage {
    pub(crate) dot: Dot,
    key: Key,
    /// The key with its prefix.
    name: Box<str>,
    data: Value,
}

impl UserMessage {
    pub(crate) fn new(dot: Dot, key: Key, data: Value) -> Self {
        Self { dot, name: write_name(dot, &key), key, data }
    }

    pub(crate) fn put(&self, out: &mut impl Sink) {
        out.put(&[KEY]);
        put_bytes(out, self.name.as_bytes());
        out.put(&[DATA]);
        put_bytes(out, &self.data);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (dot, name) = read_write_name(read_protobuf_field(reader, KEY)?)?;
        let key = name.splitn(3, '.').last().unwrap_or_default().into();
        Ok(Self { dot, key, name, data: read_protobuf_field(reader, DATA)?.into() })
    }

    pub(crate) fn owned_key(&self) -> (NodeId, Key) {
        (self.dot.writer, self.key.clone())
    }

    fn put_part(&self, out: &mut impl Sink) {
        out.put(&[PART]);
        put_varint(out, length(|out| self.put(out)) as u64);
        self.put(out);
    }
}

fn read_protobuf_field<'a>(reader: &mut Reader<'a>, field: u8) -> Result<&'a [u8], DecodeError> {
    match reader.u8()? {
        tag if tag == field => reader.bytes(reader.remaining()),
        other => Err(DecodeError::Tag(other)),
    }
}

/// The application state in a push/pull: the latest value of each key. Both lists are sorted by writer and key.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LatestValues {
    /// Those from before the boot, which all nodes share.
    pub(crate) past: Arc<[Entry]>,
    /// Later ones, which replace those.
    pub(crate) messages: Vec<Arc<UserMessage>>,
    pub(crate) key_count: usize,
}

impl LatestValues {
    pub(super) const fn key_count(&self) -> usize {
        self.key_count
    }

    /// Writes up to `count` values.
    pub(crate) fn put_first(&self, count: usize, out: &mut impl Sink) {
        let keys = self.past.iter().merge_join_by(&self.messages, |past, message| {
            (past.dot.writer, &past.key).cmp(&(message.dot.writer, &message.key))
        });
        for values in keys.take(count) {
            match values {
                EitherOrBoth::Left(Entry { dot, key, value, .. }) => {
                    UserMessage::new(*dot, key.clone(), Arc::clone(value)).put_part(out);
                }
                EitherOrBoth::Both(_, message) | EitherOrBoth::Right(message) => message.put_part(out),
            }
        }
    }

    pub(crate) fn read(mut reader: Reader<'_>) -> Result<Self, DecodeError> {
        let mut messages = Vec::new();
        while reader.remaining() > 0 {
            let mut part = Reader::new(read_protobuf_field(&mut reader, PART)?);
            messages.push(Arc::new(UserMessage::read(&mut part)?));
            part.finish()?;
        }
        Ok(Self { past: Arc::default(), key_count: messages.len(), messages })
    }
}
