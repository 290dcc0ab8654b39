//! What results and reports need to know about a sync strategy. The strategies themselves belong to the protocol.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The sync strategy that a protocol is configured with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncTraits {
    /// Its name, which labels rows and histogram files.
    pub strategy: &'static str,
    /// One sentence on what nodes send.
    pub description: &'static str,
    /// The time between two rounds, or `None` if writes are pushed as they happen.
    pub interval: Option<Duration>,
    /// Its place in the headline of a comparison, if it has one.
    pub headline_role: Option<HeadlineRole>,
}

/// A comparison leads with the bandwidth of the subject as a multiple of the baseline's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HeadlineRole {
    /// The numerator of the ratio.
    Subject,
    /// Its denominator.
    Baseline,
}
