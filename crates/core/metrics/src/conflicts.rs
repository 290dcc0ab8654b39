//! Metrics for concurrent writes to shared keys.

mod collector;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Lower, Neither},
    Level::Full,
    MeasurementKind, MetricGroup, Section,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ConflictsCollector;

/// Concurrent writes to shared keys, and whether nodes reported them as conflicts.
///
/// Two writes to the same key are concurrent if neither writer had applied the other's write. Only writes of
/// the measured phase count. A node reports a conflict between two current values. Such a report also covers
/// earlier writes that only one of the two values replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Conflicts {
    /// Writes to shared keys.
    pub writes: u64,
    /// Concurrent pairs. A pair counts only if, at the end, nodes have both writes, or later writes that
    /// replaced them.
    pub concurrent_pairs: u64,
    /// Concurrent pairs that a node reported as a conflict.
    pub reported_pairs: u64,
    /// Concurrent pairs that no node reported.
    pub missed_pairs: u64,
    /// Reported conflicts between writes that were not concurrent.
    pub spurious_pairs: u64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Conflicts, MeasurementKind::Times);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Conflicts on shared keys")
        .with(DEFAULTS.named("conflicts", "Concurrent write pairs")
            .one(field!(conflicts?.concurrent_pairs), Count, Neither, Full))
        .with(DEFAULTS.named("conflicts-reported", "Reported conflicts")
            .one(field!(conflicts?.reported_pairs), Count, Neither, Full))
        .with(DEFAULTS.named("conflicts-missed", "Missed conflicts")
            .one(field!(conflicts?.missed_pairs), Count, Lower, Full))
        .with(DEFAULTS.named("conflicts-spurious", "Spurious conflicts")
            .one(field!(conflicts?.spurious_pairs), Count, Lower, Full))
}
