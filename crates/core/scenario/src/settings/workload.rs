//! The `[workload]` table.

use std::time::Duration;

use rumormill_protocol::{
    choices,
    settings::{As, ByteSize, DAY, Fraction, Integer, Number, Span},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::{
    Values, Writers,
    settings::{
        built_in::workloads::NamedWorkload, limits::MAX_WRITE_BYTES, syntax::write_rate::WriteRate,
        trace::Trace,
    },
};

/// `[workload]`: writes, proposals, joins and leaves.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WorkloadSettings {
    /// Built-in workload modeled on a real application. The defaults are those of `services`. Replaces
    /// earlier settings for values, sizes, writers and write rate, and can be adjusted with other keys. Use
    /// `run --print` to see its settings.
    #[serde(with = "As::<NamedWorkload>")]
    pub name: Option<String>,
    /// Payload to write. `--values FILE` reads values from a file and records its hash and sizes here. You
    /// must then pass the same file whenever you run the scenario. The default is `"random"` in `load`, and
    /// with a program that can't carry JSON.
    #[serde(with = "As::<Values>")]
    pub values: Values,
    /// Number of nodes that issue writes, chosen at random from the initial cluster. A percentage also
    /// applies to nodes that join later. If only some nodes write, random crashes and leaves always exempt
    /// one writer.
    #[serde(with = "As::<Writers>")]
    pub writers: Writers,
    /// Cluster-wide write rate. The number of writes is exact, but by default their times and writers are
    /// random. Append "/node" for a per-writer rate, or a unit such as "/min" for a different time unit.
    /// With `[[write]]` entries, the default is 0.
    #[default(10.0)]
    #[serde(with = "As::<WriteRate>")]
    pub writes_per_second: f64,
    /// Size of each written value, in bytes. Defaults to `cluster.value_bytes` if you set that key.
    #[default(128)]
    #[serde(with = "ByteSize::<1, MAX_WRITE_BYTES>")]
    pub write_bytes: usize,
    /// Fraction of a key's previous value that a write changes, always in the same place. JSON keeps its
    /// structure and field names. At 100%, each write is an unrelated value.
    #[default(1.0)]
    #[serde(with = "Fraction")]
    pub change: f64,
    /// Interval between write bursts, or 0 for a steady rate. Each burst takes the first fifth of its
    /// interval, up to 1 s. The interval is adjusted to divide each phase evenly.
    #[serde(with = "Span::<0, DAY>")]
    pub burst_interval: Duration,
    /// Whether writes are evenly spaced and the writers take turns, so that each one writes at regular
    /// intervals.
    pub round_robin: bool,
    /// Consensus slots started per second. In each slot, nodes propose values and the cluster decides on
    /// one.
    #[serde(with = "Number::<0, 1_000>")]
    pub proposals_per_second: f64,
    /// Number of nodes that propose concurrently in each slot.
    #[default(1)]
    #[serde(with = "Integer::<1, 1_000>")]
    pub proposers: usize,
    /// Number of shared keys that all nodes write to, in addition to their own.
    #[serde(with = "Integer::<0, 65_536>")]
    pub hot_keys: usize,
    /// Fraction of writes that go to a hot key, if there are any.
    #[default(1.0)]
    #[serde(with = "Fraction")]
    pub hot_fraction: f64,
    /// Fraction of writes that delete an existing key.
    #[serde(with = "Fraction")]
    pub delete_fraction: f64,
    /// Which nodes the write metrics cover, both as writers and as receivers.
    #[default(MeasuredNodes::All)]
    pub measured_nodes: MeasuredNodes,
    /// Rate at which new nodes join the cluster.
    #[serde(with = "Number::<0, 1_000>")]
    pub joins_per_second: f64,
    /// Rate at which nodes leave gracefully.
    #[serde(with = "Number::<0, 1_000>")]
    pub leaves_per_second: f64,
    /// Recording of writes, crashes, leaves and joins to replay. `--trace FILE` reads it and records its hash
    /// here. You must then pass the same file whenever you run the scenario.
    #[serde(with = "As::<Trace>")]
    pub trace: Option<Trace>,
    /// How far into the trace the measured phase begins. The writes just before that are the warm-up, which
    /// defaults to 30 s, and everything earlier becomes the initial state and membership.
    #[serde(with = "Span::<0, { 36_525 * DAY }>")]
    pub trace_from: Option<Duration>,
}

choices! {
    /// Which nodes the write metrics cover.
    pub enum MeasuredNodes {
        /// All nodes that are up.
        All = "all",
        /// Only nodes that no fault targets.
        Healthy = "healthy",
    }
}
