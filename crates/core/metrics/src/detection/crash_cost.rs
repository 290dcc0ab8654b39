//! The bytes that crashes add to the traffic of an idle cluster.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{IpVersion, MessageCategory};

/// Traffic sent by all live nodes during a time window.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct TrafficWindow {
    nodes: f64,
    seconds: f64,
    wire_bytes: f64,
    message_bytes: u64,
    /// The parts of `message_bytes` spent on anti-entropy (full state and digests) and on deltas.
    exchange_bytes: u64,
    value_bytes: u64,
}

impl TrafficWindow {
    /// `sent` is what `nodes` nodes have sent in `seconds`.
    pub fn new(sent: &TrafficCounters, ip: IpVersion, nodes: usize, seconds: f64) -> Self {
        let by_category = sent.scaled_to_transmitted().compressed;
        Self {
            nodes: nodes as f64,
            seconds,
            wire_bytes: sent.wire_bytes(ip) as f64,
            message_bytes: by_category.iter().sum(),
            exchange_bytes: by_category[MessageCategory::FullState.index()]
                + by_category[MessageCategory::Digest.index()],
            value_bytes: by_category[MessageCategory::Delta.index()],
        }
    }

    /// Whether nodes were still sending deltas.
    pub const fn has_values(&self) -> bool {
        self.value_bytes > 0
    }

    /// The bytes per live node that each of the crashes in this window added to the `idle` traffic. `None` if
    /// the nodes sent no more than before, as on saturated links.
    pub fn bytes_per_crash(&self, crashes: usize, idle: &Self) -> Option<u64> {
        let bytes_per_node = self.added_bytes(idle) / self.nodes;
        (bytes_per_node > 0.0).then(|| (bytes_per_node / crashes as f64).round() as u64)
    }

    fn time_ratio(&self, other: &Self) -> f64 {
        self.nodes * self.seconds / (other.nodes * other.seconds)
    }

    /// The bytes sent in excess of `idle`.
    ///
    /// Nodes don't sync with dead peers, and that saving would mask the cost of a crash. If idle traffic is
    /// mostly anti-entropy, we therefore scale it by the bytes synced rather than by time.
    fn added_bytes(&self, idle: &Self) -> f64 {
        let ratio = if 2 * idle.exchange_bytes > idle.message_bytes {
            self.exchange_bytes as f64 / idle.exchange_bytes as f64
        } else {
            self.time_ratio(idle)
        };
        self.wire_bytes - ratio * idle.wire_bytes
    }
}
