//! Deterministic, non-cryptographic hashes.

use rumormill_protocol::{Dot, Entry, mix};

/// A hash of two words.
pub(crate) const fn mix2(first: u64, second: u64) -> u64 {
    mix(mix(first) ^ second)
}

/// Hashes a byte string. Used to identify keys on the wire and values in events.
pub(crate) fn mix_bytes(bytes: &[u8]) -> u64 {
    bytes.iter().fold(bytes.len() as u64, |hash, byte| mix2(hash, u64::from(*byte)))
}

/// Identifies a write. Hashing its dot is enough, as that identifies the contents.
pub(crate) fn write_hash(write: &Entry) -> u64 {
    dot_hash(write.dot)
}

pub(crate) fn dot_hash(dot: Dot) -> u64 {
    mix2(u64::from(dot.writer.0) | (1 << 40), dot.counter)
}

/// Returns the writes' contribution to the state hash.
pub(crate) fn writes_hash(writes: &[Entry]) -> u64 {
    writes.iter().map(write_hash).fold(0, u64::wrapping_add)
}
