//! Compact member addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rumormill_protocol::NodeId;

use crate::common::MAX_MEMBERS;

/// Every member's initial port.
const PORT: u16 = 7_946;

/// A member's address, packed as its node ID (low 20 bits) and its number of address changes.
///
/// The IP address is derived from the ID, as in the simulator. Moving increments the port, which
/// memberlist treats the same as a new IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Address(u32);

const ID_BITS: u32 = MAX_MEMBERS.ilog2();
const MAX_ID: u32 = (1 << ID_BITS) - 1;

impl Address {
    /// The address of a member that has never moved.
    pub(super) const fn first(id: NodeId) -> Self {
        Self::with_port(id, PORT)
    }

    pub(super) const fn with_port(id: NodeId, port: u16) -> Self {
        let moves = port.saturating_sub(PORT) as u32;
        Self((id.0 & MAX_ID) | (moves << ID_BITS))
    }

    pub(super) const fn id(self) -> NodeId {
        NodeId(self.0 & MAX_ID)
    }

    pub(super) fn ip(self, ipv6: bool) -> IpAddr {
        let host = self.id().0 & 0x00ff_ffff;
        if ipv6 {
            Ipv6Addr::from((0xfd << 120) | u128::from(host)).into()
        } else {
            Ipv4Addr::from((10 << 24) | host).into()
        }
    }

    pub(super) fn port(self) -> u16 {
        PORT + (self.0 >> ID_BITS) as u16
    }

    pub(super) fn socket(self, ipv6: bool) -> SocketAddr {
        SocketAddr::new(self.ip(ipv6), self.port())
    }
}
