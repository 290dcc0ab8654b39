//! Measures election latency and checks for missing or multiple leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::{Event, MessageCategory, NodeId, Time};
use rumormill_results::{Histogram, Run, metric};
use rumormill_scenario::PlannedFault;

use crate::{
    collector::{Collector, End, Observation},
    truth::GroundTruth,
};

/// A leader and its term number.
type Term = (NodeId, u64);

/// Tracks which leader each node follows, and how long there was no leader or more than one.
#[derive(Debug, Default)]
pub(crate) struct ElectionCollector {
    /// Whether the scenario lets nodes elect a leader.
    is_enabled: bool,
    /// The start of the measured phase. Earlier times do not count.
    start: Time,
    /// Indexed by node ID: the leader that a live node follows.
    leader_by_node: Vec<Option<Term>>,
    followers: BTreeMap<Term, usize>,
    /// The nodes that are up.
    live: BTreeSet<NodeId>,
    /// Restarted or new nodes that have not followed a leader yet. An election counts as finished without
    /// them.
    fresh_nodes: BTreeSet<NodeId>,
    /// Nodes that consider themselves the leader.
    acting_leaders: BTreeSet<NodeId>,
    /// Paused nodes. A paused leader does not act, so it does not count.
    paused: BTreeSet<NodeId>,
    /// The active faults that keep nodes apart.
    cuts: Vec<PlannedFault>,
    /// The last leader that all nodes followed, as far as they could reach it.
    agreed_term: Option<Term>,
    /// Whether this leader has gone down since. If it leads again after a restart, that is another election.
    agreed_ended: bool,
    disagreeing_since: Option<Time>,
    agreements: Histogram,
    accumulated_until: Time,
    time_without_leader: Duration,
    /// When a node first led after the start.
    first_led: Option<Time>,
    /// When more than one node first led after the start.
    first_several: Option<Time>,
    time_with_several_leaders: Duration,
}

impl Collector for ElectionCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Reported { node, event: Event::LeaderChosen { leader, term } } => {
                self.follow(at, node, Some((leader, term)));
            }
            Observation::Reported { node, event: Event::LeaderLost } => self.follow(at, node, None),
            Observation::Up(node) => self.record_up(at, node),
            Observation::Down(departure) => self.record_down(at, departure.node),
            Observation::Paused { node, is_paused: true } => self.pause(at, node),
            Observation::Paused { node, is_paused: false } => self.resume(at, node),
            Observation::FaultBegan(_) | Observation::FaultEnded(_) if self.is_enabled => {
                let active = truth.faults.all().iter().filter(|fault| fault.is_active());
                let cuts = active.map(|fault| &fault.planned).filter(|fault| keeps_apart(fault));
                self.cuts = cuts.cloned().collect();
                self.update_agreement(at);
            }
            Observation::RunEnded => self.accumulate_until(at),
            _ => {}
        }
    }

    fn is_settled(&self, _: &GroundTruth) -> bool {
        !self.is_enabled || self.has_agreed_leader()
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        // Not every protocol elects leaders, even if the scenario sets it.
        let elects =
            self.any_led(end.traffic.after.at) || end.traffic.has_category(MessageCategory::Election);
        if self.is_enabled && elects {
            self.report(run);
        }
    }
}

impl ElectionCollector {
    /// Creates the collector for `nodes` nodes, of which the `live` ones are up from the start.
    pub(crate) fn new(is_enabled: bool, nodes: usize, live: BTreeSet<NodeId>, start: Time) -> Self {
        Self { is_enabled, start, leader_by_node: vec![None; nodes], live, ..Self::default() }
    }

    /// Records the leader that `node` now follows, if any.
    fn follow(&mut self, at: Time, node: NodeId, term: Option<Term>) {
        self.accumulate_until(at);
        self.set_leader(node, term);
        self.update_agreement(at);
    }

    fn record_down(&mut self, at: Time, node: NodeId) {
        self.accumulate_until(at);
        self.set_leader(node, None);
        self.paused.remove(&node);
        self.fresh_nodes.remove(&node);
        self.agreed_ended |= self.agreed_term.is_some_and(|(leader, _)| leader == node);
        self.live.remove(&node);
        self.update_agreement(at);
    }

