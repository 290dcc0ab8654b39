//! Built-in workloads modeled on real applications, selected by `workload.name`.

use rumormill_protocol::{
    Error,
    settings::{Syntax, choice_schema},
};
use schemars::Schema;
use toml::Value;

use super::{rate, sizes, values, writers};
use crate::{ScenarioBuilder, preset};

/// Embeds a file from `workloads/`.
macro_rules! workload {
    ($name:literal) => {
        ($name, include_str!(concat!("../../workloads/", $name, ".toml")))
    };
}

/// The `(name, TOML)` pairs. Each file's first line is its user-facing description.
pub(crate) const WORKLOADS: [(&str, &str); 4] =
    [workload!("services"), workload!("heartbeats"), workload!("config"), workload!("blocks")];

/// The keys that are reset to their defaults before a workload is applied.
const RESET_KEYS: [&str; 12] = [
    sizes::KEYS_PER_NODE,
    sizes::STATE_BYTES,
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    values::KEY,
    writers::KEY,
    rate::KEY,
    "cluster.constant_bytes",
    "cluster.owners",
    "cluster.age",
    "workload.burst_interval",
    "workload.round_robin",
];

pub(crate) const KEY: &str = "workload.name";

/// The syntax of `workload.name`.
pub(crate) struct NamedWorkload;

impl Syntax for NamedWorkload {
    type Parsed = String;

    fn read(value: &Value) -> Option<String> {
        text(value).and(value.as_str()).map(str::to_owned)
    }

    fn write(name: String) -> Value {
        name.into()
    }

    fn schema() -> Schema {
        choice_schema(WORKLOADS.map(|(name, text)| (name, preset::description(text))))
    }
}

fn text(name: &Value) -> Option<&'static str> {
    WORKLOADS.into_iter().find(|(candidate, _)| name.as_str() == Some(candidate)).map(|(_, text)| text)
}

impl ScenarioBuilder {
    /// Replaces the workload of the current layers with the named one.
    pub(crate) fn apply_workload(&mut self, name: &Value) -> Result<(), Error> {
        let text = text(name).expect("the layer was checked");
        for path in RESET_KEYS {
            self.remove(path);
        }
        self.overlay(text)?;
        self.has_default_size = true;
        Ok(())
    }
}
