use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rumormill_protocol::{DecodeError, NodeId, Reader};

use super::text::{put_text, read_text};
use crate::roster::MAX_MEMBERS;

/// One generation of a node, as in the library's `ChitchatId`.
/// The name `n17`, the address `10.0.0.17:7946` and the start time are derived from these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChitchatId {
    pub(super) node: NodeId,
    /// Number of earlier starts of the node.
    pub(super) generation: u32,
}

const PORT: u16 = 7_946;

/// Real nodes use their start time in milliseconds as generation. It compresses worse than a small number.
const FIRST_START_MS: u64 = 1_766_448_000_123;

impl ChitchatId {
    /// Length of the encoded identity.
    pub(super) fn bytes(self, ipv6: bool) -> usize {
        let digits = self.node.0.checked_ilog10().unwrap_or(0) as usize + 1;
        let address = if ipv6 { 1 + 16 + 2 } else { 1 + 4 + 2 };
        // The length of the name, its letter `n`, its digits, the start time, and the address.
        2 + 1 + digits + 8 + address
    }

    pub(super) fn put(self, out: &mut Vec<u8>, ipv6: bool) {
        put_text(out, self.node.to_string().as_bytes());
        out.extend((FIRST_START_MS + u64::from(self.generation)).to_le_bytes());
        match address(self.node, ipv6) {
            IpAddr::V4(ip) => {
                out.push(4);
                out.extend(ip.octets());
            }
            IpAddr::V6(ip) => {
                out.push(6);
                out.extend(ip.octets());
            }
        }
        out.extend(PORT.to_le_bytes());
    }

    /// Reads an identity, and stores in `ipv6` whether its address is an IPv6 address.
    pub(super) fn read(reader: &mut Reader<'_>, ipv6: &mut bool) -> Result<Self, DecodeError> {
        let name = std::str::from_utf8(read_text(reader)?).map_err(|_| DecodeError::Text)?;
        let number = name.strip_prefix('n').and_then(|digits| digits.parse().ok());
        let node = number.map(NodeId).filter(|node| node.index() < MAX_MEMBERS && node.to_string() == name);
        let node = node.ok_or(DecodeError::UnknownIdentity)?;
        let start = u64::from_le_bytes(reader.array()?);
        let generation =
            start.checked_sub(FIRST_START_MS).and_then(|generation| u32::try_from(generation).ok());
        let ip = match reader.u8()? {
            4 => IpAddr::from(reader.array::<4>()?),
            6 => IpAddr::from(reader.array::<16>()?),
            other => return Err(DecodeError::Tag(other)),
        };
        let port = u16::from_le_bytes(reader.array()?);
        *ipv6 = ip.is_ipv6();
        if (ip, port) != (address(node, ip.is_ipv6()), PORT) {
            return Err(DecodeError::UnknownIdentity);
        }
        Ok(Self { node, generation: generation.ok_or(DecodeError::Range)? })
    }
}

fn address(node: NodeId, ipv6: bool) -> IpAddr {
    let host = node.0 & 0x00ff_ffff;
    if ipv6 {
        Ipv6Addr::from((0xfd << 120) | u128::from(host)).into()
    } else {
        Ipv4Addr::from((10 << 24) | host).into()
    }
}