    fn record_up(&mut self, at: Time, node: NodeId) {
        self.accumulate_until(at);
        self.set_leader(node, None);
        self.fresh_nodes.insert(node);
        self.live.insert(node);
        self.update_agreement(at);
    }

    fn pause(&mut self, at: Time, node: NodeId) {
        self.accumulate_until(at);
        self.paused.insert(node);
        self.update_agreement(at);
    }

    fn resume(&mut self, at: Time, node: NodeId) {
        self.accumulate_until(at);
        self.paused.remove(&node);
        self.update_agreement(at);
    }

    /// Whether the live nodes follow the same live leader.
    fn has_agreed_leader(&self) -> bool {
        self.disagreeing_since.is_none() && self.agreed_term.is_some() && self.fresh_nodes.is_empty()
    }

    /// Whether there was a leader between the start and `end`.
    pub(crate) fn any_led(&self, end: Time) -> bool {
        self.first_led.is_some_and(|at| at < end)
    }

    /// The first time at which more than one node led.
    pub(crate) const fn first_several(&self) -> Option<Time> {
        self.first_several
    }

    /// The metrics of the time until the last event, or until [`Self::accumulate_until`].
    fn report(&self, run: &mut Run) {
        // A paused node can still consider itself the leader, so the term with the most followers counts.
        let terms = self.acting_leaders.iter().filter_map(|leader| self.leader_by_node[leader.index()]);
        let following = terms.filter_map(|term| self.followers.get(&term)).max().copied();
        run.details.nodes_without_leader = (self.live.len() - following.unwrap_or(0)) as u64;

        run.metrics.set(metric::ELECTIONS, self.agreements.count());
        run.metrics.set(metric::LEADERLESS, self.time_without_leader);
        run.metrics.set(metric::TWO_LEADERS, self.time_with_several_leaders);
        run.set_distribution(metric::ELECTION_LATENCY, self.agreements.clone());
    }

    fn set_leader(&mut self, node: NodeId, term: Option<Term>) {
        if let Some(before) = self.leader_by_node[node.index()].take()
            && let Some(count) = self.followers.get_mut(&before)
        {
            *count -= 1;
            if *count == 0 {
                self.followers.remove(&before);
            }
        }

        self.acting_leaders.remove(&node);
        if let Some(term) = term {
            self.fresh_nodes.remove(&node);
            self.leader_by_node[node.index()] = Some(term);
            *self.followers.entry(term).or_default() += 1;
            if term.0 == node {
                self.acting_leaders.insert(node);
            }
        }
    }

    /// Adds the time since the last event to the totals.
    fn accumulate_until(&mut self, now: Time) {
        let from = self.accumulated_until.max(self.start);
        let elapsed = now.since(from);
        self.accumulated_until = self.accumulated_until.max(now);

        let leading = self.acting_leaders.difference(&self.paused).count();
        if leading > 0 && elapsed > Duration::ZERO {
            self.first_led.get_or_insert(from);
        }
        match leading {
            0 => self.time_without_leader += elapsed,
            1 => {}
            _ => {
                if elapsed > Duration::ZERO {
                    self.first_several.get_or_insert(from);
                }
                self.time_with_several_leaders += elapsed;
            }
        }
    }

    /// Whether a majority of the nodes can reach a leader, and all of those follow it.
    fn is_agreed(&self, term @ (leader, _): Term) -> bool {
        let voters = self.live.len() - self.fresh_nodes.len();
        let is_majority = |count: usize| 2 * count > voters;
        let reaching =
            || self.live.difference(&self.fresh_nodes).filter(|node| self.can_reach(**node, leader));
        self.followers.get(&term).is_some_and(|followers| is_majority(*followers))
            && reaching().all(|node| self.leader_by_node[node.index()] == Some(term))
            && is_majority(reaching().count())
    }

