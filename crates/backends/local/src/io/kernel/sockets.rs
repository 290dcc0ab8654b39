//! Parses per-socket drop counts from `/proc/net/udp` and `/proc/net/udp6`, which `procfs` omits.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

/// Returns the nonzero drop counts of the sockets bound to `ours`.
pub(super) fn drops(udp: &str, udp6: &str, ours: &BTreeSet<SocketAddr>) -> BTreeMap<SocketAddr, u64> {
    let lines = udp.lines().skip(1).chain(udp6.lines().skip(1));
    lines.filter_map(parse_line).filter(|(local, drops)| *drops > 0 && ours.contains(local)).collect()
}

/// The local address of a socket, and its drops.
fn parse_line(line: &str) -> Option<(SocketAddr, u64)> {
    let mut columns = line.split_ascii_whitespace();
    Some((address(columns.nth(1)?)?, columns.last()?.parse().ok()?))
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
}
