use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use rumormill_protocol::{Event, NodeId, Time};

use super::{Shards, UnservedAt, cut_off::CutOff};
use crate::{
    Anomaly, AnomalyKind, CensoredHistogram,
    collector::{Collector, Details, End, Observation},
    time::{micros, micros_between},
    truth::GroundTruth,
};

/// Maximum number of changes in a result.
const CHANGES_MAX: usize = 500;

/// A shorter time without a primary is no anomaly.
const OUTAGE_MIN: Duration = Duration::from_secs(1);

/// Tracks which shards have a primary that clients reach, and whether any primary answers queries.
/// Clients are on the side of most primaries.
#[derive(Debug)]
pub(crate) struct ShardsCollector {
    /// The start of the measured phase. Earlier times do not count.
    start: Time,
    shards: BTreeMap<u32, Shard>,
    /// Paused nodes, and those that refuse all queries.
    paused: BTreeSet<NodeId>,
    refusing: BTreeSet<NodeId>,
    cut_off: CutOff,
    /// Number of shards without a primary, and of those whose primary answers queries.
    unserved: u64,
    answering: u64,
    /// Since when no shard answers queries, and how long this lasted before.
    refused_since: Option<Time>,
    refused_time: Duration,
    failovers: u64,
    waits: CensoredHistogram,
    /// When a node first suspected a stopped primary, while shards lack one.
    suspected_at: Option<Time>,
    recoveries: CensoredHistogram,
    changes: Vec<UnservedAt>,
    /// For each node that a shard has lost as its primary, the longest wait that has ended.
    outages: BTreeMap<NodeId, Anomaly>,
}

#[derive(Debug, Default)]
struct Shard {
    /// The live nodes that belong to it.
    members: BTreeSet<NodeId>,
    /// Those that say that they serve it.
    primaries: BTreeSet<NodeId>,
    /// The last node that served it, and since when none does.
    last: Option<NodeId>,
    lost: Option<Time>,
    /// Whether its primary answers queries.
    answers: bool,
}

impl Collector for ShardsCollector {
    /// `None` if nodes serve no shards.
    type Block = Option<Shards>;

    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Reported { node, event } => match event {
                Event::Serves(shard) => self.record_primary(at, node, shard),
                Event::Yields(shard) => self.record_replica(at, node, shard),
                Event::Refuses(refuses) => self.set_refusing(at, node, refuses),
                Event::Suspected(member) => self.record_suspicion(at, member),
                _ => {}
            },
            Observation::Down(departure) => self.record_down(at, departure.node),
            Observation::Paused { node, is_paused } => self.set_paused(at, node, is_paused),
            Observation::FaultBegan(number) | Observation::FaultEnded(number)
                if truth.faults.all()[number].planned.kind.cuts_off() =>
            {
                self.record_partition_change(at, |node, other| truth.faults.separate_now(node, other));
            }
            _ => {}
        }
    }

    fn is_settled(&self, _: &GroundTruth) -> bool {
        self.are_all_served()
    }

    fn finish(&self, end: &End<'_>, details: &mut Details) -> Option<Shards> {
        details.anomalies.extend(self.outages.values().cloned());
        for shard in self.shards.values() {
            if let Some((lost, last)) = shard.lost.zip(shard.last) {
                details.anomalies.extend(outage(self.start, lost..end.at, last, last));
            }
        }
        self.report(end.at)
    }
}

impl ShardsCollector {
    pub(crate) fn new(start: Time) -> Self {
        Self {
            start,
            shards: BTreeMap::new(),
            paused: BTreeSet::new(),
            refusing: BTreeSet::new(),
            cut_off: CutOff::default(),
            unserved: 0,
            answering: 0,
            refused_since: None,
            refused_time: Duration::ZERO,
            failovers: 0,
            waits: CensoredHistogram::default(),
            suspected_at: None,
            recoveries: CensoredHistogram::default(),
            changes: Vec::new(),
            outages: BTreeMap::new(),
        }
    }

    /// A node serves a shard from now on.
    fn record_primary(&mut self, at: Time, node: NodeId, shard: u32) {
        let state = self.shards.entry(shard).or_default();
        state.members.insert(node);
        state.primaries.insert(node);
        self.update_shard(at, shard);
    }

