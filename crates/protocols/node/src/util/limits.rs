//! Size limits shared between subsystems.

use std::ops::Range;

use rumormill_protocol::NodeId;

/// Capacity of the member table. Node IDs outside this range are ignored.
pub(crate) const MAX_MEMBERS: usize = 1 << 20;

/// Target size of the writes in one message, which the last write may overshoot.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// Maximum versions or dots per digest message, chosen to stay within the message size limit.
pub(crate) const MAX_DIGEST_ENTRIES: u32 = 16_384;

/// Maximum member states per message. Stays within the size limit even with full IDs and IPv6 addresses.
pub(crate) const MEMBERS_PER_MESSAGE: usize = 8192;

/// Width of the sequence number in a write's counter. The bits above it hold the writer's generation.
pub(crate) const COUNTER_BITS: u32 = 32;

/// Maximum coded symbols per exchange, which can decode about 12,000 differences. A power of two.
pub(crate) const MAX_SYMBOLS: usize = 16_384;

/// Every node ID, as a range.
pub(crate) const ALL_WRITERS: Range<NodeId> = NodeId(0)..NodeId(u32::MAX);
