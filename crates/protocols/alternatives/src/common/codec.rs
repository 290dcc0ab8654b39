//! Message encoding shared by the `all-to-all` and `central` baselines.

use std::{mem, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, SerdeMessage, Value, WriteMetadata};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Target size of a batch of writes or changes. The last item may overshoot it.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// Upper bound on the encoded size of a write's counter and length prefixes.
const MAX_WRITE_OVERHEAD_BYTES: usize = 16;

/// The envelope around a baseline's message body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaselineMessage<B> {
    /// The generation of the sender.
    pub(crate) generation: u32,
    pub(crate) body: B,
}

impl<B: Serialize + DeserializeOwned> SerdeMessage for BaselineMessage<B> {}

/// A write whose writer is implied by context.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyWrite {
    pub(crate) counter: u64,
    pub(crate) key: Key,
    pub(crate) value: Value,
}

impl KeyWrite {
    pub(crate) fn from_entry(entry: &Entry) -> Self {
        Self { counter: entry.dot.counter, key: Arc::clone(&entry.key), value: Arc::clone(&entry.value) }
    }

    pub(crate) fn into_entry(self, writer: NodeId) -> Entry {
        let dot = Dot { writer, counter: self.counter };
        Entry { dot, key: self.key, value: self.value, metadata: WriteMetadata::default() }
    }

    /// Upper bound on the encoded size.
    pub(crate) fn bytes_max(&self) -> usize {
        self.key.len() + self.value.len() + MAX_WRITE_OVERHEAD_BYTES
    }
}

/// Splits writes into messages of about [`CHUNK_BYTES`].
pub(crate) fn chunks<'a>(writes: impl Iterator<Item = &'a Entry>) -> Vec<Vec<KeyWrite>> {
    let mut chunks = Vec::new();
    let mut chunk = Vec::new();
    let mut bytes = 0;

    for write in writes.map(KeyWrite::from_entry) {
        bytes += write.bytes_max();
        chunk.push(write);
        if bytes >= CHUNK_BYTES {
            chunks.push(mem::take(&mut chunk));
            bytes = 0;
        }
    }

    if !chunk.is_empty() {
        chunks.push(chunk);
    }
    chunks
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rumormill_protocol::Wire;

    use crate::{AllToAllMessage, CentralMessage};

    /// Whether `bytes` either fails to decode or decodes to a message that round-trips.
    fn round_trips<M: Wire + PartialEq>(bytes: &[u8]) -> bool {
        let Ok(message) = M::decode(bytes) else { return true };
        let mut encoded = Vec::new();
        message.encode(&mut encoded) == message.sizes() && M::decode(&encoded) == Ok(message)
    }

    proptest! {
        #[test]
        fn decoding_never_panics(rest in proptest::collection::vec(any::<u8>(), 0..300), kind in 0u8..10) {
            let bytes = [&[0, kind][..], &rest].concat();
            prop_assert!(round_trips::<AllToAllMessage>(&bytes));
            prop_assert!(round_trips::<CentralMessage>(&bytes));
        }
    }
}
