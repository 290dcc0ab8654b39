//! Reads the kernel's packet counters, which cross-check the nodes' own.

mod counters;
pub(crate) mod ledger;
mod sockets;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::{IpAddr, SocketAddr},
};

use counters::{Device, counter, counter_in_list, find_devices, loopback_drops, sent_bytes};

/// Reads the kernel's counters for one cluster.
pub(crate) struct KernelCounterReader {
    /// The interfaces through which the nodes send. Empty if they are unknown.
    devices: Vec<Device>,
    cluster_addresses: BTreeSet<SocketAddr>,
    drops_at_start: u64,
    /// Cached drop counts of the cluster's sockets. Listing 10,000 sockets takes 50 ms, so they are refreshed
    /// only when `receive_errors` changes.
    socket_drops: BTreeMap<SocketAddr, u64>,
    receive_errors: Option<u64>,
}

impl KernelCounterReader {
    pub(crate) fn begin(host: IpAddr, cluster_addresses: BTreeSet<SocketAddr>) -> Self {
        let peers = cluster_addresses.iter().map(SocketAddr::ip).collect();
        let names = find_devices(host, &peers, &table("route"), &table("if_inet6"));
        let mut watch = Self::new(names.into_iter().map(Device::named).collect(), cluster_addresses);
        watch.drops_at_start = watch.drops();
        watch
    }

    const fn new(devices: Vec<Device>, cluster_addresses: BTreeSet<SocketAddr>) -> Self {
        Self {
            devices,
            cluster_addresses,
            drops_at_start: 0,
            socket_drops: BTreeMap::new(),
            receive_errors: None,
        }
    }

    /// The bytes that the cluster's interfaces have sent since they came up, with IP and UDP headers. `None` if
    /// unknown.
    pub(crate) fn sent_wire_bytes(&self) -> Option<u64> {
        sent_bytes(&self.devices, &table("dev"))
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

        self.socket_drops.values().sum::<u64>() + loopback_drops(&table("dev"))
    }
}

/// Reads a file under `/proc/net`, or returns an empty string.
fn table(name: &str) -> String {
    fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket(port: u16, drops: u32) -> String {
        format!("  101: 00000000:{port:04X} 00000000:0000 07 0:0 00:0 0 0 0 9 2 ffff {drops}\n")
    }

    #[test]
    fn our_sockets_are_listed_again_only_after_a_receive_error() {
        let mut watch = KernelCounterReader::new(Vec::new(), BTreeSet::from([SocketAddr::from(([0; 4], 7))]));
        let mut drops = |errors: u32, drops| {
            watch.read_drops(|name| match name {
                "snmp" => format!("Udp: NoPorts InErrors\nUdp: 3 {errors}\n"),
                "udp" => format!("head\n{}{}", socket(7, drops), socket(8, 100)),
                _ => String::new(),
            })
        };

        assert_eq!([drops(2, 2), drops(2, 19), drops(19, 19)], [2, 2, 19]);
    }
}
