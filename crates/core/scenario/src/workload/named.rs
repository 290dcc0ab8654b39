//! Built-in workloads modeled on real applications, selected by `workload.name`.

use rumormill_protocol::{Setting, SettingValue};
use toml::{Table, Value};

use super::{WorkloadKey, rate, sizes, values, writers};
use crate::{ScenarioBuilder, ScenarioError, ScenarioKey, keys};

/// Embeds a file from `scenarios/workloads/`.
macro_rules! workload {
    ($name:literal) => {
        ($name, include_str!(concat!("../../scenarios/workloads/", $name, ".toml")))
    };
}

/// The `(name, TOML)` pairs. Each file's first line is its user-facing description.
const WORKLOADS: [(&str, &str); 4] =
    [workload!("services"), workload!("heartbeats"), workload!("config"), workload!("blocks")];

/// The keys that are reset to their defaults before a workload is applied.
const RESET_KEYS: [&str; 12] = [
    sizes::KEYS_PER_NODE,
    sizes::STATE_KEY.path,
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    values::KEY.path,
    writers::KEY.path,
    rate::KEY,
    "cluster.constant_bytes",
    "cluster.owners",
    "cluster.age",
    "workload.burst_interval",
    "workload.round_robin",
];

pub(crate) const KEY: WorkloadKey = WorkloadKey {
    path: "workload.name",
    accept: |value| text(value).map(|_| value.clone()),
    describe: || ScenarioKey {
        description: "Built-in workload modeled on a real application. Replaces earlier settings for \
            values, sizes, writers and write rate, and can be adjusted with other keys. Use `run \
            --print` to see its settings."
            .to_owned(),
        takes: keys::list(&WORKLOADS.map(|(name, _)| format!("\"{name}\"")), "or"),
        values: WORKLOADS.iter().map(|(name, text)| ((*name).to_owned(), summary(text))).collect(),
        ..ScenarioKey::default()
    },
};

fn text(name: &Value) -> Option<&'static str> {
    WORKLOADS.into_iter().find(|(candidate, _)| name.as_str() == Some(candidate)).map(|(_, text)| text)
}

/// Whether any built-in workload sets this `[cluster]` setting to `value`.
pub(crate) fn has_cluster_setting(setting: &Setting, value: SettingValue) -> bool {
    WORKLOADS.iter().any(|(_, text)| {
        let file: Table = toml::from_str(text).expect("a built-in workload is valid");
        let candidate = file.get("cluster").and_then(|cluster| cluster.get(setting.name));
        candidate.and_then(|candidate| crate::values::read(&setting.range, candidate)) == Some(value)
    })
}

fn summary(text: &str) -> String {
    text.lines().next().unwrap_or_default().trim_start_matches("# ").to_owned()
}

impl ScenarioBuilder {
    /// Replaces the workload of the current layers with the named one.
    pub(crate) fn apply_workload(&mut self, name: &Value) -> Result<(), ScenarioError> {
        let unknown = || ScenarioError::invalid_value(KEY.path, name, KEY.documentation().takes);
        let text = text(name).ok_or_else(unknown)?;
        for path in RESET_KEYS {
            self.remove(path);
        }
        self.overlay(text)?;
        self.has_default_size = true;
        Ok(())
    }
}