    /// A node belongs to a shard, but does not serve it.
    fn record_replica(&mut self, at: Time, node: NodeId, shard: u32) {
        let state = self.shards.entry(shard).or_default();
        state.members.insert(node);
        state.primaries.remove(&node);
        self.update_shard(at, shard);
    }

    /// A node refuses all queries from now on, or answers them again.
    fn set_refusing(&mut self, at: Time, node: NodeId, refuses: bool) {
        if refuses {
            self.refusing.insert(node);
            self.cut_off.record_stop(at, node);
        } else {
            self.refusing.remove(&node);
        }
        for shard in self.shards_of_member(node) {
            self.update_shard(at, shard);
        }
    }

    /// A partition begins or ends. `separates` tells whether one separates two nodes now.
    fn record_partition_change(&mut self, at: Time, separates: impl Fn(NodeId, NodeId) -> bool) {
        let primaries: Vec<_> = self.shards.values().filter_map(|shard| shard.last).collect();
        let mut changed = BTreeSet::new();
        // A node that is down belongs to no shard. It returns to the cluster if the partition has ended by then.
        for node in self.cut_off.nodes() {
            if self.shards_of_member(node).is_empty()
                && !primaries.iter().any(|primary| separates(node, *primary))
            {
                self.cut_off.set(at, node, false, false);
            }
        }
        for (number, shard) in &self.shards {
            for &node in &shard.members {
                let out_of_reach = primaries.iter().filter(|primary| separates(node, **primary)).count();
                let is_cut_off = 2 * out_of_reach > primaries.len();
                let accepts_writes = shard.last == Some(node) && !self.refusing.contains(&node);
                if self.cut_off.set(at, node, is_cut_off, accepts_writes) {
                    changed.insert(*number);
                }
            }
        }
        for shard in changed {
            self.update_shard(at, shard);
        }
    }

    /// A node went down.
    fn record_down(&mut self, at: Time, node: NodeId) {
        self.paused.remove(&node);
        self.refusing.remove(&node);
        self.cut_off.record_stop(at, node);
        for shard in self.shards_of_member(node) {
            let state = self.shards.entry(shard).or_default();
            state.members.remove(&node);
            state.primaries.remove(&node);
            self.update_shard(at, shard);
        }
    }

    /// A pause of a node begins or ends.
    fn set_paused(&mut self, at: Time, node: NodeId, is_paused: bool) {
        if is_paused {
            self.paused.insert(node)
        } else {
            self.paused.remove(&node)
        };
        for shard in self.shards_of_member(node) {
            self.update_shard(at, shard);
        }
    }

    /// A node suspects another one.
    fn record_suspicion(&mut self, at: Time, member: NodeId) {
        if self.unserved > 0 && self.suspected_at.is_none() {
            let is_lost = |shard: &Shard| shard.lost.is_some() && shard.last == Some(member);
            self.suspected_at = self.shards.values().any(is_lost).then_some(at);
        }
    }

    /// Whether all shards with a live node are served. If all shards have a primary, one of them must answer queries.
    fn are_all_served(&self) -> bool {
        match self.unserved {
            0 => self.refused_since.is_none(),
            _ => self.count_without_primary() == 0,
        }
    }

    /// The number of shards that lack a primary, although one of their nodes is up.
    fn count_without_primary(&self) -> u64 {
        self.shards.values().filter(|shard| shard.lost.is_some() && !shard.members.is_empty()).count() as u64
    }

    /// The metrics of a run that ended at `end`. `None` if nodes serve no shards.
    fn report(&self, end: Time) -> Option<Shards> {
        let mut waits = self.waits.clone();
        let mut recoveries = self.recoveries.clone();
        for lost in self.shards.values().filter_map(|shard| shard.lost) {
            waits.record_censored(end - lost.max(self.start));
        }
        if let Some(at) = self.suspected_at {
            recoveries.record_censored(end - at);
        }
        let mut refused = CensoredHistogram::default();
        match self.refused_since {
            Some(since) => refused.record_censored(self.refused_time + (end - since.max(self.start))),
            None => refused.record_observed(self.refused_time),
        }
        let step = self.changes.len().div_ceil(CHANGES_MAX).max(1);
        // Thin out the changes from the end, so that the last one is always kept.
        let mut over_time: Vec<_> = self.changes.iter().rev().step_by(step).copied().collect();
        over_time.reverse();
        (!self.shards.is_empty()).then(|| Shards {
            shards: self.shards.len() as u64,
            failovers: self.failovers,
            unserved_us: waits.summary(),
            recovery_us: recoveries.summary(),
            refused_us: refused.summary(),
            lost_writes_us: self.cut_off.lost_writes(end).summary(),
            unserved_at_end: self.unserved,
            without_nodes: self.unserved - self.count_without_primary(),
            over_time,
        })
    }

