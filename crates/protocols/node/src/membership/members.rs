use std::{collections::BTreeMap, net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, Status, Time};

use super::{
    addresses::{Addresses, index_after_roster},
    left_members::LeftMembers,
    state::{MemberState, state_hash},
    table::MemberTable,
};
use crate::{
    replication::store::BootState,
    util::{limits::MAX_MEMBERS, mix2},
};

/// The states of all members, as this node knows them.
/// A known member is *listed* until its goodbye expires. Hashes have only listed members.
#[derive(Debug, Default)]
pub(crate) struct Members {
    table: MemberTable,
    left_members: LeftMembers,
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
    /// All nodes with a smaller number are known, or have expired at a peer.
    known_prefix: u32,
    /// Hash of the set of listed members.
    known_hash: u64,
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
            self.known_hash = boot.members_hash;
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
        if self.is_listed(member) {
            self.update_hashes(member, before, u64::wrapping_sub);
        }
        self.update_hashes(member, after, u64::wrapping_add);
        self.table.set(member, after);
        match after.status() {
            Status::Left => self.left_members.insert(member),
            _ => self.left_members.remove(member),
        }
        if before == MemberState::UNKNOWN {
            self.rank_at_least(0);
        }
        self.count = self.count + usize::from(after.is_member()) - usize::from(before.is_member());
        self.electorate = self.electorate + usize::from(may_vote(after)) - usize::from(may_vote(before));
    }

    /// Adds the share of a member to all hashes, or subtracts it.
    fn update_hashes(&mut self, member: NodeId, state: MemberState, operation: impl Fn(u64, u64) -> u64) {
        self.hash = operation(self.hash, state_hash(member, state));
        self.generations = operation(self.generations, generation_hash(member, state));
        self.known_hash = operation(self.known_hash, state_hash(member, MemberState::first_of_generation(0)));
    }

    /// Sets the remaining time of a member that has left, unless it has expired.
    pub(in crate::membership) fn set_expiry(&mut self, member: NodeId, now: Time, remaining: Duration) {
        self.left_members.set_expiry(member, now, remaining);
    }

    /// The remaining time of a member that has left.
    pub(crate) fn until_expiry(&self, member: NodeId, now: Time) -> Duration {
        self.left_members.expiry(member).map_or(Duration::ZERO, |at| at.since(now))
    }

    /// The next time for [`expire`](Self::expire). It can be in the past.
    #[inline]
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        self.left_members.next_expiry()
    }

    /// Stops listing the members whose goodbye has expired, and returns them.
    pub(in crate::membership) fn expire(&mut self, now: Time) -> Vec<NodeId> {
        let expired = self.left_members.take_expired(now);
        for &member in &expired {
            self.update_hashes(member, self.state(member), u64::wrapping_sub);
        }
        expired
    }

    pub(crate) fn has_expired(&self, member: NodeId) -> bool {
        self.status(member) == Status::Left && self.left_members.expiry(member).is_none()
    }

    pub(crate) fn is_listed(&self, member: NodeId) -> bool {
        self.state(member) != MemberState::UNKNOWN && !self.has_expired(member)
    }

    /// The listed members that have left, ascending.
    pub(crate) fn recently_left(&self) -> impl Iterator<Item = NodeId> {
        self.left_members.members()
    }

    /// The listed members that are dead, have left or have restarted, ascending.
    pub(crate) fn ended(&self) -> Vec<NodeId> {
        let mut ended = self.table.find_exceptions(|state| !state.is_member() || state.generation() > 0);
        ended.retain(|member| self.is_listed(*member));
        ended
    }

    /// A peer that lists the same members has ranked this number of nodes. Those that this node lacks expired before it joined.
    pub(crate) fn rank_at_least(&mut self, ranked: u32) {
        self.known_prefix = self.known_prefix.max(ranked.min(MAX_MEMBERS as u32));
        while self.state(NodeId(self.known_prefix)) != MemberState::UNKNOWN {
            self.known_prefix += 1;
        }
    }

    /// A hash of the set of listed members. Two nodes with equal hashes can name these members by their ranks.
    pub(crate) const fn known_hash(&self) -> u64 {
        self.known_hash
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
