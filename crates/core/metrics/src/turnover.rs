use serde::{Deserialize, Serialize};

use crate::Summary;

/// Nodes that joined, left or restarted during the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Turnover {
    /// Nodes that joined after the boot.
    pub joined: u64,
    /// Nodes that left.
    pub left: u64,
    /// For each node that joined, the time from the join command until all nodes that were up then considered it alive.
    pub known_us: Summary,
    /// For each node that joined, the time from the join command until it considered all nodes alive that
    /// were up for the whole run.
    pub knows_us: Summary,
    /// For each node that left, the time from its leave message until all nodes that were up for the whole run knew of it.
    pub missed_us: Summary,
    /// For each node that joined or restarted, the time from its start until it had all data that the cluster had then. Empty if there were
    /// no data, or if the protocol does not store writes as state.
    #[serde(default)]
    pub data_us: Summary,
    /// How often a node stopped and was to start again: by a fault of kind `restart`, or `leave` with `for`.
    #[serde(default)]
    pub restarts: u64,
    /// Part of `restarts`: a live node declared the stopped node dead. If a node stops again while others still miss it, both stops
    /// count as one.
    #[serde(default)]
    pub restarts_declared_dead: u64,
    /// For each of these, the time from the stop until the first live node declared the stopped node dead.
    #[serde(default)]
    pub restart_dead_us: Summary,
    /// For each stopped node that others noticed, the time for which it was missing. It starts when the first live node considers
    /// the stopped node dead or gone. It ends when the node has started again and no live node does so any more.
    #[serde(default)]
    pub restart_missing_us: Summary,
}

impl Turnover {
    /// Whether no node joined, left or restarted.
    pub const fn is_nothing(&self) -> bool {
        let no_data = self.data_us.count == 0 && self.data_us.at_least.is_none();
        self.joined == 0 && self.left == 0 && self.restarts == 0 && no_data
    }
}
