//! A member list that shares its warm-boot entries between nodes.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{NodeId, Status, WarmBoot};
use serde::{Deserialize, Serialize};

/// Maximum number of members. Nodes with higher IDs are ignored.
pub(crate) const MAX_MEMBERS: usize = 1 << 20;

/// What a node knows about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberEntry {
    /// Number of times the member has restarted.
    pub(crate) generation: u32,
    /// Never `Unknown`.
    pub(crate) status: Status,
    pub(crate) address: SocketAddr,
}

impl MemberEntry {
    pub(crate) const fn with(self, status: Status) -> Self {
        Self { status, ..self }
    }

    /// Whether the member is alive or only suspected.
    pub(crate) const fn is_up(&self) -> bool {
        matches!(self.status, Status::Alive | Status::Suspect)
    }
}

/// Every member that a node has ever known, stored as changes on top of the shared initial list.
#[derive(Debug, Default)]
pub(crate) struct MemberTable {
    base: Option<Arc<WarmBoot>>,
    changed: BTreeMap<NodeId, MemberEntry>,
    known_count: usize,
    alive_count: usize,
}

impl MemberTable {
    /// Loads the members of a warm boot.
    pub(crate) fn load(&mut self, warm: &Arc<WarmBoot>) {
        self.known_count = warm.members.len();
        self.alive_count = warm.members.len();
        self.base = Some(Arc::clone(warm));
    }

    pub(crate) fn member(&self, id: NodeId) -> Option<MemberEntry> {
        if let Some(member) = self.changed.get(&id) {
            return Some(*member);
        }
        let contact = self.base.as_ref()?.members.get(id.index())?;
        Some(MemberEntry { generation: 0, status: Status::Alive, address: contact.address })
    }

    /// Whether this member was part of the warm boot.
    pub(crate) fn is_initial_member(&self, id: NodeId) -> bool {
        self.base.as_ref().is_some_and(|warm| id.index() < warm.members.len())
    }

    pub(crate) fn set(&mut self, id: NodeId, member: MemberEntry) {
        if id.index() >= MAX_MEMBERS {
            return;
        }

        let before = self.member(id);
        if before.is_none() {
            self.known_count += 1;
        }
        if member.is_up() {
            self.alive_count += 1;
        }
        if before.is_some_and(|before| before.is_up()) {
            self.alive_count -= 1;
        }

        self.changed.insert(id, member);
    }

    /// Iterates over all members in ID order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, MemberEntry)> + '_ {
        let booted = self.base.as_ref().map_or(0, |warm| warm.members.len() as u32);
        let base = (0..booted).map(NodeId).filter_map(|id| Some((id, self.member(id)?)));
        base.chain(self.changed.range(NodeId(booted)..).map(|(&id, &member)| (id, member)))
    }

    /// The number of members that the node has ever known, including itself.
    pub(crate) const fn known_count(&self) -> usize {
        self.known_count
    }

    /// The number of members that are alive or suspected.
    pub(crate) const fn alive_count(&self) -> usize {
        self.alive_count
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Contact;

    use super::*;

    #[test]
    fn changes_override_initial_members() {
        let address = |id: u32| SocketAddr::from(([127, 0, 0, 1], id as u16 + 1));
        let member_table = (0..4).map(|id| Contact { id: NodeId(id), address: address(id) }).collect();
        let mut table = MemberTable::default();
        table.load(&Arc::new(WarmBoot::new(member_table, Vec::new())));

        let dead = MemberEntry { generation: 0, status: Status::Dead, address: address(2) };
        let late = MemberEntry { generation: 3, status: Status::Alive, address: address(9) };
        table.set(NodeId(2), dead);
        table.set(NodeId(9), late);
        assert_eq!((table.known_count(), table.alive_count()), (5, 4));
        assert_eq!(table.iter().map(|(id, _)| id.0).collect::<Vec<_>>(), [0, 1, 2, 3, 9]);
        assert_eq!((table.member(NodeId(2)), table.member(NodeId(9))), (Some(dead), Some(late)));

        table.set(NodeId(MAX_MEMBERS as u32), late);
        assert_eq!((table.member(NodeId(MAX_MEMBERS as u32)), table.known_count()), (None, 5));
    }
}
