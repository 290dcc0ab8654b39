//! Estimates the CPU cost of writes on real nodes.
//!
//! "Real" nodes use actual UDP sockets, as opposed to the simulator's network.

use rumormill_protocol::Footprint;
use rumormill_scenario::Scenario;

use crate::{PacketCost, packet_cost::LARGE_PACKET_BYTES};

/// Cost of sending and receiving a write packet, as a multiple of [`PacketCost::small_seconds`].
const PACKET_COST_FACTOR: f64 = 5.0;
/// Cost of delivering one write, excluding its value, in the same unit.
const DELIVERY_FACTOR: f64 = 0.5;
/// Cost per receiver of each 1,200 B of value, as a multiple of [`PacketCost::large_seconds`].
const VALUE_FACTOR: f64 = 1.2;

/// Cluster-wide CPU cost of writes. Zero if they spread by full-state or digest sync.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct WriteCost {
    /// Packet cost of one unbatched write.
    packet_seconds: f64,
    /// Cores spent on packets once all writes are batched.
    packet_cores_max: f64,
    /// Cost of delivering one write to all nodes.
    delivery_seconds: f64,
}

impl WriteCost {
    pub(crate) fn new(scenario: &Scenario, footprint: &Footprint, cost: PacketCost) -> Self {
        let Some(rates) = footprint.packet_rates.filter(|rates| rates.packets_per_write > 0.0) else {
            return Self::default();
        };

        let nodes = scenario.cluster.nodes as f64;
        let for_packet = nodes * PACKET_COST_FACTOR * cost.small_seconds;
        let full_packets = scenario.workload.write_bytes as f64 / LARGE_PACKET_BYTES as f64;

        Self {
            packet_seconds: rates.packets_per_write * for_packet,
            packet_cores_max: rates.write_packets_per_second_max * for_packet,
            delivery_seconds: nodes
                * (DELIVERY_FACTOR * cost.small_seconds + full_packets * VALUE_FACTOR * cost.large_seconds),
        }
    }

    fn unbatched_seconds(self) -> f64 {
        self.packet_seconds + self.delivery_seconds
    }

    /// Returns the cores needed for a write rate.
    pub(crate) fn cores(self, writes_per_second: f64) -> f64 {
        (writes_per_second * self.packet_seconds).min(self.packet_cores_max)
            + writes_per_second * self.delivery_seconds
    }

    /// The inverse of [`cores`](Self::cores). The cost must be nonzero.
    pub(crate) fn writes_per_second(self, cores: f64) -> f64 {
        let unbatched = cores / self.unbatched_seconds();
        let batched = (cores - self.packet_cores_max) / self.delivery_seconds;
        unbatched.max(batched)
    }
}