    fn shards_of_member(&self, node: NodeId) -> Vec<u32> {
        let member_of = self.shards.iter().filter(|(_, shard)| shard.members.contains(&node));
        member_of.map(|(number, _)| *number).collect()
    }

    /// Checks whether a shard has gained or lost its last primary.
    fn update_shard(&mut self, at: Time, number: u32) {
        let Some(shard) = self.shards.get_mut(&number) else { return };
        let is_reached = |node: &NodeId| !self.paused.contains(node) && !self.cut_off.contains(*node);
        let mut reached = shard.primaries.iter().copied().filter(is_reached);
        // An earlier primary that returns does not know its successor yet.
        let primary = reached.clone().find(|node| shard.last == Some(*node)).or_else(|| reached.next());
        let answers = primary.is_some_and(|primary| !self.refusing.contains(&primary));
        if std::mem::replace(&mut shard.answers, answers) != answers {
            if answers {
                self.answering += 1;
            } else {
                self.answering -= 1;
            }
            match self.refused_since {
                None if self.answering == 0 => self.refused_since = Some(at),
                Some(since) if answers => {
                    self.refused_since = None;
                    self.refused_time += at - since.max(self.start);
                }
                _ => {}
            }
        }
        match (primary, shard.lost) {
            (None, None) => {
                shard.lost = Some(at);
                self.unserved += 1;
            }
            (Some(node), lost) => {
                let before = shard.last.replace(node).filter(|last| *last != node);
                if let Some(last) = before {
                    self.cut_off.mark_replaced(last);
                }
                if before.is_some() && at >= self.start {
                    self.failovers += 1;
                }
                if lost.is_none() {
                    return;
                }
                shard.lost = None;
                self.unserved -= 1;
                if at >= self.start {
                    self.waits.record_observed(at - lost.unwrap_or(at).max(self.start));
                    let last = before.unwrap_or(node);
                    if let Some(new) = outage(self.start, lost.unwrap_or(at)..at, last, node)
                        && self.outages.get(&last).is_none_or(|known| known.lasts_us < new.lasts_us)
                    {
                        self.outages.insert(last, new);
                    }
                }
            }
            _ => return,
        }
        if self.unserved == 0
            && let Some(suspected) = self.suspected_at.take()
        {
            self.recoveries.record_observed(at - suspected);
        }
        if at >= self.start {
            let from_us = micros(at - self.start);
            self.changes.pop_if(|last| last.from_us == from_us);
            self.changes.push(UnservedAt { from_us, shards: self.unserved });
        }
    }
}

