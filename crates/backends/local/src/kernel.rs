//! Reads the kernel's counters of the cluster's packets. They are compared with the nodes' own counters.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, SocketAddr},
};

use rumormill_harness::Interface;

mod counters;
mod sockets;

use counters::{Device, LOOPBACK, counter, counter_in_list, find_device, sockets_in_use};
use sockets::Sockets;

/// Reads the kernel's counters since the start of a cluster.
pub(crate) struct KernelWatch {
    /// Address of the cluster's interface, and its name if known.
    host: IpAddr,
    device: Option<String>,
    /// Addresses of the cluster's sockets.
    cluster_addresses: BTreeSet<SocketAddr>,
    begin: KernelCounters,
    /// The last list of all sockets. The kernel needs 50 ms to list 10,000,
    /// so the list is read again only if the stamp has changed.
    sockets: Sockets,
    stamp: Option<SocketsStamp>,
}

/// The kernel's counters since the start of the cluster.
pub(crate) struct KernelReport {
    /// Packets dropped because a socket buffer or the receive queue was full. 0 if unknown.
    pub(crate) drops: u64,
    /// Counters of the cluster's interface. `None` if unknown.
    pub(crate) interface: Option<Interface>,
}

/// The kernel's short tables about network traffic (`/proc/net`) at one moment. A table that cannot be read is empty.
#[derive(Default)]
struct Tables {
    dev: String,
    raw: String,
    raw6: String,
    snmp: String,
    snmp6: String,
    sockstat: String,
    sockstat6: String,
}

/// Counters that change with the relevant parts of the lists of all UDP sockets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SocketsStamp {
    open_sockets: u64,
    receive_errors: u64,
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
        let mut watch = Self::new(host, device, ours);
        let tables = watch.read();
        watch.begin = watch.state(&tables);
        watch
    }

    fn new(host: IpAddr, device: Option<String>, cluster_addresses: BTreeSet<SocketAddr>) -> Self {
        let begin = KernelCounters::default();
        Self { host, device, cluster_addresses, begin, sockets: Sockets::default(), stamp: None }
    }

    pub(crate) fn look(&mut self) -> KernelReport {
        let tables = self.read();
        self.compare(&tables)
    }

    fn read(&mut self) -> Tables {
        let tables = Tables::read();
        self.update_sockets(&tables, table);
        tables
    }

    /// Lists the sockets with `read_table`, unless the last list still holds.
    fn update_sockets(&mut self, tables: &Tables, read_table: impl Fn(&str) -> String) {
        // A kernel without these counters seems to have no sockets.
        let stamp = tables.sockets_stamp();
        let stamp = if stamp.open_sockets > 0 { Some(stamp) } else { None };
        if std::mem::replace(&mut self.stamp, stamp) != stamp || stamp.is_none() {
            self.sockets =
                Sockets::parse(self.host, &read_table("udp"), &read_table("udp6"), &self.cluster_addresses);
        }
    }

    fn compare(&self, tables: &Tables) -> KernelReport {
        let now = self.state(tables);
        // Without the link header, a packet with s bytes of UDP payload counts s + 28 bytes over IPv4
        // and s + 48 bytes over IPv6.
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
            sockets: self.sockets.clone(),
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
        let mut others = Vec::new();
        if sockets > 0 {
            others.push(format!("{sockets} UDP socket{} of other programs", plural(sockets)));
        }
        if raw > 0 {
            others.push(format!("{raw} raw socket{}", plural(raw)));
        }
        if now.tcp_segments != self.tcp_segments {
            others.push("TCP connections of this network namespace".to_owned());
        }
        if now.icmp_messages != self.icmp_messages {
            others.push("ICMP messages".to_owned());
        }
        let (last, rest) = others.split_last()?;
        Some(if rest.is_empty() { last.clone() } else { format!("{} and {last}", rest.join(", ")) })
    }
}

impl Tables {
    fn read() -> Self {
        Self {
            dev: table("dev"),
            raw: table("raw"),
            raw6: table("raw6"),
            snmp: table("snmp"),
            snmp6: table("snmp6"),
            sockstat: table("sockstat"),
            sockstat6: table("sockstat6"),
        }
    }

