//! Measures decision latency and checks that nodes agree.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{Event, MessageCategory, NodeId, Time};
use rumormill_results::{CensoredHistogram, MetricGroup, Run, metric};

use crate::{
    collector::{Collector, End, Observation},
    truth::GroundTruth,
};

/// Tracks proposals until all nodes have decided a value. Stores one entry for each pair of a slot and a
/// node. The scenario limits the number of slots.
#[derive(Debug, Default)]
pub(crate) struct ConsensusCollector {
    slots: BTreeMap<u64, Slot>,
}

#[derive(Debug, Default)]
struct Slot {
    /// The scheduled time of the proposals.
    scheduled_at: Option<Time>,
    proposers: Vec<NodeId>,
    decisions: Vec<(NodeId, Time)>,
    values: BTreeSet<u64>,
}

impl Collector for ConsensusCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, _: &GroundTruth) {
        match *observation {
            Observation::Proposed { slot, proposers } => self.record_proposal(slot, at, proposers.to_vec()),
            Observation::Reported { node, event: Event::Decided { slot, value } } => {
                self.record_decision(at, node, slot, value);
            }
            _ => {}
        }
    }

    fn is_settled(&self, truth: &GroundTruth) -> bool {
        self.all_decided(&truth.generations.up_since())
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        self.report(end.at, &end.truth.generations.up_since(), run);
        if run.metrics.count(metric::DECIDED) == 0 && !end.traffic.has_category(MessageCategory::Consensus) {
            run.discard(|row| row.group == MetricGroup::Consensus);
        }
    }
}

impl ConsensusCollector {
    fn record_proposal(&mut self, slot: u64, at: Time, proposers: Vec<NodeId>) {
        let slot = self.slots.entry(slot).or_default();
        slot.scheduled_at = Some(at);
        slot.proposers = proposers;
    }

    fn record_decision(&mut self, at: Time, node: NodeId, slot: u64, value: u64) {
        let slot = self.slots.entry(slot).or_default();
        slot.decisions.push((node, at));
        slot.values.insert(value);
    }

    /// Whether every slot is decided at all nodes that count. `up_since` holds the time since which each node
    /// has been up without a restart.
    fn all_decided(&self, up_since: &[Option<Time>]) -> bool {
        let mut proposed = self.slots.values().filter_map(|slot| Some((slot, slot.scheduled_at?)));
        proposed.all(|(slot, scheduled)| slot.decided_at(scheduled, up_since).is_some())
    }

    /// Computes the metrics of a run that ended at `end`, unless nothing was proposed. `up_since` holds
    /// the time since which each node has been up without a restart.
    fn report(&self, end: Time, up_since: &[Option<Time>], run: &mut Run) {
        let mut all = CensoredHistogram::default();
        let mut proposals: u64 = 0;

        for slot in self.slots.values() {
            let Some(scheduled) = slot.scheduled_at else { continue };
            proposals += 1;
            run.details.slots_without_majority += u64::from(slot.has_lost_majority(scheduled, up_since));
            match slot.decided_at(scheduled, up_since) {
                Some(at) => all.record_observed(at - scheduled),
                None => all.record_censored(end - scheduled),
            }
        }

        let conflicting_decisions = self.slots.values().filter(|slot| slot.values.len() > 1).count() as u64;
        if proposals > 0 {
            run.metrics.set(metric::PROPOSALS, proposals);
            run.metrics.set(metric::DECIDED, all.count());
            run.metrics.set(metric::CONFLICTING_DECISIONS, conflicting_decisions);
            run.set_distribution(metric::DECISION, all);
        }
    }
}

impl Slot {
    /// Whether the slot is still open because at least half of the nodes went down and lost their votes.
    fn has_lost_majority(&self, scheduled: Time, up_since: &[Option<Time>]) -> bool {
        let voters = up_since.iter().filter(|since| was_up(**since, scheduled)).count();
        let has_proposer =
            self.proposers.iter().any(|proposer| was_up(up_since[proposer.index()], scheduled));
        self.decisions.is_empty() && has_proposer && voters * 2 <= up_since.len()
    }

    /// When the first node decided a value.
    fn first_decided_at(&self) -> Option<Time> {
        self.decisions.iter().map(|(_, at)| *at).min()
    }

