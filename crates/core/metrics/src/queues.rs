use serde::{Deserialize, Serialize};

/// The queues in which messages wait for gossip, read once per second in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepths {
    /// Messages about the state of members, in memberlist's own queue.
    pub members: QueueDepth,
    /// Announcements of joins and leaves, in Serf's queue `Intent`.
    pub intents: QueueDepth,
    /// Writes, in Serf's queue `Event`.
    pub writes: QueueDepth,
    /// Messages that all nodes dropped, because a queue of Serf was too long.
    pub dropped: u64,
    /// Log lines of all nodes that warn of a long queue (`queue depth`). Serf checks its queues every 30 s.
    pub warnings: u64,
}

/// The length of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepth {
    /// Mean number of messages over all nodes and times.
    pub mean: f64,
    /// Largest number of messages at any node.
    pub max: u64,
}
