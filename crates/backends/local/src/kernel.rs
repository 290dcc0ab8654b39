//! Reads the kernel's packet counters, which cross-check the nodes' own.

mod counters;
pub(crate) mod ledger;
mod sockets;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::{IpAddr, SocketAddr},
};

use counters::{InterfaceCounters, LOOPBACK, counter, counter_in_list, find_device};

/// Reads the kernel's counters for one cluster.
pub(crate) struct KernelCounterReader {
    /// The name of the cluster's interface, if known.
    device: Option<String>,
    cluster_addresses: BTreeSet<SocketAddr>,
    drops_at_start: u64,
    /// Cached drop counts of the cluster's sockets. Listing 10,000 sockets takes 50 ms, so they are refreshed
    /// only when `receive_errors` changes.
    socket_drops: BTreeMap<SocketAddr, u64>,
    receive_errors: Option<u64>,
}

impl KernelCounterReader {
    pub(crate) fn begin(host: IpAddr, cluster_addresses: BTreeSet<SocketAddr>) -> Self {
        let mut watch = Self::new(find_device(host, &table("route"), &table("if_inet6")), cluster_addresses);
        watch.drops_at_start = watch.drops();
        watch
    }

    const fn new(device: Option<String>, cluster_addresses: BTreeSet<SocketAddr>) -> Self {
        Self {
            device,
            cluster_addresses,
            drops_at_start: 0,
            socket_drops: BTreeMap::new(),
            receive_errors: None,
        }
    }

    /// The bytes that the cluster's interface has sent since it came up, with IP and UDP headers. `None` if
    /// unknown.
    pub(crate) fn sent_wire_bytes(&self) -> Option<u64> {
        Some(self.device(&table("dev"))?.sent_bytes)
    }

    /// Packets dropped since the start because a socket buffer or the receive queue was full. 0 if unknown.
    pub(crate) fn drops(&mut self) -> u64 {
        self.read_drops(table).saturating_sub(self.drops_at_start)
    }

    /// The drop count of each socket that has overflowed.
    pub(crate) fn drops_by_socket(&mut self) -> &BTreeMap<SocketAddr, u64> {
        self.read_drops(table);
        &self.socket_drops
    }

    fn read_drops(&mut self, table: impl Fn(&str) -> String) -> u64 {
        let snmp = table("snmp");
        let receive_errors =
            counter(&snmp, "Udp:", "InErrors") + counter_in_list(&table("snmp6"), "Udp6InErrors");
        if self.receive_errors.replace(receive_errors) != Some(receive_errors) || snmp.is_empty() {
            self.socket_drops = sockets::drops(&table("udp"), &table("udp6"), &self.cluster_addresses);
        }

        self.socket_drops.values().sum::<u64>()
            + self.device(&table("dev")).map_or(0, |device| device.dropped)
    }

    /// Returns the counters of the cluster's interface plus loopback, which carries traffic within the host.
    fn device(&self, dev: &str) -> Option<InterfaceCounters> {
        let name = self.device.as_ref()?;
        let device = InterfaceCounters::parse(name, dev)?;
        if name == LOOPBACK {
            Some(device)
        } else {
            Some(device.plus(&InterfaceCounters::parse(LOOPBACK, dev)?))
        }
    }
}

/// Reads a file under `/proc/net`, or returns an empty string.
fn table(name: &str) -> String {
    fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEV: &str = "head\nhead\n    lo: 1 2 0 0 0 0 0 0 3000 40 0 0 0 0 0 0\n  \
        eth0: 1 2 0 0 0 0 0 0 1140 10 0 0 0 0 0 0\n";

    fn socket(port: u16, drops: u32) -> String {
        format!("  101: 00000000:{port:04X} 00000000:0000 07 0:0 00:0 0 0 0 9 2 ffff {drops}\n")
    }

    #[test]
    fn our_sockets_are_listed_again_only_after_a_receive_error() {
        let mut watch =
            KernelCounterReader::new(Some("lo".into()), BTreeSet::from([SocketAddr::from(([0; 4], 7))]));
        let mut drops = |errors: u32, drops| {
            watch.read_drops(|name| match name {
                "snmp" => format!("Udp: NoPorts InErrors\nUdp: 3 {errors}\n"),
                "udp" => format!("head\n{}{}", socket(7, drops), socket(8, 100)),
                _ => String::new(),
            })
        };

        assert_eq!([drops(2, 2), drops(2, 19), drops(19, 19)], [2, 2, 19]);
    }

    #[test]
    fn packets_between_nodes_of_one_host_count_on_the_loopback_interface() {
        let watch = KernelCounterReader::new(Some("eth0".into()), BTreeSet::new());
        assert_eq!(watch.device(DEV).map(|device| device.sent_bytes), Some(3_000 + 1_140 - 10 * 14));
        assert_eq!(watch.device(""), None);
    }
}
