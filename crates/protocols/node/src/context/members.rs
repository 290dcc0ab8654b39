//! The membership view and its incrementally maintained hashes.

mod addresses;
mod left_members;
mod table;

use std::{collections::BTreeMap, net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, Status, Time};

use self::{
    addresses::{Addresses, index_after_initial},
    left_members::LeftMembers,
    table::MemberTable,
};
use crate::{
    member_state::{MemberState, state_hash},
    store::WarmBootState,
    util::{limits::MAX_MEMBERS, mix2},
};

/// This node's view of the cluster's members.
///
/// A known member is *listed* until it has left and expired. Hashes only cover listed members.
#[derive(Debug, Default)]
pub(crate) struct Members {
    table: MemberTable,
    left_members: LeftMembers,
    /// Addresses of members outside the initial member list.
    addresses: Addresses,
    /// New addresses of initial members that restarted elsewhere.
    moved_addresses: BTreeMap<NodeId, SocketAddr>,
    boot: Option<Arc<WarmBootState>>,
    /// Whether the table stores only what changed since a warm boot.
    is_compact: bool,
    count: usize,
    electorate: usize,
    hash: u64,
    /// Hash of the generations of all members that ever restarted. 0 if there are none.
    generations: u64,
    /// The highest `indexed_count` adopted from a peer.
    peer_indexed_count: u32,
    /// Hash of the set of listed members.
    member_set_hash: u64,
}

impl Members {
    pub(crate) fn new(is_compact: bool) -> Self {
        Self { is_compact, ..Self::default() }
    }

    /// Initializes an empty table with every initial member alive in its first incarnation.
    pub(crate) fn load(&mut self, boot: Arc<WarmBootState>) {
        let initial_count = boot.initial_count();
        if self.is_compact && initial_count <= MAX_MEMBERS {
            self.table = MemberTable::all_alive(initial_count as u32);
            self.count = initial_count;
            self.electorate = initial_count;
            self.hash = boot.members_hash;
            self.member_set_hash = boot.members_hash;
        } else {
            for contact in &boot.warm.members {
                self.merge(contact.id, MemberState::first_of_generation(0));
            }
        }

        self.boot = Some(boot);
    }

    /// Merges a reported state, returning the previous state if it was superseded.
    pub(crate) fn merge(&mut self, member: NodeId, reported: MemberState) -> Option<MemberState> {
        let before = self.state(member);
        if reported <= before || member.index() >= MAX_MEMBERS {
            return None;
        }
        self.replace(member, before, reported);
        Some(before)
    }

    /// Reverts a suspect or dead member to alive, and returns its new state.
    pub(crate) fn withdraw(&mut self, member: NodeId) -> MemberState {
        let before = self.state(member);
        let after = before.with(Status::Alive);
        self.replace(member, before, after);
        after
    }

    fn replace(&mut self, member: NodeId, before: MemberState, after: MemberState) {
        if self.contains(member) {
            self.update_hashes(member, before, u64::wrapping_sub);
        }
        self.update_hashes(member, after, u64::wrapping_add);

        self.table.set(member, after);
        match after.status() {
            Status::Left => self.left_members.insert(member),
            _ => self.left_members.remove(member),
        }

        self.count = self.count + usize::from(after.is_member()) - usize::from(before.is_member());
        self.electorate = self.electorate + usize::from(may_vote(after)) - usize::from(may_vote(before));
    }

    /// Adds or subtracts a member's contribution to each hash.
    fn update_hashes(&mut self, member: NodeId, state: MemberState, operation: impl Fn(u64, u64) -> u64) {
        self.hash = operation(self.hash, state_hash(member, state));
        self.generations = operation(self.generations, generation_hash(member, state));
        self.member_set_hash =
            operation(self.member_set_hash, state_hash(member, MemberState::first_of_generation(0)));
    }

    /// Sets the time until a departed member expires, unless it already has.
    pub(crate) fn set_expiry(&mut self, member: NodeId, now: Time, remaining: Duration) {
        self.left_members.set_expiry(member, now, remaining);
    }

    /// Returns the time until a departed member expires.
    pub(crate) fn until_expiry(&self, member: NodeId, now: Time) -> Duration {
        self.left_members.expiry(member).map_or(Duration::ZERO, |at| at.since(now))
    }

