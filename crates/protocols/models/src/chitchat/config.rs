use std::time::Duration;

use rumormill_protocol::{KeyExpiry, ProtocolTraits, Range, Settings, Similar, TextEncoding, settings};

use super::WRITE_BYTES_MAX;
use crate::arrivals::{Prior, Sampling};

settings! {
    /// The settings of a chitchat node, with the names and defaults of the library.
    pub struct ChitchatConfig {
        /// Time between two rounds of gossip. In each round, a node exchanges states with 3 live members.
        gossip_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// Highest phi of a live member. A member's phi is the time since its last heartbeat,
        /// divided by the mean interval between its heartbeats.
        phi_threshold: f64 = 8.0, Range::number(1.0, 100.0);
        /// Number of intervals between heartbeats that count for the mean.
        sampling_window_size: usize = 1_000, Range::whole(1, 100_000);
        /// Longer intervals between heartbeats do not count for the mean.
        max_interval: Duration = Duration::from_secs(10), Range::INTERVAL;
        /// Interval between heartbeats that a node assumes at first. It counts as much as 5 measured ones.
        initial_interval: Duration = Duration::from_secs(5), Range::INTERVAL;
        /// A node removes a dead member after this time. After half of it, messages do not contain the member.
        dead_node_grace_period: Duration = Duration::from_secs(24 * 60 * 60), Range::INTERVAL;
    }
}

/// After this many rounds of gossip, the assumed first interval changes the mean by less than a tenth.
const LEARNING_ROUNDS: u32 = 120;

/// The weight of `initial_interval` in the mean.
const INITIAL_WEIGHT: f64 = 5.0;

impl ChitchatConfig {
    pub(super) const fn sampling(&self) -> Sampling {
        Sampling { window_size: self.sampling_window_size, max_interval: self.max_interval }
    }

    pub(super) const fn prior(&self) -> Prior {
        Prior { count: INITIAL_WEIGHT, interval: self.initial_interval }
    }
}

impl Settings for ChitchatConfig {
    const SIMILAR: &'static [Similar] = &[Similar {
        software: &["quickwit"],
        product: None,
        differs: "Quickwit also gossips its indexing tasks, and exchanges large states over gRPC",
    }];

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: self.gossip_interval,
            gossip_interval: self.gossip_interval,
            learning: self.gossip_interval * LEARNING_ROUNDS,
            write_bytes_max: Some(WRITE_BYTES_MAX),
            text_encoding: Some(TextEncoding::Base64),
            key_expiry: KeyExpiry {
                after_goodbye: None,
                after_restart: true,
                after_down_for: Some(self.dead_node_grace_period / 2),
            },
            follows: Some("chitchat 0.13"),
            ..ProtocolTraits::default()
        }
    }
}
