//! The gossip section of each heartbeat: some random members, and all that do not answer.

use rumormill_protocol::{Event, NodeId, RngExt};

use super::{
    Valkey,
    member::{Answered, Health, Millis},
    message::{BusBody, GossipEntry},
    reports::Reports,
};

/// A heartbeat has a tenth of all members, and at least this many.
const ENTRIES_MIN: usize = 3;
/// A node stops filling a gossip section after this many draws for each wanted entry.
const DRAWS_PER_ENTRY: usize = 3;
/// A failure report is valid for this many times `node_timeout`.
const REPORT_VALIDITY_MULT: u32 = 2;
/// The clock of another node can be this much ahead.
const AHEAD_MAX: Millis = 500;

impl Valkey {
    /// Draws the gossip section of a message (`clusterSendPing`).
    pub(super) fn build_gossip(&mut self, to: NodeId) -> Box<[GossipEntry]> {
        let wanted = (self.known / 10).max(ENTRIES_MIN).min(self.known.saturating_sub(2));
        let mut entries = Vec::with_capacity(wanted + self.silent.len());
        self.gossiped.clone_from(&self.excluded_from_gossip);
        self.gossiped.insert(to);
        for _ in 0..DRAWS_PER_ENTRY * wanted {
            if entries.len() == wanted {
                break;
            }
            let node = NodeId(self.random.random_range(0..self.answered_at.len() as u32));
            if !self.gossiped.contains(node) {
                self.gossiped.insert(node);
                let answered = self.answered_at[node.index()];
                let fails = !answered.is_well() && self.members[node.index()].health != Health::Good;
                entries.push(GossipEntry::new(node, answered.time() / 1_000, fails));
            }
        }
        let silent = self.silent.iter();
        entries.extend(
            silent.map(|node| GossipEntry::new(*node, self.answered_at[node.index()].time() / 1_000, true)),
        );
        entries.into()
    }

    /// Reads the gossip section of a message (`clusterProcessGossipSection`).
    pub(super) fn read_gossip(&mut self, now: Millis, from: NodeId, entries: &[GossipEntry]) {
        for entry in entries {
            let Some(answered) = self.answered_at.get_mut(entry.node.index()) else { continue };
            let time = entry.answered_s().saturating_mul(1_000);
            if entry.fails() || !answered.is_well() {
                self.read_doubtful(now, from, *entry);
            } else if time > answered.time() && time <= now + AHEAD_MAX {
                *answered = Answered::new(time, true);
            }
        }
    }

    /// Reads an entry about a member that fails, according to this node or to another one.
    fn read_doubtful(&mut self, now: Millis, from: NodeId, entry: GossipEntry) {
        let member = &mut self.members[entry.node.index()];
        if entry.node == self.start.me {
            return;
        }
        if !member.is_known {
            return self.meet(now, entry.node);
        }
        // Only primaries have a vote.
        let shard =
            self.config.shards.shard(from).filter(|shard| self.table[*shard as usize].primary == from);
        let Some(shard) = shard else { return };
        let valid_for = REPORT_VALIDITY_MULT * self.timeout;
        if !entry.fails() {
            if let Some(reports) = &mut member.reports {
                reports.remove(shard);
                if reports.expire_and_count(now, valid_for) == 0 {
                    member.reports = None;
                }
            }
        } else if member.health != Health::Failed {
            let new = || Box::new(Reports::new(self.table.len(), now, valid_for));
            member.reports.get_or_insert_with(new).add(shard, now, valid_for);
            if member.health == Health::Silent {
                self.mark_failed_if_needed(now, entry.node);
            }
        }
        self.refresh_member(entry.node);
    }

    /// Declares a silent member failed if most primaries get no answer from it (`markNodeAsFailingIfNeeded`).
    pub(super) fn mark_failed_if_needed(&mut self, now: Millis, node: NodeId) {
        let reports = self.members[node.index()].reports.as_mut();
        let reported =
            reports.map_or(0, |reports| reports.expire_and_count(now, REPORT_VALIDITY_MULT * self.timeout));
        if reported + usize::from(self.is_primary()) >= self.quorum() {
            self.fail(now, node);
            self.broadcast(&BusBody::Fail(node));
        }
    }

    /// Records that a member fails.
    pub(super) fn fail(&mut self, now: Millis, node: NodeId) {
        let member = &mut self.members[node.index()];
        if !member.is_known || member.health == Health::Failed {
            return;
        }
        member.failed_at = now;
        member.reports = None;
        self.set_health(node, Health::Failed);
        self.silent.retain(|silent| *silent != node);
        self.alive -= 1;
        self.refresh_member(node);
        self.out.emit(Event::DeclaredDead(node));
        // Redis begins an election only in its next `clusterCron`.
        self.may_failover |= self.config.settings.ranks_failovers;
    }
}
