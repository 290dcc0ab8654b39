//! Detection latency for nodes that actually crashed, as opposed to false positives.
//!
//! The *observers* of a crash are the nodes that are up when it happens, except those that go down before noticing.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_results::{CensoredHistogram, Histograms, Run, metric};

use crate::{
    collector::zone_times::ZoneTimes,
    truth::{Generations, Pair, ZoneMap},
};

const NEVER: Time = Time(u64::MAX);

/// Tracks failures and the nodes that detect them. Stores at most one entry for each pair of nodes.
#[derive(Debug, Default)]
pub(super) struct Failures {
    crashes: BTreeMap<NodeId, Crash>,
    /// Crashes of nodes whose join or restart was still spreading. Some observers have nothing to detect, so these
    /// have no latency, but they can be missed.
    early_crashes: BTreeMap<NodeId, Crash>,
    /// For each node that has joined or restarted, the members that it considers alive. It has nothing to notice
    /// about the others.
    known_members: BTreeMap<NodeId, NodeSet>,
    /// The latencies of an earlier phase.
    pub(super) earlier: Histograms,
}

#[derive(Debug, Default)]
struct Crash {
    at: Time,
    suspected_at: Option<Time>,
    /// When each observer first declared the node dead, or [`NEVER`].
    declared_dead_at: Vec<Time>,
    /// Whether an observer did not consider the crashed node dead at the end.
    is_missed: bool,
}

impl Failures {
    pub(super) fn record_crash(&mut self, node: NodeId, at: Time) {
        self.crashes.entry(node).or_insert(Crash { at, ..Crash::default() });
    }

    pub(super) fn record_early_crash(&mut self, node: NodeId, at: Time) {
        self.early_crashes.insert(node, Crash { at, ..Crash::default() });
    }

    pub(super) fn is_early(&self, member: NodeId) -> bool {
        self.early_crashes.contains_key(&member)
    }

    pub(super) fn record_suspicion(&mut self, at: Time, member: NodeId) {
        if let Some(crash) = self.crashes.get_mut(&member) {
            crash.suspected_at = Some(crash.suspected_at.map_or(at, |first| first.min(at)));
        }
    }

    pub(super) fn record_belief(&mut self, Pair { observer, member }: Pair, is_alive: bool) {
        let known = self.known_members.entry(observer).or_default();
        if is_alive { known.insert(member) } else { known.remove(member) }
    }

    pub(super) fn record_down(&mut self, node: NodeId) {
        self.known_members.remove(&node);
    }

    /// Whether a node has been up ever since the member crashed.
    pub(super) fn is_witness(&self, Pair { observer, member }: Pair, generations: &Generations) -> bool {
        let crash = self.crashes.get(&member).or(self.early_crashes.get(&member));
        crash.zip(generations.generation_began_at(observer)).is_some_and(|(crash, since)| since <= crash.at)
    }

    pub(super) fn record_declared_dead(&mut self, at: Time, pair: Pair, generations: &Generations) {
        let Pair { observer, member } = pair;
        if self.is_witness(pair, generations)
            && let Some(crash) = self.crashes.get_mut(&member)
        {
            if crash.declared_dead_at.len() <= observer.index() {
                crash.declared_dead_at.resize(observer.index() + 1, NEVER);
            }
            let first = &mut crash.declared_dead_at[observer.index()];
            *first = at.min(*first);
        }
    }

    /// Whether an observer has declared this node dead.
    pub(super) fn has_declared_dead(&self, observer: NodeId, member: NodeId) -> bool {
        let declared_dead_at =
            self.crashes.get(&member).and_then(|crash| crash.declared_dead_at.get(observer.index()));
        declared_dead_at.is_some_and(|&at| at != NEVER)
    }

    /// Marks a crash as missed because an observer does not consider the node dead at the end. Returns the
    /// time of the crash, or `None` if the node did not crash.
    pub(super) fn mark_missed(&mut self, member: NodeId) -> Option<Time> {
        let crash = self.crashes.get_mut(&member).or(self.early_crashes.get_mut(&member))?;
        crash.is_missed = true;
        Some(crash.at)
    }

    pub(super) fn count(&self) -> u64 {
        self.crashes.len() as u64
    }

