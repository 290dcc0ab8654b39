//! The simulated network's address scheme.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rumormill_protocol::{IpVersion, NodeId};

/// The unique local prefix `fd00::`. The low 24 bits of an address hold the node ID.
const IPV6_PREFIX: u128 = 0xfd << 120;

const NODE_ID_MASK: u128 = MAX_NODES as u128 - 1;

const PORT: u16 = 7_946;

/// Maximum cluster size, limited by the simulated address space.
pub const MAX_NODES: usize = 1 << 24;

/// The address of a simulated node.
pub fn address(ip: IpVersion, node: NodeId) -> SocketAddr {
    let ip = match ip {
        IpVersion::V4 => IpAddr::V4(Ipv4Addr::from_bits((10 << 24) | (node.0 & 0x00ff_ffff))),
        IpVersion::V6 => IpAddr::V6(Ipv6Addr::from(IPV6_PREFIX | u128::from(node.0))),
    };
    SocketAddr::new(ip, PORT)
}

/// The node at an address. `None` if the address does not belong to the simulated network.
pub fn node_at(address: SocketAddr) -> Option<NodeId> {
    match address.ip() {
        IpAddr::V4(ip) if ip.octets()[0] == 10 && address.port() >= PORT => {
            Some(NodeId(u32::from(ip) & 0x00ff_ffff))
        }
        IpAddr::V6(ip) if u128::from(ip) & !NODE_ID_MASK == IPV6_PREFIX && address.port() >= PORT => {
            Some(NodeId((u128::from(ip) & NODE_ID_MASK) as u32))
        }
        _ => None,
    }
}
