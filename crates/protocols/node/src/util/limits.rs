//! Limits that several parts of a node share.

/// Members in one table. A node ignores members with greater numbers.
pub(crate) const MAX_MEMBERS: usize = 1 << 20;

/// Encoded bytes of writes in one message. Only the last write may exceed them.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// Writers in one digest. The digest then stays below the longest message.
pub(crate) const DIGEST_WRITERS: u32 = 16_384;

/// Member states in one message. It then stays below the longest message, even with full names and IPv6 addresses.
pub(crate) const MEMBERS_PER_MESSAGE: usize = 8192;

/// Lower bits of a write's counter. The bits above them hold the writer's generation.
pub(crate) const COUNTER_BITS: u32 = 32;