    /// The observers that have yet to notice this member's crash.
    fn awaited(&self, member: NodeId, generations: &Generations) -> impl Iterator<Item = NodeId> {
        let declared = &self.crashes[&member].declared_dead_at;
        let silent =
            generations.ids().filter(|node| declared.get(node.index()).is_none_or(|&at| at == NEVER));
        silent.filter(move |&observer| {
            let knows_member = self.known_members.get(&observer).is_some_and(|known| known.contains(member));
            generations.is_always_up(observer)
                || knows_member && self.is_witness(Pair { observer, member }, generations)
        })
    }

    /// Whether all observers have declared all failed nodes dead.
    pub(super) fn is_settled(&self, generations: &Generations) -> bool {
        self.crashes.keys().all(|&member| self.awaited(member, generations).next().is_none())
    }

    /// For each failure that all observers know, the time from the crash to its last detection.
    pub(super) fn detection_times(&self, generations: &Generations) -> Vec<Range<Time>> {
        let known =
            self.crashes.iter().filter(|(member, _)| self.awaited(**member, generations).next().is_none());
        known.filter_map(|(_, crash)| Some(crash.at..crash.declarations().map(|(_, at)| at).max()?)).collect()
    }

    pub(super) fn first_crash_at(&self) -> Option<Time> {
        self.crashes.values().map(|crash| crash.at).min()
    }

    /// The detection times by zone, for a run that ended at `end`.
    pub(super) fn by_zone(&self, end: Time, generations: &Generations, zones: &ZoneMap) -> ZoneTimes {
        let mut times = ZoneTimes::new(zones);
        if zones.names().is_empty() {
            return times;
        }

        for (&member, crash) in &self.crashes {
            let noticed = crash.declarations().map(|(observer, at)| (observer, Some(at - crash.at)));
            for (observer, latency) in
                noticed.chain(self.awaited(member, generations).map(|node| (node, None)))
            {
                times.add(member, observer, latency, end - crash.at);
            }
        }
        times
    }

    /// Computes the metrics about real failures in a run that ended at `end`.
    pub(super) fn report(&self, end: Time, generations: &Generations, run: &mut Run) {
        let earlier = |metric| CensoredHistogram::from(self.earlier.get(metric).cloned().unwrap_or_default());
        let mut first_suspect = earlier(metric::FIRST_SUSPECT);
        let mut first_dead = earlier(metric::FIRST_DEAD);
        let mut all_dead = earlier(metric::DETECTION);
        let mut pairs = earlier(metric::DETECTION_PER_OBSERVER);

        for (&member, crash) in &self.crashes {
            let mut declarations: Vec<Time> = crash.declarations().map(|(_, at)| at).collect();
            declarations.sort_unstable();
            let observer_count = declarations.len() + self.awaited(member, generations).count();

            let waited = end - crash.at;
            let first_dead_at = declarations.first();
            match crash.suspected_at {
                Some(at) => first_suspect.record_observed(at - crash.at),
                None if first_dead_at.is_none() && observer_count > 0 => {
                    first_suspect.record_censored(waited);
                }
                // Some detectors declare nodes dead without suspecting them first.
                None => {}
            }
            match first_dead_at {
                Some(&at) => first_dead.record_observed(at - crash.at),
                None if observer_count > 0 => first_dead.record_censored(waited),
                None => {}
            }

            for &at in &declarations {
                pairs.record_observed(at - crash.at);
            }
            for _ in declarations.len()..observer_count {
                pairs.record_censored(waited);
            }

            // A detection doesn't count if the observer later reverted it.
            let is_known_to_all = declarations.len() == observer_count && !crash.is_missed;
            let all_dead_at = if is_known_to_all { declarations.last() } else { None };
            match all_dead_at {
                Some(&at) => all_dead.record_observed(at - crash.at),
                None if observer_count > 0 || crash.is_missed => all_dead.record_censored(waited),
                // Every observer went down first, so detection could have taken any time.
                None => all_dead.record_censored(Duration::ZERO),
            }
        }

        run.set_distribution(metric::FIRST_SUSPECT, first_suspect);
        run.set_distribution(metric::FIRST_DEAD, first_dead);
        run.set_distribution(metric::DETECTION, all_dead);
        run.set_distribution(metric::DETECTION_PER_OBSERVER, pairs);
        let all = self.crashes.values().chain(self.early_crashes.values());
        run.metrics.set(metric::UNDETECTED, all.filter(|crash| crash.is_missed).count() as u64);
    }
}

impl Crash {
    /// The observers that have declared the crashed node dead, and when.
    fn declarations(&self) -> impl Iterator<Item = (NodeId, Time)> {
        (0..).map(NodeId).zip(self.declared_dead_at.iter().copied()).filter(|&(_, at)| at != NEVER)
    }
}
