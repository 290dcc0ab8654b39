//! The families of metrics, and the parts of them that a variant can lack.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A family of metrics. Most have a block with their name in `result.json`.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Family {
    /// The state and the writes that the nodes had.
    Workload,
    /// Sent bytes and packets.
    Bandwidth,
    /// Connections and their queues.
    Transport,
    /// The busiest links and CPUs.
    Utilization,
    /// The dissemination of writes.
    Convergence,
    /// Offered and delivered writes.
    Throughput,
    /// Stale reads.
    Staleness,
    /// Messages that wait for gossip.
    Queues,
    /// The detection of failures, and false alarms.
    Detection,
    /// The faults of the scenario.
    Faults,
    /// Nodes that joined, left or restarted.
    Churn,
    /// The member lists at the end.
    Membership,
    /// The keys and values at the end.
    Content,
    /// The election of a leader.
    Election,
    /// Agreement on proposed values.
    Consensus,
    /// Concurrent writes to shared keys.
    Conflicts,
    /// A rumor in the epidemic model.
    Epidemic,
    /// The start of the cluster.
    Boot,
    /// How late nodes woke up for their timers.
    Scheduler,
    /// Costs of the machine, such as CPU time. They have no block of their own.
    Machine,
}

/// A part of a variant that its nodes do not report. Files contain its path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Gap {
    /// All metrics of a family.
    Family(Family),
    /// The field with this path, with all its statistics.
    Field(String),
}
