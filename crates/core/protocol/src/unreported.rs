use serde::{Deserialize, Serialize};

/// Something that the nodes of a cluster do not report. The result then lacks the metrics that depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unreported {
    /// Writes, and their arrival at other nodes.
    Writes,
    /// Members that a node declares dead.
    Deaths,
    /// Members that a node suspects.
    Suspicions,
    /// The hashes of a run. They have no meaning if the same seed can give another run.
    Hashes,
    /// The meaning of messages, and messages that a node drops from its queues.
    MessageDetails,
}
