//! Maps node IDs to socket addresses.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{Command, NodeId, NodeSet, WarmBoot};

/// Maximum number of addresses that a directory stores outside the shared address book. Any more are ignored.
pub const MAX_ADDRESSES: usize = 1 << 20;

/// The peer addresses known to one node.
///
/// Thousands of nodes in a process learn the same addresses, so one that matches the shared address book is
/// stored as a single bit.
#[derive(Debug)]
pub struct PeerAddresses {
    address_book: Arc<[SocketAddr]>,
    /// Nodes known by their address book entry.
    introduced: NodeSet,
    warm_boot: Option<Arc<WarmBoot>>,
    others: BTreeMap<NodeId, SocketAddr>,
}

impl PeerAddresses {
    /// Creates an empty directory. `book` is indexed by node ID, and may be empty since it only serves to
    /// save memory.
    pub fn new(book: Arc<[SocketAddr]>) -> Self {
        Self { address_book: book, introduced: NodeSet::default(), warm_boot: None, others: BTreeMap::new() }
    }

    /// Records any addresses that `command` contains.
    pub fn learn(&mut self, command: &Command) {
        match command {
            Command::WarmBoot(boot) => self.warm_boot = Some(boot.clone()),
            Command::Join { seeds } => {
                for seed in seeds {
                    self.set_address(seed.id, seed.address);
                }
            }
            _ => {}
        }
    }

    /// Sets a node's address, replacing any previous one.
    pub fn set_address(&mut self, node: NodeId, address: SocketAddr) {
        if self.address_book.get(node.index()) == Some(&address) {
            self.others.remove(&node);
            self.introduced.insert(node);
        } else if self.others.len() < MAX_ADDRESSES || self.others.contains_key(&node) {
            self.others.insert(node, address);
        }
    }

    /// Returns the address of `node`, if known.
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        if let Some(&address) = self.others.get(&node) {
            return Some(address);
        }
        if self.introduced.contains(node) {
            return self.address_book.get(node.index()).copied();
        }
        let contact = self.warm_boot.as_ref()?.members.get(node.index())?;
        (contact.id == node).then_some(contact.address)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Contact;

    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn the_latest_address_wins() {
        let mut directory = PeerAddresses::new((0..100).map(|node| address(1_000 + node)).collect());
        assert_eq!(directory.address(NodeId(70)), None);
        for port in [1_070, 5, 1_070, 6] {
            directory.set_address(NodeId(70), address(port));
            assert_eq!(directory.address(NodeId(70)), Some(address(port)));
        }

        assert_eq!(directory.address(NodeId(71)), None);
        directory.set_address(NodeId(u32::MAX), address(7));
        assert_eq!(directory.address(NodeId(u32::MAX)), Some(address(7)));
    }

    #[test]
    fn all_members_of_a_warm_boot_are_known() {
        let members = (0..3).map(|id| Contact { id: NodeId(id), address: address(id as u16) }).collect();
        let mut directory = PeerAddresses::new(Arc::new([]));
        directory.learn(&Command::WarmBoot(Arc::new(WarmBoot::new(members, Vec::new()))));
        assert_eq!(directory.address(NodeId(2)), Some(address(2)));
        assert_eq!(directory.address(NodeId(3)), None);
        directory.set_address(NodeId(2), address(9));
        assert_eq!(directory.address(NodeId(2)), Some(address(9)));
    }
}
