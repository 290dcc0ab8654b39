//! Maps node IDs to addresses in a single private subnet.

use std::net::Ipv4Addr;

const NETWORK: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 0);
pub(crate) const PREFIX_BITS: u8 = 16;

/// Maximum number of nodes. The first and the last address of the network are reserved.
pub const MAX_NODES: usize = (1 << (32 - PREFIX_BITS)) - 2;

pub(crate) fn address(number: usize) -> Ipv4Addr {
    let number = u32::try_from(number).expect("node index fits in the subnet");
    Ipv4Addr::from(u32::from(NETWORK) + 1 + number)
}

/// Returns the ID of the node at `address`, if it is below `nodes`.
pub(crate) fn node_index(address: Ipv4Addr, nodes: usize) -> Option<usize> {
    let number = u32::from(address).checked_sub(u32::from(NETWORK) + 1)? as usize;
    (number < nodes).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_an_address_of_its_own_below_the_broadcast_address() {
        assert_eq!(address(0), Ipv4Addr::new(10, 77, 0, 1));
        assert_eq!(address(MAX_NODES - 1), Ipv4Addr::new(10, 77, 255, 254));
        assert!([0, 1, 255, 256, 999].into_iter().all(|node| node_index(address(node), 1_000) == Some(node)));
        assert_eq!(node_index(address(1_000), 1_000), None);
        assert_eq!(node_index(Ipv4Addr::new(10, 76, 255, 255), 1_000), None);
    }
}
