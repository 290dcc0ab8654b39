//! What results and reports need to know about a sync strategy. The strategies themselves belong to the protocol.

use std::time::Duration;

/// The sync strategy that a protocol is configured with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncTraits {
    /// Its name, which labels rows and histogram files.
    pub strategy: &'static str,
    /// One sentence on what nodes send.
    pub description: &'static str,
    /// The time between two rounds, or `None` if writes are pushed as they happen.
    pub interval: Option<Duration>,
}
