use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use rumormill_protocol::{NodeId, Status, WarmBoot};
use serde::{Deserialize, Serialize};

/// Maximum number of members. Nodes with higher numbers are ignored.
pub(crate) const MAX_MEMBERS: usize = 1 << 20;

/// A node's knowledge about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterEntry {
    /// The generation: how often the node was started before.
    pub(crate) generation: u32,
    /// The status. It is never `Unknown`.
    pub(crate) status: Status,
    /// The member's address.
    pub(crate) address: SocketAddr,
}

impl RosterEntry {
    pub(crate) const fn with(self, status: Status) -> Self {
        Self { status, ..self }
    }

    /// Whether the member is alive or only suspected.
    pub(crate) const fn is_up(&self) -> bool {
        matches!(self.status, Status::Alive | Status::Suspect)
    }
}

/// All members that a node has ever known. At a warm boot, all members are alive in their first generation. Only
/// later changes need memory.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    base: Option<Arc<WarmBoot>>,
    changed: BTreeMap<NodeId, RosterEntry>,
    known_count: usize,
    alive_count: usize,
}

impl Roster {
    /// Loads the members of a warm boot.
    pub(crate) fn load(&mut self, warm: &Arc<WarmBoot>) {
        self.known_count = warm.roster.len();
        self.alive_count = warm.roster.len();
        self.base = Some(Arc::clone(warm));
    }

    pub(crate) fn member(&self, id: NodeId) -> Option<RosterEntry> {
        if let Some(member) = self.changed.get(&id) {
            return Some(*member);
        }
        let contact = self.base.as_ref()?.roster.get(id.index())?;
        Some(RosterEntry { generation: 0, status: Status::Alive, address: contact.address })
    }

    /// Whether this member was part of the warm boot.
    pub(crate) fn has_booted(&self, id: NodeId) -> bool {
        self.base.as_ref().is_some_and(|warm| id.index() < warm.roster.len())
    }

    /// Sets the knowledge about a member.
    pub(crate) fn set(&mut self, id: NodeId, member: RosterEntry) {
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

    /// All members in the order of their numbers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, RosterEntry)> + '_ {
        let booted = self.base.as_ref().map_or(0, |warm| warm.roster.len() as u32);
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
    fn changes_replace_the_data_of_the_boot() {
        let address = |id: u32| SocketAddr::from(([127, 0, 0, 1], id as u16 + 1));
        let roster = (0..4).map(|id| Contact { id: NodeId(id), address: address(id) }).collect();
        let mut table = Roster::default();
        table.load(&Arc::new(WarmBoot::new(roster, Vec::new())));
        let dead = RosterEntry { generation: 0, status: Status::Dead, address: address(2) };
        let late = RosterEntry { generation: 3, status: Status::Alive, address: address(9) };
        table.set(NodeId(2), dead);
        table.set(NodeId(9), late);
        assert_eq!((table.known_count(), table.alive_count()), (5, 4));
        assert_eq!(table.iter().map(|(id, _)| id.0).collect::<Vec<_>>(), [0, 1, 2, 3, 9]);
        assert_eq!((table.member(NodeId(2)), table.member(NodeId(9))), (Some(dead), Some(late)));
        table.set(NodeId(MAX_MEMBERS as u32), late);
        assert_eq!((table.member(NodeId(MAX_MEMBERS as u32)), table.known_count()), (None, 5));
    }
}
