use std::{collections::BTreeMap, net::SocketAddr, ops::Range, sync::Arc};

use rumormill_protocol::{NodeId, Status, mix};

use super::{
    addresses::{Addresses, index_after_roster},
    state::{MemberState, state_hash},
    table::MemberTable,
};
use crate::{
    replication::store::BootState,
    util::{limits::MAX_MEMBERS, mix2},
};

/// The states of all members, as this node knows them.
#[derive(Debug, Default)]
pub(crate) struct Members {
    table: MemberTable,
    /// Addresses of members outside the roster.
    addresses: Addresses,
    /// New addresses of roster members that restarted elsewhere.
    moved_addresses: BTreeMap<NodeId, SocketAddr>,
    boot: Option<Arc<BootState>>,
    /// Whether the table stores only what changed since a warm boot.
    is_compact: bool,
    count: usize,
    electorate: usize,
    hash: u64,
    /// Hash of the generations of all members that ever restarted. 0 if there are none.
    generations: u64,
    /// All nodes with a smaller number are known.
    known_prefix: u32,
    /// Hash of the known nodes after these.
    known_rest: u64,
}

impl Members {
    /// An empty table.
    pub(crate) fn new(is_compact: bool) -> Self {
        Self { is_compact, ..Self::default() }
    }

    /// Fills a new table: all members of the roster are alive in their first incarnation.
    pub(crate) fn load(&mut self, boot: Arc<BootState>) {
        let roster = boot.roster_len();
        if self.is_compact && roster <= MAX_MEMBERS {
            self.table = MemberTable::all_alive(roster as u32);
            self.count = roster;
            self.electorate = roster;
            self.hash = boot.members_hash;
            self.known_prefix = roster as u32;
        } else {
            for contact in &boot.warm.roster {
                self.merge(contact.id, MemberState::first_of_generation(0));
            }
        }
        self.boot = Some(boot);
    }

    /// Applies a state. Returns the previous one if the new one replaces it.
    pub(in crate::membership) fn merge(
        &mut self,
        member: NodeId,
        reported: MemberState,
    ) -> Option<MemberState> {
        let before = self.state(member);
        if reported <= before || member.index() >= MAX_MEMBERS {
            return None;
        }
        self.replace(member, before, reported);
        Some(before)
    }

    /// Withdraws the suspicion or the death of a member. Returns the new state.
    pub(in crate::membership) fn withdraw(&mut self, member: NodeId) -> MemberState {
        let before = self.state(member);
        let after = before.with(Status::Alive);
        self.replace(member, before, after);
        after
    }

    fn replace(&mut self, member: NodeId, before: MemberState, after: MemberState) {
        self.table.set(member, after);
        if before == MemberState::UNKNOWN {
            self.record_new(member);
        }
        self.count = self.count + usize::from(after.is_member()) - usize::from(before.is_member());
        self.electorate = self.electorate + usize::from(may_vote(after)) - usize::from(may_vote(before));
        self.generations = self
            .generations
            .wrapping_sub(generation_hash(member, before))
            .wrapping_add(generation_hash(member, after));
        self.hash =
            self.hash.wrapping_sub(state_hash(member, before)).wrapping_add(state_hash(member, after));
    }

    fn record_new(&mut self, member: NodeId) {
        self.known_rest = self.known_rest.wrapping_add(mix(u64::from(member.0)));
        while self.state(NodeId(self.known_prefix)) != MemberState::UNKNOWN {
            self.known_rest = self.known_rest.wrapping_sub(mix(u64::from(self.known_prefix)));
            self.known_prefix += 1;
        }
    }

    /// A hash of the set of all nodes that were ever members. Two nodes with equal hashes can name these members by their ranks.
    pub(crate) const fn known_hash(&self) -> u64 {
        mix2(self.known_prefix as u64, self.known_rest)
    }

    /// The number of known nodes whose rank is their number.
    pub(crate) const fn ranked(&self) -> u32 {
        self.known_prefix
    }

    pub(crate) fn state(&self, member: NodeId) -> MemberState {
        self.table.state(member)
    }

    pub(crate) fn status(&self, member: NodeId) -> Status {
        self.state(member).status()
    }