    fn can_reach(&self, node: NodeId, leader: NodeId) -> bool {
        let separates = |fault: &PlannedFault| {
            if fault.kind.is_partition() {
                fault.separates(node, leader)
            } else {
                fault.affects(node, leader) || fault.affects(leader, node)
            }
        };
        let is_paused = self.paused.contains(&node) || self.paused.contains(&leader);
        node == leader || !is_paused && !self.cuts.iter().any(separates)
    }

    /// Checks whether the nodes now follow the same leader.
    fn update_agreement(&mut self, now: Time) {
        let mut leaders = self.acting_leaders.iter().filter_map(|leader| self.leader_by_node[leader.index()]);
        match leaders.find(|term| self.is_agreed(*term)) {
            None => {
                self.disagreeing_since.get_or_insert(now);
            }
            Some(term) => {
                let disagreeing_since = self.disagreeing_since.take();
                let has_ended = std::mem::take(&mut self.agreed_ended);
                let changed =
                    self.agreed_term.replace(term).is_some_and(|before| has_ended || before != term);
                if let Some(disagreeing_since) = disagreeing_since
                    && changed
                    && now >= self.start
                {
                    self.agreements.record(now - disagreeing_since);
                }
            }
        }
    }
}

fn keeps_apart(fault: &PlannedFault) -> bool {
    fault.cuts_links() || fault.kind.suspends_nodes() && fault.recurrence.is_none()
}

#[cfg(test)]
mod tests {

    use rumormill_results::Statistic;

    use super::*;

