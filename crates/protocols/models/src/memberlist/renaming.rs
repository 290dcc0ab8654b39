//! Programs that draw a new name at each start. For memberlist, a restarted node is then a new member, and the old name fails.
//!
//! A member has the number of its node, plus the number of all nodes for each restart.
//! The backend and the metrics know only nodes, so a node has the status of its latest member.

use rumormill_protocol::{Event, NodeId};

use super::{Memberlist, address::Address};
use crate::roster::MAX_MEMBERS;

/// The relation between nodes and members. By default, each node is one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Renaming {
    /// The number of all nodes of the run. `None` if nodes keep their names.
    nodes: Option<u32>,
}

/// A node and its port. The old and the new name of a node can have the same endpoint.
pub(super) type Endpoint = (NodeId, u16);

impl Renaming {
    /// Each start of one of these nodes is a new member.
    pub(super) fn at_each_start(nodes: usize) -> Self {
        Self { nodes: Some(nodes.clamp(1, MAX_MEMBERS) as u32) }
    }

    /// The node that runs or ran a member.
    pub(super) fn node(self, member: NodeId) -> NodeId {
        self.nodes.map_or(member, |nodes| NodeId(member.0 % nodes))
    }

    /// The member that a node is in one generation. A node keeps its name if all [`MAX_MEMBERS`] numbers are used.
    pub(super) fn member(self, node: NodeId, generation: u32) -> NodeId {
        let Some(nodes) = self.nodes else { return node };
        NodeId(node.0 + generation.min(MAX_MEMBERS as u32 / nodes - 1) * nodes)
    }

    /// The other end of a connection to this address.
    /// A node that keeps its name has one address at a time, so its port does not count.
    pub(super) fn endpoint(self, address: Address) -> Endpoint {
        (self.node(address.id()), if self.is_on() { address.port() } else { 0 })
    }

    pub(super) const fn is_on(self) -> bool {
        self.nodes.is_some()
    }
}

impl Memberlist {
    /// Reports news about a member as news about its node, unless the node has a later name.
    pub(super) fn report(&mut self, member: NodeId, event: fn(NodeId) -> Event) {
        let node = self.table.renaming.node(member);
        if self.table.latest(node) == member {
            self.out.emit(event(node));
        }
    }
}
