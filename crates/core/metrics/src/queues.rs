//! Gossip queue depths, which warnings use to explain slow writes.

mod collector;

use serde::{Deserialize, Serialize};

pub(crate) use collector::QueuesCollector;

/// Gossip queue depths, sampled once per second during the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepths {
    /// Membership updates.
    pub members: QueueDepth,
    /// Announcements of joins and leaves.
    pub intents: QueueDepth,
    /// Writes.
    pub writes: QueueDepth,
    /// Messages dropped from full queues, summed over all nodes.
    pub dropped: u64,
    /// Queue depth warnings logged, summed over all nodes.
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
