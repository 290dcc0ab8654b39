//! Models the network for the packets of one sender. All backends use the same model.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{IpVersion, NodeId, NodeSet};

use crate::TrafficCounters;

mod arrival_order;
mod egress;
mod link_capacity;
mod loss;
mod rate_limit;
#[cfg(test)]
mod tests;
mod uplink;
mod zones;

pub use egress::{Egress, PACKETS_IN_FLIGHT_MAX};
pub use link_capacity::{Downlink, LinkCapacity};
pub use uplink::{Impairment, PacketOutcome, PacketProtocol, Uplink};
pub use zones::{Path, Zones};

/// The network conditions of all packets. The default is a perfect network without delay and loss.
///
/// A packet first passes the sender's rate limit (`rate`). Then it may be lost (`loss`, `loss_burst`). Otherwise
/// it arrives after `latency` and a random part of `jitter`. Packets from the same sender to the same
/// destination stay in order, except those that `reorder` delays. In the end it passes the receiver's rate limit.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkConfig {
    /// IP version of the packets.
    pub ip: IpVersion,
    /// Minimum latency.
    pub latency: Duration,
    /// Maximum additional latency. It is uniformly distributed.
    pub jitter: Duration,
    /// Long-term share of lost packets, from 0 to 1.
    pub loss: f64,
    /// Mean number of packets from one sender that are lost in a row, over all destinations. Independent
    /// losses come in rows of 1 / (1 − `loss`), and smaller values have no effect.
    pub burst: f64,
    /// Maximum rate of a sender in bits per second, at least 1. Headers count. The queue has room for the
    /// packets of one second, and at least for 256 KiB. Further packets are never sent.
    pub rate_bits_per_second: Option<u64>,
    /// Maximum rate of a receiver in bits per second. Its queue has the same size as that of a sender. Further
    /// packets are lost. Only a simulation has it.
    pub down_bits_per_second: Option<u64>,
    /// The CPU time that a node needs to send a packet, or to receive one. Only a simulation has it.
    pub cpu_per_packet: Duration,
    /// Nodes with other rates.
    pub groups: Vec<(NodeSet, LinkCapacity)>,
    /// Probability that a packet is held back, so that later packets can overtake it. Its additional delay is
    /// `latency` and a part of `jitter`, and at least 1 ms.
    pub reorder: f64,
    /// Probability that a packet arrives twice.
    pub duplicate: f64,
    /// The zones of the nodes. Their paths replace `latency`, `jitter` and `loss`. `None` means that there
    /// are no zones.
    pub zones: Option<Arc<Zones>>,
}

impl Default for NetworkConfig {
    fn default() -> Self {
        Self {
            ip: IpVersion::V4,
            latency: Duration::ZERO,
            jitter: Duration::ZERO,
            loss: 0.0,
            burst: 1.0,
            rate_bits_per_second: None,
            down_bits_per_second: None,
            cpu_per_packet: Duration::ZERO,
            groups: Vec::new(),
            reorder: 0.0,
            duplicate: 0.0,
            zones: None,
        }
    }
}

impl NetworkConfig {
    /// Whether every packet arrives immediately and exactly once.
    pub fn is_perfect(&self) -> bool {
        // `loss_burst` has no effect without loss, and `ip` has no effect without a rate limit. The CPU belongs to the nodes.
        *self
            == Self { burst: self.burst, ip: self.ip, cpu_per_packet: self.cpu_per_packet, ..Self::default() }
    }

    /// The rates of a node.
    pub fn access(&self, node: NodeId) -> LinkCapacity {
        let group = self.groups.iter().find(|(nodes, _)| nodes.contains(node));
        let default_access = LinkCapacity { up: self.rate_bits_per_second, down: self.down_bits_per_second };
        group.map_or(default_access, |(_, access)| *access)
    }

    /// The path of packets between two nodes.
    pub fn path(&self, from: NodeId, to: NodeId) -> Path {
        match &self.zones {
            Some(zones) => *zones.path(zones.zone(from), zones.zone(to)),
            None => self.own_path(),
        }
    }

    /// Counts packets to the node `to` in the traffic counters of their sender. `bytes` is their total UDP payload.
    /// Only for packets that do not pass [`Uplink`].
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

    const fn own_path(&self) -> Path {
        let Self { latency, jitter, loss, .. } = *self;
        Path { latency, jitter, loss, rate_bits_per_second: None }
    }
}
