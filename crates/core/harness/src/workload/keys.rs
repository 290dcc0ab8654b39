//! Key selection for writes.

use rand::RngExt;
use rumormill_protocol::{Key, Random, SHARED_KEY_PREFIX};
use rumormill_scenario::Scenario;

/// The key space: each writer's private keys, plus the hot keys that all writers share.
pub(super) struct Keys {
    private_count: u32,
    shared_count: u32,
    /// The fraction of writes that go to shared keys.
    shared_fraction: f64,
}

impl Keys {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self {
            private_count: u32::try_from(scenario.cluster.keys_per_node).unwrap_or(u32::MAX),
            shared_count: u32::try_from(scenario.workload.hot_keys).unwrap_or(u32::MAX),
            shared_fraction: scenario.workload.hot_fraction,
        }
    }

    /// Picks a shared key for the next write, or returns `None` if it should use a private one.
    pub(super) fn draw_shared(&self, random: &mut Random) -> Option<Key> {
        let is_multi_writer = self.shared_count > 0 && random.random_bool(self.shared_fraction);
        if !is_multi_writer {
            return None;
        }
        Some(format!("{SHARED_KEY_PREFIX}h{}", random.random_range(0..self.shared_count)).into())
    }

    /// Picks one of the writer's private keys.
    pub(super) fn draw_own(&self, random: &mut Random) -> Key {
        key(random.random_range(0..self.private_count))
    }
}

/// The name of the private key with this index.
pub(crate) fn key(number: u32) -> Key {
    format!("k{number}").into()
}
