use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc::Sender},
};

use foca::{BroadcastHandler, Invalidates};
use rumormill_protocol::{
    DecodeError, Dot, Entry, MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, Reader, WarmBoot, put_bytes, put_varint,
};

use super::peer::Peer;
use crate::{roster::MAX_MEMBERS, writer_version::WriterVersion};

/// Encodes a write as a custom broadcast of foca.
pub(super) fn encode_write(entry: &Entry) -> Vec<u8> {
    let mut out = entry.dot.writer.to_wire().to_vec();
    put_varint(&mut out, entry.dot.counter);
    put_bytes(&mut out, entry.key.as_bytes());
    put_bytes(&mut out, &entry.value);
    out
}

/// The write in these bytes.
pub(super) fn dot_of(bytes: &[u8]) -> Result<Dot, DecodeError> {
    let mut reader = Reader::new(bytes);
    let writer = reader.identity()?;
    let counter = reader.varint()?;
    reader.bytes(MAX_KEY_BYTES)?;
    reader.bytes(MAX_VALUE_BYTES)?;
    reader.finish()?;
    if writer.index() >= MAX_MEMBERS { Err(DecodeError::Range) } else { Ok(Dot { writer, counter }) }
}

/// Stores which writes were received, so that foca passes on each write once.
pub(super) struct ReceivedWrites {
    warm: Option<Arc<WarmBoot>>,
    versions: BTreeMap<NodeId, WriterVersion>,
    /// Gets each write that arrives, and whether it is new.
    received: Sender<(Dot, bool)>,
}

impl ReceivedWrites {
    pub(super) const fn new(warm: Option<Arc<WarmBoot>>, received: Sender<(Dot, bool)>) -> Self {
        Self { warm, versions: BTreeMap::new(), received }
    }
}

impl BroadcastHandler<Peer> for ReceivedWrites {
    type Key = Rumor;
    type Error = DecodeError;

    fn receive_item(&mut self, data: &[u8], _sender: Option<&Peer>) -> Result<Option<Rumor>, DecodeError> {
        let dot = dot_of(data)?;
        let Dot { writer, counter } = dot;
        let version = self
            .versions
            .entry(writer)
            .or_insert_with(|| WriterVersion::new(self.warm.as_ref().map_or(0, |warm| warm.version(writer))));
        let is_new_update = version.insert(counter);
        // If the receiver does not exist, the node has ended.
        let _ = self.received.send((dot, is_new_update));
        Ok(is_new_update.then_some(Rumor(dot)))
    }
}

/// A write that foca passes on. A later write of the same key does not replace it.
pub(super) struct Rumor(Dot);

impl Invalidates for Rumor {
    fn invalidates(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}
