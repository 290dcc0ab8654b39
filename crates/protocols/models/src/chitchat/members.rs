use std::collections::VecDeque;

use rumormill_protocol::{NodeId, Time};

use super::{
    ChitchatConfig,
    digest::{ChitchatDigest, NodeDigest},
    identity::ChitchatId,
};
use crate::arrivals::Arrivals;

/// Maximum number of members, earlier generations included. Further ones are ignored.
const MEMBERS_MAX: usize = 1 << 16;
/// Number of removed members that a node remembers (`GARBAGE_COLLECTED_NODE_HISTORY_SIZE`).
const REMOVED_MAX: usize = 5_000;

/// A node's knowledge about one generation of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    pub(super) id: ChitchatId,
    /// The highest known heartbeat. 0 if none is known.
    pub(super) heartbeat: u64,
    /// The version up to which its writes are known.
    pub(super) version: u64,
    pub(super) heartbeats: Arrivals,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Waits for the next check.
    New,
    Live,
    Dead {
        since: Time,
        was_live: bool,
    },
}

impl Member {
    pub(super) fn new(id: ChitchatId) -> Self {
        Self { id, heartbeat: 0, version: 0, heartbeats: Arrivals::default(), state: State::New }
    }

    /// A member of a cluster that is already running.
    pub(super) const fn live(id: ChitchatId, version: u64, heartbeats: Arrivals) -> Self {
        Self { id, heartbeat: 1, version, heartbeats, state: State::Live }
    }

    pub(super) fn is_live(&self) -> bool {
        self.state == State::Live
    }

    pub(super) fn was_live(&self) -> bool {
        matches!(self.state, State::Dead { was_live: true, .. })
    }

    pub(super) const fn is_dead(&self) -> bool {
        matches!(self.state, State::Dead { .. })
    }

    /// Whether messages contain this member.
    fn is_shared(&self, now: Time, config: &ChitchatConfig) -> bool {
        let State::Dead { since, .. } = self.state else { return true };
        since + config.dead_node_grace_period / 2 >= now
    }

    fn has_expired(&self, now: Time, config: &ChitchatConfig) -> bool {
        let State::Dead { since, .. } = self.state else { return false };
        since + config.dead_node_grace_period <= now
    }

    /// Handles a heartbeat. The first one can be old, so it does not show that the member is alive.
    fn record_heartbeat(&mut self, now: Time, heartbeat: u64, config: &ChitchatConfig) {
        let is_first = self.heartbeat == 0;
        if heartbeat > self.heartbeat {
            self.heartbeat = heartbeat;
            if !is_first {
                self.heartbeats.record(now, config.sampling());
            }
        }
    }

    fn update_liveness(&mut self, now: Time, config: &ChitchatConfig) {
        if self
            .heartbeats
            .missed_intervals(now, config.prior())
            .is_some_and(|phi| phi <= config.phi_threshold)
        {
            self.state = State::Live;
            return;
        }
        if !self.is_dead() {
            self.state = State::Dead { since: now, was_live: self.is_live() };
        }
        self.heartbeats.forget();
    }
}

/// All known members in the order of their identities, this node included.
#[derive(Debug, Default)]
pub(super) struct Members {
    all: Vec<Member>,
    /// Removed members and their last heartbeats. Others may still mention them.
    removed: VecDeque<(ChitchatId, u64)>,
}

impl Members {
    /// Adds a member that is not known yet.
    pub(super) fn add(&mut self, member: Member) {
        let index = self.all.partition_point(|known| known.id < member.id);
        self.all.insert(index, member);
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Member> {
        self.all.iter()
    }

    pub(super) fn get_mut(&mut self, id: ChitchatId) -> Option<&mut Member> {
        let index = self.all.binary_search_by_key(&id, |member| member.id).ok()?;
        Some(&mut self.all[index])
    }

    /// The known generations of a node, in their order.
    pub(super) fn generations(&self, node: NodeId) -> &[Member] {
        let first = self.all.partition_point(|member| member.id.node < node);
        let count = self.all[first..].partition_point(|member| member.id.node == node);
        &self.all[first..first + count]
    }

    pub(super) fn digest(&self, now: Time, config: &ChitchatConfig, ipv6: bool) -> ChitchatDigest {
        let mut nodes = Vec::with_capacity(self.all.len());
        for member in self.all.iter().filter(|member| member.is_shared(now, config)) {
            nodes.push(NodeDigest { id: member.id, heartbeat: member.heartbeat, version: member.version });
        }
        ChitchatDigest::new(nodes, ipv6)
    }

    /// Handles the heartbeats in a digest.
    pub(super) fn record_heartbeats(
        &mut self,
        now: Time,
        me: ChitchatId,
        digest: &ChitchatDigest,
        config: &ChitchatConfig,
    ) {
        // The digest and the members are both sorted by ID, so one pass merges them.
        let mut index = 0;
        for &NodeDigest { id, heartbeat, .. } in &*digest.nodes {
            while self.all.get(index).is_some_and(|member| member.id < id) {
                index += 1;
            }
            if self.all.get(index).is_none_or(|member| member.id != id) {
                if !self.try_admit(id, heartbeat) {
                    continue;
                }
                self.all.insert(index, Member::new(id));
            }
            if id != me {
                self.all[index].record_heartbeat(now, heartbeat, config);
            }
        }
    }

    /// Whether a node adds an unknown member to its list.
    fn try_admit(&mut self, id: ChitchatId, heartbeat: u64) -> bool {
        let is_old = self.removed.iter().any(|&(removed, last)| removed == id && last >= heartbeat);
        if self.all.len() >= MEMBERS_MAX || is_old {
            return false;
        }
        self.removed.retain(|(removed, _)| *removed != id);
        true
    }

    /// The members whose writes the sender of a digest lacks, as the sender knows them.
    pub(super) fn ahead_of(
        &self,
        now: Time,
        digest: &ChitchatDigest,
        config: &ChitchatConfig,
    ) -> Vec<NodeDigest> {
        let mut ahead = Vec::new();
        let mut theirs = digest.nodes.iter().peekable();
        for member in &self.all {
            while theirs.next_if(|node| node.id < member.id).is_some() {}
            let unknown = NodeDigest { id: member.id, heartbeat: 0, version: 0 };
            let known = theirs.next_if(|node| node.id == member.id).copied().unwrap_or(unknown);
            if member.version > known.version && member.is_shared(now, config) {
                ahead.push(known);
            }
        }
        ahead
    }

    /// Checks which members are alive. Returns those whose state has changed.
    pub(super) fn update_liveness(
        &mut self,
        now: Time,
        me: ChitchatId,
        config: &ChitchatConfig,
    ) -> Vec<ChitchatId> {
        let mut changed = Vec::new();
        for member in self.all.iter_mut().filter(|member| member.id != me) {
            let was_live = member.is_live();
            member.update_liveness(now, config);
            if member.is_live() != was_live {
                changed.push(member.id);
            }
        }
        changed
    }

    /// Removes members that have been dead for a long time, and returns them.
    pub(super) fn remove_expired(&mut self, now: Time, config: &ChitchatConfig) -> Vec<ChitchatId> {
        let expired = self.all.extract_if(.., |member| member.has_expired(now, config));
        let expired: Vec<_> = expired.map(|member| (member.id, member.heartbeat)).collect();
        self.removed.extend(&expired);
        self.removed.drain(..self.removed.len().saturating_sub(REMOVED_MAX));
        expired.into_iter().map(|(id, _)| id).collect()
    }
}
