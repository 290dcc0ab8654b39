//! A zstd dictionary that all nodes of a cluster share.

use crate::util::mix_bytes;

/// What the output of `zstd --train` starts with (RFC 8878, section 5).
pub(crate) const MAGIC: [u8; 4] = 0xEC30_A437_u32.to_le_bytes();

/// Lets a message with a single record compress almost as well as a batch. The default is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Dictionary {
    hash: u64,
    bytes: Vec<u8>,
}

impl Dictionary {
    /// Takes the output of `zstd --train`, or returns `None` if it is anything else.
    pub fn new(bytes: Vec<u8>) -> Option<Self> {
        let is_valid = bytes.starts_with(&MAGIC) && zstd::zstd_safe::DDict::try_create(&bytes).is_some();
        is_valid.then(|| Self { hash: mix_bytes(&bytes), bytes })
    }

    /// Identifies the content.
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}
