//! The messages of the baselines.

use std::{mem, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, SerdeMessage, Tag, Value};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The number of encoded bytes after which a message with writes or changes is complete. The last write or
/// change can exceed it.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// The room for the counter of a write, and for the lengths of its key and value.
const WRITE_OVERHEAD_BYTES_MAX: usize = 16;

/// A message of a baseline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaselineMessage<B> {
    /// The generation of the sender.
    pub(crate) generation: u32,
    pub(crate) body: B,
}

impl<B: Serialize + DeserializeOwned> SerdeMessage for BaselineMessage<B> {}

/// A write without its writer.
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

    pub(crate) fn by(self, writer: NodeId) -> Entry {
        let dot = Dot { writer, counter: self.counter };
        Entry { dot, key: self.key, value: self.value, tag: Tag::default() }
    }

    /// The greatest length of this write in a message.
    pub(crate) fn bytes_max(&self) -> usize {
        self.key.len() + self.value.len() + WRITE_OVERHEAD_BYTES_MAX
    }
}

/// Divides writes into messages of about [`CHUNK_BYTES`].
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

    /// Whether a message that these bytes contain reads back, if they contain one.
    fn reads_back<M: Wire + PartialEq>(bytes: &[u8]) -> bool {
        let Ok(message) = M::decode(bytes) else { return true };
        let mut again = Vec::new();
        message.encode(&mut again) == message.sizes() && M::decode(&again) == Ok(message)
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_decoder_panic(rest in proptest::collection::vec(any::<u8>(), 0..300), kind in 0u8..10) {
            let bytes = [&[0, kind][..], &rest].concat();
            prop_assert!(reads_back::<AllToAllMessage>(&bytes) && reads_back::<CentralMessage>(&bytes));
        }
    }
}
