use rand::RngExt;
use rumormill_protocol::{Key, Random, SHARED_KEY_PREFIX};
use rumormill_scenario::Scenario;

/// The keys to which nodes write.
pub(super) struct Keys {
    private_count: u32,
    shared_count: u32,
    /// The share of writes to shared keys.
    to_shared: f64,
}

impl Keys {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self {
            private_count: u32::try_from(scenario.cluster.keys_per_node).unwrap_or(u32::MAX),
            shared_count: u32::try_from(scenario.workload.hot_keys).unwrap_or(u32::MAX),
            to_shared: scenario.workload.hot_key_fraction,
        }
    }

    /// The shared key of the next write. `None` if it goes to a key of the writer.
    pub(super) fn draw_shared(&self, random: &mut Random) -> Option<Key> {
        let is_shared = self.shared_count > 0 && random.random_bool(self.to_shared);
        if !is_shared {
            return None;
        }
        Some(format!("{SHARED_KEY_PREFIX}h{}", random.random_range(0..self.shared_count)).into())
    }

    /// A random key of the writer.
    pub(super) fn draw_own(&self, random: &mut Random) -> Key {
        key(random.random_range(0..self.private_count))
    }
}

/// The name of a node's own key.
pub(crate) fn key(number: u32) -> Key {
    format!("k{number}").into()
}