    /// When the agreed value had reached all nodes that were up in the whole run. `None` if it did not.
    ///
    /// After a rolling restart of all nodes, the nodes that have been up since the proposal count instead. If
    /// there are none, the first node that decided is enough.
    fn decided_at(&self, scheduled: Time, up_since: &[Option<Time>]) -> Option<Time> {
        let start = if up_since.contains(&Some(Time::ZERO)) { Time::ZERO } else { scheduled };
        let awaited_count = up_since.iter().filter(|since| was_up(**since, start)).count();
        if awaited_count == 0 {
            return self.first_decided_at();
        }

        let decisions = self.decisions.iter().filter(|(node, _)| was_up(up_since[node.index()], start));
        let nodes: BTreeSet<NodeId> = decisions.clone().map(|(node, _)| *node).collect();
        if nodes.len() == awaited_count { decisions.map(|(_, at)| *at).max() } else { None }
    }
}

/// Whether a node has been up since `at` or longer.
fn was_up(since: Option<Time>, at: Time) -> bool {
    since.is_some_and(|since| since <= at)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_results::Statistic;

    use super::*;

    fn s(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn run_of(collector: &ConsensusCollector, up: &[Option<Time>]) -> Run {
        let mut run = Run::default();
        collector.report(s(20), up, &mut run);
        run
    }

    #[test]
    fn a_slot_is_decided_once_all_always_up_nodes_have_decided() {
        let mut collector = ConsensusCollector::default();
        let up = [Some(s(0)); 3];
        assert_eq!(run_of(&collector, &up), Run::default());

        collector.record_proposal(4, s(10), vec![NodeId(0)]);
        collector.record_decision(s(11), NodeId(0), 4, 77);
        collector.record_decision(s(12), NodeId(2), 4, 77);
        assert!(!collector.all_decided(&up));
        assert!(collector.all_decided(&[up[0], None, up[2]]));

        collector.record_decision(s(15), NodeId(1), 4, 77);
        let report = run_of(&collector, &up);
        assert_eq!(
            (
                report.metrics.count(metric::PROPOSALS),
                report.metrics.count(metric::DECIDED),
                report.metrics.count(metric::CONFLICTING_DECISIONS)
            ),
            (1, 1, 0)
        );
        assert!(report.metrics.micros(metric::DECISION.at(Statistic::Max)).abs_diff(5_000_000) <= 5_000);
    }

    #[test]
    fn two_values_for_one_slot_are_counted() {
        let mut collector = ConsensusCollector::default();
        collector.record_proposal(1, s(1), vec![NodeId(0)]);
        collector.record_decision(s(2), NodeId(0), 1, 5);
        collector.record_decision(s(2), NodeId(1), 1, 6);
        let up = [Some(s(0)); 2];
        let report = run_of(&collector, &up);
        assert_eq!(
            (report.metrics.count(metric::DECIDED), report.metrics.count(metric::CONFLICTING_DECISIONS)),
            (1, 1)
        );
    }

    #[test]
    fn slots_are_decided_after_a_rolling_restart() {
        let mut collector = ConsensusCollector::default();
        // Node 0 restarted at 5 s, and node 1 at 9 s.
        let up = [Some(s(5)), Some(s(9))];
        for (slot, at) in [(1, 2), (2, 7), (3, 12)] {
            collector.record_proposal(slot, s(at), vec![NodeId(0)]);
            collector.record_decision(s(at + 1), NodeId(0), slot, 77);
        }
        assert!(!collector.all_decided(&up), "node 1 lacks the last slot");

        collector.record_decision(s(14), NodeId(1), 3, 77);
        let report = run_of(&collector, &up);
        assert_eq!(report.metrics.count(metric::DECIDED), 3);
    }

    #[test]
    fn a_slot_that_lost_half_of_its_votes_is_reported() {
        let mut collector = ConsensusCollector::default();
        // Nodes 0 and 1 restarted at 5 s.
        let up = [Some(s(5)), Some(s(5)), Some(s(0)), Some(s(0))];
        for (slot, at, proposer) in [(1, 1, 0), (2, 2, 3), (3, 4, 3), (4, 6, 0)] {
            collector.record_proposal(slot, s(at), vec![NodeId(proposer)]);
        }
        collector.record_decision(s(5), NodeId(3), 2, 77);

        // Slot 1 lost its proposer, slot 2 has a decision, and slot 4 began after the restarts.
        assert_eq!(run_of(&collector, &up).details.slots_without_majority, 1);
    }
}
