//! Reads the kernel's counters of the cluster's packets. They are compared with the nodes' own counters.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, SocketAddr},
};

use rumormill_harness::Interface;

mod counters;
mod sockets;

use counters::{Device, LOOPBACK, counter, counter_in_list, find_device};
use sockets::Sockets;

/// Reads the kernel's counters since the start of a cluster.
pub(crate) struct KernelWatch {
    /// Address of the cluster's interface, and its name if known.
    host: IpAddr,
    device: Option<String>,
    /// Addresses of the cluster's sockets.
    cluster_addresses: BTreeSet<SocketAddr>,
    begin: KernelCounters,
}

/// The kernel's counters since the start of the cluster.
pub(crate) struct KernelReport {
    /// Packets dropped because a socket buffer or the receive queue was full. 0 if unknown.
    pub(crate) drops: u64,
    /// Counters of the cluster's interface. `None` if unknown.
    pub(crate) interface: Option<Interface>,
}

/// The kernel's tables about network traffic (`/proc/net`) at one moment. A table that cannot be read is empty.
#[derive(Default)]
struct Tables {
    dev: String,
    udp: String,
    udp6: String,
    raw: String,
    raw6: String,
    snmp: String,
    snmp6: String,
}

/// The relevant values of the tables.
#[derive(Default)]
struct KernelCounters {
    sockets: Sockets,
    /// Packets dropped before they reached a socket.
    dropped_before: u64,
    raw_sockets: usize,
    tcp_segments: u64,
    icmp_messages: u64,
}

impl KernelWatch {
    pub(crate) fn begin(host: IpAddr, ours: BTreeSet<SocketAddr>) -> Self {
        let device = find_device(host, &table("route"), &table("if_inet6"));
        let mut watch = Self { host, device, cluster_addresses: ours, begin: KernelCounters::default() };
        watch.begin = watch.state(&Tables::read());
        watch
    }

    pub(crate) fn look(&self) -> KernelReport {
        self.compare(&Tables::read())
    }

    fn compare(&self, tables: &Tables) -> KernelReport {
        let now = self.state(tables);
        // Without the link header, a packet with s bytes of UDP payload counts s + 28 bytes over IPv4 and s +
        // 48 bytes over IPv6.
        let interface = self.device(tables).map(|device| Interface {
            wire_bytes: device.sent_bytes,
            packets: device.sent_packets,
            others: self.begin.foreign_senders(&now),
        });
        KernelReport { drops: now.drops().saturating_sub(self.begin.drops()), interface }
    }

    /// The counters of the cluster's interface. If it is not the loopback interface, the loopback interface
    /// is added, because it carries packets between nodes of the same host.
    fn device(&self, tables: &Tables) -> Option<Device> {
        let name = self.device.as_ref()?;
        let device = Device::parse(name, &tables.dev)?;
        if name == LOOPBACK {
            Some(device)
        } else {
            Some(device.plus(&Device::parse(LOOPBACK, &tables.dev)?))
        }
    }

    fn state(&self, tables: &Tables) -> KernelCounters {
        KernelCounters {
            sockets: Sockets::parse(self.host, &tables.udp, &tables.udp6, &self.cluster_addresses),
            dropped_before: self.device(tables).map_or(0, |device| device.dropped),
            raw_sockets: tables.raw.lines().skip(1).chain(tables.raw6.lines().skip(1)).count(),
            tcp_segments: counter(&tables.snmp, "Tcp:", "OutSegs"),
            icmp_messages: counter(&tables.snmp, "Icmp:", "OutMsgs")
                + counter_in_list(&tables.snmp6, "Icmp6OutMsgs"),
        }
    }
}

impl KernelCounters {
    const fn drops(&self) -> u64 {
        self.sockets.drops + self.dropped_before
    }

    /// Names other programs that may have sent packets between this moment and `now`. A short-lived program
    /// may appear only in the counters. A socket of another program may be unused.
    fn foreign_senders(&self, now: &Self) -> Option<String> {
        let sockets = self.sockets.foreign.union(&now.sockets.foreign).count();
        let raw = self.raw_sockets.max(now.raw_sockets);
        let others: Vec<String> = [
            (sockets > 0).then(|| format!("{sockets} UDP socket{} of other programs", plural(sockets))),
            (raw > 0).then(|| format!("{raw} raw socket{}", plural(raw))),
            (now.tcp_segments != self.tcp_segments)
                .then(|| "TCP connections of this network namespace".into()),
            (now.icmp_messages != self.icmp_messages).then(|| "ICMP messages".into()),
        ]
        .into_iter()
        .flatten()
        .collect();
        let (last, rest) = others.split_last()?;
        Some(if rest.is_empty() { last.clone() } else { format!("{} and {last}", rest.join(", ")) })
    }
}

