//! Expands `workload.name` into the keys of a built-in workload.

use rumormill_protocol::Error;
use toml::Value;

use crate::{
    ScenarioBuilder,
    settings::{
        built_in::workloads,
        sizes,
        syntax::{values, write_rate, writers},
    },
};

/// The keys that are reset to their defaults before a workload is applied.
const RESET_KEYS: [&str; 12] = [
    sizes::KEYS_PER_NODE,
    sizes::STATE_BYTES,
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    values::KEY,
    writers::KEY,
    write_rate::KEY,
    "cluster.constant_bytes",
    "cluster.owners",
    "cluster.age",
    "workload.burst_interval",
    "workload.round_robin",
];

impl ScenarioBuilder {
    /// Replaces the workload of the current layers with the named one.
    pub(crate) fn apply_workload(&mut self, name: &Value) -> Result<(), Error> {
        let text = workloads::text(name).expect("the layer was checked");
        for path in RESET_KEYS {
            self.remove(path);
        }
        self.overlay(text)?;
        self.has_default_size = true;
        Ok(())
    }
}
