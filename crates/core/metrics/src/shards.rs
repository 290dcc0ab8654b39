use serde::{Deserialize, Serialize};

use crate::Summary;

/// Whether each shard had a primary that served its slots, and whether any of them answered queries. A shard lacks a primary from its crash,
/// pause or partition until a node serves it. Clients reach the nodes that a partition leaves together with most primaries. Times cover the
/// measured phase and the cool-down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shards {
    /// Number of shards.
    pub shards: u64,
    /// How often another node took the place of a primary.
    pub failovers: u64,
    /// For each shard that lost its primary, the time until a node served it again.
    pub unserved_us: Summary,
    /// The time from the first suspicion of a stopped primary until all shards were served.
    pub recovery_us: Summary,
    /// For how long no primary answered queries, all times together.
    #[serde(default)]
    pub refused_us: Summary,
    /// For each cut-off primary that was replaced, how long it still accepted writes. They are lost.
    #[serde(default)]
    pub lost_writes_us: Summary,
    /// Shards that lacked a primary at the end.
    pub unserved_at_end: u64,
    /// Those of them whose nodes were all down. They never get a primary again.
    #[serde(default)]
    pub without_nodes: u64,
    /// The number of shards without a primary after each change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub over_time: Vec<UnservedAt>,
}

/// The number of shards without a primary from one moment on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnservedAt {
    /// Time since the start of the measured phase.
    pub from_us: u64,
    /// Shards without a primary.
    pub shards: u64,
}
