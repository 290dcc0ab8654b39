//! The workload that a run actually applied.

mod collector;

use rumormill_protocol::Unit::{Bytes, Fraction};
use serde::{Deserialize, Serialize};

use crate::{
    Better::Neither,
    Level::{Full, Listed},
    MeasurementKind, MetricGroup, MetricSpec, Section,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::WorkloadCollector;

/// State size and write rate during the measured phase, as observed rather than as configured.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorkloadResult {
    /// The content of the values: `random`, `json` or `file`.
    pub values: String,
    /// What `--values` read. Absent for generated values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_file: Option<ValueFileStats>,
    /// The fraction of the true bandwidth that may be missing because that file's values repeat. Absent below
    /// 10%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_values_error: Option<f64>,
    /// How long the workload is assumed to have run before the boot (`cluster.age`). Absent if the nodes start
    /// without a history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<f64>,
    /// The number of nodes that may write. Absent if all may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writers: Option<u64>,
    /// Size of a node's own values, averaged over live nodes and time. Absent if nodes start empty or don't
    /// report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_bytes_per_node: Option<f64>,
    /// Mean size of the written values, in bytes. Absent without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes: Option<f64>,
    /// Fraction of the state's bytes that get a new value in one second, from 0 to 1. A key counts once in
    /// each second. Absent without a state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_fraction_per_second: Option<f64>,
}

/// The values in the file or directory passed to `--values`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValueFileStats {
    /// The number of values, including duplicates.
    pub count: u64,
    /// Their mean size.
    pub mean_bytes: f64,
    /// How many times smaller zstd level 1 makes 64 KiB pages of shuffled values. At least 1.
    pub compression_ratio: f64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Workload, MeasurementKind::Facts);

/// The catalog entry for `workload.changed_fraction_per_second`.
#[rustfmt::skip]
pub const STATE_CHANGE_RATE: MetricSpec = DEFAULTS
    .named("state-changes", "State changed per second")
    .one(field!(workload?.changed_fraction_per_second), Fraction, Neither, Listed);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Workload")
        .with(DEFAULTS.named("state", "State size per node, mean")
            .one(field!(workload?.state_bytes_per_node), Bytes, Neither, Full))
        .with(STATE_CHANGE_RATE)
}

/// A bandwidth or a ratio that repeated values may have changed by this fraction gets no ratio.
pub const SEVERE_ERROR: f64 = 0.5;
