//! Optimizations that let one machine run many real (not simulated) nodes.

use serde::{Deserialize, Serialize};

use crate::text::list;

/// An optimization that makes real nodes use less CPU or memory than they would on separate hosts. None of
/// them changes what is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Optimization {
    /// Nodes in the same process share one copy of identical state.
    SharedStores,
    /// Each certificate's CA signature is verified once per process. Every handshake still authenticates both
    /// peers.
    SharedCertificateChecks,
    /// Consecutive packets to the same peer are sent as one GSO batch.
    SegmentationOffload,
}

impl Optimization {
    /// Describes `optimizations` in one sentence, or returns `None` if there are none.
    pub fn sentence(optimizations: &[Self]) -> Option<String> {
        let names: Vec<_> = optimizations.iter().map(|optimization| optimization.name().to_owned()).collect();
        (!names.is_empty())
            .then(|| format!("These nodes are cheaper than separate processes, because of {}.", list(&names)))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::SharedStores => "shared stores",
            Self::SharedCertificateChecks => "shared certificate checks",
            Self::SegmentationOffload => "segmentation offload",
        }
    }
}
