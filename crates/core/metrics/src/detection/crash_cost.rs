//! The bytes that crashes add to the traffic of an idle cluster.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Cause, IpVersion};

/// The traffic of all live nodes in some time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct TrafficWindow {
    nodes: f64,
    seconds: f64,
    wire_bytes: f64,
    message_bytes: u64,
    /// The part of `message_bytes` for full state and digests, and that for single values.
    exchange_bytes: u64,
    value_bytes: u64,
}

impl TrafficWindow {
    /// `sent` is what `nodes` nodes have sent in `seconds`.
    pub fn new(sent: &TrafficCounters, ip: IpVersion, nodes: usize, seconds: f64) -> Self {
        let by_cause = sent.departed().compressed;
        Self {
            nodes: nodes as f64,
            seconds,
            wire_bytes: sent.wire_bytes(ip) as f64,
            message_bytes: by_cause.iter().sum(),
            exchange_bytes: by_cause[Cause::FullState.index()] + by_cause[Cause::Digest.index()],
            value_bytes: by_cause[Cause::Delta.index()],
        }
    }

    /// Whether nodes still sent each other values.
    pub const fn has_values(&self) -> bool {
        self.value_bytes > 0
    }

    /// The bytes per live node that each of the crashes in this window added to the `idle` traffic. `None` if the
    /// nodes sent no more than before, as on saturated links.
    pub fn bytes_per_crash(&self, crashes: usize, idle: &Self) -> Option<u64> {
        let bytes_per_node = self.added_bytes(idle) / self.nodes;
        (bytes_per_node > 0.0).then(|| (bytes_per_node / crashes as f64).round() as u64)
    }

    fn time_ratio(&self, other: &Self) -> f64 {
        self.nodes * self.seconds / (other.nodes * other.seconds)
    }

    /// The bytes beyond those of an idle cluster. Nodes exchange no state with dead nodes, and this saving would hide
    /// the cost of a crash. So idle traffic that consists mostly of exchanges is scaled by exchanged bytes, not by time.
    fn added_bytes(&self, idle: &Self) -> f64 {
        let ratio = if 2 * idle.exchange_bytes > idle.message_bytes {
            self.exchange_bytes as f64 / idle.exchange_bytes as f64
        } else {
            self.time_ratio(idle)
        };
        self.wire_bytes - ratio * idle.wire_bytes
    }
}
