//! The network model: latency, jitter, loss and rate limits. All backends apply it on the sending side.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{IpVersion, NodeId, NodeSet};
use smart_default::SmartDefault;

use crate::TrafficCounters;

mod arrival_order;
mod egress;
mod link_capacity;
mod loss;
pub(crate) mod packet_log;
mod rate_limit;

/// The zone of each node, and the paths between zones.
#[derive(Clone, Debug, PartialEq)]
pub struct Zones {
    zone_by_node: Vec<u8>,
    count: usize,
    /// A `count` × `count` matrix in row-major order, with one row per source zone.
    paths: Vec<Path>,
}

/// The network conditions from one zone to another, or inside a zone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Path {
    /// Minimum one-way latency.
    pub latency: Duration,
    /// Upper bound of the uniformly distributed extra latency.
    pub jitter: Duration,
    /// Packet loss rate, from 0 to 1.
    pub loss: f64,
    /// A per-sender rate limit for this path, or `None` to use the sender's regular uplink.
    pub rate_bits_per_second: Option<u64>,
}

impl Zones {
    /// Creates a topology. `zone_by_node` is indexed by node ID, and `paths[a][b]` leads from zone `a` to
    /// `b`.
    ///
    /// # Panics
    /// If `paths` is not square or a node's zone is out of range.
    pub fn new(zone_by_node: Vec<u8>, paths: Vec<Vec<Path>>) -> Self {
        let count = paths.len();
        assert!(paths.iter().all(|row| row.len() == count), "the path matrix must be square");
        assert!(zone_by_node.iter().all(|zone| usize::from(*zone) < count), "zone out of range");
        Self { zone_by_node, count, paths: paths.concat() }
    }

    /// The number of zones.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the zone of `node`. Unknown nodes are placed in zone 0.
    #[inline]
    pub fn zone(&self, node: NodeId) -> usize {
        self.zone_by_node.get(node.index()).copied().unwrap_or(0).into()
    }

    /// The path from one zone to another.
    #[inline]
    pub fn path(&self, from: usize, to: usize) -> &Path {
        &self.paths[from * self.count + to]
    }

    /// All paths in row-major order, with one row per source zone.
    pub fn paths(&self) -> &[Path] {
        &self.paths
    }

    fn latency_min(&self) -> Option<Duration> {
        self.paths.iter().map(|path| path.latency).min()
    }
}

#[cfg(test)]
mod tests;
mod uplink;

pub use egress::{Egress, MAX_PACKETS_IN_FLIGHT};
pub use link_capacity::{Downlink, LinkCapacity};
pub use uplink::{Impairment, PacketOutcome, PacketProtocol, Uplink};

/// The base network conditions. The default is a perfect network with no delay or loss.
///
/// A packet passes through the sender's rate limit, may be lost, is delayed by latency plus jitter, and
/// finally passes through the receiver's rate limit. Packets between a pair of nodes stay in order unless
/// `reorder` delays them.
#[derive(Clone, Debug, PartialEq, SmartDefault)]
pub struct NetworkConfig {
    /// The IP version, which determines header sizes.
    #[default(IpVersion::V4)]
    pub ip: IpVersion,
    /// Minimum one-way latency.
    pub latency: Duration,
    /// Upper bound of the uniformly distributed extra latency.
    pub jitter: Duration,
    /// Long-run packet loss rate, from 0 to 1.
    pub loss: f64,
    /// Mean length of a sender's loss bursts in packets, across all destinations. Independent losses already
    /// average 1 / (1 − `loss`), so smaller values have no effect.
    #[default(1.0)]
    pub loss_burst: f64,
    /// Each node's uplink rate, including headers (at least 1). The queue holds one second of traffic or 256
    /// KiB, whichever is more, and then tail-drops.
    pub rate_bits_per_second: Option<u64>,
    /// Each node's downlink rate, with a queue sized by the same rule. Simulation only.
    pub down_bits_per_second: Option<u64>,
    /// The CPU time needed to send or receive one packet. Simulation only.
    pub cpu_per_packet: Duration,
    /// Per-group overrides of the link rates.
    pub groups: Vec<(NodeSet, LinkCapacity)>,
    /// Probability that a packet is delayed so that later ones can overtake it. The extra delay is another
    /// sample of latency plus jitter, but at least 1 ms.
    pub reorder: f64,
    /// Probability that a packet arrives twice.
    pub duplicate: f64,
    /// The zone topology, if any. Its paths override `latency`, `jitter` and `loss`.
    pub zones: Option<Arc<Zones>>,
}

impl NetworkConfig {
    /// Whether every packet arrives immediately and exactly once.
    pub fn is_perfect(&self) -> bool {
        // The burst length only matters with loss and `ip` only with a rate limit. CPU time is charged to the
        // node rather than the network.
        *self
            == Self {
                loss_burst: self.loss_burst,
                ip: self.ip,
                cpu_per_packet: self.cpu_per_packet,
                ..Self::default()
            }
    }

    /// Returns the uplink and downlink rates of `node`.
    pub fn link_capacity(&self, node: NodeId) -> LinkCapacity {
        let group = self.groups.iter().find(|(nodes, _)| nodes.contains(node));
        let default_capacity =
            LinkCapacity { up: self.rate_bits_per_second, down: self.down_bits_per_second };
        group.map_or(default_capacity, |(_, capacity)| *capacity)
    }

    /// Whether the packets from one node to another pass through a rate limit of the sender.
    pub fn limits_rate(&self, from: NodeId, to: NodeId) -> bool {
        self.path(from, to).rate_bits_per_second.or(self.link_capacity(from).up).is_some()
    }

    /// Returns the network conditions from one node to another.
    pub fn path(&self, from: NodeId, to: NodeId) -> Path {
        match &self.zones {
            Some(zones) => *zones.path(zones.zone(from), zones.zone(to)),
            None => self.default_path(),
        }
    }

    /// Adds packets whose delivery isn't modeled to their sender's counters. `bytes` is their total UDP payload.
    /// [`Uplink::charge`] makes them take capacity.
    pub fn count(&self, traffic_counters: &mut TrafficCounters, to: NodeId, packets: u64, bytes: u64) {
        traffic_counters.packets += packets;
        traffic_counters.quic_bytes += bytes;
        if let Some(zones) = &self.zones {
            *traffic_counters.zone_bytes_mut(zones.zone(to)) += bytes + packets * self.ip.header_bytes();
        }
    }

    /// The shortest latency between any two nodes.
    pub fn latency_min(&self) -> Duration {
        let shortest = self.zones.as_ref().and_then(|zones| zones.latency_min());
        shortest.unwrap_or(self.latency)
    }

    const fn default_path(&self) -> Path {
        let Self { latency, jitter, loss, .. } = *self;
        Path { latency, jitter, loss, rate_bits_per_second: None }
    }
}
