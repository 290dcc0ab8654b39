//! Data that third-party gossip implementations, which run in other processes, may be unable to report.

use serde::{Deserialize, Serialize};

/// A kind of data that the nodes don't report. Metrics that depend on it are omitted from the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnreportedData {
    /// Writes and their delivery to other nodes.
    Writes,
    /// Members that a node declares dead.
    Deaths,
    /// Members that a node suspects.
    Suspicions,
    /// The hashes that identify a reproducible run, which are meaningless if the nodes are nondeterministic.
    Hashes,
    /// Message categories, and messages dropped from a node's queues.
    MessageDetails,
}
