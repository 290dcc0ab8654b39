use serde::{Deserialize, Serialize};

/// How stale the data is that nodes hold. A read is a random moment of the measured phase, a random node, and
/// another random node whose writes it reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Staleness {
    /// The share of reads that miss at least one write made before. Computed exactly, as an integral over
    /// time.
    pub fraction: f64,
}