    fn s(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    /// The metrics of a run that ended at `end`.
    fn report(leaders: &mut ElectionCollector, end: Time) -> Run {
        leaders.accumulate_until(end);
        let mut run = Run::default();
        leaders.report(&mut run);
        run
    }

    /// Three nodes follow the first one, since before the start at 10 s.
    fn leaders() -> ElectionCollector {
        let mut leaders = ElectionCollector::new(true, 3, (0..3).map(NodeId).collect(), s(10));
        for node in 0..3 {
            leaders.follow(s(5), NodeId(node), Some((NodeId(0), 1)));
        }
        assert!(leaders.has_agreed_leader());
        leaders
    }

    #[test]
    fn an_election_lasts_from_the_crash_until_all_follow_a_new_leader() {
        let mut leaders = leaders();
        leaders.record_down(s(20), NodeId(0));
        leaders.follow(s(23), NodeId(1), None);
        leaders.follow(s(24), NodeId(2), None);
        leaders.follow(s(25), NodeId(2), Some((NodeId(2), 2)));
        assert!(!leaders.has_agreed_leader());
        leaders.follow(s(27), NodeId(1), Some((NodeId(2), 2)));

        let report = report(&mut leaders, s(60));
        assert_eq!((report.metrics.count(metric::ELECTIONS), report.details.nodes_without_leader), (1, 0));
        assert!(
            report.metrics.micros(metric::ELECTION_LATENCY.at(Statistic::Max)).abs_diff(7_000_000) <= 7_000
        );
        assert_eq!(
            (report.metrics.micros(metric::LEADERLESS), report.metrics.micros(metric::TWO_LEADERS)),
            (5_000_000, 0)
        );
        assert!(leaders.any_led(s(11)));
        assert!(!leaders.any_led(s(10)));
    }

    /// Nodes keep nothing on disk. If most of them restart, terms begin again at 1.
    #[test]
    fn regaining_leadership_after_restart_counts_as_an_election() {
        let mut leaders = leaders();
        [0, 1].into_iter().for_each(|node| leaders.record_down(s(20), NodeId(node)));
        leaders.follow(s(24), NodeId(2), None);
        [0, 1].into_iter().for_each(|node| leaders.record_up(s(30), NodeId(node)));
        [0, 1, 2].into_iter().for_each(|node| leaders.follow(s(35), NodeId(node), Some((NodeId(0), 1))));
        let report = report(&mut leaders, s(40));
        assert_eq!(
            (
                report.metrics.count(metric::ELECTIONS),
                report.metrics.micros(metric::LEADERLESS),
                report.details.nodes_without_leader
            ),
            (1, 15_000_000, 0)
        );
        assert!(
            report.metrics.micros(metric::ELECTION_LATENCY.at(Statistic::Max)).abs_diff(15_000_000) <= 15_000,
            "{report:?}"
        );
    }

    #[test]
    fn a_restart_ends_a_pause() {
        let mut leaders = leaders();
        leaders.pause(s(11), NodeId(0));
        leaders.record_down(s(12), NodeId(0));
        leaders.record_up(s(13), NodeId(0));
        leaders.follow(s(14), NodeId(0), Some((NodeId(0), 2)));
        assert_eq!(report(&mut leaders, s(20)).metrics.micros(metric::LEADERLESS), 3_000_000);
    }

    #[test]
    fn two_leaders_are_counted_unless_one_is_paused() {
        let mut leaders = leaders();
        leaders.pause(s(11), NodeId(0));
        leaders.follow(s(16), NodeId(1), Some((NodeId(1), 2)));
        leaders.follow(s(17), NodeId(2), Some((NodeId(1), 2)));
        leaders.resume(s(20), NodeId(0));
        leaders.follow(s(22), NodeId(0), None);
        leaders.follow(s(23), NodeId(0), Some((NodeId(1), 2)));

        let report = report(&mut leaders, s(30));
        assert_eq!(leaders.first_several(), Some(s(20)));
        assert_eq!(
            (report.metrics.micros(metric::LEADERLESS), report.metrics.micros(metric::TWO_LEADERS)),
            (5_000_000, 2_000_000)
        );
        assert_eq!(report.metrics.count(metric::ELECTIONS), 1);
        assert!(
            report.metrics.micros(metric::ELECTION_LATENCY.at(Statistic::Max)).abs_diff(6_000_000) <= 6_000,
            "from 11 s to 17 s"
        );
    }

    #[test]
    fn nodes_that_follow_the_successor_of_a_paused_leader_are_not_leaderless() {
        let mut leaders = leaders();
        leaders.pause(s(11), NodeId(0));
        for node in [1, 2] {
            leaders.follow(s(16), NodeId(node), Some((NodeId(1), 2)));
        }
        assert_eq!(report(&mut leaders, s(20)).details.nodes_without_leader, 1, "only the paused node");
    }

    #[test]
    fn an_election_does_not_wait_for_new_nodes() {
        let mut leaders = ElectionCollector::new(true, 6, (0..3).map(NodeId).collect(), s(10));
        for node in 0..3 {
            leaders.follow(s(5), NodeId(node), Some((NodeId(0), 1)));
        }
        // Some node has always just joined and does not know the leader yet.
        leaders.record_up(s(11), NodeId(3));
        leaders.record_down(s(20), NodeId(0));
        leaders.record_up(s(21), NodeId(4));
        leaders.follow(s(22), NodeId(3), Some((NodeId(1), 2)));
        leaders.follow(s(22), NodeId(1), Some((NodeId(1), 2)));
        leaders.record_up(s(23), NodeId(5));
        leaders.follow(s(24), NodeId(2), Some((NodeId(1), 2)));
        assert!(!leaders.has_agreed_leader(), "two have yet to follow");

        let report = report(&mut leaders, s(30));
        assert_eq!((report.metrics.count(metric::ELECTIONS), report.details.nodes_without_leader), (1, 2));
        assert!(
            report.metrics.micros(metric::ELECTION_LATENCY.at(Statistic::Max)).abs_diff(4_000_000) <= 4_000,
            "{report:?}"
        );
    }

    #[test]
    fn following_the_same_leader_again_is_not_an_election() {
        let mut leaders = leaders();
        leaders.follow(s(20), NodeId(1), None);
        leaders.follow(s(21), NodeId(1), Some((NodeId(0), 1)));
        leaders.record_down(s(22), NodeId(2));
        leaders.record_up(s(24), NodeId(2));
        assert_eq!(report(&mut leaders, s(25)).details.nodes_without_leader, 1);
        leaders.follow(s(26), NodeId(2), Some((NodeId(0), 1)));
        let report = report(&mut leaders, s(30));
        assert_eq!(
            (
                report.metrics.count(metric::ELECTIONS),
                report.metrics.micros(metric::LEADERLESS),
                report.details.nodes_without_leader
            ),
            (0, 0, 0)
        );
    }
}
