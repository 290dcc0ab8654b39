use rumormill_protocol::{Dot, mix};

/// A hash of two words.
pub(crate) const fn mix2(first: u64, second: u64) -> u64 {
    mix(mix(first) ^ second)
}

/// A hash of bytes. It names keys on the wire, and values in events.
pub(crate) fn mix_bytes(bytes: &[u8]) -> u64 {
    bytes.iter().fold(bytes.len() as u64, |hash, byte| mix2(hash, u64::from(*byte)))
}

/// The number that one writer adds to the hash of a state. `last` is its last write.
pub(crate) const fn version_hash(last: Dot) -> u64 {
    mix2(last.writer.0 as u64 | (1 << 40), last.counter)
}
