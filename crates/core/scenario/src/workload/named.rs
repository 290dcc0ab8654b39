//! `workload.name`: short files that describe the data and the writes of a real application.

use rumormill_protocol::{Setting, SettingValue};
use toml::{Table, Value};

use super::{WorkloadKey, rate, sizes, values, writers};
use crate::{ScenarioBuilder, ScenarioError, ScenarioKey, keys};

/// The workload of a file in `scenarios/workloads/`.
macro_rules! workload {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../../../scenarios/workloads/", $name, ".toml")))
    };
}

/// The names of the workloads, with their files. The first line of a file is its summary.
const WORKLOADS: [(&str, &str); 4] =
    [workload!("services"), workload!("heartbeats"), workload!("config"), workload!("blocks")];

/// The keys that a workload decides. It gives their defaults to those that its file does not set.
const DECIDED: [&str; 12] = [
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
        description: "Built-in workload of a real application. It replaces the earlier values, sizes, \
            writers and rate. Other keys change it further. `run --print` shows it as settings."
            .to_owned(),
        takes: keys::list(&WORKLOADS.map(|(name, _)| format!("\"{name}\"")), "or"),
        values: WORKLOADS.iter().map(|(name, text)| ((*name).to_owned(), summary(text))).collect(),
        ..ScenarioKey::default()
    },
};

fn text(name: &Value) -> Option<&'static str> {
    WORKLOADS.into_iter().find(|(own, _)| name.as_str() == Some(own)).map(|(_, text)| text)
}

/// Whether a workload gives this value to a setting of `[cluster]`.
pub(crate) fn has_cluster_setting(setting: &Setting, value: SettingValue) -> bool {
    WORKLOADS.iter().any(|(_, text)| {
        let file: Table = toml::from_str(text).expect("a built-in workload is valid");
        let own = file.get("cluster").and_then(|cluster| cluster.get(setting.name));
        own.and_then(|own| crate::values::read(&setting.range, own)) == Some(value)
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
        for path in DECIDED {
            self.remove(path);
        }
        self.overlay(text)?;
        self.has_default_size = true;
        Ok(())
    }
}