    /// The number of members that are alive or suspected, including this node.
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    /// The number of members with a vote. A dead member counts, because it may be alive but cut off. A member that left does not.
    pub(crate) const fn electorate(&self) -> usize {
        self.electorate
    }

    /// The members that are alive or suspected, ascending.
    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.known().filter(|(_, state)| state.is_member()).map(|(member, _)| member)
    }

    /// All nodes that were ever members, ascending.
    pub(crate) fn known(&self) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        self.known_from(NodeId(0))
    }

    /// All nodes with the number `first` or a greater one that were ever members, ascending.
    pub(crate) fn known_from(&self, first: NodeId) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        self.table.from(first).filter(|(_, state)| *state != MemberState::UNKNOWN)
    }

    /// The greatest known number plus one.
    pub(crate) fn numbers(&self) -> u32 {
        self.table.numbers()
    }

    /// The states of a range of numbers.
    pub(crate) fn states(&self, numbers: Range<u32>) -> Vec<MemberState> {
        self.table.range(numbers)
    }

    /// A sum over all states. Equal tables have equal hashes, in whatever order they grew.
    pub(crate) const fn hash(&self) -> u64 {
        self.hash
    }

    /// A hash of the generations of all members.
    pub(crate) const fn generations(&self) -> u32 {
        self.generations as u32
    }

    /// Stores the address of a member. Returns whether it is new.
    pub(crate) fn introduce(&mut self, member: NodeId, address: SocketAddr) -> bool {
        match index_after_roster(member, self.roster_len()) {
            _ if member.index() >= MAX_MEMBERS || self.address(member) == Some(address) => false,
            Some(number) => self.addresses.insert(number, address),
            None => self.moved_addresses.insert(member, address) != Some(address),
        }
    }

    /// The members of the roster with new addresses.
    pub(crate) fn moved_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.moved_addresses.keys().copied()
    }

    /// Whether the address in the roster is outdated.
    pub(crate) fn has_moved(&self, member: NodeId) -> bool {
        self.moved_addresses.contains_key(&member)
    }

    /// The address of a member, if it is known.
    pub(crate) fn address(&self, member: NodeId) -> Option<SocketAddr> {
        match index_after_roster(member, self.roster_len()) {
            Some(number) => self.addresses.get(number),
            None => self.moved_addresses.get(&member).copied().or_else(|| {
                self.boot.as_ref()?.warm.roster.get(member.index()).map(|contact| contact.address)
            }),
        }
    }

    /// The number of members in the roster. They have the smallest numbers.
    pub(crate) fn roster_len(&self) -> usize {
        self.boot.as_ref().map_or(0, |boot| boot.roster_len())
    }

    /// A hash of the roster. Two nodes with equal hashes may name its members by index. 0 without a roster.
    pub(crate) fn roster_hash(&self) -> u64 {
        self.boot.as_ref().map_or(0, |boot| boot.roster_hash)
    }
}

const fn may_vote(state: MemberState) -> bool {
    matches!(state.status(), Status::Alive | Status::Suspect | Status::Dead)
}

fn generation_hash(member: NodeId, state: MemberState) -> u64 {
    if state.generation() == 0 { 0 } else { mix2(u64::from(member.0), u64::from(state.generation())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_with_equal_states_have_equal_hashes_whatever_their_past() {
        let mut first = Members::new(false);
        let mut second = Members::new(false);
        for member in (0..50).map(NodeId) {
            first.merge(member, MemberState::alive(1));
        }
        for member in (0..50).rev().map(NodeId) {
            second.merge(member, MemberState::alive(1));
        }
        assert_eq!(first.hash(), second.hash());
        first.merge(NodeId(7), MemberState::alive(1).with(Status::Suspect));
        assert_ne!(first.hash(), second.hash());
        first.merge(NodeId(7), MemberState::alive(2));
        second.merge(NodeId(7), MemberState::alive(2));
        assert_eq!(first.hash(), second.hash());
        assert_eq!(first.count(), 50);
    }

    #[test]
    fn a_number_beyond_the_limit_changes_nothing() {
        let mut table = Members::new(false);
        assert_eq!(table.merge(NodeId(MAX_MEMBERS as u32), MemberState::alive(1)), None);
        assert_eq!(table.numbers(), 0);
    }
}
