//! Periodic attempts to reach dead members and seed nodes, so that partitions heal.

use std::{num::NonZeroU32, time::Duration};

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{NodeId, NodeMap, Random, Status, Time};

use super::members::Members;

/// Average interval between attempts to reach a dead member, across the whole cluster. A partitioned member
/// is found within seconds of returning, while a failed one costs one dial per interval at any cluster size.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long to keep retrying a dead member. Seed nodes are retried forever.
const RETRY_FOR: Duration = Duration::from_secs(3_600);

/// Dead members and seed nodes to retry, like Serf's reconnect loop.
///
/// Entries are kept to 4 bytes because an even split of 10,000 nodes leaves every node with 5,000 of them.
#[derive(Debug, Default)]
pub(crate) struct Reconnect {
    /// When each member was declared dead, in seconds.
    since: NodeMap<NonZeroU32>,
    seeds: Vec<NodeId>,
}

impl Reconnect {
    pub(crate) fn new(seeds: Vec<NodeId>) -> Self {
        Self { since: NodeMap::default(), seeds }
    }

    pub(crate) fn add_seed(&mut self, seed: NodeId) {
        if !self.seeds.contains(&seed) {
            self.seeds.push(seed);
        }
    }

    pub(crate) fn add(&mut self, member: NodeId, now: Time) {
        self.since.insert(member, seconds(now));
    }

    pub(crate) fn remove(&mut self, member: NodeId) {
        self.since.remove(member);
    }

    /// Picks a dead member to contact, if any. Assumes that all `members` nodes call this once per `period`.
    pub(crate) fn next_target(
        &mut self,
        now: Time,
        period: Duration,
        members: usize,
        random: &mut Random,
    ) -> Option<NodeId> {
        if !should_attempt(self.since.len(), period, members, random) {
            return None;
        }

        // Prune lazily, since scanning the list every period would dominate the node's CPU time.
        self.since.retain(|since| is_recent(*since, now));
        if self.is_empty() {
            return None;
        }

        let index = random.random_range(0..self.since.len());
        self.since.keys().nth(index)
    }

    /// Picks a seed node to contact this period, if any.
    ///
    /// Considers seeds that have left, are unknown, or have been dead for [`RETRY_FOR`]. They may be in
    /// another partition, or waiting alone after a restart.
    pub(crate) fn next_seed(
        &self,
        now: Time,
        period: Duration,
        members: &Members,
        random: &mut Random,
    ) -> Option<NodeId> {
        let is_absent = |seed: &NodeId| !members.state(*seed).is_member() && !self.died_recently(*seed, now);
        let absent: Vec<NodeId> = self.seeds.iter().copied().filter(is_absent).collect();
        if !should_attempt(absent.len(), period, members.count(), random) {
            return None;
        }
        absent.choose(random).copied()
    }

    /// Whether no member has told us about one of our seeds, which suggests that we are all new or restarted.
    pub(crate) fn has_unknown_seed(&self, members: &Members) -> bool {
        self.seeds.iter().any(|seed| members.status(*seed) == Status::Unknown)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.since.is_empty()
    }

    /// Samples up to `count` dead members.
    pub(crate) fn sample(&self, count: usize, random: &mut Random) -> Vec<NodeId> {
        let dead: Vec<NodeId> = self.since.keys().collect();
        IndexedRandom::sample(dead.as_slice(), random, count).copied().collect()
    }

    fn died_recently(&self, member: NodeId, now: Time) -> bool {
        self.since.get(member).is_some_and(|since| is_recent(*since, now))
    }
}

/// Randomly decides whether to contact one of `targets` nodes this period.
fn should_attempt(targets: usize, period: Duration, members: usize, random: &mut Random) -> bool {
    if targets == 0 {
        return false;
    }
    let fraction = period.as_secs_f64() / RETRY_INTERVAL.as_secs_f64() / members.max(1) as f64;
    random.random_bool((targets as f64 * fraction).min(1.0))
}

fn is_recent(death_seconds: NonZeroU32, now: Time) -> bool {
    u64::from(seconds(now).get().saturating_sub(death_seconds.get())) < RETRY_FOR.as_secs()
}

/// Converts to whole seconds counting from 1, saturating after 136 years.
fn seconds(time: Time) -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(u32::try_from(time.nanos() / 1_000_000_000).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::seeded_rng;

    use super::*;

    #[test]
    fn the_cluster_contacts_each_dead_member_once_in_ten_seconds() {
        let mut reconnect = Reconnect::default();
        (0..5).for_each(|member| reconnect.add(NodeId(member), Time::ZERO));
        let mut random = seeded_rng(7);
        let period = Duration::from_secs(1);
        let mut contacts = [0u32; 5];

        // 100 members, 2,000 periods.
        for _ in 0..100 * 2_000 {
            if let Some(member) = reconnect.next_target(Time(1), period, 100, &mut random) {
                contacts[member.index()] += 1;
            }
        }

        // 200 each. Five standard deviations are 71.
        assert!(contacts.iter().all(|count| count.abs_diff(200) < 71), "{contacts:?}");
    }

    #[test]
    fn a_dead_member_is_not_contacted_forever_nor_after_its_return() {
        let mut reconnect = Reconnect::default();
        let mut random = seeded_rng(7);
        reconnect.add(NodeId(1), Time::ZERO);
        let period = RETRY_INTERVAL;
        assert_eq!(reconnect.next_target(Time(1), period, 1, &mut random), Some(NodeId(1)));
        assert_eq!(reconnect.next_target(Time::ZERO + RETRY_FOR, period, 1, &mut random), None);
        reconnect.add(NodeId(1), Time::ZERO);
        reconnect.remove(NodeId(1));
        assert_eq!(reconnect.next_target(Time(1), period, 1, &mut random), None);
    }
}
