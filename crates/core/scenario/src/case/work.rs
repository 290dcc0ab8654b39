//! Estimates the CPU time of a simulation, to within a factor of about 2.
//!
//! The constants are fixed, so that every machine chooses the same fidelity.

use rumormill_protocol::{Footprint, PacketRates};

use crate::Case;

/// CPU-seconds per idle node per simulated second.
const IDLE_NODE_FRACTION: f64 = 20e-6;
/// CPU time per delivery in a small cluster.
const DELIVERY_SECONDS: f64 = 6e-6;
/// CPU time per byte of full state, for single pages and for bundles.
const STATE_BYTE_SECONDS: f64 = 2e-11;
const BUNDLED_STATE_BYTE_SECONDS: f64 = 3e-12;

/// What QUIC fidelity adds for each packet and handshake, and for encoding and decoding a byte of state.
const PACKET_SECONDS: f64 = 5e-6;
const HANDSHAKE_SECONDS: f64 = 200e-6;
const ENCODED_BYTE_SECONDS: f64 = 8e-9;
/// The CPU time until one node has learned that another has failed, joined or returned.
const STATUS_CHANGE_SECONDS: f64 = 20e-6;

const PACKET_BYTES: f64 = 1_200.0;
/// Two packets get one acknowledgment.
const PACKETS_PER_DATA_PACKET: f64 = 1.5;

/// The rates of a protocol that doesn't declare any.
const TYPICAL_RATES: PacketRates = PacketRates {
    idle_packets_per_second: 3.0,
    packets_per_write: 7.0,
    write_packets_per_second_max: f64::INFINITY,
    handshakes_per_second: 0.0,
};

/// The steps of a load test keep links or CPUs about this long at their limit.
const SATURATED_SECONDS: f64 = 300.0;

impl Case {
    /// The CPU time of one run at message fidelity.
    pub fn message_cpu_seconds(&self) -> f64 {
        let state_byte_seconds =
            if self.allows_bundles() { BUNDLED_STATE_BYTE_SECONDS } else { STATE_BYTE_SECONDS };
        let per_second = self.cluster.nodes as f64 * IDLE_NODE_FRACTION
            + self.footprint().state_bytes_per_second * state_byte_seconds;
        let deliveries = self.random_write_count() * self.cluster.nodes as f64;
        per_second * self.expected_duration().as_secs_f64() + deliveries * DELIVERY_SECONDS
    }

    /// The CPU time of one run at QUIC fidelity.
    pub fn quic_cpu_seconds(&self) -> f64 {
        let footprint = self.footprint();
        let rates = footprint.packet_rates.unwrap_or(TYPICAL_RATES);
        let nodes = self.total_nodes() as f64;
        let seconds = self.expected_duration().as_secs_f64();

        let packets = rates.idle_packets_per_second * seconds + self.write_packets(&rates);
        let handshakes = footprint.connections as f64 / 2.0 + rates.handshakes_per_second * seconds;
        let fetched_bytes = (self.empty_starts() * self.stored_data().bytes) as f64;
        let encoded_bytes = footprint.state_bytes_per_second * seconds + fetched_bytes;

        let faulty: usize = self.plan().faults.iter().map(|fault| fault.nodes.len()).sum();
        let status_changes = (faulty.max(self.empty_starts()) + self.plan().leaves.len()) as f64;

        self.message_cpu_seconds()
            + nodes * (packets * PACKET_SECONDS + handshakes * HANDSHAKE_SECONDS)
            + nodes * status_changes * STATUS_CHANGE_SECONDS
            + encoded_bytes * ENCODED_BYTE_SECONDS
    }

    /// The CPU time of a whole load test at QUIC fidelity, which raises the rate until links or CPUs are full.
    pub(super) fn saturating_cpu_seconds(&self) -> f64 {
        let network = &self.network;
        let link_rates =
            [network.rate, network.downlink_rate].into_iter().filter_map(|rate| rate.bits_per_second);
        let of_links = link_rates.map(|bits_per_second| bits_per_second as f64 / 8.0 / PACKET_BYTES);
        let packets_per_second = of_links.fold(self.cluster.cpu_per_packet.as_secs_f64().recip(), f64::min);
        self.cluster.nodes as f64 * packets_per_second * SATURATED_SECONDS * PACKET_SECONDS
    }

    /// The memory of the nodes and their connections at QUIC fidelity.
    pub(super) fn quic_memory_bytes(&self) -> f64 {
        let Footprint { quic_node_bytes, connections, .. } = self.footprint();
        let connections = connections.min(self.total_nodes()) as f64;
        self.total_nodes() as f64 * quic_node_bytes.max(connections * Footprint::CONNECTION_BYTES)
    }

    /// The packets that one node sends for all writes of a run.
    fn write_packets(&self, rates: &PacketRates) -> f64 {
        let fixed = self.fixed_writes();
        let (count, value_bytes) = match self.traced_workload() {
            Some(trace) => {
                let stored = trace.outline.stored;
                (trace.outline.writes as f64, stored.bytes / stored.keys.max(1))
            }
            None => (self.random_write_count(), self.workload.write_bytes),
        };
        let writes = count + fixed.count as f64;
        let bytes = count * value_bytes as f64 + fixed.bytes as f64;
        let seconds = (self.phases.warm_up + self.phases.measure).as_secs_f64();
        let small = (writes * rates.packets_per_write).min(rates.write_packets_per_second_max * seconds);

        // Neighbors know what each other has, but random peers get many copies.
        let copies = if self.subject().gossip.has_neighbors { 1.0 } else { rates.packets_per_write.max(1.0) };
        small + copies * bytes / PACKET_BYTES * PACKETS_PER_DATA_PACKET
    }
}
