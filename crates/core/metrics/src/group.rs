//! Groups of related metrics.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A group of related metrics. Most have a section of the same name in `result.json`.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum MetricGroup {
    /// State size and write load.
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
    /// Failure detection and false positives.
    Detection,
    /// The faults of the scenario.
    Faults,
    /// Joining and returning nodes that fetch the writes they missed.
    #[display("catch_up")]
    #[serde(rename = "catch_up")]
    CatchUp,
    /// Nodes that joined, left or restarted.
    Churn,
    /// The member lists at the end.
    Membership,
    /// The keys and values at the end.
    Consistency,
    /// The election of a leader.
    Election,
    /// Agreement on proposed values.
    Consensus,
    /// Concurrent writes to shared keys.
    Conflicts,
    /// Cluster startup metrics.
    Boot,
    /// How late nodes woke up for their timers.
    Scheduler,
    /// Resource usage, such as CPU time. These fields are at the top level of a variant.
    Machine,
}

/// Metrics that a variant's nodes don't report. Serialized as a field path in `result.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum UnsupportedMetric {
    /// All metrics of a group.
    Group(MetricGroup),
    /// The field with this path, with all its statistics.
    Field(String),
}
