//! The member table, probe order and random peer selection.

use std::{collections::BTreeMap, time::Duration};

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Random, Time};

use super::{
    address::Address,
    choices::MemberSelection,
    member::{ListedMember, Member, State},
};
use crate::common::MAX_MEMBERS;

/// [`MemberSelection::Random`] gives up after this many draws per listed member.
const DRAWS_PER_MEMBER: usize = 3;

/// All known members and their probe order, at 12 bytes per member.
#[derive(Debug, Default)]
pub(super) struct MemberlistTable {
    /// Indexed by node ID.
    members: Vec<Member>,
    /// The members that memberlist lists, including this node.
    probe_order: Vec<NodeId>,
    next: usize,
    /// The number of members that are alive or suspected.
    up_count: usize,
    /// The number of members that Serf knows.
    known_count: usize,
    /// The time at which each member died or left.
    gone: BTreeMap<NodeId, Time>,
    /// The addresses of members that have moved.
    moved_addresses: BTreeMap<NodeId, Address>,
}

impl MemberlistTable {
    /// Fills the table with live members, as if they had joined in ID order.
    pub(super) fn load(&mut self, count: usize, random: &mut Random) {
        let joined = 1..=count.min(MAX_MEMBERS) as u32;
        self.members = joined.map(|time| Member::new(State::Alive, 1, 0, time)).collect();
        self.probe_order = (0..self.members.len() as u32).map(NodeId).collect();
        self.probe_order.shuffle(random);
        self.up_count = self.probe_order.len();
        self.known_count = self.probe_order.len();
    }

    pub(super) fn member(&self, id: NodeId) -> Member {
        self.members.get(id.index()).copied().unwrap_or_default()
    }

    fn member_mut(&mut self, id: NodeId) -> &mut Member {
        if id.index() >= self.members.len() {
            self.members.resize(id.index() + 1, Member::default());
        }
        &mut self.members[id.index()]
    }

    /// Updates a member. New members are inserted at a random position in the probe order.
    pub(super) fn set(&mut self, now: Time, id: NodeId, member: Member, random: &mut Random) {
        if id.index() >= MAX_MEMBERS {
            return;
        }
        let before = std::mem::replace(self.member_mut(id), member).state();
        let state = member.state();

        if before == State::Unknown && state != State::Unknown {
            self.known_count += 1;
        }
        if state.is_up() {
            self.up_count += 1;
        }
        if before.is_up() {
            self.up_count -= 1;
        }

        if state.is_up() {
            self.gone.remove(&id);
        } else if before.is_up() || !before.is_listed() {
            self.gone.insert(id, now);
        }

        if state.is_listed() && !before.is_listed() {
            let index = random.random_range(0..=self.probe_order.len());
            self.probe_order.push(id);
            let last = self.probe_order.len() - 1;
            self.probe_order.swap(index, last);
        }
    }

    pub(super) fn address(&self, id: NodeId) -> Address {
        self.moved_addresses.get(&id).copied().unwrap_or(Address::first(id))
    }

    pub(super) fn set_address(&mut self, address: Address) {
        if self.address(address.id()) != address {
            self.moved_addresses.insert(address.id(), address);
        }
    }

    /// The number of members that haven't been reaped, which memberlist uses as the cluster size.
    pub(super) const fn unreaped_count(&self) -> usize {
        self.probe_order.len()
    }

    pub(super) const fn up_count(&self) -> usize {
        self.up_count
    }

    pub(super) const fn known_count(&self) -> usize {
        self.known_count
    }

    /// The members that failed or left.
    pub(super) fn gone_members(&self) -> impl Iterator<Item = NodeId> {
        self.gone.keys().copied()
    }

    /// The members that failed without announcing a leave.
    pub(super) fn failed_members(&self) -> impl Iterator<Item = NodeId> {
        self.gone_members().filter(|&id| !self.member(id).is_leaving())
    }

    /// Whether a member died or left within the last `duration`.
    pub(super) fn died_within(&self, id: NodeId, now: Time, duration: Duration) -> bool {
        self.gone.get(&id).is_some_and(|&since| now.since(since) <= duration)
    }

    /// The next member to probe. After each full pass, members that have been gone for longer than
    /// `retention` are reaped and the rest are reshuffled.
    pub(super) fn next_probe(
        &mut self,
        now: Time,
        me: NodeId,
        retention: Duration,
        random: &mut Random,
    ) -> Option<NodeId> {
        let mut considered = 0;
        while considered < self.probe_order.len() {
            if self.next >= self.probe_order.len() {
                self.reap(now, retention);
                self.probe_order.shuffle(random);
                self.next = 0;
                considered += 1;
                continue;
            }

            let id = self.probe_order[self.next];
            self.next += 1;
            if id != me && self.member(id).state().is_up() {
                return Some(id);
            }
            considered += 1;
        }
        None
    }

