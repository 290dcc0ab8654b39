//! The probability of a stale read.

use serde::{Deserialize, Serialize};

/// How stale the nodes' data is, as seen by a hypothetical read of a random writer's data at a random node
/// and time in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Staleness {
    /// The fraction of reads that miss at least one write made before. Computed exactly, as an integral over
    /// time.
    pub fraction: f64,
}
