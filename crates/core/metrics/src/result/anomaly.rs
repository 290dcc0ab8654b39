use std::fmt;

use rumormill_protocol::units;
use serde::{Deserialize, Serialize};

/// Something that went wrong in a run, and the first nodes that it affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Anomaly {
    /// The kind of the anomaly.
    pub kind: AnomalyKind,
    /// When it began, in microseconds since the start of the measured phase.
    pub at_us: i64,
    /// The number of the member, or of the writer.
    pub node: u32,
    /// The number of the first node that believes it, or that lacks the write.
    pub first: u32,
    /// How many nodes believe it, or lack the write.
    pub nodes: u64,
    /// The number of the write in this run, counted from 1.
    /// Missing if it is not about a write, or if a long run has forgotten it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<u64>,
}

/// The kinds of [`Anomaly`], the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AnomalyKind {
    /// No node sends anything any more. `node` and `first` have no meaning.
    Silence,
    /// At the end, live nodes do not know that a node has restarted at least 5 s before.
    RestartUnknown,
    /// Live nodes do not know a node that joined long before the end.
    JoinUnknown,
    /// Live nodes consider a live node dead at the end. They have done so for at least 30 s in which no fault disturbed them.
    Split,
    /// A live node was declared dead, and no fault explains it.
    FalsePositive,
    /// A live node lacks a write at the end.
    MissingWrite,
    /// A live node lost a write of another live node again, and no fault hit them.
    LostWrite,
    /// A live node does not consider a crashed node dead at the end.
    UndetectedCrash,
    /// A live node was declared dead, because a fault held up this node or the other one.
    DeclaredDeadByFault,
    /// A live node was declared dead by nodes from which a partition separated it. A result has only the first case.
    DeclaredDeadByPartition,
    /// The restarted node that live nodes considered dead or gone for longest. In the end, all knew it again.
    RestartMissing,
    /// The write that took longest to reach all nodes.
    SlowestWrite,
}

impl Anomaly {
    /// A result lists this number of anomalies. After them, it lists only the first one of each further kind.
    pub const LISTED: usize = 10;

    /// Whether the cluster made a mistake that no fault of the scenario explains.
    pub fn is_bad(&self) -> bool {
        self.kind < AnomalyKind::DeclaredDeadByFault
    }
}

impl AnomalyKind {
    /// Whether a live node was declared dead.
    pub const fn is_death(self) -> bool {
        matches!(self, Self::FalsePositive | Self::DeclaredDeadByFault | Self::DeclaredDeadByPartition)
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let &Self { kind, node, first, nodes, write, .. } = self;
        let write = write.map_or_else(|| "a write".to_owned(), |number| format!("write {number}"));
        let who = match nodes {
            1 => format!("n{first}"),
            _ => format!("{} live nodes such as n{first}", units::count(nodes)),
        };
        match kind {
            AnomalyKind::Silence => write!(out, "No node sends messages any more"),
            AnomalyKind::RestartUnknown => {
                write!(out, "n{node} restarted, and {who} did not know it until the end")
            }
            AnomalyKind::JoinUnknown => {
                write!(out, "n{node} joined, and {who} did not know it until the end")
            }
            AnomalyKind::Split => write!(out, "n{node} was up, and {who} considered it dead until the end"),
            AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault => {
                write!(out, "n{node} was up, and {who} declared it dead")
            }
            AnomalyKind::DeclaredDeadByPartition => {
                write!(out, "n{node} was up, and {who} declared it dead during a partition")
            }
            AnomalyKind::MissingWrite => write!(out, "{write} of n{node} never reached {who}"),
            AnomalyKind::LostWrite => write!(out, "{write} of n{node} disappeared from {who}"),
            AnomalyKind::UndetectedCrash => {
                write!(out, "n{node} crashed, and {who} did not know it until the end")
            }
            AnomalyKind::RestartMissing => {
                write!(out, "n{node} restarted, and was missing until n{first} knew it again")
            }
            AnomalyKind::SlowestWrite => {
                write!(out, "{write} of n{node} took longest, until n{first} had it")
            }
        }
    }
}
