//! Sync strategy metadata for results and reports. The strategies themselves live in the protocol.

use std::time::Duration;

/// The sync strategy that a protocol is configured with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncStrategyInfo {
    /// Its name, which labels rows and histogram files.
    pub strategy: &'static str,
    /// A one-sentence summary of what nodes send.
    pub description: &'static str,
    /// The interval between rounds, or `None` if writes are pushed as they happen.
    pub interval: Option<Duration>,
}
