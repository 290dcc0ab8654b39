//! A replica whose primary fails asks all primaries for their votes (`clusterHandleReplicaFailover`).

use rumormill_protocol::{NodeId, RngExt};

use super::{
    Valkey,
    member::{Health, Millis},
    message::{BusBody, Sender},
    time,
};

/// The interval in which a primary pings its replicas (`repl-ping-replica-period`).
const REPLICATION_PING_MS: i64 = 10_000;
/// The longest delay before an election.
const DELAY_MS_MAX: i64 = 500;
/// The shortest timeout of an election.
const ELECTION_MS_MIN: i64 = 2_000;
/// How long a node needs to save its new epoch on disk before it asks for votes. Busy servers needed 5 to 40 ms.
/// Elections that begin within this time share the votes.
const EPOCH_SAVE_TIME: Millis = 15;

/// The election that a replica plans, holds or has held.
#[derive(Debug, Default)]
pub(super) struct FailoverElection {
    /// When it asks for votes.
    at: i64,
    has_asked: bool,
    votes: usize,
    pub(super) epoch: u32,
    /// The number of other replicas of the shard that come first.
    replica_rank: i64,
    /// The number of other failed primaries whose replicas come first.
    primary_rank: i64,
}

impl Valkey {
    /// Carries an election forward, if this node is a replica whose primary fails.
    pub(super) fn hold_election(&mut self, now: Millis) {
        let settings = &self.config.settings;
        if settings.replica_no_failover {
            return;
        }
        let Some(shard) = self.shard else { return };
        let primary = &self.members[self.table[shard as usize].primary.index()];
        if self.is_primary() || primary.health != Health::Failed {
            return;
        }
        let now_ms = i64::from(now);
        let timeout = i64::from(self.timeout);
        let silent_for = now_ms - i64::from(primary.heard_at) - timeout;
        let factor = settings.replica_validity_factor as i64;
        if factor > 0 && silent_for > REPLICATION_PING_MS + timeout * factor {
            return;
        }
        let is_ranked = settings.ranks_failovers;
        let delay = if is_ranked { (timeout / 30).clamp(1, DELAY_MS_MAX) } else { DELAY_MS_MAX };
        let election_timeout = (2 * timeout).max(ELECTION_MS_MIN);
        let (replica_rank, primary_rank) =
            if is_ranked { (self.replica_rank(shard), self.primary_rank(shard, now)) } else { (0, 0) };
        if self.election.at == 0 || now_ms - self.election.at > 2 * election_timeout {
            let at = now_ms
                + delay
                + self.random.random_range(0..delay)
                + 2 * delay * replica_rank
                + delay * primary_rank;
            self.election =
                FailoverElection { at, replica_rank, primary_rank, ..FailoverElection::default() };
        }
        let election = &mut self.election;
        if !election.has_asked {
            election.at += 2 * delay * (replica_rank - election.replica_rank)
                + delay * (primary_rank - election.primary_rank);
            election.replica_rank = replica_rank;
            election.primary_rank = primary_rank;
            // The best replica does not wait.
            if is_ranked && replica_rank + primary_rank == 0 {
                election.at = election.at.min(now_ms);
            }
        }
        if now_ms < election.at || now_ms - election.at > election_timeout {
            return;
        }
        if !election.has_asked {
            self.epoch = self.epoch.saturating_add(1);
            election.has_asked = true;
            election.epoch = self.epoch;
            self.asks_at = Some(time(now + EPOCH_SAVE_TIME));
        } else if election.votes > self.table.len() / 2 {
            let epoch = election.epoch;
            self.election = FailoverElection::default();
            self.change_primary(shard, self.start.me, epoch);
            self.has_news = true;
        }
    }

    pub(super) fn ask_for_votes(&mut self) {
        if self.election.has_asked {
            self.broadcast(&BusBody::AskVote);
        }
    }

    /// The number of other replicas of a shard that come first. All have the same data, so their numbers decide.
    fn replica_rank(&self, shard: u32) -> i64 {
        let primary = self.table[shard as usize].primary;
        let others = self.config.shards.members(shard).iter();
        others.filter(|other| **other != primary && **other < self.start.me).count() as i64
    }

    /// The number of earlier shards whose primary fails too.
    fn primary_rank(&self, shard: u32, now: Millis) -> i64 {
        let factor = self.config.settings.replica_validity_factor as u32;
        let earlier = self.table[..shard as usize].iter().map(|shard| &self.members[shard.primary.index()]);
        let failed = earlier.filter(|member| {
            let is_recent = factor == 0 || now - member.failed_at <= self.timeout.saturating_mul(factor);
            member.health == Health::Failed && is_recent
        });
        failed.count() as i64
    }

    /// A replica asks for the vote of this node (`clusterSendFailoverAuthIfNeeded`).
    pub(super) fn handle_vote_request(&mut self, from: NodeId, sender: Sender) {
        if !self.is_primary() {
            return;
        }
        let Some(shard) = self.config.shards.shard(from) else { return };
        let known = self.table[shard as usize];
        let has_voted = self.voted_in == self.epoch;
        // The best replica asks before all primaries know of the failure, and gets their votes too (`CLUSTERMSG_FLAG0_FORCEACK`).
        let is_down = self.config.settings.ranks_failovers
            || self.members[known.primary.index()].health == Health::Failed;
        if sender.epoch < self.epoch || has_voted || known.primary == from || !is_down {
            return;
        }
        if known.epoch > sender.config_epoch {
            self.send(from, BusBody::Update(known.primary, known.epoch));
            return;
        }
        self.voted_in = self.epoch;
        self.send(from, BusBody::Vote);
    }

    /// A primary has voted for this node.
    pub(super) fn count_vote(&mut self, sender: Sender) {
        if self.election.has_asked && sender.epoch >= self.election.epoch {
            self.election.votes += 1;
            self.may_failover = true;
        }
    }

    /// A primary has a new epoch. An election cannot be won in an earlier one, so this node plans another.
    pub(super) fn give_up_election(&mut self, epoch: u32) {
        let can_win = epoch < self.election.epoch;
        if self.election.has_asked && !can_win && self.config.settings.ranks_failovers {
            self.election = FailoverElection::default();
            self.may_failover = true;
        }
    }

    /// A shard has another primary.
    pub(super) fn change_primary(&mut self, shard: u32, primary: NodeId, epoch: u32) {
        let known = &mut self.table[shard as usize];
        let before = std::mem::replace(&mut known.primary, primary);
        known.epoch = epoch;
        self.count_primary(self.members[before.index()].health, -1);
        self.count_primary(self.members[primary.index()].health, 1);
        if before != primary && self.shard == Some(shard) {
            self.election = FailoverElection::default();
            // All members must learn that this node is a replica now.
            self.has_news |= before == self.start.me;
        }
    }
}
