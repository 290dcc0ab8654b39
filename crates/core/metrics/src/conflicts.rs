use serde::{Deserialize, Serialize};

/// Concurrent writes to shared keys, and whether nodes reported them as conflicts.
///
/// Two writes to the same key are concurrent if neither writer had applied the other's write. Only writes of
/// the measured phase count. A node reports a conflict between two current values. Such a report also covers
/// earlier writes that only one of the two values replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Conflicts {
    /// Writes to shared keys.
    pub writes: u64,
    /// Concurrent pairs. A pair counts only if, at the end, nodes have both writes, or later writes that replaced
    /// them.
    pub concurrent_pairs: u64,
    /// Concurrent pairs that a node reported as a conflict.
    pub reported_pairs: u64,
    /// Concurrent pairs that no node reported.
    pub missed_pairs: u64,
    /// Reported conflicts between writes that were not concurrent.
    pub invented_pairs: u64,
}
