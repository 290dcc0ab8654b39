//! Chooses a simulation's level of detail. `docs/design/method.md` documents the rule.

use std::time::Duration;

use rumormill_protocol::Transport;

use crate::{Case, FaultKind, Fidelity, Mode};

/// Up to this size, packets are simulated whatever that costs, and even if they only affect the tails.
const SMALL_CLUSTER_NODES: usize = 200;

/// What one run of a larger cluster may be estimated to take at QUIC fidelity.
const BUDGET_CPU_SECONDS: f64 = 300.0;
const BUDGET_MEMORY_BYTES: f64 = 4e9;

/// With longer round trips, the congestion window spreads messages out enough to affect convergence.
const MAX_LAN_DELAY: Duration = Duration::from_millis(5);

/// Larger writes approach QUIC's initial congestion window of 12 kB, beyond which a hop can take an extra
/// round trip even on a LAN.
const MAX_SMALL_WRITE_BYTES: usize = 10_000;

/// With this mean per round or round trip, the messages to one peer rarely exceed that window.
const MAX_SMALL_ROUND_BYTES: f64 = 5_000.0;

/// Up to this loss rate, retransmissions take little time next to a round that lasts this long, and several round
/// trips.
const MAX_LIGHT_LOSS: f64 = 0.05;
const MIN_SLOW_ROUND: Duration = Duration::from_millis(500);
const MIN_DELAYS_PER_SLOW_ROUND: u32 = 6;

/// How much QUIC's congestion control and backoff, which message fidelity lacks, can change a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PacketEffect {
    None,
    /// By a few percent.
    Slight,
    Significant,
}

/// What `auto` stands for in a set of cases. They share one fidelity, so that it can't pass for an effect of their
/// settings. `saturates` is set for a load test.
pub(crate) fn choose(cases: &[&Case], saturates: bool) -> Fidelity {
    let is_small = |case: &&Case| case.cluster.nodes <= SMALL_CLUSTER_NODES;
    let is_within_budget = |case: &&Case| {
        let cpu_seconds = if saturates { case.saturating_cpu_seconds() } else { case.quic_cpu_seconds() };
        cpu_seconds <= BUDGET_CPU_SECONDS && case.quic_memory_bytes() <= BUDGET_MEMORY_BYTES
    };

    let has_packets = match cases.iter().map(|case| case.packet_effect()).max() {
        None | Some(PacketEffect::None) => false,
        Some(PacketEffect::Slight) => cases.iter().all(is_small),
        Some(PacketEffect::Significant) => cases.iter().all(|case| is_small(case) || is_within_budget(case)),
    };
    if has_packets { Fidelity::Quic } else { Fidelity::Message }
}

impl Case {
    /// Whether message fidelity may give wrong figures.
    pub fn needs_quic_fidelity(&self) -> bool {
        self.packet_effect() == PacketEffect::Significant
    }

    /// Whether the nodes use QUIC, so that they have two fidelities.
    pub(crate) fn uses_quic(&self) -> bool {
        self.subject().transport.is_none_or(|transport| transport == Transport::Quic)
    }

    /// Whether a transport may have to slow down, because packets get lost or queued.
    pub fn may_congest(&self) -> bool {
        self.has_queues()
            || self.loss_max() > 0.0
            || self.faults.iter().any(|fault| fault.kind == FaultKind::Loss)
    }

    fn packet_effect(&self) -> PacketEffect {
        let has_bursts = self.is_single_catch_up()
            || self.longest_write().is_some_and(|(_, bytes)| bytes > MAX_SMALL_WRITE_BYTES)
            || self.largest_burst_bytes() > MAX_SMALL_WRITE_BYTES;
        let is_disrupted =
            self.network.reorder > 0.0 || self.faults.iter().any(|fault| disrupts_connections(fault.kind));

        if !self.uses_quic() {
            PacketEffect::None
        } else if has_bursts || is_disrupted || self.has_queues() {
            PacketEffect::Significant
        } else if self.is_lossless_lan() {
            PacketEffect::None
        } else if self.has_small_rounds() && (self.loss_max() == 0.0 || self.has_time_to_retransmit()) {
            PacketEffect::Slight
        } else {
            PacketEffect::Significant
        }
    }

    /// Whether a node is known to send little to a peer at a time. A node that starts empty fetches the whole state.
    fn has_small_rounds(&self) -> bool {
        let footprint = self.footprint();
        let gossip = &self.subject().gossip;
        let round = gossip.round_interval().max(self.workload.burst_interval).max(2 * self.delay_max());
        let longest_write_bytes = self.longest_write().map_or(0, |(_, bytes)| bytes);
        let writes_per_second = self.peak_writes_per_second() + self.peak_fixed_writes_per_second() as f64;
        let write_bytes_per_second = writes_per_second * longest_write_bytes as f64;
        let resent_bytes = footprint.state_bytes_per_second / self.cluster.nodes as f64
            * gossip.full_sync_interval.unwrap_or(round).as_secs_f64();

        footprint.packet_rates.is_some()
            && self.empty_starts() == 0
            && write_bytes_per_second * round.as_secs_f64() + resent_bytes <= MAX_SMALL_ROUND_BYTES
    }

