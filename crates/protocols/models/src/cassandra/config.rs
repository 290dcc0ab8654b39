use std::time::Duration;

use rumormill_protocol::{KeyExpiry, NodeId, ProtocolTraits, Range, Settings, settings};

use super::GOSSIP_INTERVAL;

settings! {
    /// The settings of a Cassandra node, with the names and defaults of cassandra.yaml and of the Java properties.
    pub struct CassandraSettings {
        /// Highest phi of a live member. Phi is the time since the member's last heartbeat, divided by 2.3 times
        /// the mean interval between its heartbeats. So each step of 1 adds 2.3 to 3 s to the detection.
        phi_convict_threshold: f64 = 8.0, Range::number(5.0, 16.0);
        /// Number of tokens of a node. Most messages have all tokens of their sender. Before Cassandra 4.0, the default was 256.
        num_tokens: u32 = 16, Range::integer(1, 1_536);
        /// Interval between heartbeats that a node assumes for a new member. It counts as much as a measured one.
        fd_initial_value: Duration = Duration::from_secs(2), Range::INTERVAL;
        /// Longer intervals between heartbeats do not count for the mean. The default is `fd_initial_value`.
        fd_max_interval: Duration = Duration::from_secs(2), Range::INTERVAL;
        /// A node that stood still for longer than this time declares no member dead for the same time.
        max_local_pause: Duration = Duration::from_secs(5), Range::INTERVAL;
    }
}

/// After this many rounds of gossip, the mean interval of a new member differs by less than a tenth from that of a full window.
const LEARNING_ROUNDS: u32 = 120;

impl Settings for CassandraSettings {
    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("fd_max_interval") {
            self.fd_max_interval = self.fd_initial_value;
        }
    }

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: GOSSIP_INTERVAL,
            gossip_interval: GOSSIP_INTERVAL,
            detector_warm_up: GOSSIP_INTERVAL * LEARNING_ROUNDS,
            gossips_with_seeds: true,
            // A node begins with only its built-in states, and a restart replaces all its states.
            writes_are_events: true,
            may_lose_writes: true,
            key_expiry: KeyExpiry { after_restart: true, ..KeyExpiry::default() },
            model_of: Some("Cassandra 5.0.9"),
            limitations: Some(
                "The model of Cassandra leaves out queries, hints, streaming, and the pauses that they cause. \
                 Its bytes hold for version 5.0 without TLS.",
            ),
            ..ProtocolTraits::default()
        }
    }
}

/// The settings of a node, and the facts of its cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct CassandraConfig {
    /// The settings of the scenario.
    pub settings: CassandraSettings,
    /// The seed nodes of a node that does not get them with its start.
    pub seeds: Vec<NodeId>,
    /// The number of nodes at the start. A restarted node has their addresses on its disk.
    pub first_nodes: usize,
    /// The number of nodes, with those that join later.
    pub nodes: usize,
}
