//! Mistakes that a cluster made and that no fault excuses. `hunt` quotes them in its findings.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::units;

/// Something that went wrong in a run, and the first nodes that it affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Anomaly {
    /// The kind of the anomaly.
    pub kind: AnomalyKind,
    /// When it began, in microseconds since the start of the measured phase.
    pub at_us: i64,
    /// ID of the affected member or the writer.
    pub node: u32,
    /// ID of the first node that has the wrong view or is missing the write.
    pub first_observer: u32,
    /// How many nodes have the wrong view or are missing the write.
    pub nodes: u64,
    /// The write's 1-based sequence number. Absent if the anomaly is not about a write, or if a long run no
    /// longer tracked it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<u64>,
}

/// The kinds of [`Anomaly`], the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AnomalyKind {
    /// All nodes stopped sending. `node` and `first_observer` are unused.
    Silence,
    /// Live nodes never learned of a restart that happened at least 5 s before the end.
    RestartUnknown,
    /// Live nodes never learned of a node that joined long before the end.
    JoinUnknown,
    /// Live nodes still consider a live node dead at the end, after at least 30 s without faults.
    Split,
    /// A live node was declared dead, and no fault explains it.
    FalsePositive,
    /// A live node is missing a write at the end.
    MissingWrite,
    /// A write disappeared from a live node, although no fault affected that node or the writer.
    LostWrite,
    /// A live node does not consider a crashed node dead at the end.
    UndetectedCrash,
}

impl Anomaly {
    /// How many anomalies a result lists before it keeps only the first of each remaining kind.
    pub const MAX_LISTED: usize = 10;
}

impl fmt::Display for Anomaly {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let &Self { kind, node, first_observer: first, nodes, write, .. } = self;
        let write = write.map_or_else(|| "a write".to_owned(), |number| format!("write {number}"));
        let who = match nodes {
            1 => format!("n{first}"),
            _ => format!("{} live nodes such as n{first}", units::count(nodes)),
        };

        match kind {
            AnomalyKind::Silence => write!(out, "All nodes stopped sending messages"),
            AnomalyKind::RestartUnknown => {
                write!(out, "n{node} restarted, but {who} never learned of it")
            }
            AnomalyKind::JoinUnknown => {
                write!(out, "n{node} joined, but {who} never learned of it")
            }
            AnomalyKind::Split => write!(out, "n{node} was up, but {who} considered it dead until the end"),
            AnomalyKind::FalsePositive => {
                write!(out, "n{node} was up, but {who} declared it dead")
            }
            AnomalyKind::MissingWrite => write!(out, "{write} from n{node} never reached {who}"),
            AnomalyKind::LostWrite => write!(out, "{write} from n{node} disappeared from {who}"),
            AnomalyKind::UndetectedCrash => {
                write!(out, "n{node} crashed, but {who} never detected it")
            }
        }
    }
}