    fn sockets_stamp(&self) -> SocketsStamp {
        SocketsStamp {
            open_sockets: sockets_in_use(&self.sockstat, "UDP:") + sockets_in_use(&self.sockstat6, "UDP6:"),
            receive_errors: counter(&self.snmp, "Udp:", "InErrors")
                + counter_in_list(&self.snmp6, "Udp6InErrors"),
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

    const HEADER: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when \
                          retrnsmt   uid  timeout inode ref pointer drops\n";

    fn udp(local: &str, inode: u32, drops: u32) -> String {
        format!(
            "  101: {local} 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 {inode} 2 ffff {drops}\n"
        )
    }

    const OURS: &str = "0100007F:C3B1";

    /// The kernel at one moment.
    struct Kernel {
        tables: Tables,
        udp: String,
    }

    fn kernel(sockets: &[String], udp_errors: u32, tcp: u32, icmp6: u32) -> Kernel {
        let tables = Tables {
            dev: "head\nhead\n    lo: 1 2 0 0 0 0 0 0 3000 40 0 0 0 0 0 0\n".into(),
            raw: HEADER.into(),
            snmp: format!(
                "Icmp: InMsgs OutMsgs\nIcmp: 1 7\nTcp: MaxConn OutSegs\nTcp: -1 {tcp}\n\
                 Udp: NoPorts InErrors\nUdp: 3 {udp_errors}\n"
            ),
            snmp6: format!("Icmp6InMsgs 4\nIcmp6OutMsgs \t{icmp6}\n"),
            sockstat: format!("TCP: inuse 4 orphan 0\nUDP: inuse {} mem 9\n", sockets.len()),
            ..Tables::default()
        };
        Kernel { tables, udp: format!("{HEADER}{}", sockets.concat()) }
    }

    /// The report of a watch on loopback that began with `before`.
    fn report(before: &Kernel, after: &Kernel) -> KernelReport {
        let ours = BTreeSet::from([SocketAddr::from(([127, 0, 0, 1], 0xc3b1))]);
        let mut watch = KernelWatch::new([127, 0, 0, 1].into(), Some("lo".into()), ours);
        let list = |watch: &mut KernelWatch, kernel: &Kernel| {
            watch.update_sockets(&kernel.tables, |name| {
                if name == "udp" { kernel.udp.clone() } else { String::new() }
            });
        };
        list(&mut watch, before);
        watch.begin = watch.state(&before.tables);
        list(&mut watch, after);
        watch.compare(&after.tables)
    }

    #[test]
    fn an_idle_machine_has_no_other_senders() {
        let quiet = |drops| kernel(&[udp(OURS, 9, drops)], drops, 5, 5);
        let report = report(&quiet(2), &quiet(19));
        assert_eq!(report.drops, 17);
        assert_eq!(report.interface, Some(Interface { wire_bytes: 3_000, packets: 40, others: None }));
    }

    #[test]
    fn the_sockets_are_not_listed_again_without_a_drop_or_a_new_socket() {
        let quiet = kernel(&[udp(OURS, 9, 0)], 0, 5, 5);
        let mut watch = KernelWatch::new([127, 0, 0, 1].into(), None, BTreeSet::new());
        watch.update_sockets(&quiet.tables, |_| quiet.udp.clone());
        watch.update_sockets(&kernel(&[udp(OURS, 9, 0)], 0, 6, 6).tables, |name| panic!("{name} was read"));
    }

    #[test]
    fn other_senders_are_named_if_they_were_there_at_either_moment() {
        let ours = udp(OURS, 9, 0);
        let others = |before, after| report(before, after).interface.and_then(|interface| interface.others);
        let quiet = kernel(std::slice::from_ref(&ours), 0, 5, 5);
        let one = kernel(&[ours.clone(), udp("00000000:0035", 10, 0)], 0, 5, 5);
        let two = kernel(&[ours.clone(), udp("0100007F:0036", 11, 0), udp("0100007F:0037", 12, 0)], 0, 5, 5);
        assert_eq!(others(&one, &two), Some("3 UDP sockets of other programs".into()));
        assert_eq!(others(&one, &quiet), Some("1 UDP socket of other programs".into()));
        assert_eq!(others(&quiet, &one), Some("1 UDP socket of other programs".into()));
        let busy = kernel(&[ours], 0, 6, 6);
        assert_eq!(
            others(&quiet, &busy),
            Some("TCP connections of this network namespace and ICMP messages".into())
        );
        let mut raw = kernel(&[], 0, 5, 6);
        raw.tables.raw6 = format!("{HEADER}one\n");
        assert_eq!(others(&quiet, &raw), Some("1 raw socket and ICMP messages".into()));
    }

    #[test]
    fn packets_between_nodes_of_one_host_count_on_the_loopback_interface() {
        let watch = KernelWatch::new([10, 77, 0, 1].into(), Some("eth0".into()), BTreeSet::new());
        let mut tables = kernel(&[], 0, 0, 0).tables;
        tables.dev += "  eth0: 1 2 0 0 0 0 0 0 1140 10 0 0 0 0 0 0\n";
        let report = watch.compare(&tables).interface.map(|report| (report.wire_bytes, report.packets));
        assert_eq!(report, Some((3_000 + 1_140 - 10 * 14, 50)));
    }

    #[test]
    fn without_the_kernels_tables_there_are_no_counters() {
        let empty = Kernel { tables: Tables::default(), udp: String::new() };
        let report = report(&empty, &empty);
        assert_eq!((report.drops, report.interface), (0, None));
    }
}
