//! End-of-run consistency metrics.
//!
//! A node's *state* is the set of keys and values that it stores.

mod collector;

use derive_more::Display;
use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Better::Lower, Level::Listed, MeasurementKind, MetricGroup, MetricSpec, Section, field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::{ConsistencyCollector, nodes_differ};

/// The result of comparing all live nodes' keys and values at the end of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsistencyResult {
    /// Live nodes whose state differs from the most common one, or that missed the last write of a live
    /// writer. `null` if not checked.
    ///
    /// For a library, the nodes that ever received a value with a wrong checksum.
    pub diverged: Option<u64>,
    /// Keys of live writers that no live node has, although a node once had them and has been up ever since.
    /// `null` if not checked.
    pub lost_keys: Option<u64>,
    /// Why the state was not checked. Absent if it was, or if the run ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<NotChecked>,
}

/// Why the state of the nodes was not checked.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NotChecked {
    /// The protocol stores no keys, or a live node didn't report them.
    #[display("the nodes don't report their keys and values")]
    NotReported,
    /// A library delivered values without checksums, or delivered none.
    #[display("the library didn't report checksums of received values")]
    NoChecksums,
    /// A partition, pause or block lasted until the end.
    #[display("a partition or pause lasted until the end")]
    FaultActive,
    /// Writes were missing, but may still have been in flight when the run ended.
    #[display("writes may still have been in flight")]
    WritesMissing,
}

impl ConsistencyResult {
    /// Whether the check found diverged nodes or lost keys.
    pub fn has_divergence_or_loss(&self) -> bool {
        self.diverged > Some(0) || self.lost_keys > Some(0)
    }
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Consistency, MeasurementKind::Times);

/// The catalog entry for `consistency.diverged`.
pub const DIVERGED: MetricSpec =
    DEFAULTS.named("diverged", "Diverged nodes").one(field!(consistency.diverged), Count, Lower, Listed);

/// The catalog entry for `consistency.lost_keys`.
pub const LOST_KEYS: MetricSpec =
    DEFAULTS.named("lost-keys", "Lost keys").one(field!(consistency.lost_keys), Count, Lower, Listed);

/// This group's metrics, in display order.
pub(crate) fn section() -> Section {
    Section::new("Final consistency").with(DIVERGED).with(LOST_KEYS)
}
