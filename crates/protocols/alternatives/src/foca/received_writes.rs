//! Carries writes as foca's custom broadcasts.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc::Sender},
};

use foca::{BroadcastHandler, Invalidates};
use rumormill_protocol::{
    DecodeError, Dot, Entry, MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, Reader, WarmBoot, put_bytes, put_varint,
};

use super::peer::Peer;
use crate::common::{MAX_MEMBERS, SeenCounters};

/// Encodes a write as a custom broadcast.
pub(super) fn encode_write(entry: &Entry) -> Vec<u8> {
    let mut out = entry.dot.writer.to_wire().to_vec();
    put_varint(&mut out, entry.dot.counter);
    put_bytes(&mut out, entry.key.as_bytes());
    put_bytes(&mut out, &entry.value);
    out
}

/// Validates an encoded write and returns its dot.
fn dot_of(bytes: &[u8]) -> Result<Dot, DecodeError> {
    let mut reader = Reader::new(bytes);
    let writer = reader.identity()?;
    let counter = reader.varint()?;
    reader.bytes(MAX_KEY_BYTES)?;
    reader.bytes(MAX_VALUE_BYTES)?;
    reader.finish()?;
    if writer.index() >= MAX_MEMBERS { Err(DecodeError::Range) } else { Ok(Dot { writer, counter }) }
}

/// Deduplicates writes so that foca only queues each one once.
pub(super) struct ReceivedWrites {
    warm: Option<Arc<WarmBoot>>,
    versions: BTreeMap<NodeId, SeenCounters>,
    /// Reports each arriving write, and whether it is new.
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
            .or_insert_with(|| SeenCounters::new(self.warm.as_ref().map_or(0, |warm| warm.version(writer))));
        let is_new = version.insert(counter);
        // This only fails if the node has been dropped.
        let _ = self.received.send((dot, is_new));
        Ok(is_new.then_some(Rumor(dot)))
    }
}

/// A write's key in foca's broadcast queue. Later writes to the same key don't invalidate it.
pub(super) struct Rumor(Dot);

impl Invalidates for Rumor {
    fn invalidates(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}
