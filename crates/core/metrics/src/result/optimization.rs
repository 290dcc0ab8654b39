use rumormill_protocol::text::list;
use serde::{Deserialize, Serialize};

/// A reason why real nodes need less CPU time or memory than separate processes on separate hosts. No shortcut changes a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Optimization {
    /// The nodes of a process keep one copy of equal state.
    SharedStores,
    /// A process checks the authority's signature of each certificate once. Each handshake still proves the keys of both ends.
    SharedCertificateChecks,
    /// Consecutive packets to one peer crossed the kernel together.
    SegmentationOffload,
}

impl Optimization {
    /// Names these shortcuts in a sentence. `None` if there are none.
    pub fn sentence(optimizations: &[Self]) -> Option<String> {
        let names: Vec<_> = optimizations.iter().map(|shortcut| shortcut.name().to_owned()).collect();
        (!names.is_empty())
            .then(|| format!("These nodes are cheaper than separate processes, because of {}.", list(&names)))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::SharedStores => "shared stores",
            Self::SharedCertificateChecks => "shared checks of certificates",
            Self::SegmentationOffload => "segmentation offload",
        }
    }
}
