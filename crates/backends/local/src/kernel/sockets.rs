use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

/// The UDP sockets of this network namespace.
#[derive(Clone, Default)]
pub(super) struct Sockets {
    /// Packets that the cluster's sockets dropped because of a full buffer.
    pub(super) drops: u64,
    /// Inodes of other sockets that may use the nodes' interface.
    pub(super) foreign: BTreeSet<u64>,
}

/// One line of the kernel's table.
struct SocketEntry {
    local: SocketAddr,
    remote: SocketAddr,
    inode: u64,
    drops: u64,
}

impl Sockets {
    /// Parses the kernel's tables for IPv4 and IPv6. `ours` are the addresses of the cluster's sockets, and
    /// `host` is the address of their interface.
    pub(super) fn parse(host: IpAddr, udp: &str, udp6: &str, ours: &BTreeSet<SocketAddr>) -> Self {
        let mut sockets = Self::default();
        let lines = udp.lines().skip(1).chain(udp6.lines().skip(1));
        for entry in lines.filter_map(SocketEntry::parse) {
            if ours.contains(&entry.local) {
                sockets.drops += entry.drops;
            } else if entry.may_use_interface(host) {
                sockets.foreign.insert(entry.inode);
            }
        }
        sockets
    }
}

impl SocketEntry {
    fn parse(line: &str) -> Option<Self> {
        let mut columns = line.split_ascii_whitespace();
        Some(Self {
            local: address(columns.nth(1)?)?,
            remote: address(columns.next()?)?,
            inode: columns.nth(6)?.parse().ok()?,
            drops: columns.last()?.parse().ok()?,
        })
    }

    /// Whether the socket may use the interface of `host`. A socket that is bound to another interface and
    /// not connected cannot use it. Loopback sockets always count, because nodes of one host use that
    /// interface.
    fn may_use_interface(&self, host: IpAddr) -> bool {
        let local = self.local.ip().to_canonical();
        let is_there = local == host || local.is_loopback();
        is_there || local.is_unspecified() || !self.remote.ip().to_canonical().is_unspecified()
    }
}

/// Parses an address in the kernel's format: words in native byte order, and the port.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let word = |offset: usize| Some(u32::from_str_radix(ip.get(offset..offset + 8)?, 16).ok()?.to_ne_bytes());
    let ip = match ip.len() {
        8 => IpAddr::from(Ipv4Addr::from(word(0)?)),
        32 => {
            let mut bytes = [0; 16];
            for index in 0..4 {
                bytes[4 * index..4 * index + 4].copy_from_slice(&word(8 * index)?);
            }
            IpAddr::from(Ipv6Addr::from(bytes))
        }
        _ => return None,
    };
    Some(SocketAddr::new(ip, port))
}

// The examples come from little-endian machines.
#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    fn addresses_in_the_kernels_format_are_parsed() {
        for (text, read) in [
            ("0100007F:C3B1", "127.0.0.1:50097"),
            ("0500000A:0035", "10.0.0.5:53"),
            ("00000000000000000000000001000000:0035", "[::1]:53"),
            ("0000000000000000FFFF00000100007F:0035", "[::ffff:127.0.0.1]:53"),
        ] {
            assert_eq!(address(text), Some(read.parse().expect("a literal address")), "{text}");
        }
        for garbage in ["", "0100007F", "0100007F:C3B1F", "xx00007F:C3B1", "01:1"] {
            assert_eq!(address(garbage), None);
        }
    }

    #[test]
    fn drops_of_own_sockets_are_summed_and_other_sockets_are_listed() {
        let rest = "07 00000000:00000000 00:00000000 00000000     0        0";
        let udp = format!(
            "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
  101: 0100007F:C3B1 00000000:0000 {rest} 9 2 ffff 17
  102: 0100007F:C3B2 00000000:0000 {rest} 10 2 ffff 5
  103: 0100007F:0035 00000000:0000 {rest} 11 2 ffff 99
  104: 00000000:0044 00000000:0000 {rest} 12 2 ffff 0
  105: 0500000A:0045 00000000:0000 {rest} 13 2 ffff 0
  106: 0500000A:0046 0500000A:0035 {rest} 14 2 ffff 0
  garbage
"
        );
        let zeros = "0".repeat(32);
        let udp6 = format!("head\n  1: {zeros}:14E9 {zeros}:0000 {rest} 15 2 ffff 0\n");
        let ours = [0xc3b1, 0xc3b2, 7].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let sockets = Sockets::parse(Ipv4Addr::LOCALHOST.into(), &udp, &udp6, &ours.into_iter().collect());
        assert_eq!(sockets.drops, 22);
        assert_eq!(sockets.foreign, BTreeSet::from([11, 12, 14, 15]));
        assert!(Sockets::parse(Ipv4Addr::LOCALHOST.into(), "", "", &BTreeSet::new()).foreign.is_empty());
        // Packets on the loopback interface also count for nodes at other addresses.
        let elsewhere = Sockets::parse(Ipv4Addr::new(10, 0, 0, 5).into(), &udp, "", &BTreeSet::new());
        assert_eq!(elsewhere.foreign, BTreeSet::from([9, 10, 11, 12, 13, 14]));
    }
}
