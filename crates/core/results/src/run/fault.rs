//! Recovery metrics for each injected fault.

use rumormill_scenario::FaultKind;
use serde::{Deserialize, Serialize};

/// A scenario fault, and how long its effects lasted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultReport {
    /// Kind of the fault, as in the scenario.
    #[cfg_attr(test, schemars(with = "String"))]
    pub kind: FaultKind,
    /// Number of affected nodes.
    pub nodes: u64,
    /// Start, relative to the beginning of the measured phase. Negative if the fault began before it.
    pub at_us: i64,
    /// End, relative to the beginning of the measured phase. Absent if the fault does not end.
    pub until_us: Option<i64>,
    /// How long it lasted at each node. Absent if it does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// For a partition: the number of its nodes that others declared dead before its end.
    pub declared_dead: u64,
    /// For a partition: time from its start until all separated pairs of nodes considered each other
    /// dead. Absent if that was not reached, or if the partition separates only two groups of several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_us: Option<u64>,
    /// Time from the end of the fault until no live node considered another live node dead. 0 if none did
    /// after the end. Absent if one still did when the run ended, or if the fault does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positives_cleared_us: Option<u64>,
    /// Time from the end of the fault until no live node suspected another live node or considered it dead.
    /// Absent if that was not reached, or if the fault does not end.
    ///
    /// For a `join_storm`, the time runs from its beginning until the new nodes and the earlier nodes knew
    /// each other.
    pub healed_us: Option<u64>,
    /// Time from the end of the fault until all nodes had the writes that they should have received before
    /// its end. Absent if that was not reached, or if the fault does not end.
    pub converged_us: Option<u64>,
}

impl FaultReport {
    /// Whether the fault ended.
    pub const fn has_ended(&self) -> bool {
        self.until_us.is_some()
    }
}