impl Tables {
    fn read() -> Self {
        Self {
            dev: table("dev"),
            udp: table("udp"),
            udp6: table("udp6"),
            raw: table("raw"),
            raw6: table("raw6"),
            snmp: table("snmp"),
            snmp6: table("snmp6"),
        }
    }
}

/// One of the kernel's tables about network traffic. Empty if it cannot be read.
fn table(name: &str) -> String {
    fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default()
}

const fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops\n";

    fn udp(local: &str, inode: u32, drops: u32) -> String {
        format!(
            "  101: {local} 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 {inode} 2 ffff {drops}\n"
        )
    }

    fn tables(sockets: &[String], tcp: u32, icmp6: u32) -> Tables {
        Tables {
            dev: "head\nhead\n    lo: 1 2 0 0 0 0 0 0 3000 40 0 0 0 0 0 0\n".into(),
            udp: format!("{HEADER}{}", sockets.concat()),
            raw: HEADER.into(),
            snmp: format!("Icmp: InMsgs OutMsgs\nIcmp: 1 7\nTcp: MaxConn OutSegs\nTcp: -1 {tcp}\n"),
            snmp6: format!("Icmp6InMsgs 4\nIcmp6OutMsgs \t{icmp6}\n"),
            ..Tables::default()
        }
    }

    fn watch(tables: &Tables) -> KernelWatch {
        let ours = BTreeSet::from([SocketAddr::from(([127, 0, 0, 1], 0xc3b1))]);
        let host = IpAddr::from([127, 0, 0, 1]);
        let mut watch = KernelWatch {
            host,
            device: Some("lo".into()),
            cluster_addresses: ours,
            begin: KernelCounters::default(),
        };
        watch.begin = watch.state(tables);
        watch
    }

    #[test]
    fn an_idle_machine_has_no_other_senders() {
        let quiet = |drops| tables(&[udp("0100007F:C3B1", 9, drops)], 5, 5);
        let report = watch(&quiet(2)).compare(&quiet(19));
        assert_eq!(report.drops, 17);
        assert_eq!(report.interface, Some(Interface { wire_bytes: 3_000, packets: 40, others: None }));
    }

    #[test]
    fn other_senders_are_named_if_they_were_there_at_either_moment() {
        let ours = udp("0100007F:C3B1", 9, 0);
        let others = |before: &Tables, after: &Tables| {
            watch(before).compare(after).interface.and_then(|interface| interface.others)
        };
        let before = tables(&[ours.clone(), udp("00000000:0035", 10, 0)], 5, 5);
        let after = tables(&[ours.clone(), udp("0100007F:0036", 11, 0)], 5, 5);
        assert_eq!(others(&before, &after), Some("2 UDP sockets of other programs".into()));
        assert_eq!(others(&before, &before), Some("1 UDP socket of other programs".into()));
        let busy = tables(std::slice::from_ref(&ours), 6, 6);
        let quiet = tables(&[ours], 5, 5);
        assert_eq!(
            others(&quiet, &busy),
            Some("TCP connections of this network namespace and ICMP messages".into())
        );
        let raw = Tables { raw6: format!("{HEADER}one\n"), ..tables(&[], 5, 6) };
        assert_eq!(others(&quiet, &raw), Some("1 raw socket and ICMP messages".into()));
    }

    #[test]
    fn packets_between_nodes_of_one_host_count_on_the_loopback_interface() {
        let watch = KernelWatch {
            host: IpAddr::from([10, 77, 0, 1]),
            device: Some("eth0".into()),
            cluster_addresses: BTreeSet::new(),
            begin: KernelCounters::default(),
        };
        let tables = tables(&[], 0, 0);
        let eth0 = "  eth0: 1 2 0 0 0 0 0 0 1140 10 0 0 0 0 0 0\n";
        let both = Tables { dev: tables.dev.clone() + eth0, ..tables };
        let report = watch.compare(&both).interface.map(|report| (report.wire_bytes, report.packets));
        assert_eq!(report, Some((3_000 + 1_140 - 10 * 14, 50)));
    }

    #[test]
    fn without_the_kernels_tables_there_are_no_counters() {
        let report = watch(&Tables::default()).compare(&Tables::default());
        assert_eq!((report.drops, report.interface), (0, None));
    }
}
