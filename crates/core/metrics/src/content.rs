//! Metrics about the final keys and values of live nodes: their block of `result.json` and their rows of the catalogue.

mod collector;

use derive_more::Display;
use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Basis, Better::Lower, Family, Level::Listed, MetricSpec, Section, field::field, metric_spec::MetricGroup,
};

pub(crate) use collector::{ContentCollector, nodes_differ};

/// The comparison of the keys and values of all live nodes at the end of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentResult {
    /// Live nodes whose content differs from the most common one, or that lack the last write of a live writer.
    /// `null` if not checked.
    pub diverged: Option<u64>,
    /// Keys of live writers that no live node has, although a node once had them and has been up ever since.
    /// `null` if not checked.
    pub lost_keys: Option<u64>,
    /// The reason why the content was not checked. Missing if it was, or if the run ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<NotChecked>,
}

/// The reason why the content of the nodes was not checked.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NotChecked {
    /// The protocol stores no keys, or a live node did not show them.
    #[display("the nodes do not show their keys and values")]
    NotReported,
    /// A partition, pause or block lasted until the end.
    #[display("a partition or pause lasted until the end")]
    FaultActive,
    /// Writes were still missing, less than 60 s after the last write or fault.
    #[display("writes were still missing, less than {} s after the last write or fault", collector::QUIET_TIME.as_secs())]
    WritesMissing,
}

impl ContentResult {
    /// Whether the check found diverged nodes or lost keys.
    pub fn is_damaged(&self) -> bool {
        self.diverged > Some(0) || self.lost_keys > Some(0)
    }
}

const ROW: MetricGroup = MetricGroup::new(Family::Content, Basis::Times);

/// The row of `content.diverged`.
pub const DIVERGED: MetricSpec =
    ROW.named("diverged", "Nodes with diverged content").one(field!(content.diverged), Count, Lower, Listed);

/// The row of `content.lost_keys`.
pub const LOST_KEYS: MetricSpec =
    ROW.named("lost-keys", "Lost keys").one(field!(content.lost_keys), Count, Lower, Listed);

/// The rows of the family in the order of the tables.
pub(crate) fn section() -> Section {
    Section::new("Keys and values at the end").with(DIVERGED).with(LOST_KEYS)
}
