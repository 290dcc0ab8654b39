//! Compact storage for member addresses.

use std::{collections::BTreeMap, net::SocketAddr};

use rumormill_protocol::{NodeId, extend_to};

/// Addresses of members outside the initial member list. Each takes 6 bytes for IPv4, and 18 for IPv6.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    /// Indexed by node ID minus the number of initial members. Port 0 marks an unknown address.
    v4: Vec<Packed<4>>,
    v6: Vec<Packed<16>>,
    /// Addresses that really have port 0. These are rare, and take about 80 bytes each.
    others: BTreeMap<u32, SocketAddr>,
}

/// An IP address and port without the padding of [`SocketAddr`].
type Packed<const N: usize> = ([u8; N], [u8; 2]);

impl Addresses {
    /// The address of the `number`-th member after the initial member list.
    pub(crate) fn get(&self, number: u32) -> Option<SocketAddr> {
        let v4 = lookup(&self.v4, number).map(SocketAddr::from);
        let known = v4.or_else(|| lookup(&self.v6, number).map(SocketAddr::from));
        known.or_else(|| self.others.get(&number).copied())
    }

    /// Stores an address. Returns whether it is new.
    pub(crate) fn insert(&mut self, number: u32, address: SocketAddr) -> bool {
        if self.get(number) == Some(address) {
            return false;
        }

        self.forget(number);
        let port = address.port().to_be_bytes();
        match address {
            SocketAddr::V4(v4) if v4.port() != 0 => put(&mut self.v4, number, (v4.ip().octets(), port)),
            SocketAddr::V6(v6) if v6.port() != 0 => put(&mut self.v6, number, (v6.ip().octets(), port)),
            _ => drop(self.others.insert(number, address)),
        }
        true
    }

    fn forget(&mut self, number: u32) {
        if let Some(packed) = self.v4.get_mut(number as usize) {
            *packed = Packed::default();
        }
        if let Some(packed) = self.v6.get_mut(number as usize) {
            *packed = Packed::default();
        }
        self.others.remove(&number);
    }
}

fn lookup<const N: usize>(list: &[Packed<N>], number: u32) -> Option<([u8; N], u16)> {
    let &(ip, port) = list.get(number as usize)?;
    let port = u16::from_be_bytes(port);
    if port == 0 { None } else { Some((ip, port)) }
}

fn put<const N: usize>(list: &mut Vec<Packed<N>>, number: u32, packed: Packed<N>)
where
    Packed<N>: Clone + Default,
{
    extend_to(list, number as usize + 1);
    list[number as usize] = packed;
}

/// Returns the node ID minus the number of initial members, or `None` if the member is in the initial member
/// list.
pub(crate) fn index_after_initial(member: NodeId, initial_count: usize) -> Option<u32> {
    member.index().checked_sub(initial_count).and_then(|number| u32::try_from(number).ok())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_map(steps in proptest::collection::vec((0u32..20, 0u8..4, 0u16..3), 0..60)) {
            let mut addresses = Addresses::default();
            let mut map = BTreeMap::new();
            for (number, ip, port) in steps {
                let ips = ["10.0.0.1", "0.0.0.0", "::1", "fd00::7"];
                let ip = ips[usize::from(ip)].parse().expect("valid address");
                let address = SocketAddr::new(ip, port);
                let is_new = map.insert(number, address) != Some(address);
                prop_assert_eq!(addresses.insert(number, address), is_new);
                prop_assert!((0..20).all(|number| addresses.get(number) == map.get(&number).copied()));
            }
        }
    }
}
