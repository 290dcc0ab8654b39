use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{Command, NodeId, NodeSet, WarmBoot};

/// Maximum number of addresses in the directory's own table. Further ones are ignored.
pub const MAX_ADDRESSES: usize = 1 << 20;

/// The addresses that one node knows.
///
/// Thousands of nodes in the same process learn the same addresses. An address that equals the one in the
/// shared book takes only one bit.
#[derive(Debug)]
pub struct Directory {
    address_book: Arc<[SocketAddr]>,
    /// The nodes that were introduced with the address in the book.
    introduced: NodeSet,
    warm_boot: Option<Arc<WarmBoot>>,
    others: BTreeMap<NodeId, SocketAddr>,
}

impl Directory {
    /// An empty directory. `book` has the addresses of nodes by node number. It only saves memory and can be
    /// empty.
    pub const fn new(book: Arc<[SocketAddr]>) -> Self {
        Self { address_book: book, introduced: NodeSet::new(), warm_boot: None, others: BTreeMap::new() }
    }

    /// Adds the addresses in a command.
    pub fn learn(&mut self, command: &Command) {
        match command {
            Command::Warm(boot) => self.warm_boot = Some(boot.clone()),
            Command::Join { seeds } => {
                for seed in seeds {
                    self.introduce(seed.id, seed.address);
                }
            }
            Command::Leave | Command::Put { .. } | Command::Delete { .. } | Command::Propose { .. } => {}
        }
    }

    /// Sets the address of a node. The last one counts.
    pub fn introduce(&mut self, node: NodeId, address: SocketAddr) {
        if self.address_book.get(node.index()) == Some(&address) {
            self.others.remove(&node);
            self.introduced.insert(node);
        } else if self.others.len() < MAX_ADDRESSES || self.others.contains_key(&node) {
            self.others.insert(node, address);
        }
    }

    /// The address of a node.
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        if let Some(&address) = self.others.get(&node) {
            return Some(address);
        }
        if self.introduced.contains(node) {
            return self.address_book.get(node.index()).copied();
        }
        let contact = self.warm_boot.as_ref()?.roster.get(node.index())?;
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
    fn the_last_introduction_counts() {
        let mut directory = Directory::new((0..100).map(|node| address(1_000 + node)).collect());
        assert_eq!(directory.address(NodeId(70)), None);
        for port in [1_070, 5, 1_070, 6] {
            directory.introduce(NodeId(70), address(port));
            assert_eq!(directory.address(NodeId(70)), Some(address(port)));
        }
        assert_eq!(directory.address(NodeId(71)), None);
        directory.introduce(NodeId(u32::MAX), address(7));
        assert_eq!(directory.address(NodeId(u32::MAX)), Some(address(7)));
    }

    #[test]
    fn all_members_of_a_warm_boot_are_known() {
        let roster = (0..3).map(|id| Contact { id: NodeId(id), address: address(id as u16) }).collect();
        let mut directory = Directory::new(Arc::new([]));
        directory.learn(&Command::Warm(Arc::new(WarmBoot::new(roster, Vec::new()))));
        assert_eq!(directory.address(NodeId(2)), Some(address(2)));
        assert_eq!(directory.address(NodeId(3)), None);
        directory.introduce(NodeId(2), address(9));
        assert_eq!(directory.address(NodeId(2)), Some(address(9)));
    }
}