    /// The next time for [`expire`](Self::expire). It can be in the past.
    #[inline]
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        self.left_members.next_expiry()
    }

    /// Unlists and returns the departed members that are due to expire.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<NodeId> {
        let expired = self.left_members.take_expired(now);
        for &member in &expired {
            self.update_hashes(member, self.state(member), u64::wrapping_sub);
        }
        expired
    }

    pub(crate) fn has_expired(&self, member: NodeId) -> bool {
        self.status(member) == Status::Left && self.left_members.expiry(member).is_none()
    }

    pub(crate) fn contains(&self, member: NodeId) -> bool {
        self.state(member) != MemberState::UNKNOWN && !self.has_expired(member)
    }

    /// Returns an ID below which every node is listed. Only in a cluster without gaps is it more than 0.
    pub(crate) fn listed_below(&self) -> NodeId {
        NodeId(if self.electorate == self.id_limit() as usize { self.id_limit() } else { 0 })
    }

    /// The listed members that have left, in ascending order.
    pub(crate) fn recently_left(&self) -> impl Iterator<Item = NodeId> {
        self.left_members.members()
    }

    /// The listed members that are dead, have left or have restarted, in ascending order.
    pub(crate) fn departed_or_restarted(&self) -> Vec<NodeId> {
        let mut ended = self.table.find_exceptions(|state| !state.is_member() || state.generation() > 0);
        ended.retain(|member| self.contains(*member));
        ended
    }

    /// Adopts the [`indexed_count`](Self::indexed_count) of a peer that lists the same members. It exceeds
    /// ours if the highest IDs expired before we joined.
    pub(crate) fn raise_indexed_count(&mut self, indexed_count: u32) {
        self.peer_indexed_count = self.peer_indexed_count.max(indexed_count.min(MAX_MEMBERS as u32));
    }

    /// Hash of the set of listed members. Nodes with equal hashes can refer to members by index on the wire.
    pub(crate) const fn member_set_hash(&self) -> u64 {
        self.member_set_hash
    }

    /// The number of node IDs that can be sent as indexes, including any unused ones below the highest.
    pub(crate) fn indexed_count(&self) -> u32 {
        self.peer_indexed_count.max(self.id_limit())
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

    /// Number of voting members. Includes dead members, which may only be partitioned, but not those that
    /// left.
    pub(crate) const fn electorate(&self) -> usize {
        self.electorate
    }

    /// The members that are alive or suspected, in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.known().filter(|(_, state)| state.is_member()).map(|(member, _)| member)
    }

    /// All nodes that were ever members, in ascending order.
    pub(crate) fn known(&self) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        self.known_from(NodeId(0))
    }

    /// Like [`known`](Self::known), starting at node ID `first`.
    pub(crate) fn known_from(&self, first: NodeId) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        self.table.from(first).filter(|(_, state)| *state != MemberState::UNKNOWN)
    }

    /// The highest known node ID plus one.
    pub(crate) fn id_limit(&self) -> u32 {
        self.table.id_limit()
    }

    /// Returns the states for a range of node IDs.
    pub(crate) fn states(&self, numbers: Range<u32>) -> Vec<MemberState> {
        self.table.range(numbers)
    }

    /// Hash of all listed states, independent of the order in which they were merged.
    pub(crate) const fn hash(&self) -> u64 {
        self.hash
    }

    /// A hash of the generations of all members.
    pub(crate) const fn generations_hash(&self) -> u32 {
        self.generations as u32
    }

    /// Stores the address of a member. Returns whether it is new.
    pub(crate) fn set_address(&mut self, member: NodeId, address: SocketAddr) -> bool {
        match index_after_initial(member, self.initial_count()) {
            _ if member.index() >= MAX_MEMBERS || self.address(member) == Some(address) => false,
            Some(number) => self.addresses.insert(number, address),
            None => self.moved_addresses.insert(member, address) != Some(address),
        }
    }

    /// The initial members with new addresses.
    pub(crate) fn moved_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.moved_addresses.keys().copied()
    }

    /// Whether the address in the initial member list is outdated.
    pub(crate) fn has_moved(&self, member: NodeId) -> bool {
        self.moved_addresses.contains_key(&member)
    }

    /// The address of a member, if it is known.
    pub(crate) fn address(&self, member: NodeId) -> Option<SocketAddr> {
        match index_after_initial(member, self.initial_count()) {
            Some(number) => self.addresses.get(number),
            None => self.moved_addresses.get(&member).copied().or_else(|| {
                self.boot.as_ref()?.warm.members.get(member.index()).map(|contact| contact.address)
            }),
        }
    }

    /// Number of initial members, which have the lowest node IDs.
    pub(crate) fn initial_count(&self) -> usize {
        self.boot.as_ref().map_or(0, |boot| boot.initial_count())
    }

    /// Hash of the initial member list, or 0 if there is none. Nodes with equal hashes can refer to its
    /// members by index.
    pub(crate) fn initial_members_hash(&self) -> u64 {
        self.boot.as_ref().map_or(0, |boot| boot.initial_members_hash)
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
    fn hash_is_independent_of_merge_history() {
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
    fn out_of_range_id_is_ignored() {
        let mut table = Members::new(false);
        assert_eq!(table.merge(NodeId(MAX_MEMBERS as u32), MemberState::alive(1)), None);
        assert_eq!(table.id_limit(), 0);
    }
}
