//! Workload configuration: value contents and sizes, writers, write rate and built-in workloads.
//!
//! The keys listed here need custom parsing. All others are declared in `settings`.

mod memory;
pub(crate) mod named;
pub(crate) mod rate;
pub(crate) mod sizes;
pub(crate) mod values;
pub(crate) mod writers;

use toml::Value;

use crate::ScenarioKey;

/// A key that is parsed and documented by hand rather than through `settings!`.
pub(crate) struct WorkloadKey {
    pub(crate) path: &'static str,
    /// Validates and normalizes a value.
    pub(crate) accept: fn(&Value) -> Option<Value>,
    /// Returns the key's documentation, without its path.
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
