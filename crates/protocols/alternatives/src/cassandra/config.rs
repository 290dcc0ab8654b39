//! Settings for the Cassandra model.

use std::time::Duration;

use rumormill_protocol::{
    KeyExpiry, NodeId, Settings, Subject,
    settings::{Integer, Interval, Number},
    subject::{Detector, Gossip, History, Membership, Notes, State},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use super::GOSSIP_INTERVAL;

/// Cassandra settings, with the names and defaults of `cassandra.yaml` and its system properties.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CassandraSettings {
    /// Phi above which a member is declared dead. Phi is the time since its last heartbeat divided by
    /// (2.3 × the mean heartbeat interval), so each increment adds 2.3 to 3 s of detection latency.
    #[default(8.0)]
    #[serde(with = "Number::<5, 16>")]
    pub phi_convict_threshold: f64,
    /// Tokens per node. Most messages carry all of their sender's tokens. The default was 256
    /// before Cassandra 4.0.
    #[default(16)]
    #[serde(with = "Integer::<1, 1_536, u32>")]
    pub num_tokens: u32,
    /// Heartbeat interval assumed for a new member. It has the weight of one sample.
    #[default(Duration::from_secs(2))]
    #[serde(with = "Interval")]
    pub fd_initial_value: Duration,
    /// Heartbeat intervals longer than this are excluded from the mean. Defaults to
    /// `fd_initial_value`.
    #[default(Duration::from_secs(2))]
    #[serde(with = "Interval")]
    pub fd_max_interval: Duration,
    /// After stalling for longer than this, a node waits this long before declaring any member dead.
    #[default(Duration::from_secs(5))]
    #[serde(with = "Interval")]
    pub max_local_pause: Duration,
}

/// Gossip rounds until a new member's mean interval is within 10% of that of a full window.
const WARM_UP_ROUNDS: u32 = 120;

impl Settings for CassandraSettings {
    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("fd_max_interval") {
            self.fd_max_interval = self.fd_initial_value;
        }
    }

    fn subject(&self) -> Subject {
        Subject {
            period: GOSSIP_INTERVAL,
            detector: Detector { warm_up: GOSSIP_INTERVAL * WARM_UP_ROUNDS, ..Detector::default() },
            membership: Membership { uses_seeds: true, ..Membership::default() },
            gossip: Gossip { interval: GOSSIP_INTERVAL, may_lose_writes: true, ..Gossip::default() },
            // A node begins with only its built-in states, and a restart replaces all its states.
            state: State {
                writes_are_events: true,
                history: Some(History::LastValues),
                key_expiry: KeyExpiry { after_restart: true, ..KeyExpiry::default() },
                ..State::default()
            },
            notes: Notes {
                model_of: Some("Cassandra 5.0.9"),
                limitations: Some(
                    "The Cassandra model omits queries, hints, streaming and the pauses they cause. \
                     Byte counts apply to version 5.0 without TLS.",
                ),
                ..Notes::default()
            },
            ..Subject::default()
        }
    }
}

/// A node's settings and cluster layout.
#[derive(Clone, Debug, PartialEq)]
pub struct CassandraConfig {
    /// Settings from the scenario.
    pub settings: CassandraSettings,
    /// The seeds to use after a warm boot.
    pub seeds: Vec<NodeId>,
    /// Initial cluster size. A restarted node has these nodes' addresses on disk.
    pub initial_nodes: usize,
    /// Total number of nodes, including those that join later.
    pub nodes: usize,
}
