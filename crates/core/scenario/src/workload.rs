//! The user's own workload: its values, their sizes, its writers and their rate. `named` has complete workloads.
//!
//! This file lists the keys whose values have a form of their own. `settings` declares all others.

pub(crate) mod named;
pub(crate) mod rate;
pub(crate) mod sizes;
pub(crate) mod values;
pub(crate) mod writers;

use toml::Value;

use crate::ScenarioKey;

/// A key whose values are no [`Range`](rumormill_protocol::Range).
pub(crate) struct WorkloadKey {
    pub(crate) path: &'static str,
    /// Checks and normalises a value.
    pub(crate) accept: fn(&Value) -> Option<Value>,
    /// The documentation. Its path is empty.
    describe: fn() -> ScenarioKey,
}

pub(crate) const KEYS: [WorkloadKey; 4] = [sizes::STATE_KEY, named::KEY, values::KEY, writers::KEY];

impl WorkloadKey {
    pub(crate) fn find(path: &str) -> Option<&'static Self> {
        KEYS.iter().find(|key| key.path == path)
    }

    pub(crate) fn documentation(&self) -> ScenarioKey {
        ScenarioKey { path: self.path.to_owned(), ..(self.describe)() }
    }
}

#[cfg(test)]
mod tests;
