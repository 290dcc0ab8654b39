//! The nodes and moments behind a run's peaks and errors.

use serde::{Deserialize, Serialize};

/// Where to start looking if a metric is too high. Times are relative to the start of the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Evidence {
    /// The second behind `bandwidth-max`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak: Option<Peak>,
    /// The ID of the node behind `bandwidth-node-max`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busiest_node: Option<u32>,
    /// Whether that node is a seed, in a scenario whose nodes use their seeds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_busiest_node_seed: bool,
    /// One of the writes that `undelivered` counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undelivered_write: Option<WriteExample>,
    /// The live nodes that were declared dead most often, starting with the worst.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub false_positives: Vec<DeclaredDead>,
}

impl Evidence {
    /// The most nodes that [`false_positives`](Self::false_positives) lists.
    pub const MAX_DECLARED_DEAD: usize = 3;

    /// Whether it names nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The most that any node sent in some period.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Peak {
    /// The node's ID.
    pub node: u32,
    /// Its bandwidth, with headers.
    pub bytes_per_second: f64,
    /// The end of the sample.
    pub at_seconds: f64,
}

impl Peak {
    /// The highest of these peaks, or the first if several are equal.
    pub fn highest(peaks: impl IntoIterator<Item = Self>) -> Option<Self> {
        peaks
            .into_iter()
            .reduce(|best, next| if next.bytes_per_second > best.bytes_per_second { next } else { best })
    }
}

/// A write, as the workload scheduled it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WriteExample {
    /// The writer's ID.
    pub writer: u32,
    /// Absent for a replayed trace, whose content is never saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// When it was due.
    pub at_seconds: f64,
}

/// A live node that others declared dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeclaredDead {
    /// The node's ID.
    pub node: u32,
    /// How often that happened, summed over the observers that could reach it.
    pub times: u64,
}
