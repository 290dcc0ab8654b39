use std::str::FromStr;

use derive_more::Display;

use serde::{Deserialize, Serialize};

use crate::VariantResult;

/// How a variant of `rumormill compare` shares its state, and the size of that state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicationResult {
    /// What a node sends.
    pub strategy: Strategy,
    /// The time between two exchanges of a node with one partner. Missing if writes leave immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_us: Option<u64>,
    /// The length of the warm-up. Each strategy needs another time until its traffic is steady.
    pub warm_up_us: u64,
    /// Measured bytes of the values that one node owns, as a mean over the nodes and the phase.
    pub state_bytes_per_node: u64,
    /// Measured bytes of one written value, as a mean. 0 without writes.
    pub write_bytes: u64,
}

impl ReplicationResult {
    /// Fills in the sizes that a variant has measured.
    #[must_use]
    pub fn with_workload(self, variant: &VariantResult) -> Self {
        let Some(workload) = &variant.workload else { return self };
        let whole = |bytes: Option<f64>| bytes.unwrap_or(0.0).round() as u64;
        Self {
            state_bytes_per_node: whole(workload.state_bytes_per_node),
            write_bytes: whole(workload.write_bytes),
            ..self
        }
    }
}

/// A way to share state.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[display("{}", self.name())]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// A node regularly meets one partner, and both send their whole state.
    Full,
    /// Both send all their versions instead, and then the missing values.
    Digest,
    /// Both send only the versions that have changed since they last met, and then the missing values.
    Delta,
    /// A node sends each write once, immediately, along a tree.
    DeltaTree,
    /// A node regularly sends one partner the values that have not crossed their link.
    DeltaPush,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Self; 5] = [Self::Full, Self::Digest, Self::Delta, Self::DeltaTree, Self::DeltaPush];

    /// The strategies that `compare` runs by default. Each differs from the one before in one thing.
    pub const STEPS: [Self; 4] = [Self::Full, Self::Digest, Self::Delta, Self::DeltaTree];

    /// The name of the variant.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Digest => "digest",
            Self::Delta => "delta",
            Self::DeltaTree => "delta-tree",
            Self::DeltaPush => "delta-push",
        }
    }

    /// Whether nodes send at an interval, and not immediately.
    pub const fn is_periodic(self) -> bool {
        !matches!(self, Self::DeltaTree)
    }
}

/// A name that no [`Strategy`] has.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[display("the variants are {}", Strategy::ALL.map(Strategy::name).join(", "))]
pub struct UnknownStrategy;

impl std::error::Error for UnknownStrategy {}

impl FromStr for Strategy {
    type Err = UnknownStrategy;

    fn from_str(name: &str) -> Result<Self, UnknownStrategy> {
        Self::ALL.into_iter().find(|strategy| strategy.name() == name).ok_or(UnknownStrategy)
    }
}
