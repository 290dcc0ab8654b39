//! Key selection for writes.

use rand::RngExt;
use rumormill_protocol::{Key, Random, SHARED_KEY_PREFIX};
use rumormill_scenario::Case;

/// The key space: each writer's private keys, plus the hot keys that all writers share.
pub(super) struct Keys {
    pub(super) private_count: u32,
    shared_count: u32,
    /// The fraction of writes that go to shared keys.
    shared_fraction: f64,
}

/// A position in the key space.
#[derive(Clone, Copy)]
pub(super) enum KeyIndex {
    Private(u32),
    Shared(u32),
}

impl Keys {
    pub(super) fn new(case: &Case) -> Self {
        Self {
            private_count: u32::try_from(case.cluster.keys_per_node).unwrap_or(u32::MAX),
            shared_count: u32::try_from(case.workload.hot_keys).unwrap_or(u32::MAX),
            shared_fraction: case.workload.hot_fraction,
        }
    }

    /// Picks the key for the next write.
    pub(super) fn draw(&self, random: &mut Random) -> KeyIndex {
        self.draw_shared(random)
            .unwrap_or_else(|| KeyIndex::Private(random.random_range(0..self.private_count)))
    }

    /// Every key, with the probability that [`draw`](Self::draw) picks it.
    pub(super) fn probabilities(&self) -> impl Iterator<Item = (KeyIndex, f64)> {
        let shared_fraction = if self.shared_count > 0 { self.shared_fraction } else { 0.0 };
        let each = |count: u32, fraction: f64, key: fn(u32) -> KeyIndex| {
            (0..count).map(move |number| (key(number), fraction / f64::from(count)))
        };
        each(self.private_count, 1.0 - shared_fraction, KeyIndex::Private).chain(each(
            self.shared_count,
            shared_fraction,
            KeyIndex::Shared,
        ))
    }

    /// Picks a shared key for the next write, or returns `None` if it should use a private one.
    pub(super) fn draw_shared(&self, random: &mut Random) -> Option<KeyIndex> {
        let is_shared = self.shared_count > 0 && random.random_bool(self.shared_fraction);
        is_shared.then(|| KeyIndex::Shared(random.random_range(0..self.shared_count)))
    }
}

impl KeyIndex {
    pub(super) fn name(self) -> Key {
        match self {
            Self::Private(number) => key(number),
            Self::Shared(number) => format!("{SHARED_KEY_PREFIX}h{number}").into(),
        }
    }
}

/// The name of the private key with this index.
pub(crate) fn key(number: u32) -> Key {
    format!("k{number}").into()
}
