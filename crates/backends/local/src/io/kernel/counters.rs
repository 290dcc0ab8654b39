//! Reads the interface, route and SNMP tables in `/proc/net`.
//!
//! `procfs` rejects a whole SNMP table if the kernel omits any counter, so we look up ours directly.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use procfs_core::{
    FromRead,
    net::{InterfaceDeviceStatus, RouteEntries, RouteEntry},
};

const LOOPBACK: &str = "lo";

/// `ARPHRD_ETHER`, as `/sys/class/net/*/type` prints it.
const ETHERNET_TYPE: &str = "1";
const ETHERNET_HEADER_BYTES: u64 = 14;

/// A network interface.
pub(super) struct Device {
    name: String,
    /// What its counters add to each IP packet.
    header_bytes: u64,
}

impl Device {
    pub(super) fn named(name: String) -> Self {
        // Loopback and tunnels count no header.
        let kind = fs::read_to_string(format!("/sys/class/net/{name}/type"));
        let is_ethernet = kind.map_or(name != LOOPBACK, |kind| kind.trim() == ETHERNET_TYPE);
        Self { name, header_bytes: if is_ethernet { ETHERNET_HEADER_BYTES } else { 0 } }
    }
}

/// Finds the interfaces through which a local address sends to its `peers`, given the contents of `/proc/net/route`
/// and `/proc/net/if_inet6`. Loopback carries the traffic within the host. Empty if they are unknown.
pub(super) fn find_devices(
    address: IpAddr,
    peers: &BTreeSet<IpAddr>,
    routes: &str,
    addresses: &str,
) -> BTreeSet<String> {
    let routes = RouteEntries::from_read(routes.as_bytes()).map_or_else(|_| Vec::new(), |routes| routes.0);
    let device = |peer: &IpAddr| match (peer.to_canonical(), address.to_canonical()) {
        _ if *peer == address || peer.is_loopback() => Some(LOOPBACK.to_owned()),
        (IpAddr::V4(peer), _) => device_by_route(peer, &routes),
        (_, IpAddr::V6(own)) => device_by_address(own, addresses),
        _ => None,
    };
    peers.iter().map(device).collect::<Option<_>>().unwrap_or_default()
}

fn device_by_route(peer: Ipv4Addr, routes: &[RouteEntry]) -> Option<String> {
    let matching = routes.iter().filter(|route| peer & route.mask == route.destination);
    Some(matching.min_by_key(|route| (Reverse(route.mask), route.metrics))?.iface.clone())
}

/// Finds the interface of an IPv6 address. Each line of `addresses` begins with an address without colons,
/// and ends with the name of its interface.
fn device_by_address(address: Ipv6Addr, addresses: &str) -> Option<String> {
    let written = format!("{:032x}", address.to_bits());
    let line = addresses.lines().find(|line| line.starts_with(&written))?;
    line.split_ascii_whitespace().last().map(str::to_owned)
}

/// The bytes that these interfaces have sent, without link-layer headers, given the contents of `/proc/net/dev`.
pub(super) fn sent_bytes(devices: &[Device], dev: &str) -> Option<u64> {
    let InterfaceDeviceStatus(all) = InterfaceDeviceStatus::from_read(dev.as_bytes()).ok()?;
    let sent = |device: &Device| {
        let counters = all.get(&device.name)?;
        Some(counters.sent_bytes.saturating_sub(device.header_bytes * counters.sent_packets))
    };
    if devices.is_empty() { None } else { devices.iter().map(sent).sum() }
}

/// The packets that a full receive queue has dropped on their way from one local socket to another.
///
/// On other interfaces, this counter includes every frame of an unknown protocol, such as a switch's LLDP. The
/// agents' own counts reveal the packets that are lost there.
pub(super) fn loopback_drops(dev: &str) -> u64 {
    let all = InterfaceDeviceStatus::from_read(dev.as_bytes()).ok();
    all.and_then(|all| Some(all.0.get(LOOPBACK)?.recv_drop)).unwrap_or(0)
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

    const DEV: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|\
 bytes    packets errs drop fifo colls carrier compressed
  eth0: 9 9 9 9 9 9 9 9 900 9 9 9 9 9 9 9
    lo: 5431349459 5509908    0    7    0     0          0         0 \
    5431349460 5509909    0    0    0     0       0          0
";

    #[test]
    fn sent_bytes_exclude_link_layer_headers() {
        let ethernet = |name: &str| Device { name: name.to_owned(), header_bytes: ETHERNET_HEADER_BYTES };
        let both = [Device::named(LOOPBACK.to_owned()), ethernet("eth0")];
        assert_eq!(sent_bytes(&both, DEV), Some(5_431_349_460 + 900 - 9 * 14));
        assert_eq!([sent_bytes(&[ethernet("eth")], DEV), sent_bytes(&[], DEV)], [None, None]);
        assert_eq!(sent_bytes(&both, "lo: 1 2 3"), None);
    }

    #[test]
    fn the_drops_of_a_real_interface_are_ignored() {
        assert_eq!(loopback_drops(DEV), 7);
    }

    /// The interfaces of the first address, with spaces between them.
    fn devices(cluster: &[&str], routes: &str, addresses: &str) -> String {
        let parse = |address: &&str| address.parse::<IpAddr>().expect("a literal address");
        let peers = cluster.iter().map(parse).collect();
        Vec::from_iter(find_devices(parse(&cluster[0]), &peers, routes, addresses)).join(" ")
    }

    // The table comes from a little-endian machine.
    #[cfg(target_endian = "little")]
    #[test]
    fn ipv4_packets_leave_by_the_best_route_to_each_peer() {
        let table = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n\
                     eth0 00000000 010011AC 0003 0 0 0 00000000 0 0 0\n\
                     eth1 004D490A 00000000 0001 0 0 100 00FFFFFF 0 0 0\n\
                     wlan0 004D490A 00000000 0001 0 0 600 00FFFFFF 0 0 0\n";

        assert_eq!(devices(&["127.0.0.9", "127.0.0.1"], table, ""), "lo");
        assert_eq!(devices(&["10.73.77.5", "10.73.77.6"], table, ""), "eth1 lo");
        assert_eq!(devices(&["10.73.77.5", "10.73.77.6", "10.73.78.5"], table, ""), "eth0 eth1 lo");
        assert_eq!(devices(&["10.73.77.5", "10.73.77.6"], "Iface\n", ""), "");
    }

    #[test]
    fn an_ipv6_address_is_listed_with_its_interface() {
        let table = "00000000000000000000000000000001 01 80 10 80       lo\n\
                     fd00000000000000000000000000004d 04 40 00 82    veth3\n";
        assert_eq!(devices(&["::1"], "", table), "lo");
        assert_eq!(devices(&["fd00::4d", "fd00::4"], "", table), "lo veth3");
        assert_eq!(devices(&["fd00::4", "fd00::4d"], "", table), "");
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
