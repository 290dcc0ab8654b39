//! Chooses a simulation's level of detail. `docs/design/method.md` documents the rule.

use std::time::Duration;

use rumormill_protocol::Transport;

use crate::{Case, FaultKind, Fidelity, Mode};

/// The largest cluster for which `auto` chooses QUIC fidelity. Simulating full state packet by packet is
/// quadratic in the cluster size, and takes about a minute per run at this limit.
pub const MAX_AUTO_QUIC_NODES: usize = 200;

/// With longer round trips, the congestion window spreads messages out enough to affect convergence.
const MAX_LAN_DELAY: Duration = Duration::from_millis(5);

/// Larger writes approach QUIC's initial congestion window of 12 kB, beyond which a hop can take an extra
/// round trip even on a LAN.
const MAX_SMALL_WRITE_BYTES: usize = 10_000;

impl Case {
    /// What `auto` stands for.
    pub(crate) fn auto_fidelity(&self) -> Fidelity {
        let is_affordable = self.cluster.nodes <= MAX_AUTO_QUIC_NODES;
        if is_affordable && self.needs_quic_fidelity() { Fidelity::Quic } else { Fidelity::Message }
    }

    /// Whether the result may depend on QUIC's congestion control or backoff, which message fidelity lacks.
    pub fn needs_quic_fidelity(&self) -> bool {
        if self.subject().transport.is_some_and(|transport| transport != Transport::Quic) {
            return false;
        }

        !self.is_lossless_lan()
            || self.network.reorder > 0.0
            || self.faults.iter().any(|fault| disrupts_connections(fault.kind))
            || self.is_single_catch_up()
            || self.longest_write().is_some_and(|(_, bytes)| bytes > MAX_SMALL_WRITE_BYTES)
            || self.largest_burst_bytes() > MAX_SMALL_WRITE_BYTES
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
        let network = &self.network;
        let has_queues = network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
            || self.group_link_rates().next().is_some()
            || !self.cluster.cpu_per_packet.is_zero();
        let has_special_paths = network.between.iter().any(|link| link.loss.is_some() || link.rate.is_some());

        network.loss == 0.0 && !has_queues && !has_special_paths && self.delay_max() <= MAX_LAN_DELAY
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
    fn anything_else_uses_quic_up_to_the_size_limit() {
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
            assert_eq!(chosen(&format!("{settings} cluster.nodes=201")), Fidelity::Message, "{settings}");
            assert_eq!(chosen(&format!("{settings} fidelity=message")), Fidelity::Message, "{settings}");
        }
    }
}