/// The anomaly about a shard that had no primary between `last` and `next`. The measured phase began at `start`.
fn outage(start: Time, span: Range<Time>, last: NodeId, next: NodeId) -> Option<Anomaly> {
    let lost = span.start.max(start);
    let lasts = span.end.since(lost);
    (lasts >= OUTAGE_MIN).then(|| Anomaly {
        kind: AnomalyKind::ShardUnserved,
        at_us: micros_between(start, lost),
        node: last.0,
        first: next.0,
        nodes: 1,
        write: None,
        lasts_us: Some(micros(lasts)),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn s(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    /// Nodes 0 and 1 serve a shard each since before the start at 10 s.
    fn shards() -> ShardsCollector {
        let mut shards = ShardsCollector::new(s(10));
        (0..2).for_each(|node| shards.record_primary(s(5), NodeId(node), node));
        (0..2).for_each(|node| shards.record_replica(s(5), NodeId(2 + node), node));
        assert!(shards.are_all_served());
        shards
    }

    #[test]
    fn a_shard_lacks_a_primary_from_the_crash_until_a_replica_takes_over() {
        let mut shards = shards();
        [0, 1].into_iter().for_each(|node| shards.record_down(s(20), NodeId(node)));
        shards.record_suspicion(s(30), NodeId(7));
        shards.record_suspicion(s(35), NodeId(1));
        shards.record_primary(s(38), NodeId(2), 0);
        assert!(!shards.are_all_served());
        shards.record_primary(s(40), NodeId(3), 1);
        let report = shards.report(s(60)).expect("there are shards");
        assert_eq!((report.shards, report.failovers, report.unserved_at_end), (2, 2, 0));
        assert!(report.unserved_us.max.abs_diff(20_000_000) <= 20_000, "{report:?}");
        assert!(report.recovery_us.max.abs_diff(5_000_000) <= 5_000, "{report:?}");
        let over_time: Vec<_> =
            report.over_time.iter().map(|at| (at.from_us / 1_000_000, at.shards)).collect();
        assert_eq!(over_time, [(10, 2), (28, 1), (30, 0)]);
    }

    #[test]
    fn nobody_waits_for_a_shard_whose_nodes_are_all_down() {
        let mut shards = shards();
        [0, 2].into_iter().for_each(|node| shards.record_down(s(20), NodeId(node)));
        let report = shards.report(s(60)).expect("there are shards");
        assert_eq!((shards.are_all_served(), report.unserved_at_end, report.without_nodes), (true, 1, 1));
        assert_eq!(report.unserved_us.including_missing().max / 1_000_000, 40);
    }

    #[test]
    fn all_queries_are_refused_while_no_primary_answers() {
        let mut shards = shards();
        shards.set_refusing(s(5), NodeId(0), true);
        shards.set_refusing(s(8), NodeId(1), true);
        shards.set_refusing(s(12), NodeId(1), false);
        shards.record_down(s(20), NodeId(1));
        assert!(!shards.are_all_served());
        shards.set_refusing(s(21), NodeId(2), true);
        shards.record_primary(s(24), NodeId(3), 1);
        shards.set_refusing(s(30), NodeId(0), false);
        let refused = shards.report(s(60)).expect("there are shards").refused_us;
        // From 10 s, the start of the measurement, to 12 s, and from 20 s to 24 s.
        assert!(refused.count == 1 && refused.max.abs_diff(6_000_000) <= 6_000, "{refused:?}");
        [0, 3].into_iter().for_each(|node| shards.set_refusing(s(50), NodeId(node), true));
        let refused = shards.report(s(60)).expect("there are shards").refused_us.at_least;
        assert!(refused.is_some_and(|all| all.max.abs_diff(16_000_000) <= 16_000), "{refused:?}");
    }

    /// Node 0 is alone, and does not notice it for 7 s.
    #[test]
    fn a_cut_off_primary_loses_writes_only_if_it_is_replaced() {
        for is_replaced in [true, false] {
            let mut shards = ShardsCollector::new(s(10));
            (0..3).for_each(|node| shards.record_primary(s(5), NodeId(node), node));
            shards.record_replica(s(5), NodeId(3), 0);
            let separates = |node: NodeId, other: NodeId| (node == NodeId(0)) != (other == NodeId(0));
            shards.record_partition_change(s(20), separates);
            if is_replaced {
                shards.record_primary(s(26), NodeId(3), 0);
            }
            shards.set_refusing(s(27), NodeId(0), true);
            shards.record_partition_change(s(40), |_, _| false);
            let report = shards.report(s(60)).expect("there are shards");
            let waited = if is_replaced { 6_000_000 } else { 20_000_000_u64 };
            assert!(report.unserved_us.max.abs_diff(waited) <= 20_000, "{report:?}");
            assert_eq!((report.failovers, report.unserved_at_end), (u64::from(is_replaced), 0));
            let lost = report.lost_writes_us;
            assert_eq!((lost.count, lost.max / 1_000_000), if is_replaced { (1, 7) } else { (0, 0) });
        }
    }

    #[test]
    fn a_paused_primary_serves_nothing_and_can_come_back() {
        let mut shards = shards();
        shards.set_paused(s(20), NodeId(0), true);
        shards.set_paused(s(23), NodeId(0), false);
        shards.set_paused(s(30), NodeId(1), true);
        let report = shards.report(s(40)).expect("there are shards");
        assert_eq!((report.failovers, report.unserved_at_end, report.unserved_us.count), (0, 1, 1));
        assert_eq!(report.unserved_us.including_missing().max / 1_000_000, 10);
    }
}