    /// Whether writes wait so long for the next round that it hardly matters when a lost packet is resent.
    fn has_time_to_retransmit(&self) -> bool {
        let gossip = &self.subject().gossip;
        let slow_round = MIN_SLOW_ROUND.max(MIN_DELAYS_PER_SLOW_ROUND * self.delay_max());
        self.loss_max() <= MAX_LIGHT_LOSS
            && self.network.loss_burst <= 1.0
            && self.workload.proposals_per_second == 0.0
            && gossip.has_neighbors
            && gossip
                .sync
                .and_then(|sync| sync.interval)
                .is_some_and(|interval| interval.duration >= slow_round)
    }

    /// Whether the simulator may deliver several messages as one, because nothing splits, queues or drops
    /// them in transit.
    pub fn allows_bundles(&self) -> bool {
        self.mode() == Mode::Messages
            && self.is_lossless_lan()
            && self.faults.iter().all(|fault| fault.kind.stops_nodes())
    }

    /// Whether all paths are short, and neither drop nor queue packets.
    fn is_lossless_lan(&self) -> bool {
        self.loss_max() == 0.0 && !self.has_queues() && self.delay_max() <= MAX_LAN_DELAY
    }

    fn loss_max(&self) -> f64 {
        self.network.between.iter().filter_map(|link| link.loss).fold(self.network.loss, f64::max)
    }

    /// Whether a link or a CPU has a limited rate.
    fn has_queues(&self) -> bool {
        let network = &self.network;
        network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
            || network.between.iter().any(|link| link.rate.is_some())
            || self.group_link_rates().next().is_some()
            || !self.cluster.cpu_per_packet.is_zero()
    }
}

/// Whether a fault drops or delays the packets of connections that outlive it.
const fn disrupts_connections(kind: FaultKind) -> bool {
    kind.affects_links() || kind.may_split_cluster() || kind.suspends_nodes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn chosen(settings: &str) -> Fidelity {
        let mut builder = testing::preset("writes");
        for setting in ["on=sim", "cluster.nodes=20"].into_iter().chain(settings.split_whitespace()) {
            builder.set(setting).expect("a valid setting");
        }
        builder.finish().expect("a valid scenario").run.fidelity
    }

    #[test]
    fn a_clean_fast_network_uses_messages() {
        for settings in [
            "",
            "network.latency=5ms",
            "topology=three-zones",
            "workload.write_bytes=10000",
            "fault=[{at='1s',kind='crash',nodes=1}]",
            "fault=[{at='1s',kind='join_storm',nodes=5}]",
            "workload.writes_per_second=0 workload.joins_per_second=1",
            "workload.writes_per_second=0 fault=[{at='1s',kind='crash',nodes=1}]",
        ] {
            assert_eq!(chosen(settings), Fidelity::Message, "{settings}");
            assert_eq!(chosen(&format!("{settings} fidelity=quic")), Fidelity::Quic, "{settings}");
        }
    }

    #[test]
    fn anything_else_uses_quic_in_a_small_cluster() {
        for settings in [
            "network.latency=3ms network.jitter=3ms",
            "network.loss=0.1%",
            "network.reorder=1%",
            "network.rate=1gbit",
            "network.downlink_rate=1gbit",
            "group=[{nodes=1,uplink_rate='1mbit'}]",
            "cluster.cpu_per_packet=25us",
            "topology=aws-6",
            "workload.write_bytes=10001",
            "write=[{at='1s',count=3,bytes=5000}]",
            "fault=[{at='1s',kind='join_storm',nodes=1}]",
            "workload.writes_per_second=0 fault=[{at='1s',kind='join_storm',nodes=5}]",
            "workload.writes_per_second=0 fault=[{at='1s',kind='restart',nodes=1}]",
            "fault=[{at='1s',kind='partition',nodes=1,for='5s'}]",
            "fault=[{at='1s',kind='pause',nodes=1,for='5s'}]",
        ] {
            assert_eq!(chosen(&format!("{settings} cluster.nodes=200")), Fidelity::Quic, "{settings}");
            let large = "cluster.nodes=50000 cluster.keys_per_node=1";
            assert_eq!(chosen(&format!("{settings} {large}")), Fidelity::Message, "{settings}");
            assert_eq!(chosen(&format!("{settings} fidelity=message")), Fidelity::Message, "{settings}");
        }
    }
}