    fn reap(&mut self, now: Time, retention: Duration) {
        if self.gone.is_empty() {
            return;
        }

        let mut probe_order = std::mem::take(&mut self.probe_order);
        probe_order.retain(|id| {
            let is_forgotten = self.gone.get(id).is_some_and(|&since| now.since(since) > retention);
            if is_forgotten {
                let member = self.member_mut(*id);
                *member = member.with_state(State::Reaped);
            }
            !is_forgotten
        });
        self.probe_order = probe_order;
    }

    /// Chooses up to `count` eligible members at random.
    pub(super) fn choose(
        &self,
        selection: MemberSelection,
        count: usize,
        random: &mut Random,
        is_eligible: impl Fn(NodeId, State) -> bool,
    ) -> Vec<NodeId> {
        if selection == MemberSelection::Exhaustive && self.probe_order.len() < 3 * count {
            let mut all = self.probe_order.clone();
            all.retain(|&id| is_eligible(id, self.member(id).state()));
            all.shuffle(random);
            all.truncate(count);
            return all;
        }

        let mut chosen = Vec::with_capacity(count);
        for _ in 0..DRAWS_PER_MEMBER * self.probe_order.len() {
            if chosen.len() >= count {
                break;
            }
            let id = self.probe_order[random.random_range(0..self.probe_order.len())];
            if is_eligible(id, self.member(id).state()) && !chosen.contains(&id) {
                chosen.push(id);
            }
        }
        chosen
    }

    /// Lists all members for a push/pull.
    pub(super) fn list(&self) -> Vec<ListedMember> {
        let forgotten = self.gone.keys().copied().filter(|&id| self.member(id).state() == State::Reaped);
        let all = self.probe_order.iter().copied().chain(forgotten);
        all.map(|id| ListedMember { address: self.address(id), member: self.member(id) }).collect()
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::seeded_rng;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// With three nodes, only one peer can relay a ping, and nine draws miss it (2/3)⁹ = 2.6% of the
    /// time.
    #[test]
    fn only_random_selection_can_miss_a_member_of_a_small_cluster() {
        let mut table = MemberlistTable::default();
        let mut random = seeded_rng(1);
        table.load(3, &mut random);
        let mut misses = |selection| {
            let mut choose = || table.choose(selection, 3, &mut random, |id, _| id == NodeId(2));
            (0..10_000).filter(|_| choose().is_empty()).count()
        };
        assert!((210..310).contains(&misses(MemberSelection::Random)));
        assert_eq!(misses(MemberSelection::Exhaustive), 0);
    }

    #[test]
    fn each_round_probes_everyone_else_once_and_forgets_members_that_died_or_left() {
        let mut table = MemberlistTable::default();
        let mut random = seeded_rng(1);
        table.load(50, &mut random);
        let me = NodeId(7);
        let mut round = |table: &mut MemberlistTable, now, count| {
            let mut probed: Vec<_> =
                (0..count).filter_map(|_| table.next_probe(now, me, MINUTE, &mut random)).collect();
            let order = probed.clone();
            probed.sort_unstable();
            probed.dedup();
            assert_eq!(probed.len(), count, "each once");
            order
        };
        let first = round(&mut table, Time::ZERO, 49);

        let dead = table.member(NodeId(3)).with_state(State::Dead);
        table.set(Time::ZERO, NodeId(3), dead, &mut seeded_rng(2));
        let left = table.member(NodeId(4)).with_state(State::Left).with_leaving(true);
        table.set(Time::ZERO, NodeId(4), left, &mut seeded_rng(2));
        assert_eq!((table.unreaped_count(), table.up_count(), table.known_count()), (50, 48, 50));
        assert!(table.died_within(NodeId(3), Time::ZERO + MINUTE, MINUTE));

        let late = Time::ZERO + 2 * MINUTE;
        assert_ne!(round(&mut table, late, 47), first);
        assert_eq!((table.unreaped_count(), table.known_count()), (48, 50));
        assert_eq!([3, 4].map(|id| table.member(NodeId(id)).state()), [State::Reaped; 2]);
        assert_eq!((table.list().len(), table.failed_members().collect::<Vec<_>>()), (50, vec![NodeId(3)]));
    }
}
