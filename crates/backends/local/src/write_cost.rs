//! Estimates the CPU time that real nodes need for writes. docs/design/method.md lists the constants.

use rumormill_protocol::Footprint;
use rumormill_scenario::Scenario;

use crate::{PacketCost, packet_cost::LARGE_BYTES};

/// A packet that spreads writes costs this many times the CPU time of a small measured packet, at both ends together.
const PACKET_FACTOR: f64 = 5.0;
/// The same for the delivery of one write, without its value.
const DELIVERY_FACTOR: f64 = 0.5;
/// Each 1,200 B of a value cost this many times the CPU time of a large measured packet, at each node that receives it.
const VALUE_FACTOR: f64 = 1.2;

/// The CPU time of writes at all nodes together. It is 0 if full state or digests carry them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct WriteCost {
    /// For the packets of a write that travels alone.
    packet_seconds: f64,
    /// The cores for the packets if all writes travel in batches.
    packet_cores_max: f64,
    /// For the deliveries of a write.
    delivery_seconds: f64,
}

impl WriteCost {
    pub(crate) fn new(scenario: &Scenario, footprint: &Footprint, cost: PacketCost) -> Self {
        let Some(rates) = footprint.packet_rates.filter(|rates| rates.packets_per_write > 0.0) else {
            return Self::default();
        };
        let nodes = scenario.cluster.nodes as f64;
        let for_packet = nodes * PACKET_FACTOR * cost.small_seconds;
        let full_packets = scenario.workload.write_bytes as f64 / LARGE_BYTES as f64;
        Self {
            packet_seconds: rates.packets_per_write * for_packet,
            packet_cores_max: rates.write_packets_per_second_max * for_packet,
            delivery_seconds: nodes
                * (DELIVERY_FACTOR * cost.small_seconds + full_packets * VALUE_FACTOR * cost.large_seconds),
        }
    }

    /// The CPU time of a write that travels alone.
    fn unbatched_seconds(self) -> f64 {
        self.packet_seconds + self.delivery_seconds
    }

    /// The cores that this rate keeps busy.
    pub(crate) fn cores(self, writes_per_second: f64) -> f64 {
        (writes_per_second * self.packet_seconds).min(self.packet_cores_max)
            + writes_per_second * self.delivery_seconds
    }

    /// The rate that keeps this many cores busy. The cost must be above 0.
    pub(crate) fn writes_per_second(self, cores: f64) -> f64 {
        let alone = cores / self.unbatched_seconds();
        let in_batches = (cores - self.packet_cores_max) / self.delivery_seconds;
        alone.max(in_batches)
    }
}
