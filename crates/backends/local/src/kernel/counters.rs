//! Reads the interface, route and SNMP tables in `/proc/net`.
//!
//! `procfs` rejects a whole SNMP table if the kernel omits any counter, so we look up ours directly.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use procfs_core::{
    FromRead,
    net::{InterfaceDeviceStatus, RouteEntries},
};

pub(super) const LOOPBACK: &str = "lo";

/// Length of the Ethernet header. All interfaces except loopback count it for each packet.
const ETHERNET_HEADER_BYTES: u64 = 14;

/// Finds the interface for a local address, given the contents of `/proc/net/route` and `/proc/net/if_inet6`.
pub(super) fn find_device(address: IpAddr, routes: &str, addresses: &str) -> Option<String> {
    if address.is_loopback() {
        return Some(LOOPBACK.into());
    }
    match address.to_canonical() {
        IpAddr::V4(address) => device_by_route(address, routes),
        IpAddr::V6(address) => device_by_address(address, addresses),
    }
}

fn device_by_route(address: Ipv4Addr, routes: &str) -> Option<String> {
    let RouteEntries(mut routes) = RouteEntries::from_read(routes.as_bytes()).ok()?;
    routes.retain(|route| address & route.mask == route.destination);
    routes.into_iter().max_by_key(|route| route.mask).map(|route| route.iface)
}

/// Finds the interface of an IPv6 address. Each line of `addresses` begins with an address without colons,
/// and ends with the name of its interface.
fn device_by_address(address: Ipv6Addr, addresses: &str) -> Option<String> {
    let written = format!("{:032x}", address.to_bits());
    let line = addresses.lines().find(|line| line.starts_with(&written))?;
    line.split_ascii_whitespace().last().map(str::to_owned)
}

/// Counters of a network interface since it came up.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct InterfaceCounters {
    /// Without link-layer headers.
    pub(super) sent_bytes: u64,
    /// Packets dropped by a full receive queue before they reached a socket.
    pub(super) dropped: u64,
}

impl InterfaceCounters {
    pub(super) const fn plus(self, other: &Self) -> Self {
        Self { sent_bytes: self.sent_bytes + other.sent_bytes, dropped: self.dropped + other.dropped }
    }

    /// Parses `/proc/net/dev`.
    pub(super) fn parse(name: &str, dev: &str) -> Option<Self> {
        let device = InterfaceDeviceStatus::from_read(dev.as_bytes()).ok()?.0.remove(name)?;
        let header = if name == LOOPBACK { 0 } else { ETHERNET_HEADER_BYTES };
        let sent_bytes = device.sent_bytes.saturating_sub(header * device.sent_packets);
        Some(Self { sent_bytes, dropped: device.recv_drop })
    }
}

/// Reads a counter from `/proc/net/snmp`, where each protocol has a header line and a value line. Returns 0
/// if it is missing.
pub(super) fn counter(table: &str, protocol: &str, name: &str) -> u64 {
    let mut lines = table.lines().filter(|line| line.split_ascii_whitespace().next() == Some(protocol));
    let names = lines.next().unwrap_or_default();
    let numbers = lines.next().unwrap_or_default();
    let mut columns = names.split_ascii_whitespace().zip(numbers.split_ascii_whitespace());
    columns.find(|&(other, _)| other == name).and_then(|(_, number)| number.parse().ok()).unwrap_or(0)
}

/// Reads a counter from `/proc/net/snmp6`, which has one name and value per line. Returns 0 if it is missing.
pub(super) fn counter_in_list(table: &str, name: &str) -> u64 {
    let mut columns = table.lines().map(str::split_ascii_whitespace);
    let number = columns.find_map(|mut columns| if columns.next()? == name { columns.next() } else { None });
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_bytes_exclude_link_layer_headers() {
        let dev = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|\
 bytes    packets errs drop fifo colls carrier compressed
  eth0: 9 9 9 9 9 9 9 9 900 9 9 9 9 9 9 9
    lo: 5431349459 5509908    0    7    0     0          0         0 \
    5431349460 5509909    0    0    0     0       0          0
";

        let expected = InterfaceCounters { sent_bytes: 5_431_349_460, dropped: 7 };
        assert_eq!(InterfaceCounters::parse("lo", dev), Some(expected));
        let expected = InterfaceCounters { sent_bytes: 900 - 9 * 14, dropped: 9 };
        assert_eq!(InterfaceCounters::parse("eth0", dev), Some(expected));
        assert_eq!(
            [InterfaceCounters::parse("eth", dev), InterfaceCounters::parse("lo", "lo: 1 2 3")],
            [None, None]
        );
    }

    #[test]
    fn an_ipv4_address_uses_the_interface_of_its_network() {
        // Tables of a little-endian machine.
        let table = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n\
                     eth0 00000000 010011AC 0003 0 0 0 00000000 0 0 0\n\
                     veth3 004D490A 00000000 0001 0 0 0 00FFFFFF 0 0 0\n";
        let device = |address: [u8; 4]| find_device(IpAddr::from(address), table, "");

        assert_eq!(device([127, 0, 0, 9]), Some("lo".into()));
        assert_eq!(find_device([127, 0, 0, 9].into(), "", ""), Some("lo".into()));
        if cfg!(target_endian = "little") {
            assert_eq!(device([10, 73, 77, 5]), Some("veth3".into()));
            assert_eq!(device([10, 73, 78, 5]), Some("eth0".into()));
        }
        assert_eq!(find_device([10, 73, 77, 5].into(), "Iface\n", ""), None);
    }

    #[test]
    fn an_ipv6_address_is_listed_with_its_interface() {
        let table = "00000000000000000000000000000001 01 80 10 80       lo\n\
                     fd00000000000000000000000000004d 04 40 00 82    veth3\n";
        let device = |address: &str| find_device(address.parse().expect("a literal address"), "", table);
        assert_eq!(["::1", "fd00::4d"].map(device), [Some("lo".into()), Some("veth3".into())]);
        assert_eq!(device("fd00::4"), None);
    }

    #[test]
    fn counters_are_found_by_name() {
        let snmp = "Tcp: RtoMin MaxConn OutSegs\nTcp: 200 -1 4599\nUdp: OutSegs\nUdp: 1\n\
            TcpExt: OutSegs\nTcpExt: 7\n";
        assert_eq!(counter(snmp, "Tcp:", "OutSegs"), 4_599);
        assert_eq!(counter(snmp, "Tcp:", "InSegs"), 0);
        assert_eq!(counter("Tcp: OutSegs\n", "Tcp:", "OutSegs"), 0);
        assert_eq!(counter_in_list("Icmp6InMsgs   4\nIcmp6OutMsgs \t11\n", "Icmp6OutMsgs"), 11);
        assert_eq!(counter_in_list("Icmp6OutMsgs\n", "Icmp6OutMsgs"), 0);
    }
}
